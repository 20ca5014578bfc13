//! Warns if the server rejects new logins while the store's open connections still work.
//!
//! A check replaces its connection to find that out. A store could lose its lease while it waits
//! for a new connection, so it tests the login on a separate connection, and keeps those that it
//! has.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use health_connection::{ErrorKind, InFlight, RejectedLogins, ServerError, Stage, now, within};
use health_core::integration::util::lock;

use crate::NAME;
use crate::connection::dedicated::{CONNECT_TIMEOUT, Connect};

const INTERVAL: Duration = Duration::from_secs(60);

/// Logs in once a minute, and warns of the first rejection in a row. Dropping it aborts its task.
pub(super) struct LoginMonitor {
    connector: Arc<dyn Connect>,
    rejections: Arc<Mutex<RejectedLogins>>,
    /// When the latest login started, and that login.
    latest: Mutex<(Option<Instant>, InFlight<()>)>,
}

impl LoginMonitor {
    pub(super) fn new(connector: Arc<dyn Connect>) -> Self {
        Self {
            connector,
            rejections: Arc::default(),
            latest: Mutex::default(),
        }
    }

    /// Records that an open connection has responded, and starts a login if one is due.
    pub(super) fn record_response(&self) {
        let now = now();
        let (started, login) = &mut *lock(&self.latest);
        if now < *started.get_or_insert(now) + INTERVAL {
            return;
        }
        *started = Some(now);

        let connector = Arc::clone(&self.connector);
        let rejections = Arc::clone(&self.rejections);
        login.start(async move {
            let login = within(now + CONNECT_TIMEOUT, Stage::Connect, connector.login()).await;
            record_login(&mut lock(&rejections), login.flatten());
        });
    }
}

fn record_login(rejections: &mut RejectedLogins, login: Result<(), ServerError>) {
    let Err(error) = login.map_err(ServerError::of_login) else {
        return rejections.reset();
    };
    // The store's own connections may be the last ones that the limit allows.
    if error.is_rejected_login() && *error.kind() != ErrorKind::TooManyConnections {
        rejections.record(&error, now());
        rejections.log_once(NAME);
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
        let mut rejections = RejectedLogins::default();

        for (login, warnings) in [
            (Err(Refused), 0),
            (Err(TooManyConnections), 0),
            (Err(Credentials), 1),
            (Err(Refused), 1),
            (Err(Credentials), 1),
            (Ok(()), 1),
            (Err(Credentials), 2),
        ] {
            record_login(&mut rejections, login.clone().map_err(ServerError::new));
            assert_eq!(log.lines_with("still work").len(), warnings, "{login:?}");
        }
    }
}
