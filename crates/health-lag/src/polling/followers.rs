//! The followers that a source names: registers them, pushes their samples, and forgets them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::follower::{Follower, FollowerSpec, MAX_NAME, RegisterFollowerError, is_allowed};
use crate::monitor::LagMonitor;
use crate::position::PreviousSample;
use crate::sample::Sample;
use crate::shared::lock;
use crate::source::{FollowerReading, LeaderReading, Readings, SourceError};

/// A follower that has not been named for this time is unregistered.
const FORGET_AFTER: Duration = Duration::from_hours(1);
/// The maximum number of followers of one source. If there are more, those that are not named are
/// unregistered first.
const MAX_FOLLOWERS: usize = 10_000;

/// The followers of one source, by the names that it uses.
#[derive(Debug)]
pub(super) struct PolledFollowers {
    pub(super) monitor: LagMonitor,
    pub(super) prefix: String,
    leader: String,
    known: BTreeMap<String, PolledFollower>,
    /// The previous position of the leader itself.
    previous: Option<PreviousSample>,
}

#[derive(Debug)]
struct PolledFollower {
    follower: Follower,
    is_expected: bool,
    last_named: Instant,
}

impl PolledFollowers {
    pub(super) fn new(monitor: LagMonitor, leader: &str) -> Self {
        Self {
            leader: valid_name(&monitor.shared.redaction.line(leader)),
            monitor,
            prefix: String::new(),
            known: BTreeMap::new(),
            previous: None,
        }
    }

    pub(super) fn leader(&self) -> &str {
        &self.leader
    }

    /// Registers a follower that is never forgotten.
    pub(super) fn expect(&mut self, name: &str, now: Instant) -> Result<(), RegisterFollowerError> {
        let name = self.monitor.shared.redaction.line(name);
        let known = PolledFollower {
            follower: self.register(&name)?,
            is_expected: true,
            last_named: now,
        };
        self.known.insert(name, known);
        Ok(())
    }

    /// Registers a follower, or reuses a registered one of the same name and leader.
    fn register(&self, name: &str) -> Result<Follower, RegisterFollowerError> {
        let name = valid_name(&format!("{}{name}", self.prefix));
        let registered = self.monitor.get(&name);
        match registered.filter(|it| it.leader() == Some(&self.leader)) {
            Some(_) if self.known.values().any(|it| it.follower.name() == name) => {
                Err(RegisterFollowerError::Taken(name))
            }
            Some(follower) => Ok(follower),
            None => self
                .monitor
                .follower(FollowerSpec::new(&name).of(&self.leader)),
        }
    }

    pub(super) fn unregister_all(&self) {
        for known in self.known.values() {
            known.follower.unregister();
        }
    }

    /// Forgets the followers that the service or another source unregistered. Expected ones return at once,
    /// the others when they are named.
    fn forget_unregistered(&mut self, now: Instant) {
        let gone = self
            .known
            .extract_if(.., |_, it| it.follower.status().is_none());
        let expected: Vec<_> = gone.filter(|(_, it)| it.is_expected).collect();
        for (name, known) in expected {
            if self.expect(&name, now).is_err() {
                self.known.insert(name, known);
            }
        }
    }

    /// Pushes the result of a poll. Returns what is known of each follower, and how many were refused.
    pub(super) fn update(
        &mut self,
        readings: Readings,
        now: Instant,
    ) -> (BTreeMap<String, FollowerReading>, usize) {
        self.forget_unregistered(now);
        let redaction = &self.monitor.shared.redaction;
        let mut named = by_name(
            readings
                .followers
                .into_iter()
                .map(|it| it.redacted(redaction)),
        );
        let is_full = self.known.len() >= MAX_FOLLOWERS;
        self.known.retain(|name, known| {
            if named.contains_key(name) {
                known.last_named = now;
                return true;
            }
            let is_old = now.saturating_duration_since(known.last_named) >= FORGET_AFTER;
            if !known.is_expected && (readings.complete || is_full || is_old) {
                known.follower.unregister();
                return false;
            }
            let missing = SourceError::new(
                "its leader does not name it; check whether it runs and is connected",
            );
            named.insert(
                name.clone(),
                FollowerReading::new(name.clone(), Err(missing)),
            );
            true
        });
        let count = named.len();
        named.retain(|name, reading| self.push(name, reading, now));
        if let Some(leader) = readings.leader {
            self.push_leader(leader);
        }
        let refused = count - named.len();
        (named, refused)
    }

    /// Pushes a reading. Returns false if the follower cannot be registered.
    fn push(&mut self, name: &str, reading: &FollowerReading, now: Instant) -> bool {
        if !self.known.contains_key(name) {
            if self.known.len() >= MAX_FOLLOWERS {
                return false;
            }
            let Ok(follower) = self.register(name) else {
                return false;
            };
            let known = PolledFollower {
                follower,
                is_expected: false,
                last_named: now,
            };
            self.known.insert(name.to_owned(), known);
        }
        if let Some(PolledFollower { follower, .. }) = self.known.get(name) {
            match &reading.sample {
                // The follower counts the samples that it refuses.
                Ok(sample) => drop(follower.push(*sample)),
                Err(error) => follower.failed(error),
            }
        }
        true
    }

    /// Records the position of the leader as the sample of a follower that has applied everything.
    fn push_leader(&mut self, reading: LeaderReading) {
        if let Some(leader) = self.monitor.leader(&self.leader) {
            let sample = Sample::new(reading.position, reading.position).epoch(reading.epoch);
            lock(&leader).measure(&mut self.previous, &sample, self.monitor.now());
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

/// The readings by name. A name that several followers have is an error.
fn by_name(readings: impl Iterator<Item = FollowerReading>) -> BTreeMap<String, FollowerReading> {
    let mut by_name = BTreeMap::new();
    for reading in readings {
        let name = reading.follower.clone();
        if by_name.insert(name.clone(), reading).is_some() {
            let error = SourceError::new("several followers have this name; give each its own");
            by_name.insert(name.clone(), FollowerReading::new(name, Err(error)));
        }
    }
    by_name
}

/// The name with allowed characters only, and not too long.
fn valid_name(name: &str) -> String {
    let chars = name.chars().map(|c| if is_allowed(c) { c } else { '_' });
    chars.take(MAX_NAME).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_made_valid() {
        for (name, expected) in [
            ("10.0.0.7:6379", "10.0.0.7:6379"),
            ("[::1]:6379", "_::1_:6379"),
            ("my standby", "my_standby"),
            ("é", "_"),
            (&"x".repeat(99), &"x".repeat(60)),
        ] {
            assert_eq!(valid_name(name), expected);
        }
    }

    fn readings(names: &[&str]) -> Readings {
        names.iter().fold(Readings::new(), |readings, name| {
            readings.follower(FollowerReading::new(*name, Ok(Sample::new(7, 5))))
        })
    }

    /// The followers that are registered after polls a minute apart.
    #[test]
    fn followers_are_registered_when_they_are_named_and_later_forgotten() {
        let monitor = LagMonitor::new(&health_core::Health::new()).unwrap();
        let mut followers = PolledFollowers::new(monitor.clone(), "db1");
        let origin = crate::clock::instant();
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
            followers.update(readings, origin + Duration::from_mins(minute));
            assert_eq!(names(), expected, "minute {minute}");
        }
        let status = |name: &str| monitor.get(name).unwrap().status().unwrap();
        assert!(status("must").explain().contains("does not name it"));

        // Names that become equal stay apart, and so do followers of other leaders.
        monitor.follower(FollowerSpec::new("z").of("db2")).unwrap();
        followers.update(readings(&["x y", "x_y", "z"]), origin);
        assert_eq!(status("x_y").samples, 1);
        assert_eq!(status("z").samples, 0);
        let (twice, _) = followers.update(readings(&["e", "e"]), origin);
        assert!(twice["e"].sample.is_err());
        assert_eq!(status("e").samples, 0);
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
