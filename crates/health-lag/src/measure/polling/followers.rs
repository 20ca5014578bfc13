//! The followers that a source names: registers them, pushes their samples, and retires them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use super::group::Group;
use crate::error::LagError;
use crate::measure::position::{Leader, PreviousSample};
use crate::measure::sample::Sample;
use crate::measure::source::{FollowerReading, LeaderReading, Readings, SourceError};
use crate::monitor::LagMonitor;
use crate::monitor::follower::{Follower, valid_name};
use crate::monitor::shared::lock;
use crate::monitor::tracker::PollTiming;

/// The maximum number of followers of one source. If there are more, those that are not named are
/// unregistered first.
const MAX_FOLLOWERS: usize = 10_000;

type ByName = BTreeMap<String, Vec<FollowerReading>>;

/// The followers of one source, by the names that it uses.
#[derive(Debug)]
pub(super) struct PolledFollowers {
    pub(super) monitor: LagMonitor,
    pub(super) prefix: String,
    pub(super) min_followers: usize,
    pub(super) retire_after: Duration,
    pub(super) timing: PollTiming,
    leader: String,
    expected: BTreeSet<String>,
    /// The follower that has become the leader, and in which epoch.
    promoted: Option<(String, Option<u64>)>,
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
    /// When the source last named the whole group, and the leader's epoch then.
    last_named: Instant,
    epoch: Option<u64>,
}

impl PolledFollowers {
    pub(super) fn new(monitor: LagMonitor, leader: &str) -> Self {
        Self {
            leader: valid_name(&monitor.shared.redaction.line(leader)),
            monitor,
            prefix: String::new(),
            min_followers: 0,
            retire_after: Duration::MAX,
            timing: PollTiming::default(),
            expected: BTreeSet::new(),
            promoted: None,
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
    pub(super) fn expect(&mut self, name: &str, now: Instant) -> Result<(), LagError> {
        let name = self.monitor.shared.redaction.line(name);
        self.add(&name, now)?;
        self.expected.insert(name);
        Ok(())
    }

    fn add(&mut self, name: &str, now: Instant) -> Result<(), LagError> {
        let known = PolledFollower {
            follower: self.register(name)?,
            group: Group::default(),
            last_named: now,
            epoch: None,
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

    /// Pushes the result of a poll. Returns what is known of each follower, and how many were refused.
    pub(super) fn update(
        &mut self,
        readings: Readings,
        now: Instant,
    ) -> (BTreeMap<String, FollowerReading>, usize) {
        let epoch = readings.leader.map(|it| it.epoch);
        // A node that does not lead, such as a Raft follower, needs no followers.
        let leads = !readings.complete || epoch.is_some() || !readings.followers.is_empty();
        self.require(
            if leads { self.min_followers } else { 0 },
            readings.followers.len(),
        );
        self.promote(readings.promoted_follower(), epoch);

        let mut named = ByName::new();
        for reading in readings.followers {
            let reading = reading.redacted(&self.monitor.shared.redaction);
            named
                .entry(reading.follower.clone())
                .or_default()
                .push(reading);
        }
        let promoted = self.promoted.as_ref().map(|(name, _)| name);
        for name in self.expected.iter().filter(|it| Some(*it) != promoted) {
            named.entry(name.clone()).or_default();
        }
        self.retire(&named, readings.complete, epoch, now);
        for name in self.known.keys() {
            named.entry(name.clone()).or_default();
        }

        let count = named.len();
        let pushed = named.into_iter().filter_map(|(name, readings)| {
            let reading = self.push(&name, readings, epoch, now)?;
            Some((name, reading))
        });
        let pushed: BTreeMap<_, _> = pushed.collect();
        if let Some(leader) = readings.leader {
            self.push_leader(leader);
        }
        let refused = count - pushed.len();
        (pushed, refused)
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

    /// Retires one follower for each promotion.
    fn promote(&mut self, name: Option<&str>, epoch: Option<u64>) {
        let promoted = name.map(|name| (self.monitor.shared.redaction.line(name), epoch));
        if promoted != self.promoted
            && let Some((name, _)) = &promoted
            && let Some(known) = self.known.get_mut(name)
        {
            tracing::warn!(
                follower = known.follower.name(),
                "a follower was promoted, and is no longer expected"
            );
            match known.group.size {
                0 | 1 => known.follower.unregister(),
                _ => known.group.size -= 1,
            }
        }
        self.promoted = promoted;
    }

    /// Retires the lost followers that are due, and forgets all that are no longer registered.
    fn retire(&mut self, named: &ByName, is_complete: bool, epoch: Option<u64>, now: Instant) {
        let is_full = self.known.len() >= MAX_FOLLOWERS;
        self.known.retain(|name, known| {
            let is_removed = is_complete && (epoch.is_none() || epoch == known.epoch);
            let is_old = now.saturating_duration_since(known.last_named) >= self.retire_after;
            if is_removed || is_old || is_full {
                match named.get(name) {
                    Some(readings) => known.group.size = known.group.size.min(readings.len()),
                    None => known.follower.unregister(),
                }
            }
            known.follower.is_registered()
        });
    }

    /// Pushes the readings of one name. Returns `None` if the follower cannot be registered.
    fn push(
        &mut self,
        name: &str,
        readings: Vec<FollowerReading>,
        epoch: Option<u64>,
        now: Instant,
    ) -> Option<FollowerReading> {
        if !self.known.contains_key(name) && self.known.len() < MAX_FOLLOWERS {
            self.add(name, now).ok()?;
        }
        let known = self.known.get_mut(name)?;
        if readings.len() >= known.group.size {
            (known.last_named, known.epoch) = (now, epoch);
        }
        let reading = known.group.merge(name, readings);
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
    fn push_leader(&mut self, reading: LeaderReading) {
        if let Some(leader) = self.history.upgrade() {
            let sample = Sample::new(reading.position, reading.position).epoch(reading.epoch);
            let mut leader = lock(&leader);
            leader.interval = self.timing.interval.max(self.timing.latency);
            leader.measure(&mut self.previous, &sample, self.monitor.now());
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

    fn readings(names: &[&str]) -> Readings {
        names.iter().fold(Readings::new(), |readings, name| {
            readings.follower(FollowerReading::new(*name, Ok(Sample::new(7, 5))))
        })
    }

    /// The followers that are registered after polls a minute apart.
    #[test]
    fn followers_are_registered_when_they_are_named_and_later_retired() {
        let monitor = LagMonitor::new(&health_core::Health::new()).unwrap();
        let mut followers = PolledFollowers::new(monitor.clone(), "db1");
        let origin = crate::clock::instant();
        followers.retire_after = Duration::from_secs(3_600);
        followers.expect("must", origin).unwrap();
        let names = || -> Vec<String> {
            let followers = monitor.followers();
            followers.iter().map(|it| it.name().to_owned()).collect()
        };
        for (minute, readings, expected) in [
            (0, readings(&["a", "b"]), &["a", "b", "must"][..]),
            (1, readings(&["a"]), &["a", "b", "must"]),
            (59, readings(&["a"]), &["a", "b", "must"]),
            (60, readings(&["a"]), &["a", "must"]),
            (61, readings(&["c"]).complete(), &["c", "must"]),
        ] {
            followers.update(readings, origin + Duration::from_secs(minute * 60));
            assert_eq!(names(), expected, "minute {minute}");
        }
        let status = |name: &str| monitor.get(name).unwrap().status().unwrap();
        assert!(status("must").explain().contains("does not name it"));

        // Names that become equal stay apart, and so do followers of other leaders.
        monitor.follower_of("z", "db2").unwrap();
        followers.update(readings(&["x y", "x_y", "z"]), origin);
        assert_eq!(status("x_y").samples, 1);
        assert_eq!(status("z").samples, 0);
        // Another source of the same leader goes on with its followers.
        let mut next = PolledFollowers::new(monitor.clone(), "db1");
        next.update(readings(&["c"]), origin);
        assert_eq!(status("c").samples, 2);
        // Stopping the first source does not remove what the second one needs.
        next.expect("must", origin).unwrap();
        followers.unregister_all();
        next.update(readings(&["c"]), origin);
        assert_eq!(names(), ["c", "must", "z"]);
    }

    #[test]
    fn a_lost_follower_stays_until_it_is_retired_or_promoted() {
        let monitor = LagMonitor::new(&health_core::Health::new()).unwrap();
        let mut followers = PolledFollowers::new(monitor.clone(), "db1");
        let mut now = crate::clock::instant();
        followers.expect("a", now).unwrap();
        followers.min_followers = 2;
        let mut lost_after = |readings| {
            now += Duration::from_secs(86_400);
            followers.update(readings, now);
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
            (of(&["b", "b", "c"], 2).promoted("a"), ""),
            (of(&["b", "c"], 3).promoted("b"), "a"),
            (of(&["a", "c"], 3).promoted("b"), "b"),
            (of(&["a", "b"], 4).complete(), "c"),
        ] {
            assert_eq!(lost_after(readings.clone()), lost, "{readings:?}");
        }
        monitor.get("c").unwrap().unregister();
        assert_eq!(lost_after(of(&["a", "b"], 4)), "");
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
            let (known, refused) = followers.update(many(from), now);
            assert_eq!((known.len(), refused), (MAX_FOLLOWERS, 5));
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
        followers.update(Readings::new().follower(reading(100, 100)), now);
        // The leader writes for a second after 10 s, and then no more.
        for second in 1..=20 {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let position = if second > 10 { 200 } else { 100 };
            followers.update(Readings::new().leader(position, 0), now);
        }
        followers.update(Readings::new().follower(reading(200, 150)), now);
        let lag = monitor.get("a").unwrap().status().unwrap().lag_duration();
        let lag = lag.unwrap().as_secs_f64();
        assert!((9.0..=10.0).contains(&lag), "{lag}");
    }
}
