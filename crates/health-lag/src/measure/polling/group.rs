//! Merges the readings of followers that share a name, and notices when one of them is lost.

use std::time::Instant;

use crate::measure::source::{FollowerReading, SourceError};

/// The followers of one name. Usually there is one.
#[derive(Debug, Default)]
pub(super) struct Group {
    /// How many followers have had the name at once, and are not retired.
    pub(super) size: usize,
    /// Set when the leader names more followers than `size`.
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
    /// Returns the worst reading, or an error if a follower is missing.
    pub(super) fn merge(&mut self, name: &str, readings: Vec<FollowerReading>) -> FollowerReading {
        self.grow(&readings);
        let (count, size) = (readings.len(), self.size);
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

    /// After a follower reconnects, its leader may list the dead connection too. So the group grows only by
    /// connections that have received or replied since they were first listed together.
    fn grow(&mut self, readings: &[FollowerReading]) {
        let count = readings.len();
        if self.size == 0 {
            self.size = count.max(1);
        }
        self.surplus.take_if(|it| it.count != count);
        if count <= self.size {
            return;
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
        self.size = self.size.max(alive.count());
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::measure::sample::Sample;

    #[test]
    fn the_slowest_follower_counts_and_a_lost_one_is_an_error() {
        let mut group = Group::default();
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
            let merged = group.merge("a", applied.iter().map(reading).collect());
            assert_eq!(merged.sample.ok().map(|it| it.applied), expected, "{case}");
        }
    }

    #[test]
    fn on_an_idle_leader_only_connections_that_reply_count() {
        let (mut group, origin) = (Group::default(), crate::clock::instant());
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
            let merged = group.merge("a", readings.collect());
            assert_eq!(merged.sample.is_ok(), is_complete, "{case}");
        }
    }
}
