//! Tracks for how long a server has been rejecting logins.
//!
//! A rejected login only degrades a check while an open connection still responds, for at most 30
//! minutes.

use std::mem::replace;
use std::time::{Duration, Instant};

use health_core::integration::emit;
use health_core::integration::util::Redaction;

use crate::error::ServerError;

/// How long the open connections count while logins are rejected. It is the default lifetime of a
/// connection in an sqlx pool, so by then a service with such a pool cannot query either.
const MAX_REJECTION_TIME: Duration = Duration::from_mins(30);

/// The logins that a server has [rejected](ServerError::is_rejected_login) in a row.
#[derive(Debug, Default)]
pub struct RejectedLogins {
    since: Option<Instant>,
    /// What the server has responded to the latest one.
    latest: Option<String>,
    is_logged: bool,
}

impl RejectedLogins {
    /// Records a rejected login, and returns whether the open connections still count.
    pub fn record(&mut self, error: &ServerError, now: Instant) -> bool {
        self.latest = Some(error.observation());
        now < *self.since.get_or_insert(now) + MAX_REJECTION_TIME
    }

    /// Records that the server accepts logins again.
    pub fn reset(&mut self) {
        *self = Self::default();
    }

    /// Describes the latest rejection by the server called `name`. Call it after an open connection
    /// has responded.
    pub fn warning(&self, name: &str) -> Option<String> {
        let latest = self.latest.as_ref()?;
        Some(format!("open connections still work, but {name} {latest}"))
    }

    /// Logs the [`warning`](Self::warning), once for all rejections in a row.
    pub fn log_once(&mut self, name: &str) {
        if let Some(warning) = self.warning(name)
            && !replace(&mut self.is_logged, true)
        {
            emit::warn!("{}", Redaction::default().line(&warning));
        }
    }
}
