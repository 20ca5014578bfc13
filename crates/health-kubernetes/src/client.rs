//! Creates a client of the API server.

use health_checks::tls;
use kube::{Client, Config};

/// Creates a client from `KUBECONFIG` or `~/.kube/config`, or else from the pod's service account. Sends no request.
///
/// [`Client::try_default`] panics if the program links two crypto providers of rustls and has installed neither. So this
/// function installs that of the feature `aws-lc-rs` or `ring`, unless a provider is installed already. The client does
/// not retry requests, because the cluster does. Cancel safe.
///
/// # Errors
///
/// Neither feature is enabled, there is no kubeconfig and no mounted service account, or their content is invalid.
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
    let installed = if cfg!(any(feature = "aws-lc-rs", feature = "ring")) {
        tls::install_provider()
    } else {
        Err(tls::missing_provider())
    };
    installed.map_err(|error| kube::Error::Service(error.into()))?;
    let mut config = Config::infer().await.map_err(kube::Error::InferConfig)?;
    config.default_retry = false;
    config.try_into()
}
