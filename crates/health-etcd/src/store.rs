//! The records of a cluster in etcd.

use std::time::Duration;

use async_trait::async_trait;
use etcd_client::{Compare, CompareOp, Error, GetOptions, ResponseHeader, Txn, TxnOp};
use health_checks::InvalidCheck;
use health_checks::server::{self, within};
use health_cluster::{Record, Records, Store, StoreError, Version};

use crate::NAME;
use crate::connection::ConnectionSource;
use crate::error::{ANSWER, server_error};

/// The timeout of a call, in case the caller sets none.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The records of a cluster in etcd, each with a key of its own. Versions are revisions of etcd.
///
/// ```
/// # fn store(client: etcd_client::Client) {
/// use health_etcd::EtcdStore;
///
/// let store = EtcdStore::new(client).cluster("shop");
/// # }
/// ```
///
/// The keys begin with `health-cluster/shop/`. With authentication, the role of the service needs them:
///
/// ```sh
/// etcdctl role grant-permission shop --prefix=true readwrite health-cluster/shop/
/// ```
///
/// Each replica of the service writes several times a second, and etcd keeps each version of a key
/// until it is compacted. Start etcd with `--auto-compaction-retention=1h`: without it, five
/// replicas use up its default quota of 2 GiB within about nine days, and then it refuses all
/// writes.
///
/// After etcd was restored from a snapshot, revisions and epochs can repeat. Stop the
/// service first, or restore with `--bump-revision` and `--mark-compacted`.
#[derive(Debug)]
pub struct EtcdStore {
    source: ConnectionSource,
    /// Every key of the cluster begins with this, and no key of another one.
    prefix: String,
}

impl EtcdStore {
    /// Uses a client of the service, or one of its own: see [`ConnectionSource`]. The name of the cluster
    /// is `default`.
    pub fn new(source: impl Into<ConnectionSource>) -> Self {
        Self {
            source: source.into(),
            prefix: prefix("default"),
        }
    }

    /// Connects with a client of its own: see [`ConnectionSource::connect`].
    pub fn connect(endpoints: &str) -> Result<Self, InvalidCheck> {
        ConnectionSource::connect(endpoints).map(Self::new)
    }

    /// The name of the cluster. Services that share an etcd need different names. In the keys, `/` is
    /// written as `%2F`, and `%` as `%25`.
    pub fn cluster(mut self, name: &str) -> Self {
        self.prefix = prefix(name);
        self
    }

    /// The record of `key`. With `GetOptions::with_prefix`: all records whose keys begin with it.
    async fn get(&self, key: &str, options: GetOptions) -> Result<Records, StoreError> {
        let key = format!("{}{key}", self.prefix);
        let (key, options) = (&key, &options);
        let read = self.source.call(|client| async move {
            client
                .kv_client()
                .get(key.as_str(), Some(options.clone()))
                .await
        });
        let mut answer = with_timeout(Box::pin(read)).await?;
        let record = |found: etcd_client::KeyValue| {
            let version = Version(found.mod_revision().cast_unsigned());
            let (key, value) = found.into_key_value();
            let key = String::from_utf8(key).ok()?;
            let key = key.strip_prefix(&self.prefix)?.to_owned();
            Some((key, Record { version, value }))
        };
        Ok(answer.take_kvs().into_iter().filter_map(record).collect())
    }
}

fn prefix(cluster: &str) -> String {
    let cluster = cluster.replace('%', "%25").replace('/', "%2F");
    format!("health-cluster/{cluster}/")
}

#[async_trait]
impl Store for EtcdStore {
    async fn read(&self) -> Result<Records, StoreError> {
        self.get("", GetOptions::new().with_prefix()).await
    }

    async fn read_one(&self, key: &str) -> Result<Option<Record>, StoreError> {
        Ok(self.get(key, GetOptions::new()).await?.remove(key))
    }

    async fn write(
        &self,
        key: &str,
        expected: Option<Version>,
        value: Option<&[u8]>,
    ) -> Result<Version, StoreError> {
        let key = format!("{}{key}", self.prefix);
        // A key that does not exist has the revision 0.
        let revision = expected.map_or(0, |Version(version)| version.cast_signed());
        let is_expected = Compare::mod_revision(&*key, CompareOp::Equal, revision);
        let write = match value {
            Some(value) => TxnOp::put(&*key, value, None),
            None => TxnOp::delete(&*key, None),
        };
        let transaction = Txn::new().when([is_expected]).and_then([write]);
        let write = self
            .source
            .call_once(|client| async move { client.kv_client().txn(transaction).await });
        let answer = with_timeout(Box::pin(write)).await?;
        let version = answer.header().map(ResponseHeader::revision);
        match version {
            Some(version) if answer.succeeded() => Ok(Version(version.cast_unsigned())),
            _ => Err(StoreError::Conflict),
        }
    }
}

async fn with_timeout<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, StoreError> {
    let answer = within(server::now() + TIMEOUT, ANSWER, call).await;
    let answer = answer.and_then(|answer| answer.map_err(server_error));
    answer.map_err(|error| StoreError::Unavailable(error.into_error(NAME)))
}
