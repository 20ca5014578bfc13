//! The instructions of an HTTP/2 request and of a gRPC call through `serve`, compared with plain
//! axum and tonic.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use bytes::Bytes;
use http::Request;
use tokio::net::TcpStream;
use tokio::runtime::Runtime;

use crate::budgets::{GRPC_CALL, HTTP2_REQUEST};
use crate::callgrind::{REQUESTS, count};
use crate::{build, table::Table};

/// The header of a gRPC message without fields.
const EMPTY_MESSAGE: Bytes = Bytes::from_static(&[0; 5]);

pub(crate) fn run(table: &Table) -> Result<()> {
    let runtime = Runtime::new()?;
    for (figure, program, is_grpc) in [
        (HTTP2_REQUEST, "application", false),
        (GRPC_CALL, "grpc_service", true),
    ] {
        let program = build::program_with(program, "http2")?;
        let send = |address, requests| runtime.block_on(send(address, requests, is_grpc));
        let base = count(&program, &["--routes=1"], REQUESTS, send)?;
        let ours = count(&program, &["--routes=1", "--with-health"], REQUESTS, send)?;
        table.add(figure, ours / base, &format!("{ours:.0} ÷ {base:.0}"));
    }
    Ok(())
}

/// Sends the requests one after the other, on one connection.
#[allow(clippy::disallowed_methods, reason = "the task ends with the client")]
async fn send(address: SocketAddr, requests: u32, is_grpc: bool) -> Result<()> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let (mut client, connection) = h2::client::handshake(stream).await?;
    tokio::spawn(connection);

    for _ in 0..requests {
        let request = if is_grpc {
            Request::post("http://a/grpc.health.v1.Health/Check")
                .header("content-type", "application/grpc")
        } else {
            Request::get("http://a/page/0")
        };
        client = client.ready().await?;
        let (response, mut upload) = client.send_request(request.body(())?, !is_grpc)?;
        if is_grpc {
            upload.send_data(EMPTY_MESSAGE, true)?;
        }

        let mut body = response.await?.into_body();
        let mut length = 0;
        while let Some(data) = body.data().await.transpose()? {
            body.flow_control().release_capacity(data.len())?;
            length += data.len();
        }
        // A wrong path and a failed call both have no body.
        ensure!(length > 0, "an empty response");
    }
    Ok(())
}
