//! Helpers that several test modules use.

use std::time::Duration;

use health_core::{CheckState, Health, Registration};
use serde_json::Value;

pub(crate) const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

pub(crate) const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Returns a detail of a check, or null if it is missing.
pub(crate) fn detail(state: &CheckState, key: &str) -> Value {
    let detail = state.details().and_then(|details| details.get(key));
    detail.cloned().unwrap_or_default()
}

/// Returns the problem that `Health::register` reports for `check`.
pub(crate) fn problem(check: impl Into<Registration>) -> Option<String> {
    let registered = Health::new().register(check);
    registered.err().map(|error| error.to_string())
}

/// Runs `future` on a new runtime. Tests in a process of their own cannot be `async`.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn block_on<T>(future: impl Future<Output = T>) -> T {
    future.await
}
