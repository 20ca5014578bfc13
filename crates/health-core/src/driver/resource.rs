//! Closes what checks hold open, before the service closes its own resources.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

/// Limits the wait for a run that hangs or takes long.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Something that a check holds open, and that keeps the service from closing it cleanly.
#[async_trait]
pub trait Resource: Send + Sync + 'static {
    /// Waits for the run in progress, and closes the resource permanently.
    async fn close(&self);
}

/// A resource, and the name of its check.
pub(crate) struct HeldResource {
    pub(crate) check: String,
    pub(crate) resource: Arc<dyn Resource>,
}

pub(crate) async fn close_all(resources: Vec<HeldResource>) {
    let close = async {
        for held in resources {
            held.resource.close().await;
        }
    };
    let _ = tokio::time::timeout(CLOSE_TIMEOUT, close).await;
}
