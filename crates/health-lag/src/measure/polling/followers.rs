//! The followers that a source names: registers them, pushes their samples, and removes them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use super::group::{Group, merge};
use super::membership::Membership;
use crate::error::LagError;
use crate::measure::position::{Leader, PreviousSample};
use crate::measure::sample::Sample;
use crate::measure::source::{FollowerReading, PollState, Readings, SourceError};
use crate::monitor::LagMonitor;
use crate::monitor::follower::{Follower, valid_name};
use crate::monitor::shared::lock;
use crate::monitor::tracker::PollTiming;

/// The maximum number of followers of one source.
const MAX_FOLLOWERS: usize = 10_000;
const DEFAULT_EXPIRY: Duration = Duration::from_secs(3_600);

type ByName = BTreeMap<String, Vec<FollowerReading>>;

/// The followers of one source, by the names that it uses.
#[derive(Debug)]
pub(super) struct PolledFollowers {
    pub(super) monitor: LagMonitor,
    pub(super) prefix: String,
    pub(super) membership: Membership,
    pub(super) timing: PollTiming,
    leader: String,
    /// Stands in for the followers that are missing to the minimum.
    placeholder: Option<Follower>,
    known: BTreeMap<String, PolledFollower>,
    /// The followers own the history. Other sources of the leader do not share it, as their units may differ.
    history: Weak<Mutex<Leader>>,
    /// The previous position of the leader itself.
    previous: Option<PreviousSample>,
}

#[derive(Debug)]
struct PolledFollower {
    follower: Follower,
    group: Group,
}

impl PolledFollowers {
    pub(super) fn new(monitor: LagMonitor, leader: &str) -> Self {
        let mut membership = Membership::default();
        membership.expire_after = DEFAULT_EXPIRY;
        Self {
            leader: valid_name(&monitor.shared.redaction.line(leader)),
            monitor,
            prefix: String::new(),
            membership,
            timing: PollTiming::default(),
            placeholder: None,
            known: BTreeMap::new(),
            history: Weak::new(),
            previous: None,
        }
    }

    pub(super) fn leader(&self) -> &str {
        &self.leader
    }

    /// Registers a required follower.
    pub(super) fn expect(&mut self, name: &str) -> Result<(), LagError> {
        let name = self.monitor.shared.redaction.line(name);
        self.add(&name)?;
        self.membership.expected.insert(name);
        Ok(())
    }

    fn add(&mut self, name: &str) -> Result<(), LagError> {
        let known = PolledFollower {
            follower: self.register(name)?,
            group: Group::default(),
        };
        let history = self.history.upgrade().unwrap_or_default();
        self.history = Arc::downgrade(&history);
        known.follower.set_history(history);
        self.known.insert(name.to_owned(), known);
        Ok(())
    }

    /// Registers a follower, or reuses a registered one of the same name and leader.
    fn register(&self, name: &str) -> Result<Follower, LagError> {
        let name = valid_name(&format!("{}{name}", self.prefix));
        let registered = self.monitor.get(&name);
        match registered.filter(|it| it.leader() == Some(&self.leader)) {
            Some(_) if self.known.values().any(|it| it.follower.name() == name) => {
                Err(LagError::Taken(name))
            }
            Some(follower) => Ok(follower),
            None => self.monitor.follower_of(&name, &self.leader),
        }
    }

    pub(super) fn unregister_all(&self) {
        let known = self.known.values().map(|it| &it.follower);
        known
            .chain(&self.placeholder)
            .for_each(Follower::unregister);
    }

    /// Pushes the result of a poll, and records it in `state`.
    pub(super) fn update(&mut self, readings: Readings, now: Instant, state: &mut PollState) {
        // A node that does not lead, such as a Raft follower, needs no followers.
        let leads =
            !readings.complete || readings.leader.is_some() || !readings.followers.is_empty();
        let min_followers = if leads {
            self.membership.min_followers
        } else {
            0
        };
        self.require(min_followers, readings.followers.len());

        let epoch = readings.epoch();
        let mut named = ByName::new();
        for reading in readings.followers {
            let reading = reading.redacted(&self.monitor.shared.redaction);
            named
                .entry(reading.follower.clone())
                .or_default()
                .push(reading);
        }
        self.count(&named, epoch, readings.complete, now);
        for name in self.known.keys().chain(&self.membership.expected) {
            named.entry(name.clone()).or_default();
        }

        let count = named.len();
        let pushed = named.into_iter().filter_map(|(name, readings)| {
            let reading = self.push(&name, readings)?;
            Some((name, reading))
        });
        state.followers = pushed.collect();
        state.unmonitored = count - state.followers.len();
        let was_reconnecting = state.is_reconnecting;
        state.is_reconnecting = self.membership.is_reconnecting(now);
        let (leader, missing) = (&self.leader, self.membership.missing_since_failover());
        if was_reconnecting && !state.is_reconnecting && missing > 0 {
            tracing::warn!(%leader, missing, "followers have not connected to the new leader, and are no longer monitored");
        }
        state.is_standalone =
            leads && count + min_followers == 0 && self.membership.is_standalone(now);
        state.epoch = epoch.or(state.epoch);
        if let Some((position, epoch)) = readings.leader {
            state.leader_position = Some(position);
            self.push_leader(position, epoch);
        }
    }

    /// Keeps the placeholder registered while there are too few followers.
    fn require(&mut self, min: usize, count: usize) {
        if count < min {
            let error = SourceError::new(format!("{count} of at least {min} required followers"));
            let placeholder = self.register(&format!("missing:{}", self.leader)).ok();
            self.placeholder = placeholder.inspect(|it| it.failed(&error));
        } else if let Some(placeholder) = self.placeholder.take() {
            placeholder.unregister();
        }
    }

    /// Updates the membership, and unregisters the followers that it no longer counts.
    fn count(&mut self, named: &ByName, epoch: Option<u64>, is_complete: bool, now: Instant) {
        let membership = &mut self.membership;
        for (name, known) in &self.known {
            if !known.follower.is_registered() {
                membership.remove(name, named.contains_key(name));
            }
        }
        let connected = named.iter().map(|(name, readings)| {
            let known = self.known.get_mut(name);
            let count = known.map(|it| it.group.connected(readings, membership.count(name)));
            (name.clone(), count.unwrap_or(readings.len()))
        });
        let connected = connected.collect();
        for follower in membership.update(&connected, epoch, now) {
            let (leader, time) = (&self.leader, membership.expire_after);
            tracing::warn!(%leader, %follower, "a follower has been lost for {time:?}, and is no longer monitored");
        }
        if is_complete {
            membership.remove_lost(usize::MAX, Duration::ZERO, now);
        }
        self.known.retain(|name, known| {
            if membership.count(name) == 0 && !membership.expected.contains(name) {
                tracing::info!(
                    follower = known.follower.name(),
                    "a follower is no longer counted"
                );
                known.follower.unregister();
            }
            known.follower.is_registered()
        });
    }

    /// Pushes the readings of one name. Returns `None` if the follower cannot be registered.
    fn push(&mut self, name: &str, readings: Vec<FollowerReading>) -> Option<FollowerReading> {
        if !self.known.contains_key(name) && self.known.len() < MAX_FOLLOWERS {
            self.add(name).ok()?;
        }
        let known = self.known.get(name)?;
        let reading = merge(name, readings, self.membership.count(name));
        known
            .follower
            .describe_poll(self.timing, reading.remark.as_deref());
        match &reading.sample {
            // The follower counts the samples that it refuses.
            Ok(sample) => drop(known.follower.push(*sample)),
            Err(error) => known.follower.failed(error),
        }
        Some(reading)
    }

    /// Records the position of the leader as the sample of a follower that has applied everything.
    fn push_leader(&mut self, position: u64, epoch: u64) {
        if let Some(leader) = self.history.upgrade() {
            let sample = Sample::new(position, position).epoch(epoch);
            let now = self.monitor.now();
            let started = self.timing.started.unwrap_or(now);
            lock(&leader).measure(&mut self.previous, &sample, started, now);
        }
    }

    /// Reports a failed poll to all followers.
    pub(super) fn fail(&self, error: &SourceError) -> BTreeMap<String, FollowerReading> {
        let known = self.known.iter().map(|(name, known)| {
            known.follower.failed(error);
            (
                name.clone(),
                FollowerReading::new(name.clone(), Err(error.clone())),
            )
        });
        known.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn update(followers: &mut PolledFollowers, readings: Readings, now: Instant) -> PollState {
        let mut state = PollState::default();
        followers.update(readings, now, &mut state);
        state
    }

    fn readings(names: &[&str]) -> Readings {
        names.iter().fold(Readings::new(), |readings, name| {
            readings.follower(FollowerReading::new(*name, Ok(Sample::new(7, 5))))
        })
    }

    /// The followers that are registered after polls a minute apart.
    #[test]
    fn followers_are_registered_when_they_are_named_and_later_expire() {
        let monitor = LagMonitor::new(&health_core::Health::new()).unwrap();
        let mut followers = PolledFollowers::new(monitor.clone(), "db1");
        let origin = crate::clock::instant();
        followers.expect("must").unwrap();
        let names = || -> Vec<String> {
            let followers = monitor.followers();
            followers.iter().map(|it| it.name().to_owned()).collect()
        };
        for (minute, readings, expected) in [
            (0, readings(&["a", "b"]), &["a", "b", "must"][..]),
            (1, readings(&["a"]), &["a", "b", "must"]),
            (60, readings(&["a"]), &["a", "b", "must"]),
            (61, readings(&["a"]), &["a", "must"]),
            (62, readings(&["a", "c"]), &["a", "c", "must"]),
            (63, readings(&["c"]).complete(), &["c", "must"]),
        ] {
            update(
                &mut followers,
                readings,
                origin + Duration::from_secs(minute * 60),
            );
            assert_eq!(names(), expected, "minute {minute}");
        }
        let status = |name: &str| monitor.get(name).unwrap().status().unwrap();
        assert!(status("must").explain().contains("does not name it"));

        // Names that become equal stay apart, and so do followers of other leaders.
        monitor.follower_of("z", "db2").unwrap();
        update(&mut followers, readings(&["c", "x y", "x_y", "z"]), origin);
        assert_eq!(status("x_y").samples, 1);
        assert_eq!(status("z").samples, 0);
        // Another source of the same leader goes on with its followers.
        let mut next = PolledFollowers::new(monitor.clone(), "db1");
        update(&mut next, readings(&["c"]), origin);
        assert_eq!(status("c").samples, 4);
        // Stopping the first source does not remove what the second one needs.
        next.expect("must").unwrap();
        followers.unregister_all();
        update(&mut next, readings(&["c"]), origin);
        assert_eq!(names(), ["c", "must", "z"]);
    }

    #[test]
    fn a_lost_follower_stays_until_it_is_replaced_or_unregistered() {
        let monitor = LagMonitor::new(&health_core::Health::new()).unwrap();
        let mut followers = PolledFollowers::new(monitor.clone(), "db1");
        let mut now = crate::clock::instant();
        followers.expect("a").unwrap();
        followers.membership.min_followers = 2;
        let mut lost_after = |readings| {
            now += Duration::from_secs(1);
            update(&mut followers, readings, now);
            let lost = monitor
                .statuses()
                .into_iter()
                .filter(|it| it.source_error.is_some());
            lost.map(|it| it.follower).collect::<Vec<_>>().join(" ")
        };
        let of = |names, epoch| readings(names).leader(7, epoch);
        for (readings, lost) in [
            (of(&["a"], 1), "missing:db1"),
            (of(&["a", "b", "b", "c"], 1), ""),
            (of(&["a", "b"], 1), "b c"),
            (of(&["b", "c"], 2), "a"),
            (of(&["a", "b", "c"], 2), ""),
            (of(&["a", "b", "d"], 2), ""),
            (of(&["a", "b"], 2), "d"),
        ] {
            assert_eq!(lost_after(readings.clone()), lost, "{readings:?}");
        }
        monitor.get("d").unwrap().unregister();
        assert_eq!(lost_after(of(&["a", "b"], 2)), "");
    }

    #[test]
    fn followers_are_bounded() {
        let monitor = LagMonitor::new(&health_core::Health::new()).unwrap();
        let mut followers = PolledFollowers::new(monitor.clone(), "db1");
        let now = crate::clock::instant();
        let many = |from: usize| {
            let names: Vec<_> = (from..from + MAX_FOLLOWERS + 5)
                .map(|it| it.to_string())
                .collect();
            readings(&names.iter().map(String::as_str).collect::<Vec<_>>())
        };
        for from in [0, 50_000] {
            let state = update(&mut followers, many(from), now);
            assert_eq!(
                (state.followers.len(), state.unmonitored),
                (MAX_FOLLOWERS, 5)
            );
            assert_eq!(monitor.followers().len(), MAX_FOLLOWERS);
        }
    }

    /// The position of the leader is recorded without samples of followers too, so that its pauses
    /// are not interpolated.
    #[tokio::test(start_paused = true)]
    async fn the_position_of_the_leader_counts_without_followers() {
        let monitor = LagMonitor::new(&health_core::Health::new()).unwrap();
        let mut followers = PolledFollowers::new(monitor.clone(), "db1");
        let reading = |leader, applied| FollowerReading::new("a", Ok(Sample::new(leader, applied)));
        let now = crate::clock::instant();
        update(
            &mut followers,
            Readings::new().follower(reading(100, 100)),
            now,
        );
        // The leader writes for a second after 10 s, and then no more.
        for second in 1..=20 {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let position = if second > 10 { 200 } else { 100 };
            update(&mut followers, Readings::new().leader(position, 0), now);
        }
        update(
            &mut followers,
            Readings::new().follower(reading(200, 150)),
            now,
        );
        let lag = monitor.get("a").unwrap().status().unwrap().lag_duration();
        let lag = lag.unwrap().as_secs_f64();
        assert!((9.0..=10.0).contains(&lag), "{lag}");
    }
}
