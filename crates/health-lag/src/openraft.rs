//! Measures the followers of a Raft leader, from the metrics that `openraft` keeps.
//!
//! Positions are indices of the log, and the epoch is the term. No other node is queried.

use std::fmt;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use async_trait::async_trait;
use openraft::async_runtime::watch::{Watch, WatchReceiver};
use openraft::membership::{NodeRole, RaftMembership};
use openraft::type_config::TypeConfigExt;
use openraft::type_config::alias::{InstantOf, SerdeInstantOf};
use openraft::vote::RaftTerm;
use openraft::{Instant, RaftMetrics, RaftTypeConfig, ServerState};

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
/// has confirmed no entry to this leader has no data, and one that no longer responds is stalled.
///
/// # Examples
///
/// ```
/// use health_lag::{LagSource, openraft::OpenraftLeader};
/// use openraft::RaftMetrics;
/// use openraft::type_config::TypeConfigExt;
///
/// openraft::declare_raft_types!(Types);
///
/// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
/// // As `Raft::metrics()` returns it.
/// let (_node, metrics) = Types::watch_channel(RaftMetrics::<Types>::new_initial(1));
/// let readings = OpenraftLeader::new(metrics).poll().await?;
/// assert!(readings.followers().is_empty());
/// # Ok::<(), health_lag::SourceError>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct OpenraftLeader {
    read: Box<dyn Fn(Duration) -> Result<Readings, SourceError> + Send + Sync>,
    silence: Duration,
}

impl OpenraftLeader {
    /// Creates a source from the receiver that `Raft::metrics()` returns.
    pub fn new<C: RaftTypeConfig, W: Watch>(
        metrics: impl WatchReceiver<W, RaftMetrics<C>> + 'static,
    ) -> Self {
        let read = move |silence| {
            let mut metrics = metrics.clone();
            let readings = readings(&metrics.borrow_and_update(), C::now(), silence);
            // The receiver has no other way to tell that its sender is gone.
            match pin!(metrics.changed()).poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready(Err(_)) => readings.and(Err(SourceError::new(DROPPED))),
                _ => readings,
            }
        };
        Self {
            read: Box::new(read),
            silence: Duration::from_secs(10),
        }
    }

    /// Sets how long the leader may go without a response from a quorum before the poll fails, and
    /// from a follower before that follower is stalled. The default is 10 s. Keep it well above the
    /// heartbeat interval.
    pub fn silence(mut self, limit: Duration) -> Self {
        self.silence = limit;
        self
    }
}

const DROPPED: &str = "the raft node was dropped";

fn readings<C: RaftTypeConfig>(
    metrics: &RaftMetrics<C>,
    now: InstantOf<C>,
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

    let age = |at: SerdeInstantOf<C>| now.saturating_duration_since(*at);
    let followers = replication.iter().filter(|(id, _)| {
        **id != metrics.id && receives_log(metrics.membership_config.membership(), id)
    });
    let quorum_age = metrics.last_quorum_acked.map(age);
    // The time advances only with a response, so it stands still in a cluster of one.
    if quorum_age > Some(silence) && replication.keys().any(|id| *id != metrics.id) {
        return Err(SourceError::new(if is_only_voter(metrics) {
            "no learner responds to the raft leader, or the leader sends no heartbeats"
        } else {
            "the raft leader has no response from a quorum, and may have lost its leadership"
        }));
    }

    let leader = metrics.last_log_index;
    let term = metrics.current_term.as_u64();
    let epoch = term.ok_or_else(|| SourceError::new("the raft term does not fit in a `u64`"))?;
    let mut readings = Readings::new();
    for (id, matched) in followers {
        let responded_at = metrics.heartbeat.as_ref().and_then(|times| *times.get(id)?);
        // A follower does not respond while it installs a snapshot.
        let needs_snapshot = *matched < metrics.purged;
        let sample = match (leader, matched) {
            (Some(leader), Some(matched)) => Ok(Sample::new(leader, matched.index())
                .epoch(epoch)
                .stopped(responded_at.map(age) > Some(silence) && !needs_snapshot)
                // Another leader may have taken writes since a quorum last confirmed this one.
                .possible_lag(quorum_age.unwrap_or(Duration::MAX))
                .waitable(false)),
            _ => Err(SourceError::new(
                "the follower has not confirmed an entry of this leader yet",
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

/// Whether the member is meant to have the log. A custom membership may have some that only vote.
fn receives_log<M: RaftMembership>(membership: &M, id: &M::NodeId) -> bool {
    let node = membership.get_node(id);
    node.is_none_or(|node| node.role.contains(NodeRole::ReceiveLogs))
}

fn is_only_voter<C: RaftTypeConfig>(metrics: &RaftMetrics<C>) -> bool {
    let voters = metrics.membership_config.voter_ids();
    voters.eq([metrics.id.clone()])
}

impl fmt::Debug for OpenraftLeader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OpenraftLeader")
            .field("silence", &self.silence)
            .finish_non_exhaustive()
    }
}

#[async_trait]
impl LagSource for OpenraftLeader {
    /// The leader lists every member, even one that is down. So a member that is not listed was
    /// removed on purpose.
    fn expected(&self) -> Expected {
        Expected::AtLeast(0)
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        (self.read)(self.silence)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::sync::Arc;

    use openraft::errors::Fatal;
    use openraft::membership::NodeRef;
    use openraft::testing::log_id;
    use openraft::{Membership, StoredMembership};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const LATE: Duration = Duration::from_millis(1_001);

    openraft::declare_raft_types!(Types);

    type Metrics = RaftMetrics<Types>;

    /// Reads the metrics of leader 1 after `change`. The last responses are `age` old.
    fn read(age: Duration, change: fn(&mut Metrics)) -> Result<Readings, SourceError> {
        let at = |index| Some(log_id::<Types>(3, 1, index));
        let start = Types::now();
        let mut metrics = Metrics {
            current_term: 3,
            last_log_index: Some(100),
            replication: Some(BTreeMap::from([(1, at(100)), (2, at(90)), (4, None)])),
            heartbeat: Some(BTreeMap::from([(2, Some(start.into())), (4, None)])),
            last_quorum_acked: Some(start.into()),
            ..Metrics::new_initial(1)
        };
        set_voters(&mut metrics, &[1, 2, 4]);
        change(&mut metrics);
        readings(&metrics, start + age, SECOND)
    }

    fn set_voters(metrics: &mut Metrics, voters: &[u64]) {
        let voters = voters.iter().copied().collect::<BTreeSet<_>>();
        let membership = Membership::new_with_defaults(vec![voters], [1, 2, 4]);
        metrics.membership_config = Arc::new(StoredMembership::new(None, membership));
    }

    fn first_sample(readings: &Readings) -> &Sample {
        readings.followers()[0].sample.as_ref().unwrap()
    }

    fn expected_sample() -> Sample {
        Sample::new(100, 90).epoch(3).waitable(false)
    }

    #[test]
    fn followers() {
        let readings = read(SECOND, |_| {}).unwrap();
        assert!(!readings.is_inactive);
        assert_eq!(readings.leader, Some((100, 3)));

        let [two, four] = readings.followers() else {
            panic!("{readings:?}")
        };
        assert_eq!((two.follower.as_str(), four.follower.as_str()), ("2", "4"));
        assert_eq!(
            *first_sample(&readings),
            expected_sample().possible_lag(SECOND)
        );
        let error = four.sample.as_ref().unwrap_err();
        assert!(error.message().contains("has not confirmed"), "{error}");
    }

    #[test]
    fn only_a_leader_with_a_quorum_reports_followers() {
        let change = |change| read(Duration::ZERO, change);

        let none = change(|metrics| metrics.replication = None).unwrap();
        assert!(none.followers().is_empty() && none.is_inactive && none.leader.is_none());

        for (changed, words) in [
            (read(LATE, |_| {}), "quorum"),
            (read(LATE, |metrics| set_voters(metrics, &[2])), "quorum"),
            (read(LATE, |metrics| set_voters(metrics, &[1])), "learner"),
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

        let empty = change(|metrics| metrics.last_log_index = None).unwrap();
        let mut followers = empty.followers().iter();
        assert!(followers.all(|reading| reading.sample.is_err()));
    }

    #[test]
    fn a_leader_that_no_quorum_has_confirmed_gives_no_bound() {
        let readings = read(SECOND, |metrics| metrics.last_quorum_acked = None).unwrap();
        let unbounded = expected_sample().possible_lag(Duration::MAX);
        assert_eq!(*first_sample(&readings), unbounded);
    }

    #[test]
    fn a_member_that_only_votes_is_no_follower() {
        let voters = vec![BTreeSet::from([1, 2])];
        let membership = WithWitness(Membership::new_with_defaults(voters, []));
        assert!(receives_log(&membership, &1));
        assert!(!receives_log(&membership, &2));
    }

    /// A membership in which node 2 only votes.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    struct WithWitness(Plain);

    type Plain = Membership<u64, ()>;

    impl fmt::Display for WithWitness {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            self.0.fmt(f)
        }
    }

    impl RaftMembership for WithWitness {
        type NodeId = u64;
        type Node = ();
        type QuorumSet = <Plain as RaftMembership>::QuorumSet;
        type Iter = <Plain as RaftMembership>::Iter;

        fn get_node(&self, id: &u64) -> Option<NodeRef<'_, ()>> {
            let mut node = RaftMembership::get_node(&self.0, id)?;
            if *id == 2 {
                node.role = NodeRole::Empty;
            }
            Some(node)
        }

        fn read_quorum_set(&self) -> Self::QuorumSet {
            self.0.read_quorum_set()
        }

        fn write_quorum_set(&self) -> Self::QuorumSet {
            self.0.write_quorum_set()
        }

        fn supports_direct_transition_to(&self, other: &Self) -> bool {
            self.0.supports_direct_transition_to(&other.0)
        }

        fn node_ids(&self) -> Self::Iter {
            self.0.node_ids()
        }

        fn joint_with(&self, goal: &Self) -> Self {
            Self(self.0.joint_with(&goal.0))
        }
    }

    #[tokio::test]
    async fn a_node_that_is_gone_fails_the_poll() {
        let (node, metrics) = Types::watch_channel(Metrics::new_initial(1));
        let source = OpenraftLeader::new(metrics);
        assert!(source.poll().await.is_ok());
        drop(node);
        assert_eq!(source.poll().await.unwrap_err().message(), DROPPED);
    }
}
