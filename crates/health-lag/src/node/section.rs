//! The followers as a section of the node's page: their status, recent lags and forecasts.

use std::time::Duration;

use health_core::CheckStatus;
use health_core::extension::{Field, Row, Section, Series};
use health_core::integration::util::HumanDuration;

use crate::clock;
use crate::monitor::LagMonitor;
use crate::monitor::status::FollowerStatus;
use crate::node::check::{failing_sources, health_status, worst_first};
use crate::predict::forecast::{Crossing, Forecast};

/// The number of points of the forecast in the chart.
const STEPS: u32 = 20;
/// A shorter lag counts as zero: a regression over past lags rarely predicts exactly zero.
const NEGLIGIBLE_LAG: Duration = Duration::from_millis(1);

/// A row for each failing source, and then for each follower, the worst first.
pub(crate) fn section(monitor: &LagMonitor, now: Duration) -> Section {
    let sources = failing_sources(monitor, now).into_iter().map(|source| {
        Row::new(format!("source {}", source.server))
            .status(CheckStatus::from(Some(source.status)))
            .message(source.message)
    });
    let statuses = worst_first(monitor.statuses_at(now));
    let followers = statuses
        .iter()
        .map(|status| row(status, &forecasts(monitor, status).unwrap_or_default()));
    Section::new("Replication lag", sources.chain(followers))
}

/// The forecasts for the chart, in even steps up to the horizon; `None` if the lag is unknown.
fn forecasts(monitor: &LagMonitor, status: &FollowerStatus) -> Option<Vec<Forecast>> {
    let follower = monitor.follower(&status.follower)?;
    let horizon = status.predicted?.horizon;
    let steps = (1..=STEPS).map(|step| horizon * step / STEPS);
    steps.map(|horizon| follower.forecast(horizon)).collect()
}

fn row(status: &FollowerStatus, forecasts: &[Forecast]) -> Row {
    let mut row = Row::new(&*status.follower)
        .status(CheckStatus::from(Some(health_status(status))))
        .message(message(status));
    if let Some(leader) = &status.leader {
        row = row.field("leader", Field::Text(leader.to_string()));
    }
    if let Some(lag) = status.lag_duration() {
        row = row.field("lag", Field::Seconds(lag.as_secs_f64()));
    }
    if let Some(predicted) = status.predicted {
        let column = format!("predicted in {}", HumanDuration(predicted.horizon));
        row = row.field(column, prediction(status, predicted));
    }

    let points: Vec<_> = status
        .history()
        .map(|(age, lag)| [-age.as_secs_f64(), lag.as_secs_f64()])
        .collect();
    if !points.is_empty() {
        let age = status.last_sample_age.unwrap_or_default();
        let mut series = Series::new("s", points);
        let future = forecasts.iter().map(|forecast| point(forecast, age));
        series.forecast = future.collect();
        if stays_caught_up(status) {
            // The interval would still widen beyond the limits, and make a healthy follower look
            // alarming.
            for [_, lower, expected, upper] in &mut series.forecast {
                *lower = *expected;
                *upper = *expected;
            }
        }
        series.limits = vec![
            ("warning".to_owned(), status.warning.as_secs_f64()),
            ("critical".to_owned(), status.critical.as_secs_f64()),
        ];
        row = row.field("lag over time", Field::Series(series));
    }

    match status.breach {
        // The message has this breach, with its condition.
        _ if status.is_breach_conditional => row,
        // Unlike a duration, a time keeps counting down on a page that has lost its connection.
        Crossing::In { likely, .. } => match clock::wall().checked_add(likely) {
            Some(at) => row.field("critical", Field::Time(at)),
            None => row,
        },
        Crossing::Already => row.field("critical", Field::Text("now".to_owned())),
        Crossing::Never | Crossing::Unknown => row,
    }
}

/// A low prediction beside a breach would look like a contradiction, so it mentions the peak.
fn prediction(status: &FollowerStatus, predicted: Forecast) -> Field {
    let is_breach_first = !status.is_breach_conditional
        && matches!(status.breach, Crossing::In { likely, .. } if likely < predicted.horizon);
    if status.is_draining && is_breach_first && predicted.lag < status.critical {
        Field::Text(format!(
            "falls to {} after a peak",
            HumanDuration::rounded(predicted.lag)
        ))
    } else {
        Field::Seconds(predicted.lag.as_secs_f64())
    }
}

/// Whether both the lag and its prediction are zero.
fn stays_caught_up(status: &FollowerStatus) -> bool {
    match (status.lag_duration(), status.predicted) {
        (Some(lag), Some(predicted)) => lag.max(predicted.lag) < NEGLIGIBLE_LAG,
        _ => false,
    }
}

/// Explains the status without the values that have a column. A lag or a breach stays if its number
/// alone would mislead.
fn message(status: &FollowerStatus) -> String {
    let mut rest = status.clone();
    rest.predicted = None;
    if !status.is_breach_conditional {
        rest.breach = Crossing::Unknown;
    }
    if status.is_proven() && status.behind != Some(0) {
        rest.lag = None;
    }
    rest.explain().trim_start().to_owned()
}

/// A forecast counts from the last sample, which is `age` old. The chart counts from now.
fn point(forecast: &Forecast, age: Duration) -> [f64; 4] {
    [
        forecast.horizon.as_secs_f64() - age.as_secs_f64(),
        forecast.lower.as_secs_f64(),
        forecast.lag.as_secs_f64(),
        forecast.upper.as_secs_f64(),
    ]
}

#[cfg(test)]
mod tests {
    use health_core::integration::extensions::MAX_POINTS;

    use super::*;
    use crate::measure::sample::Sample;

    fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// A follower that stops after 10 s, and one that keeps up, sampled each second.
    fn rows_after(until: u64, silent_from: u64) -> Vec<Row> {
        let monitor = LagMonitor::new(&health_core::Health::new()).unwrap();
        let stops = monitor.register("b", None, Duration::ZERO).unwrap();
        let keeps_up = monitor.register("a", None, Duration::ZERO).unwrap();

        let mut shown = Vec::new();
        for second in 0..=until {
            let now = secs(second);
            if second < silent_from {
                stops
                    .push_at(now, Sample::new(100 * second, 100 * second.min(10)))
                    .unwrap();
                keeps_up
                    .push_at(now, Sample::new(100 * second, 100 * second))
                    .unwrap();
            }
            shown = section(&monitor, now).rows;
        }
        shown
    }

    fn field<'a>(row: &'a Row, name: &str) -> Option<&'a Field> {
        let found = row.fields.iter().find(|field| field.name == name)?;
        Some(&found.field)
    }

    fn series(row: &Row) -> &Series {
        match field(row, "lag over time") {
            Some(Field::Series(series)) => series,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn the_worst_follower_comes_first_with_its_lags_and_forecasts() {
        let before = clock::wall();
        let rows = rows_after(30, u64::MAX);
        assert_eq!((&*rows[0].name, &*rows[1].name), ("b", "a"));
        assert_eq!(rows[0].status, Some(CheckStatus::Degraded));
        assert_eq!(rows[0].message, "no progress for 19 s, growing 1.00 s/s");
        assert_eq!(rows[1].status, Some(CheckStatus::Healthy));
        assert_eq!(rows[1].message, "caught up");
        assert_eq!(field(&rows[0], "lag"), Some(&Field::Seconds(20.0)));

        let shown = series(&rows[0]);
        assert_eq!(shown.points.first(), Some(&[-30.0, 0.0]));
        assert_eq!(shown.points.last(), Some(&[0.0, 20.0]));
        let [at, lower, likely, upper] = shown.forecast[0];
        assert!((at - 3.0).abs() < 1e-9 && lower <= likely && likely <= upper);
        assert!((likely - 23.0).abs() < 0.1, "{likely}");
        assert_eq!(shown.limits[1], ("critical".to_owned(), 30.0));

        let Some(Field::Time(at)) = field(&rows[0], "critical") else {
            panic!("no breach is forecast: {:?}", rows[0]);
        };
        let expected = before + secs(9)..clock::wall() + secs(11);
        assert!(expected.contains(at), "{at:?}");
    }

    /// The leader writes 100 positions per second, and the follower applies 1,000. The row is that
    /// of 10 s after the bulk write.
    fn row_after_bulk_write(size: u64) -> Row {
        let monitor = LagMonitor::new(&health_core::Health::new()).unwrap();
        let follower = monitor.register("a", None, Duration::ZERO).unwrap();
        follower.push_at(secs(0), Sample::new(0, 0)).unwrap();
        for second in 1..=10 {
            let sample = Sample::new(size + 100 * second, 1_000 * second);
            follower.push_at(secs(second), sample).unwrap();
        }
        section(&monitor, secs(10)).rows.remove(0)
    }

    #[test]
    fn the_columns_agree_with_the_message_after_a_bulk_write() {
        let after_a_peak = Field::Text("falls to 0 s after a peak".to_owned());
        for (size, predicted, has_breach, ending) in [
            (15_000, Field::Seconds(0.0), false, "in 6.7 s (5–9 s)"),
            (
                27_000,
                Field::Seconds(0.0),
                false,
                "the follower slows down",
            ),
            (45_000, after_a_peak, true, "catches up in 40 s (31–51 s)"),
        ] {
            let row = row_after_bulk_write(size);
            assert_eq!(field(&row, "predicted in 60 s"), Some(&predicted), "{size}");
            assert_eq!(field(&row, "critical").is_some(), has_breach, "{size}");
            assert!(row.message.ends_with(ending), "{}", row.message);
        }
    }

    fn has_interval(row: &Row) -> bool {
        let forecast = &series(row).forecast;
        assert!(!forecast.is_empty(), "{row:?}");
        forecast.iter().any(|[_, lower, _, upper]| lower < upper)
    }

    #[test]
    fn there_is_no_interval_while_the_lag_and_its_prediction_are_zero() {
        let monitor = LagMonitor::new(&health_core::Health::new()).unwrap();
        let follower = monitor.register("a", None, Duration::ZERO).unwrap();
        for second in 0..=10 {
            let sample = Sample::new(second, second);
            follower.push_at(secs(second), sample).unwrap();
        }

        let caught_up = monitor.statuses_at(secs(10)).remove(0);
        let future = forecasts(&monitor, &caught_up).unwrap();
        assert!(future.iter().any(|it| it.lower < it.upper), "{future:?}");
        assert!(!has_interval(&row(&caught_up, &future)));

        let mut rising = caught_up.clone();
        rising.predicted.as_mut().unwrap().lag = secs(1);
        assert!(has_interval(&row(&rising, &future)));

        follower.push_at(secs(12), Sample::new(12, 10)).unwrap();
        follower.push_at(secs(14), Sample::new(14, 10)).unwrap();
        let mut recovering = monitor.statuses_at(secs(14)).remove(0);
        recovering.predicted = caught_up.predicted;
        assert!(has_interval(&row(&recovering, &future)));
    }

    #[test]
    fn only_samples_are_drawn_and_their_number_is_bounded() {
        let rows = rows_after(200, 30);
        assert!(
            rows.iter()
                .all(|row| row.status == Some(CheckStatus::Unhealthy))
        );
        let shown = series(&rows[0]);
        assert_eq!(shown.points.len(), 30);
        assert_eq!(
            shown.points.last().map(|point| point[0].round()),
            Some(-171.0)
        );

        let rows = rows_after(300, u64::MAX);
        assert!((30..=MAX_POINTS).contains(&series(&rows[0]).points.len()));
    }

    #[test]
    fn a_follower_without_a_sample_has_no_chart() {
        let rows = rows_after(0, 0);
        assert_eq!(rows[0].message, "no sample yet");
        assert_eq!(rows[0].status, Some(CheckStatus::Unhealthy));
        assert!(rows[0].fields.is_empty(), "{rows:?}");
    }
}
