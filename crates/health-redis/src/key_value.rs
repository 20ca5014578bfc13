//! Redis as a key-value store, for `KeyValueCheck`.

use async_trait::async_trait;
use health_checks::InvalidSettings;
use health_checks::distributed::KeyValue;
use health_checks::server::{ErrorKind, ServerError, Stage};
use health_core::BoxError;

use crate::connection::ConnectionSource;
use crate::error::adapter_error;

/// After this time the server deletes a value that its writer did not delete.
const EXPIRY_SECONDS: u64 = 300;

/// An adapter that lets the `KeyValueCheck` of `health-checks` write to a Redis server and read the value back.
///
/// Each value expires after 300 s.
///
/// For a cluster, [`connect`](Self::connect) to any node. Each run of `KeyValueCheck` uses a new key, and
/// so tests a random shard. Once a run has met a dead shard, the check fails until that shard's slots are
/// served again. [`RedisCheck`](crate::RedisCheck) reports a dead shard as soon as the cluster does.
#[derive(Debug)]
#[must_use = "it does nothing until a check uses it"]
pub struct RedisKeyValue {
    source: ConnectionSource,
}

impl RedisKeyValue {
    /// Creates an adapter that uses the service's [connection, pool or client](ConnectionSource).
    pub fn new(source: impl Into<ConnectionSource>) -> Self {
        Self {
            source: source.into(),
        }
    }

    /// Creates an adapter with a [dedicated connection](ConnectionSource::connect), which the first command opens.
    ///
    /// # Errors
    ///
    /// Fails if the URL is malformed. An unreachable server is not an error here.
    pub fn connect(url: &str) -> Result<Self, InvalidSettings> {
        ConnectionSource::connect(url).map(Self::new)
    }
}

#[async_trait]
impl KeyValue for RedisKeyValue {
    async fn put(&self, key: &str, value: &[u8]) -> Result<(), BoxError> {
        let mut command = redis::cmd("SET");
        command.arg(key).arg(value).arg("EX").arg(EXPIRY_SECONDS);
        self.source.query(&command).await.map_err(adapter_error)
    }

    async fn get(&self, key: &str) -> Result<Option<Vec<u8>>, BoxError> {
        let command = redis::cmd("GET").arg(key).to_owned();
        self.source.query(&command).await.map_err(adapter_error)
    }

    async fn delete(&self, key: &str) -> Result<(), BoxError> {
        let command = redis::cmd("DEL").arg(key).to_owned();
        self.source.query(&command).await.map_err(adapter_error)
    }

    async fn is_busy(&self) -> bool {
        match (self.source.stage(), self.source.ping_outside_pool()) {
            (Stage::Pool, Some(ping)) => matches!(
                ping.await.as_ref().map_err(ServerError::kind),
                Ok(()) | Err(ErrorKind::TooManyConnections)
            ),
            _ => false,
        }
    }
}
