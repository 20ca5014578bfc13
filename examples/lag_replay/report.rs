//! Replays the rows of a trace, and returns the fields of the report.

use std::time::Duration;

use health_core::Health;
use health_lag::{Condition, Crossing, Follower, LagError, LagMonitor, LagOptions, Sample};
use thiserror::Error;
use tokio::runtime::{Builder, Runtime};
use tokio::time::advance;

use crate::Horizon;
use crate::trace::Row;

const WARNING: Duration = Duration::from_secs(5);
/// The longest gap between rows. Without this limit, one row with a time far in the future would
/// put all later rows out of order.
const CENTURY: Duration = Duration::from_hours(24 * 365 * 100);

/// Replays rows in order.
#[derive(Debug)]
pub(crate) struct Replay {
    /// Its clock is paused, so only the trace advances the time.
    runtime: Runtime,
    monitor: LagMonitor,
    follower: Follower,
    horizons: Vec<Horizon>,
    /// The time of the first row.
    origin: Option<f64>,
    /// The time of the last row, relative to the first.
    last: Duration,
}

/// Why there is no monitor for these flags.
#[derive(Debug, Error)]
pub(crate) enum SetupError {
    /// The limits are invalid.
    #[error("--threshold: {0}")]
    Options(#[from] LagError),
    /// The runtime cannot be created.
    #[error(transparent)]
    Runtime(#[from] std::io::Error),
}

/// Why a row is invalid.
#[derive(Clone, Debug, PartialEq, Error)]
pub(crate) enum RowError {
    /// It is later than the longest gap allows.
    #[error("t_secs {0:?} is a century after the row before; times are in seconds")]
    Leap(String),
    /// Its time is not later than that of the previous row.
    #[error("t_secs {0:?} is out of order: it must be later than that of the row before")]
    Order(String),
    /// The monitor rejects it.
    #[error(transparent)]
    Sample(#[from] LagError),
}

impl Replay {
    /// A monitor of one follower.
    pub(crate) fn new(horizons: &[Horizon], threshold: Duration) -> Result<Self, SetupError> {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()?;
        let _clock = runtime.enter();

        let options = LagOptions::new()
            .warning(WARNING.min(threshold / 2))
            .critical(threshold);
        let monitor = LagMonitor::with_options(&Health::new(), options)?;
        let follower = monitor.register_follower("trace")?;

        Ok(Self {
            runtime,
            monitor,
            follower,
            horizons: horizons.to_vec(),
            origin: None,
            last: Duration::ZERO,
        })
    }

    /// The names of the columns.
    pub(crate) fn header(&self) -> Vec<String> {
        let mut names = Vec::from(["t_secs", "lag_secs", "level", "conditions"].map(String::from));
        for Horizon { text, .. } in &self.horizons {
            names.extend(["forecast", "lo", "hi"].map(|name| format!("{name}_{text}")));
        }
        names.extend(["breach_in_secs", "catch_up_in_secs", "alerts"].map(String::from));
        names
    }

    /// Replays a row, and returns its fields. An invalid row changes nothing.
    pub(crate) fn row(&mut self, row: &Row) -> Result<Vec<String>, RowError> {
        let since = row.time - self.origin.unwrap_or(row.time);
        let at = Duration::try_from_secs_f64(since).ok();
        let at = at
            .filter(|at| self.origin.is_none() || *at > self.last)
            .ok_or_else(|| RowError::Order(row.time_text.clone()))?;
        let gap = at.saturating_sub(self.last);
        if gap > CENTURY {
            return Err(RowError::Leap(row.time_text.clone()));
        }

        self.runtime.block_on(advance(gap));
        let _clock = self.runtime.enter();
        // Reading the status raises the alerts that are due before this row.
        let status = self.follower.status();
        let had_no_data =
            status.is_some_and(|status| status.conditions.contains(Condition::NoData));

        self.follower.push(Sample::new(row.leader, row.applied))?;
        self.last = at;
        self.origin.get_or_insert(row.time);
        Ok(self.fields(row, had_no_data))
    }

    fn fields(&self, row: &Row, had_no_data: bool) -> Vec<String> {
        let mut fields = vec![row.time_text.clone()];
        let Some(status) = self.follower.status() else {
            return fields;
        };

        let shown = Condition::ALL.iter().copied().filter(|&condition| {
            status.conditions.contains(condition) || (had_no_data && condition == Condition::NoData)
        });
        fields.push(seconds(status.lag_duration()));
        fields.push(status.level.as_str().to_owned());
        fields.push(joined(shown.map(Condition::as_str)));

        for horizon in &self.horizons {
            let forecast = self.follower.forecast(horizon.time);
            fields.push(seconds(forecast.map(|forecast| forecast.lag)));
            fields.push(seconds(forecast.map(|forecast| forecast.lower)));
            fields.push(seconds(forecast.map(|forecast| forecast.upper)));
        }

        fields.push(seconds(likely(status.breach)));
        fields.push(seconds(likely(status.catch_up)));
        let alerts = self.monitor.take_alerts().into_iter();
        fields.push(joined(alerts.map(|alert| {
            format!("{}:{}", alert.kind.as_str(), alert.event.as_str())
        })));
        fields
    }
}

fn joined<T: Into<String>>(words: impl Iterator<Item = T>) -> String {
    words.map(Into::into).collect::<Vec<String>>().join("|")
}

fn likely(crossing: Crossing) -> Option<Duration> {
    match crossing {
        Crossing::Already => Some(Duration::ZERO),
        Crossing::In { likely, .. } => Some(likely),
        _ => None,
    }
}

fn seconds(time: Option<Duration>) -> String {
    time.map_or_else(String::new, |time| format!("{:.4}", time.as_secs_f64()))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn row(time: f64, leader: u64, applied: u64) -> Row {
        Row {
            time_text: time.to_string(),
            time,
            leader,
            applied,
        }
    }

    fn replay() -> Replay {
        let horizons = ["10", "30", "60"].map(|text| Horizon::parse(text).unwrap());
        Replay::new(&horizons, Duration::from_secs(30)).unwrap()
    }

    /// Fields by the name of their column.
    fn field(replay: &Replay, fields: &[String], name: &str) -> String {
        let header = replay.header();
        assert_eq!(header.len(), fields.len());
        let place = header.iter().position(|column| column == name).unwrap();
        fields[place].clone()
    }

    #[test]
    fn the_header_names_the_horizons_as_they_were_written() {
        assert_eq!(
            replay().header().join(","),
            "t_secs,lag_secs,level,conditions,forecast_10,lo_10,hi_10,forecast_30,lo_30,hi_30,\
             forecast_60,lo_60,hi_60,breach_in_secs,catch_up_in_secs,alerts"
        );
    }

    #[test]
    fn times_begin_anywhere_and_go_forward() {
        for origin in [-5.0, 0.0, 1.7e9] {
            let mut replay = replay();
            replay.row(&row(origin, 10, 10)).unwrap();
            let fields = replay.row(&row(origin + 2.0, 30, 20)).unwrap();
            assert_eq!(field(&replay, &fields, "lag_secs"), "1.0000", "{origin}");

            for late in [origin + 2.0, origin + 1.0, origin - 1.0] {
                let error = replay.row(&row(late, 40, 40)).unwrap_err();
                assert!(error.to_string().contains("out of order"), "{error}");
            }

            let error = replay.row(&row(origin + 4e9, 40, 40)).unwrap_err();
            assert_matches!(error, RowError::Leap(_));
            replay.row(&row(origin + 3.0, 40, 40)).unwrap();
        }
    }

    #[test]
    fn what_time_alone_changes_shows_at_the_next_row() {
        let mut replay = replay();
        for second in 0..5_u32 {
            replay.row(&row(f64::from(second), 10, 10)).unwrap();
        }

        let fields = replay.row(&row(60.0, 10, 10)).unwrap();
        assert_eq!(field(&replay, &fields, "conditions"), "no_data");
        assert_eq!(field(&replay, &fields, "alerts"), "no_data:firing");

        let fields = replay.row(&row(61.0, 10, 10)).unwrap();
        assert_eq!(field(&replay, &fields, "conditions"), "");
        assert_eq!(field(&replay, &fields, "alerts"), "");

        let fields = replay.row(&row(66.0, 10, 10)).unwrap();
        assert_eq!(field(&replay, &fields, "alerts"), "no_data:resolved");
    }

    /// Rows of (time, applied), and which of them are stalled, by their time.
    fn stalled_of(rows: &[(f64, u64)]) -> Vec<String> {
        let mut replay = replay();
        let mut stalled = Vec::new();
        for (time, applied) in rows {
            let fields = replay.row(&row(*time, 1_000, *applied)).unwrap();
            if field(&replay, &fields, "conditions").contains("stalled") {
                stalled.push(time.to_string());
            }
        }
        stalled
    }

    #[test]
    fn no_row_that_gets_on_is_stalled() {
        // It gets on when it would be stalled, or has been for a moment.
        let every_5 = [(0.0, 5), (5.0, 5), (10.0, 5), (35.0, 6), (40.0, 6)];
        assert_eq!(stalled_of(&every_5), [""; 0]);
        let seldom = [(0.0, 5), (4.0, 5), (8.0, 5), (34.0, 6), (38.0, 6)];
        assert_eq!(stalled_of(&seldom), [""; 0]);
        let caught_up = [(0.0, 5), (4.0, 5), (8.0, 5), (34.0, 1_000)];
        assert_eq!(stalled_of(&caught_up), [""; 0]);
        let stands = [(0.0, 5), (4.0, 5), (8.0, 5), (34.0, 5), (38.0, 6)];
        assert_eq!(stalled_of(&stands), ["34"]);
    }

    #[test]
    fn a_stop_is_a_breach_to_come_and_then_one() {
        let mut replay = replay();
        let mut printed = Vec::new();
        for second in 0..60_u32 {
            let fields = replay
                .row(&row(
                    f64::from(second),
                    u64::from(second) * 100,
                    u64::from(second.min(20)) * 100,
                ))
                .unwrap();
            let of = |name| field(&replay, &fields, name);
            if !of("alerts").is_empty() {
                printed.push(format!("{second} {}", of("alerts")));
            }

            if second == 31 {
                assert_eq!(of("level"), "warning");
                let breach: f64 = of("breach_in_secs").parse().unwrap();
                assert!((15.0..25.0).contains(&breach), "{breach}");
            }
            if second == 50 {
                assert_eq!(
                    (of("level"), of("breach_in_secs")),
                    ("critical".into(), "0.0000".into())
                );
            }
        }

        let expected = [
            "25 predicted_breach:firing",
            "27 lag:firing",
            "50 lag:firing",
            "51 predicted_breach:resolved|stalled:firing",
        ];
        assert_eq!(printed, expected);
    }
}
