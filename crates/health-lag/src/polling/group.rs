//! Merges the readings of followers that share a name, and notices when one of them is lost.

use crate::sample::Sample;
use crate::source::{FollowerReading, SourceError};

/// The followers of one name. Usually there is one.
#[derive(Debug, Default)]
pub(super) struct Group {
    /// How many followers have had the name at once, and are not retired.
    pub(super) size: usize,
    /// How far the slowest one had received at the previous poll.
    slowest: Option<u64>,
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
                "its leader names only {count} of the {size} followers with this name; check whether they run and are connected"
            )),
            None => SourceError::new(
                "its leader does not name it; check whether it runs and is connected",
            ),
        };
        FollowerReading::new(name, Err(error))
    }

    /// After a follower reconnects, its leader may list the dead connection too. So the group does not grow
    /// while its slowest member is behind and receives nothing.
    fn grow(&mut self, readings: &[FollowerReading]) {
        let received = |sample: &Sample| sample.received.unwrap_or(sample.applied);
        let samples = readings.iter().filter_map(|it| it.sample.as_ref().ok());
        let slowest = samples.clone().min_by_key(|it| received(it));
        let is_still = slowest
            .is_some_and(|it| received(it) < it.leader && Some(received(it)) == self.slowest);
        if self.size == 0 {
            self.size = readings.len().max(1);
        } else if !is_still {
            self.size = self.size.max(samples.count());
        }
        self.slowest = slowest.map(received);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slowest_follower_counts_and_a_lost_one_is_an_error() {
        let mut group = Group::default();
        for (case, applied, expected) in [
            ("one", &[10][..], Some(10)),
            ("it reconnects", &[10, 20], Some(10)),
            ("the dead connection ends", &[30], Some(30)),
            ("another joins", &[50, 40], Some(40)),
            ("one is lost", &[100], None),
            ("both are lost", &[], None),
            ("both return", &[100, 100], Some(100)),
        ] {
            let reading = |applied: &u64| FollowerReading::new("a", Ok(Sample::new(100, *applied)));
            let merged = group.merge("a", applied.iter().map(reading).collect());
            assert_eq!(merged.sample.ok().map(|it| it.applied), expected, "{case}");
        }
    }
}
