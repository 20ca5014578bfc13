//! A gRPC proxy that changes the responses of a real etcd.

use http::{Request, Response};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{client, server};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::{TcpListener, TcpStream};
use tonic::body::Body;

/// Starts a proxy for the etcd at `port`, and returns its endpoint. It ends with the runtime.
/// `rewrite` gets the path of a request, and etcd's response.
pub(crate) async fn start<R, F>(port: u16, rewrite: R) -> String
where
    R: Fn(String, Response<Incoming>) -> F + Copy + Send + Sync + 'static,
    F: Future<Output = hyper::Result<Response<Body>>> + Send + 'static,
{
    let serve = move |socket: TcpStream| async move {
        let upstream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        socket.set_nodelay(true).unwrap();
        upstream.set_nodelay(true).unwrap();
        let upstream = TokioIo::new(upstream);
        let handshake = client::conn::http2::handshake(TokioExecutor::new(), upstream);
        let (sender, connection) = handshake.await.unwrap();
        tokio::spawn(connection);

        let forward = service_fn(move |request: Request<Incoming>| {
            let path = request.uri().path().to_owned();
            let response = sender.clone().send_request(request);
            async move { rewrite(path, response.await?).await }
        });
        let server = server::conn::http2::Builder::new(TokioExecutor::new());
        let _ = server.serve_connection(TokioIo::new(socket), forward).await;
    };

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        loop {
            let (socket, _) = listener.accept().await.unwrap();
            tokio::spawn(serve(socket));
        }
    });
    endpoint
}
