//! etcd as a key-value store for `KeyValueCheck`.

use std::sync::Mutex;

use async_trait::async_trait;
use etcd_client::{GetOptions, LeaseGrantOptions, PutOptions};
use health_checks::InvalidSettings;
use health_checks::distributed::KeyValue;
use health_core::BoxError;
use health_core::integration::util::lock;

use crate::connection::ConnectionSource;
use crate::error::{adapter_error, is_existing_lease, is_not_found};

/// After this time the server deletes a value that its writer did not delete.
const LEASE_SECONDS: i64 = 300;

/// An adapter that lets a `KeyValueCheck` from `health-checks` write to etcd and read the value
/// back.
///
/// Each value expires after 300 s. The check's keys do not keep an `EtcdStore` from compacting
/// etcd's history, whatever their prefix.
#[derive(Debug)]
#[must_use = "it does nothing until a check uses it"]
pub struct EtcdKeyValue {
    source: ConnectionSource,
    leases: Leases,
}

/// Chooses the ids of leases.
#[derive(Debug, Default)]
struct Leases {
    /// The key that was put last, and its lease.
    last: Mutex<Option<(String, i64)>>,
}

impl Leases {
    /// The id of a new lease for `key`. It is chosen here, so that the lease can be revoked even if
    /// the answer to its grant is lost.
    fn next(&self, key: &str) -> i64 {
        // etcd accepts ids from 1 up.
        let lease = fastrand::i64(1..);
        *lock(&self.last) = Some((key.to_owned(), lease));
        lease
    }

    /// The lease of `key`, if `key` was put last. It is kept after a delete, because a grant that
    /// timed out may still take effect.
    fn get(&self, key: &str) -> Option<i64> {
        let last = lock(&self.last);
        let last = last.as_ref().filter(|(put, _)| put == key);
        last.map(|(_, lease)| *lease)
    }
}

impl EtcdKeyValue {
    /// Creates an adapter that uses the service's [client](ConnectionSource).
    pub fn new(source: impl Into<ConnectionSource>) -> Self {
        Self {
            source: source.into(),
            leases: Leases::default(),
        }
    }

    /// Creates an adapter with a [dedicated client](ConnectionSource::connect), which connects when
    /// it is first used.
    ///
    /// # Errors
    ///
    /// Fails if an endpoint is malformed. An unreachable server is not an error here.
    pub fn connect(endpoints: &str) -> Result<Self, InvalidSettings> {
        ConnectionSource::connect(endpoints).map(Self::new)
    }
}

#[async_trait]
impl KeyValue for EtcdKeyValue {
    async fn put(&self, key: &str, value: &[u8]) -> Result<(), BoxError> {
        let lease = self.leases.next(key);
        let grant = self.source.call(|client| async move {
            let with_id = LeaseGrantOptions::new().with_id(lease);
            let mut leases = client.lease_client();
            match leases.grant(LEASE_SECONDS, Some(with_id)).await {
                // An earlier attempt may have granted the lease.
                Err(error) if !is_existing_lease(&error) => Err(error),
                _ => Ok(()),
            }
        });
        grant.await.map_err(adapter_error)?;
        let put = self.source.call(|client| async move {
            let options = PutOptions::new().with_lease(lease);
            client.kv_client().put(key, value, Some(options)).await
        });
        put.await.map_err(adapter_error)?;
        Ok(())
    }

    async fn get(&self, key: &str) -> Result<Option<Vec<u8>>, BoxError> {
        let found = self.source.get(key, &GetOptions::new()).await;
        let found = found.map_err(adapter_error)?;
        Ok(found.kvs().first().map(|found| found.value().to_vec()))
    }

    async fn delete(&self, key: &str) -> Result<(), BoxError> {
        let lease = self.leases.get(key);
        let delete = self.source.call(|client| async move {
            if let Some(lease) = lease {
                // Revoking a lease deletes its keys, and a late put with the lease fails.
                match client.lease_client().revoke(lease).await {
                    Err(error) if is_not_found(&error) => {}
                    revoked => return revoked.map(drop),
                }
            }
            client.kv_client().delete(key, None).await.map(drop)
        });
        delete.await.map_err(adapter_error)
    }
}

/// Whether a `KeyValueCheck` has written `value`. The user chooses the prefix of its keys, so they
/// prove nothing.
#[cfg(feature = "cluster")]
pub(crate) fn is_check_value(value: &[u8]) -> bool {
    let digits = value.strip_prefix(b"health-probe ");
    digits.is_some_and(|digits| digits.len() == 64 && digits.iter().all(u8::is_ascii_hexdigit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lease_of_the_last_key_is_known() {
        let leases = Leases::default();
        assert_eq!(leases.get("a"), None);
        let first = leases.next("a");
        assert_eq!((leases.get("a"), leases.get("b")), (Some(first), None));
        assert_eq!(leases.get("a"), Some(first));
        let second = leases.next("b");
        assert!(first > 0 && second > 0 && first != second);
        assert_eq!((leases.get("a"), leases.get("b")), (None, Some(second)));
    }
}
