//! Redis as a key-value store, for `KeyValueCheck`.

use std::future::ready;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use health_checks::InvalidSettings;
use health_checks::distributed::KeyValue;
use health_connection::{ErrorKind, PoolMonitor, RejectedLogins, ServerError};
use health_core::BoxError;
use redis::{Cmd, FromRedisValue};

use crate::adapter::judge;
use crate::connection::ConnectionSource;

/// After this time the server deletes a value that its writer did not delete.
const EXPIRY_SECONDS: u64 = 300;
/// How long the server has to respond to a login or a ping while the pool is full.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(5);

/// An adapter that lets a `KeyValueCheck` from `health-checks` write to a Redis server and read the
/// value back.
///
/// Each value expires after 300 s.
///
/// For a cluster, pass the service's `ClusterConnection`, or [`connect`](Self::connect) to any
/// node. Each run of `KeyValueCheck` uses a new key, and so tests a random shard. Once a run has
/// met a dead shard, the check fails until that shard's slots are served again.
/// [`RedisCheck`](crate::RedisCheck) is only degraded while the other shards work.
///
/// If the server rejects a login that a run needs, as for another shard, the check is degraded
/// while an open connection responds, and unhealthy after the
/// [grace period](health_checks::server#rejected-logins).
#[derive(Debug)]
#[must_use = "it does nothing until a check uses it"]
pub struct RedisKeyValue {
    source: ConnectionSource,
    pool: PoolMonitor,
    rejections: Mutex<RejectedLogins>,
    /// Whether the server has refused the latest command. A full pool does not excuse that failure.
    is_refused: AtomicBool,
}

impl RedisKeyValue {
    /// Creates an adapter that uses the service's [connection, pool or client](ConnectionSource).
    pub fn new(source: impl Into<ConnectionSource>) -> Self {
        let source = source.into();
        Self {
            pool: PoolMonitor::new(source.pool()),
            source,
            rejections: Mutex::default(),
            is_refused: AtomicBool::new(false),
        }
    }

    /// Creates an adapter with a [dedicated connection](ConnectionSource::connect), which the first
    /// command opens.
    ///
    /// # Errors
    ///
    /// Fails if the URL is malformed. An unreachable server is not an error here.
    pub fn connect(url: &str) -> Result<Self, InvalidSettings> {
        ConnectionSource::connect(url).map(Self::new)
    }

    /// Sets how long a full pool may serve no command and still count as busy. The default is 60 s.
    /// Raise it if the service holds all its connections, or lets requests wait for one, for longer
    /// than that. With zero, a full pool is never busy.
    pub fn progress_timeout(mut self, timeout: Duration) -> Self {
        self.pool.set_progress_timeout(timeout);
        self
    }

    async fn query<T: FromRedisValue + Send>(&self, command: &Cmd) -> Result<T, BoxError> {
        // Reset the flag first, because a command that times out is dropped at the await.
        self.is_refused.store(false, Ordering::Relaxed);
        let response = self.source.query(command).await;
        let is_refused = response
            .as_ref()
            .is_err_and(ServerError::is_refused_request);
        self.is_refused.store(is_refused, Ordering::Relaxed);

        let response = judge(response, &self.source, &self.rejections).await?;
        self.pool.record_response();
        Ok(response)
    }
}

#[async_trait]
impl KeyValue for RedisKeyValue {
    async fn put(&self, key: &str, value: &[u8]) -> Result<(), BoxError> {
        let mut command = redis::cmd("SET");
        command.arg(key).arg(value).arg("EX").arg(EXPIRY_SECONDS);
        self.query(&command).await
    }

    async fn get(&self, key: &str) -> Result<Option<Vec<u8>>, BoxError> {
        let command = redis::cmd("GET").arg(key).to_owned();
        self.query(&command).await
    }

    async fn delete(&self, key: &str) -> Result<(), BoxError> {
        let command = redis::cmd("DEL").arg(key).to_owned();
        self.query(&command).await
    }

    async fn is_busy(&self) -> bool {
        if self.is_refused.load(Ordering::Relaxed) {
            return false;
        }
        let timeout = ServerError::new(ErrorKind::TimedOut(self.source.stage()));
        let deadline = health_connection::now() + DIAGNOSIS_TIMEOUT;
        let diagnosis = self.pool.run(deadline, ready(Err::<(), _>(timeout))).await;
        diagnosis.is_err_and(|error| *error.kind() == ErrorKind::PoolBusy)
    }
}
