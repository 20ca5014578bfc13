//! Tracks one other process: its latest heartbeat, and its timers.

use std::time::Duration;

use super::{FRESH_INTERVALS, SILENT_INTERVALS, SummaryEntry};
use crate::membership::member::Heartbeat;

/// What is known about another process.
#[derive(Debug, Default)]
pub(super) struct Entry {
    /// The latest heartbeat from any source.
    pub(super) heartbeat: Heartbeat,
    /// The interval at which this member reads the heartbeats.
    pub(super) read_interval: Duration,
    pub(super) first_seen: Duration,
    /// When the process was last known to run. The first read of a record does not prove that.
    pub(super) heard_at: Option<Duration>,
    /// When the process was last seen running. It differs from `heard_at` after an outage of the
    /// store, because a record that has changed may be from the start of the outage.
    pub(super) seen_at: Duration,
    /// Whether the record was seen to appear or change. Until then a dead process may have left it
    /// behind.
    pub(super) is_confirmed: bool,
    /// When a new heartbeat last arrived from the store or a peer.
    pub(super) received_at: Option<Duration>,
    /// The beat of the record in the store.
    pub(super) stored_beat: u64,
    /// When the process was last known to write to the store.
    pub(super) stored_at: Option<Duration>,
    /// For how long the process has not been heard, without the time in which this member was cut
    /// off.
    pub(super) silence: Duration,
    /// The part of the silence that the store has confirmed.
    pub(super) absence: Duration,
    /// `None` unless the latest direct query has failed.
    pub(super) query_failure: Option<QueryFailure>,
}

/// A series of failed direct queries.
#[derive(Debug)]
pub(super) struct QueryFailure {
    pub(super) since: Duration,
    pub(super) latest_error: String,
}

impl Entry {
    pub(super) fn new(heartbeat: &Heartbeat, read_interval: Duration, now: Duration) -> Self {
        Self {
            heartbeat: heartbeat.clone(),
            read_interval,
            first_seen: now,
            seen_at: now,
            stored_beat: heartbeat.beat,
            ..Self::default()
        }
    }

    /// Records that the process runs.
    fn hear(&mut self, now: Duration) {
        self.heard_at = Some(now);
        self.seen_at = now;
        self.silence = Duration::ZERO;
        self.absence = Duration::ZERO;
    }

    /// Merges a heartbeat that the process has just written or sent.
    pub(super) fn receive(&mut self, heartbeat: Heartbeat, now: Duration) {
        self.hear(now);
        self.is_confirmed = true;
        if heartbeat.beat > self.heartbeat.beat {
            self.heartbeat = heartbeat;
            self.received_at = Some(now);
        }
    }

    /// Merges the record in the store, `elapsed` after the last update of the list.
    pub(super) fn merge_record(&mut self, heartbeat: Heartbeat, elapsed: Duration, now: Duration) {
        // A summary may have a later beat than the record, because queries of peers increase it
        // too.
        if heartbeat.beat <= self.stored_beat {
            let elapsed = elapsed.min(now.saturating_sub(self.first_seen));
            self.silence += elapsed;
            self.absence += elapsed;
        } else {
            self.stored_beat = heartbeat.beat;
            self.stored_at = Some(now);
            self.receive(heartbeat, now);
        }
    }

    /// Merges the leader's view of the process, `elapsed` after the last update of the list.
    pub(super) fn merge_summary(
        &mut self,
        summary: &SummaryEntry,
        elapsed: Duration,
        now: Duration,
    ) {
        let heartbeat = &summary.heartbeat;
        let has_recent_heartbeat = self.is_within(self.received_at, SILENT_INTERVALS, now);
        // A state that the leader never saw has passed, unless it is recent.
        let is_outdated = !has_recent_heartbeat
            && !summary.is_silent
            && heartbeat.member != self.heartbeat.member;
        if heartbeat.beat > self.heartbeat.beat || is_outdated {
            self.heartbeat = heartbeat.clone();
        }
        if summary.is_confirmed && !summary.is_silent {
            self.hear(now);
        } else if summary.is_silent && !has_recent_heartbeat {
            // The leader has already waited for the process to become silent.
            self.silence = self.silence.max(self.interval() * SILENT_INTERVALS) + elapsed;
            self.absence += elapsed;
        }
        self.is_confirmed |= summary.is_confirmed;
        self.stored_beat = self.stored_beat.max(heartbeat.beat);
        self.stored_at = summary.reaches_store.then_some(now);
    }

    /// Merges the result of a direct query.
    pub(super) fn merge_response(&mut self, response: Result<Heartbeat, String>, now: Duration) {
        let earlier_failure = self.query_failure.take();
        match response {
            Ok(heartbeat) => self.receive(heartbeat, now),
            Err(latest_error) => {
                let since = earlier_failure.map_or(now, |failure| failure.since);
                self.query_failure = Some(QueryFailure {
                    since,
                    latest_error,
                });
            }
        }
    }

    /// The interval by which the process is judged. Its heartbeats arrive no faster than it writes
    /// them, or than this member reads them.
    pub(super) fn interval(&self) -> Duration {
        Duration::from_millis(self.heartbeat.interval_ms).max(self.read_interval)
    }

    /// Whether `time` is at most this many `intervals` ago.
    pub(super) fn is_within(&self, time: Option<Duration>, intervals: u32, now: Duration) -> bool {
        time.is_some_and(|time| now <= time + self.interval() * intervals)
    }

    /// When the process was last heard, or else first seen.
    pub(super) fn last_seen(&self) -> Duration {
        self.heard_at.unwrap_or(self.first_seen)
    }

    pub(super) fn is_fresh(&self, now: Duration) -> bool {
        self.is_within(self.heard_at, FRESH_INTERVALS, now)
    }

    pub(super) fn is_silent(&self) -> bool {
        self.silence > self.interval() * SILENT_INTERVALS
    }

    pub(super) fn is_unseen(&self, now: Duration) -> bool {
        !self.is_within(Some(self.seen_at), SILENT_INTERVALS, now)
    }

    /// Whether the silence is at most [`FRESH_INTERVALS`]. Unlike freshness, this needs no proof
    /// that the process runs.
    pub(super) fn has_short_silence(&self) -> bool {
        self.silence <= self.interval() * FRESH_INTERVALS
    }

    /// Whether the process has responded to the latest direct query, or was never queried.
    pub(super) fn is_responsive(&self) -> bool {
        self.query_failure.is_none()
    }

    /// Whether the process is proven to have written to the store recently.
    pub(super) fn reaches_store(&self, now: Duration) -> bool {
        self.is_within(self.stored_at, SILENT_INTERVALS, now)
    }

    /// Whether the process has written to the store recently, or is too new to tell.
    pub(super) fn may_reach_store(&self, now: Duration) -> bool {
        let stored_at = self.stored_at.unwrap_or(self.first_seen);
        self.is_within(Some(stored_at), SILENT_INTERVALS, now)
    }

    pub(super) fn has_jobs(&self) -> bool {
        !self.heartbeat.member.jobs.is_empty()
    }
}
