//! Estimates when a leader was at which position: a bounded table, interpolated between its points.
//!
//! When the table is full, the least important points are removed. A removed point may shift a lag
//! by a small share of its age: a lag of an hour may be off by a second, one of 100 ms may not.

use std::time::Duration;

use health_core::integration::util::to_f64;

use crate::convert::{nanoseconds, round};
use crate::measure::sample::Lag;

/// The maximum number of points. Each takes 24 bytes, so that a leader stays below 16 KiB.
const CAPACITY: usize = 560;
/// After a simplification at most this many points are left.
const SIMPLIFIED: usize = CAPACITY * 3 / 4;
/// The finest tolerance of a simplification, as a share of the age.
const MIN_TOLERANCE: f64 = 1e-5;
/// Observations within this time are one point, in nanoseconds.
const RESOLUTION: u64 = 250_000;

/// The leader was at this position at this time.
#[derive(Clone, Copy, Debug)]
struct Point {
    position: u64,
    /// In nanoseconds.
    at: u64,
    /// By how many nanoseconds the segment that ends here may be off.
    error: f64,
}

impl Point {
    /// When the leader was last at `position`, between this point and `to`.
    fn time_at(&self, position: u64, to: &Self) -> u64 {
        let length = to_f64(to.position.saturating_sub(self.position).max(1));
        let share = to_f64(position.saturating_sub(self.position)) / length;
        let passed = round(share * to_f64(to.at.saturating_sub(self.at)));
        self.at.saturating_add(passed).min(to.at.max(self.at))
    }

    /// By how much the segment from here to `to` may be off without the `middle` point.
    fn error_without(&self, middle: &Self, to: &Self) -> f64 {
        let moved = if self.position == to.position {
            0
        } else {
            self.time_at(middle.position, to).abs_diff(middle.at)
        };
        // No error exceeds the length of the segment.
        (middle.error.max(to.error) + to_f64(moved)).min(to_f64(to.at.saturating_sub(self.at)))
    }
}

/// The time from `at`, in nanoseconds, until `now`.
fn age(at: u64, now: Duration) -> Duration {
    Duration::from_nanos(nanoseconds(now).saturating_sub(at))
}

/// The positions of one leader over time.
#[derive(Debug, Default)]
pub(crate) struct PositionTimeline {
    points: Vec<Point>,
    /// The tolerance that the last simplification needed, as a share of the age.
    tolerance: f64,
}

impl PositionTimeline {
    /// Records that the leader is at `position`. An observation older than the newest point shows
    /// only that the leader had reached `position` by then.
    ///
    /// Returns false, and changes nothing, if the leader was already beyond `position`.
    pub(crate) fn observe(&mut self, position: u64, at: Duration) -> bool {
        let point = Point {
            position,
            at: nanoseconds(at),
            error: 0.0,
        };
        let Some(newest) = self.points.last_mut() else {
            self.points.reserve_exact(CAPACITY);
            self.points.push(point);
            return true;
        };
        if point.at < newest.at {
            newest.position = newest.position.max(position);
            return true;
        }
        if position < newest.position {
            return false;
        }
        if point.at == newest.at {
            newest.position = position;
        } else {
            self.push(point);
        }
        true
    }

    /// The age of the oldest entry after `applied`: how long ago the leader was still there. Before
    /// the first observation only a lower bound is known.
    pub(crate) fn lag(&self, applied: u64, now: Duration) -> Lag {
        let (Some(oldest), Some(newest)) = (self.points.first(), self.points.last()) else {
            return Lag::AtLeast(Duration::ZERO);
        };
        if applied >= newest.position {
            return Lag::Exact(Duration::ZERO);
        }
        let next = self
            .points
            .partition_point(|point| point.position <= applied);
        let before = next.checked_sub(1).and_then(|index| self.points.get(index));
        match (before, self.points.get(next)) {
            (Some(from), Some(to)) => Lag::Exact(age(from.time_at(applied, to), now)),
            _ => Lag::AtLeast(age(oldest.at, now)),
        }
    }

    /// When the leader reaches `position` at its latest rate; `None` before the second point.
    pub(crate) fn extrapolate(&self, position: u64) -> Option<Duration> {
        let [from, newest] = self.points.last_chunk()?;
        let ahead = to_f64(position.saturating_sub(newest.position));
        let share = ahead / to_f64(newest.position.saturating_sub(from.position).max(1));
        let passed = round(share * to_f64(newest.at.saturating_sub(from.at)));
        Some(Duration::from_nanos(newest.at.saturating_add(passed)))
    }

    /// Appends a later point. It replaces the newest one if no precision is lost.
    fn push(&mut self, point: Point) {
        if let [.., from, newest] = self.points.as_mut_slice() {
            let error = from.error_without(newest, &point);
            if point.at - from.at <= RESOLUTION || error <= newest.error {
                *newest = Point { error, ..point };
                return;
            }
        }
        if self.points.len() >= CAPACITY {
            self.simplify(point.at);
        }
        self.points.push(point);
    }

    /// Removes points with a growing tolerance until enough are gone.
    fn simplify(&mut self, now: u64) {
        let mut tolerance = (self.tolerance / 2.0).max(MIN_TOLERANCE);
        while self.points.len() > SIMPLIFIED {
            self.tolerance = tolerance;
            self.remove_points(now, tolerance);
            tolerance *= 2.0;
        }
    }

    /// Removes the points whose absence shifts no lag by more than `tolerance` of its age.
    fn remove_points(&mut self, now: u64, tolerance: f64) {
        let mut start: Option<Point> = None;
        self.points.dedup_by(|next, middle| {
            if let Some(start) = start {
                let error = start.error_without(middle, next);
                if error <= tolerance * to_f64(now.saturating_sub(next.at)) {
                    *middle = Point { error, ..*next };
                    return true;
                }
            }
            start = Some(*middle);
            false
        });
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn at(seconds: f64) -> Duration {
        Duration::from_secs_f64(seconds)
    }

    fn timeline(points: &[(f64, u64)]) -> PositionTimeline {
        let mut timeline = PositionTimeline::default();
        for (seconds, position) in points {
            assert!(timeline.observe(*position, at(*seconds)));
        }
        timeline
    }

    #[test]
    fn the_age_of_the_oldest_entry_not_applied() {
        // Writes, stands still from 20 to 30, writes, stands still.
        let points = [
            (10.0, 100),
            (20.0, 200),
            (25.0, 200),
            (30.0, 200),
            (40.0, 400),
            (50.0, 400),
        ];
        let timeline = timeline(&points);
        let exact = |seconds| Lag::Exact(at(seconds));
        for (applied, expected) in [
            (50, Lag::AtLeast(at(50.0))),
            (100, exact(50.0)),
            (150, exact(45.0)),
            (199, exact(40.1)),
            (200, exact(30.0)),
            (300, exact(25.0)),
            (399, exact(20.05)),
            (400, exact(0.0)),
            (900, exact(0.0)),
        ] {
            assert_eq!(timeline.lag(applied, at(60.0)), expected, "{applied}");
        }
        assert_eq!(timeline.lag(350, at(1.0)), exact(0.0), "from before");
        assert_eq!(
            PositionTimeline::default().lag(1, at(1.0)),
            Lag::AtLeast(Duration::ZERO)
        );
    }

    #[test]
    fn a_leader_that_goes_back_is_refused_and_a_late_observation_is_not() {
        let mut timeline = timeline(&[(1.0, 100), (2.0, 200)]);
        let newest = |timeline: &PositionTimeline| timeline.points.last().unwrap().position;
        assert!(!timeline.observe(199, at(3.0)));
        assert!(!timeline.observe(199, at(2.0)));
        assert!(timeline.observe(150, at(1.5)));
        assert_eq!(newest(&timeline), 200);
        assert!(timeline.observe(210, at(1.5)));
        assert_eq!(newest(&timeline), 210);
    }

    #[test]
    fn a_timeline_stays_below_16_kib() {
        let mut timeline = PositionTimeline::default();
        timeline.observe(0, Duration::ZERO);
        let before = timeline.points.capacity();
        for step in 1..100_000_u64 {
            let position = step * 1_000 + (step * step) % 777;
            timeline.observe(position, Duration::from_micros(step * 900));
        }
        assert_eq!(timeline.points.capacity(), before);
        let heap = before * size_of::<Point>();
        assert!(heap + size_of::<PositionTimeline>() <= 16 * 1024, "{heap}");
    }

    #[test]
    fn a_point_is_kept_only_if_the_rate_changes_and_the_table_has_room() {
        let steps = |count: u32, seconds: f64, odd: u64| {
            let point = |n: u32| {
                (
                    seconds * f64::from(n),
                    10 * u64::from(n) + odd * u64::from(n % 2),
                )
            };
            timeline(&(0..count).map(point).collect::<Vec<_>>())
                .points
                .len()
        };
        assert_eq!(steps(3, 1.0, 0), 2, "a steady rate");
        assert_eq!(steps(3, 0.000_1, 5), 2, "within the resolution");
        assert_eq!(steps(560, 1.0, 5), 560, "a full table");
        assert!((200..=421).contains(&steps(561, 1.0, 5)), "simplified");
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn the_error_is_bounded_by_the_age(
            steps in prop::collection::vec((1_u64..40_000_000, 0_u64..5_000, 0_u8..9), 2_000..6_000),
            scale in prop::sample::select(vec![1_u64, 30, 1_000]),
        ) {
            let mut timeline = PositionTimeline::default();
            let mut observed = vec![(0_u64, 0_u64)];
            timeline.observe(0, Duration::ZERO);
            let mut time = 0;
            let mut position = 0;
            for (pause, grown, kind) in steps {
                time += pause * scale;
                position += if kind < 3 { 0 } else { grown };
                timeline.observe(position, Duration::from_nanos(time));
                observed.push((position, time));
            }
            for (index, (applied, _)) in observed.iter().enumerate().step_by(37) {
                // The exact age: since the last time at which the leader was at that position.
                let Some(next) = observed.iter().skip(index).find(|(position, _)| position > applied) else {
                    continue;
                };
                let still = observed.iter().rev().find(|(position, _)| position <= applied).unwrap().1;
                prop_assert!(still <= next.1);
                let truth = time - still;
                let lag = timeline.lag(*applied, Duration::from_nanos(time)).duration();
                let error = nanoseconds(lag).abs_diff(truth);
                let allowed = truth / 50 + RESOLUTION + 2;
                prop_assert!(error <= allowed, "{error} at {truth} of {time}");
            }
        }

        #[test]
        fn the_lag_never_exceeds_the_age_of_the_timeline(
            steps in prop::collection::vec((any::<u64>(), any::<u64>(), any::<u64>()), 1..200),
        ) {
            let mut timeline = PositionTimeline::default();
            for (position, at, applied) in steps {
                let at = Duration::from_nanos(at);
                let _ = timeline.observe(position, at);
                let lag = timeline.lag(applied, at).duration();
                prop_assert!(lag <= at);
            }
        }
    }
}
