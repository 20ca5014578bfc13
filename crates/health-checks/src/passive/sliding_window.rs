//! Counts and latencies in a sliding window of ten buckets.

use std::collections::BTreeMap;
use std::time::Duration;

use hdrhistogram::Histogram;

const BUCKETS: u32 = 10;
/// Significant digits of a latency: quantiles are accurate to 1 %.
const DIGITS: u8 = 2;
/// Latencies are capped at an hour, which limits a histogram to about 15 KB.
const MAX_LATENCY_US: u64 = 3_600_000_000;

/// Counts in one bucket of the window, or over all of it.
#[derive(Clone, Debug, Default)]
pub(super) struct SampleStats {
    pub(super) samples: u64,
    pub(super) errors: u64,
    /// The latencies in microseconds; `None` before the first.
    latencies: Option<Histogram<u32>>,
}

impl SampleStats {
    fn record(&mut self, ok: bool, latency: Duration) {
        self.samples = self.samples.saturating_add(1);
        self.errors = self.errors.saturating_add(u64::from(!ok));
        let us = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        if self.latencies.is_none() {
            self.latencies = Histogram::new_with_bounds(1, MAX_LATENCY_US, DIGITS).ok();
        }
        if let Some(latencies) = &mut self.latencies {
            latencies.saturating_record(us);
        }
    }

    /// Adds the counts of `other`.
    fn add(&mut self, other: &Self) {
        self.samples = self.samples.saturating_add(other.samples);
        self.errors = self.errors.saturating_add(other.errors);
        match (&mut self.latencies, &other.latencies) {
            // Both have the same bounds.
            (Some(mine), Some(theirs)) => {
                let _ = mine.add(theirs);
            }
            (mine @ None, theirs) => mine.clone_from(theirs),
            (Some(_), None) => {}
        }
    }

    /// The latency at this quantile, 0 to 1; `None` without samples.
    pub(super) fn quantile(&self, quantile: f64) -> Option<Duration> {
        let latencies = self.latencies.as_ref().filter(|all| !all.is_empty())?;
        let us = latencies.value_at_quantile(quantile);
        Some(Duration::from_micros(us))
    }
}

/// A sliding window. It moves in steps of a tenth of its length.
#[derive(Debug)]
pub(super) struct SlidingWindow {
    bucket_length: Duration,
    /// The buckets by their number. Bucket 0 begins at time zero.
    buckets: BTreeMap<u64, SampleStats>,
}

impl SlidingWindow {
    pub(super) fn new(length: Duration) -> Self {
        Self {
            bucket_length: (length / BUCKETS).max(Duration::from_nanos(1)),
            buckets: BTreeMap::new(),
        }
    }

    /// Counts one sample at `now`, the time since a fixed moment.
    pub(super) fn record(&mut self, now: Duration, ok: bool, latency: Duration) {
        let number = self.number(now);
        if !self.buckets.contains_key(&number) {
            self.buckets.retain(|at, _| within(*at, number));
        }
        self.buckets.entry(number).or_default().record(ok, latency);
    }

    /// The sum of the window that ends at `now`.
    pub(super) fn counts(&self, now: Duration) -> SampleStats {
        let number = self.number(now);
        let mut sum = SampleStats::default();
        for (at, counts) in &self.buckets {
            if within(*at, number) {
                sum.add(counts);
            }
        }
        sum
    }

    fn number(&self, now: Duration) -> u64 {
        let number = now.as_nanos() / self.bucket_length.as_nanos();
        u64::try_from(number).unwrap_or(u64::MAX)
    }
}

/// Whether the bucket is within the window whose newest bucket is `now`. A newer bucket was
/// recorded by a thread that read the clock later.
fn within(bucket: u64, now: u64) -> bool {
    bucket > now || now - bucket < u64::from(BUCKETS)
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Duration = Duration::from_secs(60);

    fn counts(window: &SlidingWindow, at: u64) -> (u64, u64) {
        let counts = window.counts(Duration::from_secs(at));
        (counts.samples, counts.errors)
    }

    #[test]
    fn the_window_slides_by_buckets() {
        let mut window = SlidingWindow::new(WINDOW);
        let ms = Duration::from_millis;
        for (at, ok) in [(0, true), (3, false), (6, true), (59, false)] {
            window.record(Duration::from_secs(at), ok, ms(1));
        }
        for (at, expected) in [
            (59, (4, 2)),
            (60, (2, 1)),
            (65, (2, 1)),
            (66, (1, 1)),
            (113, (1, 1)),
            (114, (0, 0)),
            (1_000_000, (0, 0)),
        ] {
            assert_eq!(counts(&window, at), expected, "at {at} s");
        }
        // A thread that read the clock long ago is still counted.
        assert_eq!(counts(&window, 50), (4, 2));
    }

    #[test]
    fn the_memory_is_bounded_however_long_it_runs() {
        let mut window = SlidingWindow::new(WINDOW);
        for second in 0..100_000 {
            window.record(Duration::from_secs(second), true, WINDOW);
        }
        assert_eq!(window.buckets.len(), BUCKETS as usize);
        let bytes: usize = window
            .buckets
            .values()
            .filter_map(|counts| counts.latencies.as_ref())
            .map(|histogram| histogram.distinct_values() * size_of::<u32>())
            .sum();
        assert!(bytes <= BUCKETS as usize * 15_000, "{bytes}");
    }

    #[test]
    fn quantiles_of_any_latency() {
        let mut counts = SampleStats::default();
        assert_eq!(counts.quantile(0.5), None);
        for us in 1..=1000 {
            counts.record(true, Duration::from_micros(us));
        }
        for (quantile, us) in [(0.5, 500), (0.95, 950), (0.99, 990), (1.0, 1000)] {
            let found = u64::try_from(counts.quantile(quantile).unwrap().as_micros()).unwrap();
            assert!(found.abs_diff(us) * 100 <= us, "{quantile}: {found}");
        }
        for (latency, min, max) in [
            (Duration::ZERO, 0, 1),
            (Duration::from_nanos(1), 0, 1),
            (Duration::MAX, 3_560_000_000, 3_640_000_000),
        ] {
            let mut counts = SampleStats::default();
            counts.record(false, latency);
            let us = counts.quantile(0.99).unwrap().as_micros();
            assert!((min..=max).contains(&us), "{latency:?}: {us}");
        }
    }
}
