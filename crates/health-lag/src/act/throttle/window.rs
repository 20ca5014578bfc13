//! Decides whether one follower has room for another batch, like a congestion window.
//!
//! The backlog may be as large as what the follower has recently applied within half of the lag
//! limit. At that rate, an entry written now is applied within half the limit, and within the limit
//! if the rate halves. While the follower keeps up, each applied batch makes room for two more,
//! like TCP's slow start.
//!
//! The window is measured both in batches and in log positions. The number of batches is known even
//! between samples, so a fast writer cannot outrun the poller. Positions also account for other
//! writers, and for batches that become larger.

use std::collections::VecDeque;
use std::time::Duration;

use health_core::integration::util::to_f64;

/// The rate of a follower that has applied all batches is only a lower bound. Its window is larger
/// by this factor.
const PROBE_GAIN: f64 = 1.25;
/// A history has about this many points per limit.
const RESOLUTION: u32 = 200;
/// Up to this many batches in flight, the lag is the follower's own delay rather than a queue of
/// batches.
const FEW_BATCHES: f64 = 3.0;

/// A sample whose lag is proven.
#[derive(Clone, Copy, Debug)]
pub(super) struct ProvenSample {
    pub(super) at: Duration,
    pub(super) lag: Duration,
    /// The applied position and the distance to the leader; both 0 if only the lag is known.
    pub(super) applied: u64,
    pub(super) behind: u64,
    pub(super) epoch: u64,
}

impl ProvenSample {
    /// The follower has everything that was written until this time.
    fn applied_until(&self) -> Duration {
        self.at.saturating_sub(self.lag)
    }
}

#[derive(Debug)]
pub(super) struct Window {
    limit: Duration,
    created: Duration,
    last: ProvenSample,
    /// Positions count from here, so that they fit into a float.
    origin: u64,
    written_batches: History,
    applied_batches: History,
    applied_positions: History,
    /// The size of the window in both units.
    batches: f64,
    positions: f64,
    /// The last two lags just before the follower applied one of a few batches in flight.
    delays: [Duration; 2],
}

impl Window {
    /// A window for one batch. `written` is the number of batches that have ended so far.
    pub(super) fn new(limit: Duration, sample: ProvenSample, written: u64, now: Duration) -> Self {
        Self {
            limit,
            created: now,
            last: sample,
            origin: sample.applied,
            written_batches: History::new(limit, sample.at, to_f64(written)),
            applied_batches: History::new(limit, sample.at, to_f64(written)),
            applied_positions: History::new(limit, sample.at, 0.0),
            batches: 0.0,
            positions: 0.0,
            delays: [Duration::ZERO; 2],
        }
    }

    /// Adds a sample, unless it is known. `written` batches had ended when it was taken.
    pub(super) fn observe(&mut self, sample: ProvenSample, written: u64, now: Duration) {
        let last = self.last;
        let at = sample.at;
        if at <= last.at {
            return;
        }
        if sample.epoch != last.epoch || sample.applied < last.applied {
            *self = Self::new(self.limit, sample, written, now);
            return;
        }
        self.last = sample;
        self.written_batches.push(at, to_f64(written));
        // Some servers report progress rarely. The next step then counts for the whole time since
        // the previous one.
        if sample.behind > 0 && sample.applied == last.applied {
            return;
        }
        let batches = self.written_batches.value_at(sample.applied_until());
        let positions = to_f64(sample.applied - self.origin);
        // Progress within a batch does not count: PostgreSQL, for one, delays only the commit.
        let has_applied_batch = batches.floor() > self.applied_batches.value_at(at).floor();
        if has_applied_batch && to_f64(written) - batches <= FEW_BATCHES {
            self.delays = [self.delays[1], last.lag];
        }
        self.applied_batches.push(at, batches);
        self.applied_positions.push(at, positions);

        let start = at.saturating_sub(self.limit / 2);
        self.batches = (batches - self.applied_batches.value_at(start)).max(0.0);
        self.positions = positions - self.applied_positions.value_at(start);
        if batches >= to_f64(written) {
            self.batches = (self.batches * PROBE_GAIN).ceil();
            self.positions *= PROBE_GAIN;
        }
    }

    /// How long the follower needs to apply and report a write that is not queued behind other
    /// batches.
    pub(super) fn usual_delay(&self) -> Duration {
        self.delays[0].min(self.delays[1])
    }

    /// Whether another batch may start after `started` batches.
    pub(super) fn has_room(&self, started: u64) -> bool {
        let applied_until = self.last.applied_until();
        // The backlog from before this window is of unknown duration.
        if applied_until < self.created {
            return false;
        }
        let backlog = to_f64(started) - self.written_batches.value_at(applied_until);
        // A batch may be larger than the window. It starts shortly before the follower runs out of
        // work.
        let fits = backlog + 1.0 <= self.batches || backlog <= self.batches / 4.0;
        backlog <= 0.0 || (fits && to_f64(self.last.behind) <= self.positions)
    }
}

/// The values of a counter during the last `span`, interpolated linearly.
#[derive(Debug)]
struct History {
    span: Duration,
    points: VecDeque<(Duration, f64)>,
}

impl History {
    fn new(span: Duration, at: Duration, value: f64) -> Self {
        let points = VecDeque::from([(at, value)]);
        Self { span, points }
    }

    fn push(&mut self, at: Duration, value: f64) {
        if let Some(&(second_newest, _)) = self.points.iter().nth_back(1)
            && at.saturating_sub(second_newest) < self.span / RESOLUTION
        {
            self.points.pop_back();
        }
        self.points.push_back((at, value));
        while let Some(&(second_oldest, _)) = self.points.get(1)
            && at.saturating_sub(second_oldest) > self.span
        {
            self.points.pop_front();
        }
    }

    /// Outside the history, the nearest value.
    fn value_at(&self, time: Duration) -> f64 {
        let next = self.points.partition_point(|(at, _)| *at <= time);
        let before = self.points.get(next.saturating_sub(1));
        let (start, from) = before.copied().unwrap_or_default();
        match self.points.get(next) {
            Some(&(end, to)) if end > start => {
                let elapsed = time.saturating_sub(start);
                from + (to - from) * elapsed.div_duration_f64(end.saturating_sub(start))
            }
            _ => from,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Time and lag in milliseconds, written batches, applied position, positions behind.
    type Step = (u64, u64, u64, u64, u64);

    const IDLE: Step = (0, 0, 0, 0, 0);

    /// The window after these samples, with a limit of 2 s.
    fn window(steps: &[Step]) -> Window {
        let sample = |(at, lag, _, applied, behind): Step| ProvenSample {
            at: Duration::from_millis(10_000 + at),
            lag: Duration::from_millis(lag),
            applied: u64::MAX / 2 + applied,
            behind,
            epoch: 0,
        };
        let first = sample(steps[0]);
        let mut window = Window::new(Duration::from_secs(2), first, 0, first.at);
        for &step in steps {
            window.observe(sample(step), step.2, sample(step).at);
        }
        window
    }

    /// How many batches may start after these samples.
    fn room(steps: &[Step]) -> usize {
        let window = window(steps);
        let written = steps[steps.len() - 1].2;
        (written..1_000)
            .filter(|batch| window.has_room(*batch))
            .count()
    }

    #[test]
    fn the_window_is_what_was_applied_in_half_the_limit() {
        #[rustfmt::skip]
        let cases: [(&str, &[Step], usize); 15] = [
            ("cold start", &[IDLE], 1),
            ("an earlier backlog", &[(0, 100, 0, 0, 50)], 0),
            ("not applied yet", &[IDLE, (100, 100, 1, 0, 10)], 0),
            ("slow start", &[IDLE, (100, 0, 1, 10, 0), (200, 0, 3, 30, 0)], 4),
            ("30 applied, 10 waiting", &[IDLE, (1_000, 250, 40, 300, 100)], 20),
            ("another writer", &[IDLE, (1_000, 250, 40, 300, 301)], 0),
            ("another writer, later", &[IDLE, (1_000, 250, 40, 300, 100), (2_000, 250, 80, 600, 301)], 0),
            ("a quarter more positions", &[IDLE, (100, 0, 40, 400, 0), (200, 100, 40, 400, 500)], 50),
            ("too many positions", &[IDLE, (100, 0, 40, 400, 0), (200, 100, 40, 400, 501)], 1),
            ("70 % of a large batch", &[IDLE, (1_000, 300, 1, 7, 3)], 0),
            ("90 % of a large batch", &[IDLE, (1_000, 100, 1, 9, 1)], 1),
            ("only the lag is known", &[IDLE, (1_000, 250, 40, 0, 0)], 20),
            ("a late report", &[IDLE, (1_900, 1_900, 40, 0, 400), (2_000, 0, 40, 400, 0)], 25),
            ("idle again", &[IDLE, (100, 0, 40, 400, 0), (1_100, 0, 40, 400, 0)], 1),
            ("a reset", &[IDLE, (100, 0, 40, 400, 0), (200, 0, 40, 5, 0)], 1),
        ];
        for (case, steps, expected) in cases {
            assert_eq!(room(steps), expected, "{case}");
        }
    }

    #[test]
    fn the_usual_delay_is_measured_on_single_batches() {
        #[rustfmt::skip]
        let single = [IDLE, (1_000, 300, 1, 0, 10), (1_100, 0, 1, 10, 0), (2_000, 200, 2, 10, 10), (2_100, 0, 2, 20, 0), (2_200, 0, 2, 20, 0)];
        #[rustfmt::skip]
        let queued = [IDLE, (1_000, 500, 100, 50, 50), (2_000, 1_000, 200, 100, 100), (3_000, 1_500, 300, 150, 150)];
        for (case, steps, millis) in [
            ("one batch may be an outlier", &single[..3], 0),
            ("the shorter of two", &single[..5], 200),
            ("idle afterwards", &single, 200),
            ("a queue", &queued, 0),
        ] {
            assert_eq!(window(steps).usual_delay().as_millis(), millis, "{case}");
        }
    }

    #[test]
    fn a_history_is_bounded() {
        let mut history = History::new(Duration::from_secs(1), Duration::ZERO, 0.0);
        for step in 1..30_000 {
            history.push(Duration::from_micros(100 * step), to_f64(step));
        }
        assert!(history.points.len() <= 2 * RESOLUTION as usize);
        assert!((history.value_at(Duration::from_secs(2)) - 20_000.0).abs() < 0.01);
        history.push(Duration::from_secs(60), 30_000.0);
        assert_eq!(history.points.len(), 2);
    }
}
