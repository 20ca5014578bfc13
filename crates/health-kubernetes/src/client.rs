//! Creates and adapts clients of the API server.

use std::convert::Infallible;
use std::future::ready;

use http::{Request, Response};
use kube::client::{Body, Client};
use tokio_rustls::rustls::crypto::ring;
use tower::service_fn;

/// Creates a client from `KUBECONFIG` or `~/.kube/config`, or else from the pod's service account. Sends no request.
///
/// This is [`Client::try_default`], which panics if the program links two crypto providers of rustls and has installed
/// neither. So this function installs ring, unless a provider is installed already. Cancel safe.
///
/// # Errors
///
/// There is no kubeconfig and no mounted service account, or their content is invalid.
///
/// # Examples
///
/// ```no_run
/// # async fn example() -> Result<(), health_kubernetes::kube::Error> {
/// let client = health_kubernetes::infer_client().await?;
/// println!("running in the namespace {}", client.default_namespace());
/// # Ok(()) }
/// ```
pub async fn infer_client() -> Result<Client, kube::Error> {
    #[allow(
        deprecated,
        reason = "the alternative, aws-lc-rs, takes much longer to build"
    )]
    let _ = ring::default_provider().install_default();
    Client::try_default().await
}

/// Sends each request through `client` only once.
///
/// By default `kube` retries after a 503 or 504. If the first write was applied, the second one conflicts with it, and
/// the cluster would believe that nothing was written.
pub(crate) fn without_retries(client: Client) -> Client {
    // `kube` cannot retry a streaming body, and creates such a body only for a response.
    let echo =
        |request: Request<Body>| ready(Ok::<_, Infallible>(Response::new(request.into_body())));
    let echo = Client::new(service_fn(echo), "");
    let namespace = client.default_namespace().to_owned();
    let send = move |request: Request<Body>| {
        let (client, echo) = (client.clone(), echo.clone());
        async move {
            let (head, body) = request.into_parts();
            let stream = echo.send(Request::new(body)).await?.into_body();
            client.send(Request::from_parts(head, stream)).await
        }
    };
    Client::new(service_fn(send), namespace)
}
