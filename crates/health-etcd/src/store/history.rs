//! Reads etcd's history, and compacts it if only clusters and `KeyValueCheck`s have written to it.

use etcd_client::{Error, GetOptions, KeyValue, ResponseHeader};
use health_cluster::keys;
use health_core::integration::emit;

use super::ROOT;
use super::snapshot::Snapshot;
use crate::connection::ConnectionSource;
use crate::error::{is_compacted, is_permission_denied};
use crate::key_value::is_check_value;

/// Limits the reads before one compaction. The next compaction continues from there. Each deleted
/// key takes about ten, and a `KeyValueCheck` deletes one in each run.
const MAX_SNAPSHOTS: usize = 1_000;
/// More keys than this outside [`ROOT`] are not read, because checks have only one each.
const MAX_CHECK_KEYS: i64 = 1_000;
/// etcd visits each key to count it. So if there are at least this many keys, they are counted only
/// once between two compactions.
const MANY_KEYS: i64 = 10_000;

/// What is known about the history. It holds until etcd is compacted again.
#[derive(Debug, Default)]
pub(super) struct Cache {
    /// The oldest revision that can be read.
    oldest: i64,
    /// Whether a compaction must be left to the operator.
    is_off_limits: bool,
    many_keys: Option<i64>,
}

/// The revisions from the oldest that can be read to the current one.
pub(super) struct Revisions<'a> {
    source: &'a ConnectionSource,
    /// The prefix of this cluster, which any user of the store may read.
    prefix: &'a str,
    cache: &'a mut Cache,
    current: i64,
}

impl<'a> Revisions<'a> {
    pub(super) async fn read(
        source: &'a ConnectionSource,
        prefix: &'a str,
        cache: &'a mut Cache,
    ) -> Result<Self, Error> {
        let response = source.get(prefix, &GetOptions::new()).await?;
        let mut revisions = Self {
            source,
            prefix,
            cache,
            current: response.header().map_or(1, ResponseHeader::revision),
        };

        let oldest = revisions.find_oldest().await?;
        revisions.set_oldest(oldest);
        Ok(revisions)
    }

    pub(super) fn count(&self) -> i64 {
        self.current - self.cache.oldest
    }

    fn set_oldest(&mut self, oldest: i64) {
        if oldest != self.cache.oldest {
            *self.cache = Cache {
                oldest,
                ..Cache::default()
            };
        }
    }

    /// etcd does not report the revision of its last compaction, so this is a binary search.
    async fn find_oldest(&self) -> Result<i64, Error> {
        let cached = self.cache.oldest;
        if self.is_readable(cached).await? && !self.is_readable(cached - 1).await? {
            return Ok(cached);
        }

        let mut compacted = 0;
        let mut readable = self.current;
        while readable - compacted > 1 {
            let middle = compacted.midpoint(readable);
            if self.is_readable(middle).await? {
                readable = middle;
            } else {
                compacted = middle;
            }
        }
        Ok(readable)
    }

    async fn is_readable(&self, revision: i64) -> Result<bool, Error> {
        if !(1..=self.current).contains(&revision) {
            return Ok(false);
        }
        let options = GetOptions::new().with_revision(revision);
        match self.source.get(self.prefix, &options).await {
            Err(error) if is_compacted(&error) => Ok(false),
            response => response.map(|_| true),
        }
    }

    /// The number of all keys in etcd; `None` if the user may not read them all.
    pub(super) async fn count_keys(&mut self) -> Result<Option<i64>, Error> {
        if self.cache.many_keys.is_some() {
            return Ok(self.cache.many_keys);
        }

        let options = GetOptions::new().with_all_keys().with_count_only();
        let options = options.with_revision(self.current);
        let count = match self.source.get("", &options).await {
            Err(error) if is_permission_denied(&error) => return Ok(None),
            response => response?.count(),
        };
        self.cache.many_keys = (count >= MANY_KEYS).then_some(count);
        Ok(Some(count))
    }

    /// The age of the last compaction, as a number of lease renewals, because etcd keeps no
    /// timestamp for it. `None` if there was no compaction.
    pub(super) async fn renewals_since_compaction(&self) -> Result<Option<i64>, Error> {
        if self.cache.oldest <= 1 {
            return Ok(None);
        }
        let lease = format!("{}{}", self.prefix, keys::LEADER);
        let earlier = self.snapshot(&lease, self.cache.oldest).await?;
        let current = self.snapshot(&lease, self.current).await?;
        Ok(Some(current.puts_since(&earlier)))
    }

    async fn snapshot(&self, prefix: &str, revision: i64) -> Result<Snapshot, Error> {
        let options = GetOptions::new().with_prefix().with_keys_only();
        let options = options.with_revision(revision);
        let response = self.source.get(prefix, &options).await?;
        Ok(snapshot_of(revision, response.kvs()))
    }

    /// Reads all keys at `revision`. Returns `None` if one of them belongs to another client, or if
    /// there are more than `limit`.
    async fn snapshot_if_ours(&self, revision: i64, limit: i64) -> Result<Option<Snapshot>, Error> {
        let at_revision = GetOptions::new().with_revision(revision);
        let all_keys = at_revision.clone().with_all_keys().with_keys_only();
        let response = self.source.get("", &all_keys.with_limit(limit)).await?;
        if response.more() {
            return Ok(None);
        }

        let keys = response.kvs().iter().map(KeyValue::key);
        for key in keys.filter(|key| !key.starts_with(ROOT.as_bytes())) {
            let Ok(key) = str::from_utf8(key) else {
                return Ok(None);
            };
            let found = self.source.get(key, &at_revision).await?;
            if !found.kvs().iter().all(|pair| is_check_value(pair.value())) {
                return Ok(None);
            }
        }
        Ok(Some(snapshot_of(revision, response.kvs())))
    }

    /// Compacts all but the latest `keep` revisions, unless another client has a key or history.
    ///
    /// A key that appears meanwhile has a later revision, so it loses nothing.
    pub(super) async fn compact(&mut self, keep: i64) -> Result<(), Error> {
        if self.cache.is_off_limits {
            return Ok(());
        }
        let Some(keys) = self.count_keys().await? else {
            return Ok(());
        };

        let options = GetOptions::new().with_prefix().with_count_only();
        let options = options.with_revision(self.current);
        let records = self.source.get(ROOT, &options).await?.count();
        let proven = if keys - records <= MAX_CHECK_KEYS {
            self.prove_ours(self.current - keep, keys + MANY_KEYS)
                .await?
        } else {
            None
        };
        let Some(revision) = proven else {
            self.cache.is_off_limits = true;
            return Ok(());
        };

        let compact = self
            .source
            .call(|client| async move { client.kv_client().compact(revision, None).await });
        match compact.await {
            Ok(_) => emit::debug!("compacted etcd's history up to revision {revision}"),
            // Another attempt, another cluster or etcd itself was first.
            Err(error) if is_compacted(&error) => {}
            Err(error) => {
                // Newer releases let only `root` compact.
                self.cache.is_off_limits = is_permission_denied(&error);
                return Err(error);
            }
        }
        self.set_oldest(revision);
        Ok(())
    }

    /// Returns a revision, at most `end`, up to which all history is ours. Returns `None` if it
    /// finds a key or a write of another client, or more than `max_keys` keys.
    async fn prove_ours(&self, end: i64, max_keys: i64) -> Result<Option<i64>, Error> {
        let snapshot = |revision| self.snapshot_if_ours(revision, max_keys);
        if snapshot(self.current).await?.is_none() {
            return Ok(None);
        }
        let Some(mut proven) = snapshot(self.cache.oldest).await? else {
            return Ok(None);
        };

        let mut step = self.count();
        for _ in 0..MAX_SNAPSHOTS {
            step = step.min(end - proven.revision);
            if step <= 0 {
                break;
            }

            let Some(next) = snapshot(proven.revision + step).await? else {
                return Ok(None);
            };
            if next.is_only_ours_since(&proven) {
                proven = next;
                step *= 2;
            } else if step > 1 {
                step /= 2;
            } else {
                return Ok(None);
            }
        }
        Ok(Some(proven.revision))
    }
}

fn snapshot_of(revision: i64, pairs: &[KeyValue]) -> Snapshot {
    let entry = |pair: &KeyValue| ((pair.key().into(), pair.create_revision()), pair.version());
    Snapshot {
        revision,
        versions: pairs.iter().map(entry).collect(),
    }
}
