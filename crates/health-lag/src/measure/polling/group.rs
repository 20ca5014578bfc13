//! Counts and merges the readings of followers that share a name.

use std::time::Instant;

use crate::measure::source::{FollowerReading, SourceError};

/// The followers of one name. Usually there is one.
#[derive(Debug, Default)]
pub(super) struct Group {
    /// Set while the leader lists more connections than there are known followers.
    surplus: Option<Surplus>,
}

/// The number of connections, and their newest position and reply when that number was first seen.
#[derive(Debug)]
struct Surplus {
    count: usize,
    received: Option<u64>,
    replied: Option<Instant>,
}

impl Group {
    /// The number of connected followers, where `known` have been counted before.
    ///
    /// After a follower reconnects, its leader may list the dead connection too. So the group grows only by
    /// connections that have received or replied since they were first listed together.
    pub(super) fn connected(&mut self, readings: &[FollowerReading], known: usize) -> usize {
        let count = readings.len();
        self.surplus.take_if(|it| it.count != count);
        if known == 0 || count <= known {
            return count;
        }
        let received = |reading: &FollowerReading| {
            let sample = reading.sample.as_ref().ok()?;
            Some(sample.received.unwrap_or(sample.applied))
        };
        let first = self.surplus.get_or_insert_with(|| Surplus {
            count,
            received: readings.iter().filter_map(received).max(),
            replied: readings.iter().filter_map(|it| it.replied).max(),
        });
        let alive = readings
            .iter()
            .filter(|it| received(it) > first.received || it.replied > first.replied);
        known.max(alive.count())
    }
}

/// Returns the worst reading, or an error if there are fewer than `size`.
pub(super) fn merge(name: &str, readings: Vec<FollowerReading>, size: usize) -> FollowerReading {
    let count = readings.len();
    let worst = readings.into_iter().min_by_key(|reading| {
        let sample = reading.sample.as_ref().ok();
        sample.map(|it| (!it.stopped, it.applied))
    });
    let error = match worst {
        Some(worst) if count >= size => return worst,
        Some(_) => SourceError::new(format!(
            "its leader names only {count} of the {size} followers with this name"
        )),
        None => SourceError::new("its leader does not name it"),
    };
    FollowerReading::new(name, Err(error))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::measure::sample::Sample;

    #[test]
    fn the_slowest_follower_counts_and_a_lost_one_is_an_error() {
        let (mut group, mut size) = (Group::default(), 0);
        for (case, applied, expected) in [
            ("one", &[10][..], Some(10)),
            ("it reconnects", &[10, 20], Some(10)),
            ("the dead connection ends", &[30], Some(30)),
            ("another joins", &[50, 40], Some(40)),
            ("both receive", &[70, 60], Some(60)),
            ("one is lost", &[100], None),
            ("both are lost", &[], None),
            ("both return", &[100, 100], Some(100)),
        ] {
            let reading = |applied: &u64| FollowerReading::new("a", Ok(Sample::new(100, *applied)));
            let readings: Vec<_> = applied.iter().map(reading).collect();
            size = size.max(group.connected(&readings, size));
            let merged = merge("a", readings, size);
            assert_eq!(merged.sample.ok().map(|it| it.applied), expected, "{case}");
        }
    }

    #[test]
    fn on_an_idle_leader_only_connections_that_reply_count() {
        let (mut group, mut size, origin) = (Group::default(), 0, crate::clock::instant());
        for (case, replies, is_complete) in [
            ("one", &[0][..], true),
            ("it reconnects", &[0, 5], true),
            ("only the new connection replies", &[0, 15], true),
            ("the dead connection ends", &[25], true),
            ("another joins", &[25, 30], true),
            ("both reply", &[35, 40], true),
            ("one is lost", &[45], false),
        ] {
            let readings = replies.iter().map(|second| {
                FollowerReading::new("a", Ok(Sample::new(7, 7)))
                    .replied(origin + Duration::from_secs(*second))
            });
            let readings: Vec<_> = readings.collect();
            size = size.max(group.connected(&readings, size));
            let merged = merge("a", readings, size);
            assert_eq!(merged.sample.is_ok(), is_complete, "{case}");
        }
    }

    #[test]
    fn all_first_connections_count_and_a_stopped_one_is_the_worst() {
        let samples = [Sample::new(100, 10), Sample::new(100, 90).stopped(true)];
        let readings = samples.map(|it| FollowerReading::new("a", Ok(it)));
        assert_eq!(Group::default().connected(&readings, 0), 2);
        assert_eq!(merge("a", readings.into(), 2).sample.ok(), Some(samples[1]));
    }
}
