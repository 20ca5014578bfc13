//! Creates a client of the API server.

use kube::{Client, Config};
use tokio_rustls::rustls::crypto::ring;

/// Creates a client from `KUBECONFIG` or `~/.kube/config`, or else from the pod's service account. Sends no request.
///
/// [`Client::try_default`] panics if the program links two crypto providers of rustls and has installed neither. So this
/// function installs ring, unless a provider is installed already. The client does not retry requests, because the
/// cluster does. Cancel safe.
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
    let mut config = Config::infer().await.map_err(kube::Error::InferConfig)?;
    config.default_retry = false;
    config.try_into()
}
