//! Keeps a cluster from filling etcd: compacts the history, or else warns and stops the writes.

use std::sync::Mutex;
use std::sync::atomic::{AtomicI64, Ordering};

use etcd_client::Error;
use health_cluster::StoreError;
use health_core::integration::emit;
use health_core::integration::util::lock;

use super::history::{Cache, Revisions};
use super::quota::{History, Usage, Verdict};
use crate::connection::ConnectionSource;
use crate::error::{adapter_error, is_permission_denied};

/// A compaction leaves this many revisions, so that a new client can read and then start a watch.
const KEPT_REVISIONS: i64 = 500;
/// About the space that a small heartbeat takes in etcd's file.
const MIN_REVISION_BYTES: i64 = 512;

#[derive(Debug, Default)]
pub(super) struct SpaceGuard {
    cache: tokio::sync::Mutex<Cache>,
    heartbeat_bytes: AtomicI64,
    /// Why writes are refused.
    refusal: Mutex<Option<String>>,
}

impl SpaceGuard {
    pub(super) fn require_space(&self) -> Result<(), StoreError> {
        match lock(&self.refusal).clone() {
            Some(refusal) => Err(StoreError::Refused(refusal.into())),
            None => Ok(()),
        }
    }

    pub(super) fn observe_heartbeat(&self, bytes: usize) {
        let bytes = i64::try_from(bytes).unwrap_or_default();
        self.heartbeat_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Returns a warning if etcd is running out of space.
    pub(super) async fn reclaim(
        &self,
        source: &ConnectionSource,
        prefix: &str,
        is_leader: bool,
    ) -> Result<Option<String>, Error> {
        let reported = read_usage(source).await?;
        if !is_leader && reported.is_some_and(|usage| !usage.is_half_full()) {
            *lock(&self.refusal) = None;
            return Ok(None);
        }

        let mut cache = self.cache.lock().await;
        let mut revisions = Revisions::read(source, prefix, &mut cache).await?;
        let usage = reported.unwrap_or(Usage::estimated(self.estimate_bytes(&revisions)));

        // Once writes stop there is no leader, so every member compacts an etcd that is filling up.
        let is_urgent = usage.is_half_full();
        let keep = if is_urgent { 0 } else { KEPT_REVISIONS };
        if (is_leader || is_urgent)
            && revisions.count() > 2 * keep
            && let Err(error) = revisions.compact(keep).await
        {
            emit::debug!("cannot compact the history: {}", adapter_error(error));
        }

        let verdict = if is_urgent {
            usage.verdict(History {
                revisions: revisions.count(),
                estimated_bytes: self.estimate_bytes(&revisions),
                renewals_since_compaction: revisions.renewals_since_compaction().await?,
                keys: revisions.count_keys().await?,
            })
        } else {
            Verdict::Enough
        };

        let warning = usage.describe();
        *lock(&self.refusal) = (verdict == Verdict::StopWrites)
            .then(|| format!("the cluster has stopped writing, because {warning}"));
        Ok((verdict != Verdict::Enough).then_some(warning))
    }

    /// Most of a cluster's revisions are heartbeats. etcd adds about half to their size.
    fn estimate_bytes(&self, revisions: &Revisions<'_>) -> i64 {
        let heartbeat = self.heartbeat_bytes.load(Ordering::Relaxed) * 3 / 2;
        revisions.count() * heartbeat.max(MIN_REVISION_BYTES)
    }
}

/// `None` if etcd shows its status only to `root`.
async fn read_usage(source: &ConnectionSource) -> Result<Option<Usage>, Error> {
    let status = source.call(|client| async move { client.maintenance_client().status().await });
    let status = match status.await {
        Err(error) if is_permission_denied(&error) => return Ok(None),
        status => status?,
    };
    let used = status.raft_used_db_size();
    Ok(Some(Usage::new(
        status.db_size(),
        used,
        status.db_size_quota(),
    )))
}
