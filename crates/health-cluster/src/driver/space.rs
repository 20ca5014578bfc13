//! Lets the store reclaim space, and passes its warning to the `cluster` check.

use std::time::Duration;

use health_core::integration::emit;
use tokio::time::timeout;

use crate::shared::Shared;

/// The intervals between two calls.
const INTERVALS: u32 = 5;
/// Nothing waits for a call, so it may take much longer than a heartbeat.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Also calls the store when a term begins, because a term may be shorter than the pause.
pub(super) async fn reclaim(shared: &Shared) {
    let store = shared.store.with_timeout(TIMEOUT);
    let mut terms = shared.leadership.watch();
    loop {
        let is_leader = terms.borrow_and_update().is_some();
        match store.reclaim_space(is_leader).await {
            Ok(warning) => shared.lock().space_warning = warning,
            // The heartbeats report a store that is down.
            Err(error) => {
                let error = shared.context.redaction.line(&error.to_string());
                emit::debug!("cannot reclaim space in the store: {error}");
            }
        }

        let pause = shared.timings.interval * INTERVALS;
        if let Ok(Err(_closed)) = timeout(pause, terms.changed()).await {
            return;
        }
    }
}
