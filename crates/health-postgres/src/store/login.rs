//! Warns if the server rejects new logins while the store's open connections still work.
//!
//! A check replaces its connection to find that out. A store could lose its lease while it waits
//! for a new connection, so it tests the login on a separate connection, and keeps those that it
//! has.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use health_connection::{ErrorKind, ServerError, Stage};
use health_core::integration::lock;
use tokio::task::JoinSet;

use crate::NAME;
use crate::connection::dedicated::{CONNECT_TIMEOUT, Connect, isolate};

const INTERVAL: Duration = Duration::from_secs(60);

/// Logs in once a minute, and warns of the first rejection in a row. Dropping it aborts its task.
pub(super) struct LoginMonitor {
    connector: Arc<dyn Connect>,
    is_rejected: Arc<AtomicBool>,
    attempts: Mutex<Attempts>,
}

#[derive(Default)]
struct Attempts {
    latest: Option<Instant>,
    tasks: JoinSet<()>,
}

impl LoginMonitor {
    pub(super) fn new(connector: Arc<dyn Connect>) -> Self {
        Self {
            connector,
            is_rejected: Arc::default(),
            attempts: Mutex::default(),
        }
    }

    /// Records that an open connection has responded, and starts a login if one is due.
    pub(super) fn record_response(&self) {
        let now = health_connection::now();
        let mut attempts = lock(&self.attempts);
        if now < *attempts.latest.get_or_insert(now) + INTERVAL {
            return;
        }
        attempts.latest = Some(now);

        let connector = Arc::clone(&self.connector);
        let is_rejected = Arc::clone(&self.is_rejected);
        while attempts.tasks.try_join_next().is_some() {}
        attempts.tasks.spawn(async move {
            let login = isolate(CONNECT_TIMEOUT, Stage::Connect, connector.login()).await;
            record_login(&is_rejected, login.map_err(ServerError::of_login));
        });
    }
}

fn record_login(is_rejected: &AtomicBool, login: Result<(), ServerError>) {
    let Err(error) = login else {
        return is_rejected.store(false, Ordering::Relaxed);
    };
    // The store's own connections may be the last ones that the limit allows.
    let is_at_limit = *error.kind() == ErrorKind::TooManyConnections;
    if error.is_rejected_login() && !is_at_limit && !is_rejected.swap(true, Ordering::Relaxed) {
        error.log_warning(NAME);
    }
}

#[cfg(test)]
mod tests {
    use health_testkit::log::Log;

    use super::*;

    #[test]
    fn a_rejection_is_logged_again_only_after_a_successful_login() {
        use ErrorKind::{Credentials, Refused, TooManyConnections};
        let log = Log::default();
        let _capture = log.capture();
        let is_rejected = AtomicBool::new(false);

        for (login, warnings) in [
            (Err(Refused), 0),
            (Err(TooManyConnections), 0),
            (Err(Credentials), 1),
            (Err(Refused), 1),
            (Err(Credentials), 1),
            (Ok(()), 1),
            (Err(Credentials), 2),
        ] {
            record_login(&is_rejected, login.clone().map_err(ServerError::new));
            assert_eq!(log.lines_with("still work").len(), warnings, "{login:?}");
        }
    }
}
