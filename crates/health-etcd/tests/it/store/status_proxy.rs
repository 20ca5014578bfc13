//! A gRPC proxy that changes the status of a real etcd to that of another release or size.

use std::convert::Infallible;
use std::future::ready;

use http::Response;
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use tonic::body::Body;

use crate::grpc_proxy;

/// What a client learns when it requests the status.
#[derive(Clone, Copy)]
pub(super) enum Status {
    /// This quota in bytes, which etcd reports since version 3.6.
    Quota(u64),
    /// A file of this many bytes, without free pages.
    Size(u64),
    /// Nothing, as in the releases that show it only to `root`.
    Denied,
}

impl Status {
    /// The protobuf fields to append. Of two values of a field, the later one counts.
    fn fields(self) -> Vec<u8> {
        const DB_SIZE: u8 = 3;
        const DB_SIZE_IN_USE: u8 = 9;
        const DB_SIZE_QUOTA: u8 = 12;
        match self {
            Self::Quota(bytes) => field(DB_SIZE_QUOTA, bytes),
            Self::Size(bytes) => [field(DB_SIZE, bytes), field(DB_SIZE_IN_USE, bytes)].concat(),
            Self::Denied => Vec::new(),
        }
    }
}

fn field(number: u8, mut value: u64) -> Vec<u8> {
    let mut bytes = vec![number << 3];
    while value >= 0x80 {
        bytes.push(value.to_le_bytes()[0] | 0x80);
        value >>= 7;
    }
    bytes.push(value.to_le_bytes()[0]);
    bytes
}

/// Starts a proxy for the etcd at `port`, and returns its endpoint. It ends with the runtime.
pub(super) async fn start(port: u16, status: Status) -> String {
    let proxy = grpc_proxy::start(port, move |path, response| async move {
        if path.ends_with("/Status") {
            rewrite(response, status).await
        } else {
            Ok(response.map(Body::new))
        }
    });
    proxy.await
}

async fn rewrite(response: Response<Incoming>, status: Status) -> hyper::Result<Response<Body>> {
    /// A flag for compression, and the length of the message.
    const PREFIX_BYTES: usize = 5;
    if let Status::Denied = status {
        return Ok(tonic::Status::permission_denied("etcdserver: permission denied").into_http());
    }

    let (head, body) = response.into_parts();
    let body = body.collect().await?;
    let trailers = body.trailers().cloned().map(Ok::<_, Infallible>);
    let message = [&body.to_bytes().split_off(PREFIX_BYTES), &*status.fields()].concat();

    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
    let frame = Bytes::from([&[0], &length[..], &message].concat());
    let body = Full::new(frame).with_trailers(ready(trailers));
    Ok(Response::from_parts(head, Body::new(body)))
}
