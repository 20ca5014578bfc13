//! Creates a client of the API server.

use health_checks::{InvalidSettings, tls};
use health_core::integration::util::{Redaction, error_chain};
use kube::config::KubeconfigError;
use kube::{Client, Config};

/// Creates a client from `KUBECONFIG` or `~/.kube/config`, or else from the pod's service account.
/// Sends no request.
///
/// [`Client::try_default`] panics if the program links two rustls crypto providers and has
/// installed neither. So this function installs the one selected by the `aws-lc-rs` or `ring`
/// feature, unless a provider is installed already. The client does not retry requests, because
/// `health-cluster` retries them.
///
/// This function is cancel safe.
///
/// # Errors
///
/// Fails if neither feature is enabled, if there is neither a kubeconfig nor a mounted service
/// account, or if their content is invalid.
///
/// # Examples
///
/// ```no_run
/// # async fn example() -> Result<(), health_kubernetes::InvalidSettings> {
/// let client = health_kubernetes::infer_client().await?;
/// println!("running in the namespace {}", client.default_namespace());
/// # Ok(()) }
/// ```
pub async fn infer_client() -> Result<Client, InvalidSettings> {
    if !cfg!(any(feature = "aws-lc-rs", feature = "ring")) {
        return Err(tls::missing_provider());
    }
    tls::install_provider()?;
    let mut config = Config::infer().await.map_err(|error| invalid(&error))?;
    config.default_retry = false;
    Client::try_from(config).map_err(|error| invalid(&error))
}

fn invalid(error: &(dyn std::error::Error + 'static)) -> InvalidSettings {
    let cause = error.source().and_then(|source| source.downcast_ref());
    let problem = match cause.or(error.downcast_ref()) {
        // The parser quotes the lines around the mistake, which may hold a token.
        Some(KubeconfigError::Parse(_)) => "the kubeconfig cannot be parsed".to_owned(),
        // The error about a damaged key quotes the key.
        _ => Redaction::default().line(&error_chain(error)),
    };
    InvalidSettings::new("kubernetes", problem)
}

#[cfg(test)]
mod tests {
    use kube::config::Kubeconfig;

    use super::invalid;

    #[test]
    fn a_malformed_kubeconfig_is_not_quoted() {
        let yaml = "users:\n- name: ann\n  user:\n    token: hunter2\n   namespace: [\n";
        let text = invalid(&Kubeconfig::from_yaml(yaml).unwrap_err()).to_string();
        assert!(
            text.contains("kubeconfig") && !text.contains("hunter2"),
            "{text}"
        );
    }
}
