//! The recent lags of a follower, bounded by their age and by their number.

use std::sync::Arc;
use std::time::Duration;

use crate::convert::duration;

/// The maximum number of points, including the last sample. Each takes 8 bytes.
const CAPACITY: u8 = 80;

/// Cheap to clone: a status shares the points, and they are copied only if it outlives the next
/// point.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct History {
    /// The samples before the last one: seconds since `origin`, and the lag in seconds.
    points: Arc<Vec<[f32; 2]>>,
    origin: Duration,
    /// The least time between points, and when the next one is due.
    step: Duration,
    due: Duration,
    /// The time and the lag of the last sample.
    last: Option<(Duration, Duration)>,
}

impl History {
    /// Adds the lag of a sample.
    pub(crate) fn push(&mut self, at: Duration, lag: Duration, retention: Duration) {
        let previous = self.last.replace((at, lag));
        let Some((at, lag)) = previous.filter(|(at, _)| *at >= self.due) else {
            return;
        };
        let is_expired = at.saturating_sub(self.origin) / 2 > retention;
        if is_expired || self.points.len() + 1 >= CAPACITY.into() {
            self.compact(at, retention);
        }
        let points = Arc::make_mut(&mut self.points);
        points.reserve_exact(usize::from(CAPACITY) - points.len());
        points.push([
            at.saturating_sub(self.origin).as_secs_f32(),
            lag.as_secs_f32(),
        ]);
        self.due = at.saturating_add(self.step);
    }

    /// Drops expired points, and thins the rest to at most three quarters of the capacity.
    fn compact(&mut self, now: Duration, retention: Duration) {
        // The origin moves along, so that an `f32` stays precise enough.
        let expired = now.saturating_sub(self.origin).saturating_sub(retention);
        self.origin += expired;
        let points = Arc::make_mut(&mut self.points);
        points.retain_mut(|[time, _]| {
            *time -= expired.as_secs_f32();
            *time >= 0.0
        });
        let first = points.first().map_or(0.0, |[time, _]| f64::from(*time));
        let span = now.saturating_sub(self.origin + duration(first));
        self.step = span / (u32::from(CAPACITY) * 3 / 4);
        let step = self.step.as_secs_f32();
        points.dedup_by(|[next, _], [kept, _]| *next - *kept <= step);
    }

    /// The time and the lag of each point, the oldest first. Some may have expired.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Duration, Duration)> {
        let points = self
            .points
            .iter()
            .map(|&[time, lag]| (self.origin + duration(time.into()), duration(lag.into())));
        points.chain(self.last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RETENTION: Duration = Duration::from_secs(300);

    fn times_after(samples: &[Duration]) -> Vec<Duration> {
        let mut history = History::default();
        for at in samples {
            history.push(*at, Duration::ZERO, RETENTION);
        }
        assert!(history.points.capacity() <= 80);
        history.iter().map(|(at, _)| at).collect()
    }

    #[test]
    fn no_point_is_dropped_until_the_history_is_full() {
        let samples: Vec<_> = (0..80).map(Duration::from_secs).collect();
        assert_eq!(times_after(&samples), samples);
    }

    #[test]
    fn times_stay_precise_after_a_year() {
        let year = Duration::from_hours(8760);
        let late = [0, 10_250, 20_500].map(|millis| year + Duration::from_millis(millis));
        assert_eq!(times_after(&[&[Duration::ZERO], &late[..]].concat()), late);
    }
}
