//! Writes this member's heartbeat to the store, and reads those of the others.
//!
//! In a large cluster only the leader reads all heartbeats. It publishes a summary, and names the
//! summary's revision in its lease. The others fetch the summary when that revision changes, and
//! trust it while the lease is valid.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::membership::aggregates::Aggregates;
use crate::membership::member::{Heartbeat, Member};
use crate::membership::member_list::{Source, SummaryEntry};
use crate::shared::Shared;
use crate::store::{StoreError, Version, keys};

/// Smaller clusters have no summary: reading all heartbeats costs little there, and is sooner up to
/// date.
const MIN_SUMMARY_MEMBERS: usize = 8;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Summary {
    epoch: u64,
    revision: u64,
    members: Vec<SummaryEntry>,
    aggregates: Aggregates,
}

impl Summary {
    /// Whether this is the summary with this `revision` of the leader of `epoch`, or a later one of
    /// that leader.
    fn covers(&self, epoch: u64, revision: u64) -> bool {
        self.epoch == epoch && self.revision >= revision
    }
}

#[derive(Debug, Default)]
pub(crate) struct Heartbeats {
    /// The version of this member's record.
    version: Option<Version>,
    /// The summary that was last read or written.
    summary: Summary,
    /// The epoch and the beat of the first lease that this member saw. Its leader may have been
    /// dead for long.
    first_lease: Option<(u64, u64)>,
    /// The exchanges since this member wrote the summary.
    summary_age: usize,
    /// After the store has lost its records, the other members have until then to write theirs
    /// again.
    incomplete_until: Duration,
}

impl Heartbeats {
    /// Returns what this member has published, and where it then read the others. `reads_all`
    /// bypasses the summary.
    pub(crate) async fn exchange(
        &mut self,
        shared: &Shared,
        reads_all: bool,
    ) -> (Member, Option<Source>) {
        let me = shared.next_heartbeat();
        let result = async {
            self.write(shared, &me).await?;
            self.read(shared, reads_all).await
        }
        .await;

        let source = {
            let mut state = shared.lock();
            state.store_failure = result
                .as_ref()
                .err()
                .map(|error| shared.store_failure(state.store_failure.as_ref(), error));
            let source = result.ok().flatten();
            state.source = source.or(state.source);
            match source {
                Some(Source::Summary) => state.aggregates.clone_from(&self.summary.aggregates),
                Some(_) => state.update_aggregates(&me),
                None => {}
            }
            source
        };

        let mut summary = None;
        let mut delete_refusal = None;
        if let Some(epoch) = shared.leadership.epoch()
            && source == Some(Source::Store)
        {
            summary = self.summarize(shared, epoch, me.clone()).await;
            // One timeout for all, so that a slow store does not delay the leader's next heartbeat.
            let deleted = timeout(shared.timings.interval / 2, delete_gone(shared)).await;
            if let Ok(Err(error @ StoreError::Refused(_))) = deleted {
                delete_refusal = Some(error.to_string());
            }
        }

        shared.lock().delete_refusal = delete_refusal;
        if std::mem::replace(&mut shared.lock().summary, summary) != summary {
            shared.context.wake_election.notify_one();
        }
        (me.member, source)
    }

    pub(super) async fn write(
        &mut self,
        shared: &Shared,
        me: &Heartbeat,
    ) -> Result<(), StoreError> {
        let store = &shared.store;
        let key = shared.me.key();
        let mut written = store.put(&key, self.version.as_ref(), me).await;
        // The response to an earlier write was lost, or the record was deleted.
        if matches!(written, Err(StoreError::Conflict)) {
            self.version = store.version(&key).await?;
            if self.version.is_none() {
                self.incomplete_until = shared.clock.now() + shared.timings.interval * 2;
            }
            written = store.put(&key, self.version.as_ref(), me).await;
        }
        self.version = Some(written?);
        Ok(())
    }

    async fn read(
        &mut self,
        shared: &Shared,
        reads_all: bool,
    ) -> Result<Option<Source>, StoreError> {
        if shared.clock.now() < self.incomplete_until {
            return Ok(None);
        }

        if !reads_all && shared.leadership.epoch().is_none() && self.fetch_summary(shared).await {
            let mut state = shared.lock();
            let now = shared.clock.now();
            state
                .member_list
                .observe_summary(&self.summary.members, now);
            return Ok(Some(Source::Summary));
        }

        read_members(shared).await
    }

    /// Whether this member has the summary that a valid lease names.
    async fn fetch_summary(&mut self, shared: &Shared) -> bool {
        let Some((lease_record, expiry)) = shared.lock().leader.clone() else {
            return false;
        };
        let lease = (lease_record.epoch, lease_record.beat);
        if *self.first_lease.get_or_insert(lease) == lease {
            return false;
        }

        let Some(revision) = lease_record.summary.filter(|_| shared.clock.now() < expiry) else {
            return false;
        };
        if !self.summary.covers(lease_record.epoch, revision)
            && let Ok(Some((_, summary))) = shared.store.get(keys::SUMMARY).await
        {
            self.summary = summary;
        }
        self.summary.covers(lease_record.epoch, revision)
    }

    /// Writes the summary if it has changed, and returns its epoch and revision. Without a summary
    /// the others read all heartbeats.
    async fn summarize(
        &mut self,
        shared: &Shared,
        epoch: u64,
        me: Heartbeat,
    ) -> Option<(u64, u64)> {
        let revision = me.beat;
        let members = shared.lock().member_list.summary(me, shared.clock.now());
        if members.len() < MIN_SUMMARY_MEMBERS {
            return None;
        }

        // Measured values, such as the lag, are refreshed less often the larger the summary is.
        self.summary_age += 1;
        let mut pairs = self.summary.members.iter().zip(&members);
        let is_due = self.summary_age > 2 * members.len()
            && pairs.any(|(old, new)| old.heartbeat.member != new.heartbeat.member);
        let aggregates = shared.lock().aggregates.clone();
        if is_due
            || self.summary.aggregates != aggregates
            || shared.lock().summary.is_none()
            || self.summary.epoch != epoch
            || self.summary.members != members
        {
            let summary = Summary {
                epoch,
                revision,
                members,
                aggregates,
            };
            let version = shared.store.version(keys::SUMMARY).await.ok()?;
            // A former leader must not overwrite the summary of its successor.
            if shared.leadership.epoch() != Some(epoch) {
                return None;
            }
            let write = shared.store.put(keys::SUMMARY, version.as_ref(), &summary);
            write.await.ok()?;
            self.summary = summary;
            self.summary_age = 0;
        }

        Some((epoch, self.summary.revision))
    }
}

/// Reads all heartbeats into the list of members. Returns `None` if the store has lost its records.
pub(super) async fn read_members(shared: &Shared) -> Result<Option<Source>, StoreError> {
    let heartbeats: Vec<Heartbeat> = shared.store.list(keys::MEMBERS).await?;
    let has_own_record = heartbeats
        .iter()
        .any(|heartbeat| heartbeat.member.incarnation == shared.me.incarnation);
    if !has_own_record {
        return Ok(None);
    }

    let mut state = shared.lock();
    let now = shared.clock.now();
    state.member_list.observe_store(heartbeats, now);
    Ok(Some(Source::Store))
}

async fn delete_gone(shared: &Shared) -> Result<(), StoreError> {
    // A watch counts crashes by the heartbeats that they leave behind.
    #[cfg(feature = "config")]
    if shared.is_watching_config() {
        return Ok(());
    }
    let gone = shared.lock().member_list.gone();
    for member in gone {
        shared.store.delete(&member.key()).await?;
    }
    Ok(())
}
