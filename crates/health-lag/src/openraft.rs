//! Measures the followers of a Raft leader, from the metrics that `openraft` keeps.
//!
//! Positions are indices of the log, and the epoch is the term. No other node is queried.

use std::fmt;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use health_core::integration::lock;
use openraft::ServerState;
#[doc(no_inline)]
pub use openraft::{Node, NodeId, RaftMetrics};
use tokio::sync::watch;

use crate::clock;
use crate::measure::sample::Sample;
use crate::measure::source::{Expected, FollowerReading, LagSource, Readings, SourceError};

/// A source for the followers of a Raft node while it is the leader.
///
/// It reads [`RaftMetrics`], and compares the last entry that each follower has stored with the
/// leader's last entry. The leader does not know what a follower has applied. Each follower is
/// named by its ID, and has a `leader` detail. The cluster's membership says which followers there
/// should be, so the source takes no number.
///
/// A node that is not the leader reports no followers, so poll every node. The poll fails while the
/// node is a candidate, and when it [may have lost its leadership](Self::silence). A follower that
/// has never responded to the leader has no data.
///
/// `openraft` 0.9 does not report when a follower last responded. So a follower that fails while
/// nothing is written is noticed only at the next entry.
///
/// # Examples
///
/// ```
/// use health_lag::{LagSource, openraft::OpenraftLeader};
/// use openraft::{BasicNode, RaftMetrics};
///
/// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
/// // As `Raft::metrics()` returns it.
/// let (_node, metrics) = tokio::sync::watch::channel(RaftMetrics::<u64, BasicNode>::new_initial(1));
/// let readings = OpenraftLeader::new(metrics).poll().await?;
/// assert!(readings.followers().is_empty());
/// # Ok::<(), health_lag::SourceError>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct OpenraftLeader<NID: NodeId, N: Node> {
    metrics: Mutex<ObservedMetrics<NID, N>>,
    silence: Duration,
}

/// The metrics, and when they last changed.
struct ObservedMetrics<NID: NodeId, N: Node> {
    metrics: watch::Receiver<RaftMetrics<NID, N>>,
    changed_at: Option<Instant>,
}

impl<NID: NodeId, N: Node> OpenraftLeader<NID, N> {
    /// Creates a source from the receiver that `Raft::metrics()` returns.
    pub fn new(metrics: watch::Receiver<RaftMetrics<NID, N>>) -> Self {
        Self {
            metrics: Mutex::new(ObservedMetrics {
                metrics,
                changed_at: None,
            }),
            silence: Duration::from_secs(10),
        }
    }

    /// Sets how long the leader may go without a response from a quorum, or without a change of its
    /// metrics, before the poll fails. The default is 10 s. Keep it well above the heartbeat
    /// interval.
    pub fn silence(mut self, limit: Duration) -> Self {
        self.silence = limit;
        self
    }
}

fn readings<NID: NodeId, N: Node>(
    metrics: &RaftMetrics<NID, N>,
    unchanged: Duration,
    silence: Duration,
) -> Result<Readings, SourceError> {
    if let Err(fatal) = &metrics.running_state {
        let stopped = SourceError::new("the raft node has stopped");
        return Err(stopped.with_error(fatal.to_string()));
    }
    if metrics.state == ServerState::Candidate {
        return Err(SourceError::new("the raft node has no leader"));
    }
    let Some(replication) = &metrics.replication else {
        return Ok(Readings::inactive());
    };

    let quorum = metrics.millis_since_quorum_ack.map(Duration::from_millis);
    if quorum.is_some_and(|since| since > silence) {
        return Err(SourceError::new(
            "the raft leader has no response from a quorum, and may have lost its leadership",
        ));
    }
    let has_others = replication.keys().any(|id| *id != metrics.id);
    if has_others && unchanged > silence {
        return Err(SourceError::new(
            "the metrics of the raft leader do not change, so it seems to send no heartbeats",
        ));
    }

    let leader = metrics.last_log_index;
    let epoch = metrics.current_term;
    let mut readings = Readings::new();
    for (id, matched) in replication.iter().filter(|(id, _)| **id != metrics.id) {
        let sample = match (leader, matched) {
            (Some(leader), Some(matched)) => Ok(Sample::new(leader, matched.index)
                .epoch(epoch)
                // Another leader may have taken writes since a quorum last confirmed this one.
                .possible_lag(quorum.unwrap_or_default() + unchanged)
                .waitable(false)),
            _ => Err(SourceError::new(
                "the follower has not responded to this leader yet",
            )),
        };
        let reading = FollowerReading::new(id.to_string(), sample);
        readings = readings.follower(reading.detail("leader", metrics.id.to_string()));
    }

    Ok(match leader {
        Some(position) => readings.leader(position, epoch),
        None => readings,
    })
}

// The addresses of the nodes may hold credentials.
impl<NID: NodeId, N: Node> fmt::Debug for OpenraftLeader<NID, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OpenraftLeader")
            .field("silence", &self.silence)
            .finish_non_exhaustive()
    }
}

#[async_trait]
impl<NID: NodeId, N: Node> LagSource for OpenraftLeader<NID, N> {
    /// The leader lists every member, even one that is down. So a member that is not listed was
    /// removed on purpose.
    fn expected(&self) -> Expected {
        Expected::AtLeast(0)
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        let now = clock::instant();
        let mut observed = lock(&self.metrics);
        let Ok(changed) = observed.metrics.has_changed() else {
            return Err(SourceError::new("the raft node was dropped"));
        };
        if changed {
            observed.changed_at = Some(now);
        }
        let unchanged = now.saturating_duration_since(*observed.changed_at.get_or_insert(now));
        let metrics = observed.metrics.borrow_and_update();
        readings(&metrics, unchanged, self.silence)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use openraft::error::Fatal;
    use openraft::{BasicNode, CommittedLeaderId, LogId};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    type Metrics = RaftMetrics<u64, BasicNode>;

    fn metrics() -> Metrics {
        let at = |index| Some(LogId::new(CommittedLeaderId::new(3, 1), index));
        Metrics {
            current_term: 3,
            last_log_index: Some(100),
            replication: Some(BTreeMap::from([(1, at(100)), (2, at(90)), (4, None)])),
            millis_since_quorum_ack: Some(50),
            ..Metrics::new_initial(1)
        }
    }

    #[test]
    fn followers() {
        let readings = readings(&metrics(), Duration::ZERO, SECOND).unwrap();
        assert!(!readings.is_inactive);
        let leader = readings.leader.unwrap();
        assert_eq!(leader, (100, 3));

        let [two, four] = readings.followers() else {
            panic!("{readings:?}")
        };
        assert_eq!((two.follower.as_str(), four.follower.as_str()), ("2", "4"));
        assert_eq!(
            *two.sample.as_ref().unwrap(),
            Sample::new(100, 90)
                .epoch(3)
                .waitable(false)
                .possible_lag(Duration::from_millis(50))
        );
        let error = four.sample.as_ref().unwrap_err();
        assert!(error.message().contains("has not responded"), "{error}");
    }

    #[test]
    fn only_a_leader_with_a_quorum_reports_followers() {
        let change = |change: fn(&mut Metrics)| {
            let mut metrics = metrics();
            change(&mut metrics);
            readings(&metrics, Duration::ZERO, SECOND)
        };

        let none = change(|metrics| metrics.replication = None).unwrap();
        assert!(none.followers().is_empty() && none.is_inactive && none.leader.is_none());

        for (changed, words) in [
            (
                change(|metrics| metrics.millis_since_quorum_ack = Some(1_001)),
                "quorum",
            ),
            (
                change(|metrics| metrics.running_state = Err(Fatal::Panicked)),
                "has stopped",
            ),
            (
                change(|metrics| metrics.state = ServerState::Candidate),
                "has no leader",
            ),
        ] {
            let error = changed.unwrap_err();
            assert!(error.message().contains(words), "{error}");
        }

        let late = SECOND + Duration::from_millis(1);
        let error = readings(&metrics(), late, SECOND).unwrap_err();
        assert!(error.message().contains("do not change"), "{error}");
        let alone = Metrics {
            replication: Some(BTreeMap::from([(1, None)])),
            ..metrics()
        };
        assert!(readings(&alone, late, SECOND).is_ok());

        let empty = change(|metrics| metrics.last_log_index = None).unwrap();
        assert!(
            empty
                .followers()
                .iter()
                .all(|reading| reading.sample.is_err())
        );
    }
}
