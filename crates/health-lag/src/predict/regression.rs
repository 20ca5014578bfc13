//! Linear regression of the lag over time, by weighted least squares.
//!
//! For samples of time `t`, lag `y` and weight `w`, with the weighted means `t̄` and `ȳ`:
//!
//! ```text
//! slope  = Σ w (t − t̄)(y − ȳ) / (Σ w (t − t̄)² + RIDGE)
//! lag(t) = ȳ + slope · (t − t̄)
//! ```
//!
//! The sums are updated with each sample (West 1979), so time and memory are constant.

/// Beyond this total weight, older samples fade exponentially.
const MAX_WEIGHT: f64 = 60.0;
/// Added to the sum of squared times, so that the first samples of a line do not give a steep
/// slope.
const RIDGE: f64 = 0.25;

/// A least-squares line through weighted samples, kept as running sums. Times are in seconds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LinearRegression {
    pub(super) weight: f64,
    /// The means.
    time: f64,
    lag: f64,
    /// Sums of squares and products about the means.
    time_time: f64,
    time_lag: f64,
    lag_lag: f64,
}

impl LinearRegression {
    pub(super) fn new(time: f64, lag: f64, weight: f64) -> Self {
        Self {
            weight,
            time,
            lag,
            ..Self::default()
        }
    }

    pub(super) fn add(&mut self, time: f64, lag: f64, weight: f64) {
        let decay = (MAX_WEIGHT / (self.weight + weight)).min(1.0);
        self.weight = self.weight * decay + weight;

        let share = weight / self.weight;
        let from_time = time - self.time;
        let from_lag = lag - self.lag;
        self.time += share * from_time;
        self.lag += share * from_lag;

        let rest = weight * (1.0 - share);
        self.time_time = self.time_time * decay + rest * from_time * from_time;
        self.time_lag = self.time_lag * decay + rest * from_time * from_lag;
        self.lag_lag = self.lag_lag * decay + rest * from_lag * from_lag;
    }

    /// By how much the lag grows per second. More than one second is not possible.
    pub(super) fn slope(&self) -> f64 {
        (self.time_lag / (self.time_time + RIDGE)).min(1.0)
    }

    /// The lag on the line at `time`.
    pub(super) fn at(&self, time: f64) -> f64 {
        self.lag + self.slope() * (time - self.time)
    }

    /// The standard deviation of the samples about the line, and at least `tolerance`.
    fn deviation(&self, tolerance: f64) -> f64 {
        let slope = self.slope();
        let squares = self.lag_lag - 2.0 * slope * self.time_lag + slope * slope * self.time_time;
        (tolerance * tolerance + squares.max(0.0) / self.weight).sqrt()
    }

    /// The standard error of the slope.
    pub(super) fn slope_error(&self, tolerance: f64) -> f64 {
        self.deviation(tolerance) / (self.time_time + RIDGE).sqrt()
    }

    /// The standard error of a sample at `time`.
    pub(super) fn error_at(&self, time: f64, tolerance: f64) -> f64 {
        let slope_error = self.slope_error(tolerance) * (time - self.time);
        self.deviation(tolerance).hypot(slope_error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares with the normal equations over all samples. The longer series fades.
    #[test]
    fn the_running_sums_equal_least_squares() {
        for count in [3, 20, 300] {
            let mut samples = vec![(3.0, 4.0, 0.7)];
            let mut regression = LinearRegression::new(3.0, 4.0, 0.7);
            for step in (1..count).map(f64::from) {
                let time = 3.0 + 1.7 * step + 0.5 * step.sin();
                let lag = 2.0 + 0.3 * time + (5.0 * step).cos();
                let weight = 0.6 + 0.4 * (3.0 * step).sin();
                let total = samples.iter().map(|sample| sample.2).sum::<f64>() + weight;
                for sample in &mut samples {
                    sample.2 *= f64::min(1.0, 60.0 / total);
                }
                samples.push((time, lag, weight));
                regression.add(time, lag, weight);
            }

            let sum = |term: &dyn Fn(f64, f64) -> f64| -> f64 {
                samples.iter().map(|&(t, y, w)| w * term(t, y)).sum()
            };
            let total = sum(&|_, _| 1.0);
            let times = sum(&|t, _| t);
            let lags = sum(&|_, y| y);
            let spread = sum(&|t, _| t * t) - times * times / total + 0.25;
            let slope = (sum(&|t, y| t * y) - times * lags / total) / spread;
            let intercept = (lags - slope * times) / total;
            let variance = sum(&|t, y| (y - intercept - slope * t).powi(2)) / total + 0.3 * 0.3;
            let ahead = variance * (1.0 + (900.0 - times / total).powi(2) / spread);

            for (what, actual, expected) in [
                ("slope", regression.slope(), slope),
                ("intercept", regression.at(0.0), intercept),
                (
                    "prediction",
                    regression.at(900.0),
                    intercept + 900.0 * slope,
                ),
                (
                    "error of the slope",
                    regression.slope_error(0.3),
                    (variance / spread).sqrt(),
                ),
                (
                    "error of a prediction",
                    regression.error_at(900.0, 0.3),
                    ahead.sqrt(),
                ),
            ] {
                assert!(
                    (actual - expected).abs() < 1e-8,
                    "{what} of {count}: {actual}, not {expected}"
                );
            }
        }
    }
}
