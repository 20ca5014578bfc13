//! Follows the address of a primary to another server after a switchover.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use health_core::integration::util::lock;
use health_lag::SourceError;

use super::query::{explain, source_error};
use super::topology::Server;
use crate::connection::{ConnectionSource, READ_ONLY};

/// A primary may stay read-only, as in a cascade, and polls are frequent while callers wait for a
/// position.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);

/// The connection of a lag source to its primary.
#[derive(Debug)]
pub(super) struct Primary {
    pub(super) source: ConnectionSource,
    last_reconnect: Mutex<Option<Instant>>,
}

impl Primary {
    pub(super) fn new(source: ConnectionSource) -> Self {
        Self {
            source,
            last_reconnect: Mutex::default(),
        }
    }

    /// Queries the server. A read-only server may be a former primary, so this connects again, at
    /// most once a second.
    pub(super) async fn query(&self) -> Result<Server, SourceError> {
        let server = Server::query(&self.source).await?;
        if server.is_writable || !self.start_reconnect() {
            return Ok(server);
        }
        let sql = format!("SELECT {READ_ONLY}");
        let closed = explain(&self.source, |deadline| {
            self.source.query_primary(&sql, deadline)
        })
        .await;
        closed.map_err(source_error)?;
        // The rest of the poll uses the new connection, which may lead to another server.
        Server::query(&self.source).await
    }

    /// Returns whether a reconnect is due. If so, the next interval starts.
    fn start_reconnect(&self) -> bool {
        let now = health_connection::now();
        let mut last = lock(&self.last_reconnect);
        let is_due = last.is_none_or(|last| now >= last + RECONNECT_INTERVAL);
        if is_due {
            *last = Some(now);
        }
        is_due
    }
}
