//! The metrics of a monitor, read at each scrape. The crate's front page lists them.

use std::collections::BTreeMap;
use std::time::Duration;

use health_core::extension::Metric;
use health_core::integration::util::to_f64;

use crate::alert::level::{Condition, Level};
use crate::alert::{AlertEvent, AlertKind};
use crate::monitor::LagMonitor;
use crate::monitor::status::FollowerStatus;
use crate::node::check::worst_first;
use crate::predict::forecast::Crossing;

/// How many followers have series, the least healthy first.
const MAX_FOLLOWERS: usize = 1_000;

pub(crate) fn metrics(monitor: &LagMonitor) -> Vec<Metric> {
    let statuses = worst_first(monitor.statuses());
    let (shown, rest) = statuses.split_at(statuses.len().min(MAX_FOLLOWERS));
    let mut metrics = followers(shown);
    metrics.extend(totals(monitor, rest.len()));
    metrics.extend(sources(monitor));
    metrics
}

/// The lag, unless the follower has no data.
fn current_lag(status: &FollowerStatus) -> Option<Duration> {
    let has_data = !status.has(Condition::NoData);
    status.lag_duration().filter(|_| has_data)
}

/// The seconds until the lag is critical, if the follower has data and its lag will get there.
fn breach_in(status: &FollowerStatus) -> Option<f64> {
    current_lag(status).and(match status.breach {
        Crossing::Already => Some(0.0),
        Crossing::In { likely, .. } => Some(likely.as_secs_f64()),
        Crossing::Never | Crossing::Unknown => None,
    })
}

/// A gauge with a series for each follower that has a `value`.
fn follower_gauge(
    statuses: &[FollowerStatus],
    name: &'static str,
    help: &'static str,
    value: fn(&FollowerStatus) -> Option<f64>,
) -> Metric {
    let series = statuses
        .iter()
        .filter_map(|status| Some(([&*status.follower], value(status)?)));
    Metric::gauge(name, help).series(["follower"], series)
}

fn followers(statuses: &[FollowerStatus]) -> Vec<Metric> {
    let conditions = statuses.iter().flat_map(|status| {
        Condition::ALL.iter().map(|&condition| {
            let holds = status.has(condition);
            ([&*status.follower, condition.as_str()], f64::from(holds))
        })
    });
    let forecasts = statuses.iter().filter_map(|status| {
        let forecast = current_lag(status).and(status.predicted)?;
        let bounds = [
            ("lower", forecast.lower),
            ("likely", forecast.lag),
            ("upper", forecast.upper),
        ];
        Some(bounds.map(|(bound, lag)| ([&*status.follower, bound], lag.as_secs_f64())))
    });
    vec![
        follower_gauge(
            statuses,
            "health_lag_seconds",
            "The lag at the last sample.",
            |status| Some(current_lag(status)?.as_secs_f64()),
        ),
        follower_gauge(
            statuses,
            "health_lag_behind",
            "Positions or entries not applied yet.",
            |status| status.behind.map(to_f64),
        ),
        follower_gauge(
            statuses,
            "health_lag_level",
            "0 normal, 1 warning, 2 critical.",
            |status| Some(f64::from(status.level as u8)),
        ),
        follower_gauge(
            statuses,
            "health_lag_last_sample_age_seconds",
            "How old the last sample is.",
            |status| Some(status.last_sample_age?.as_secs_f64()),
        ),
        follower_gauge(
            statuses,
            "health_lag_breach_predicted",
            "1 while a breach of the critical limit is predicted.",
            |status| Some((status.breach_predicted && current_lag(status).is_some()).into()),
        ),
        follower_gauge(
            statuses,
            "health_lag_breach_in_seconds",
            "The time until the lag is critical, at the current rate.",
            breach_in,
        ),
        Metric::gauge("health_lag_condition", "1 while the condition holds.")
            .series(["follower", "condition"], conditions),
        Metric::gauge(
            "health_lag_forecast_seconds",
            "The predicted lag at the horizon, by default 60 s after the last sample.",
        )
        .series(["follower", "bound"], forecasts.flatten()),
    ]
}

fn totals(monitor: &LagMonitor, not_shown: usize) -> Vec<Metric> {
    let statistics = monitor.statistics();
    let levels = [
        ([Level::Normal.as_str()], to_f64(statistics.normal)),
        ([Level::Warning.as_str()], to_f64(statistics.warning)),
        ([Level::Critical.as_str()], to_f64(statistics.critical)),
        (["unknown"], to_f64(statistics.unknown)),
    ];
    let events = AlertKind::ALL.iter().flat_map(|&kind| {
        AlertEvent::ALL.iter().map(move |&event| {
            let count = monitor.shared.alerts().count(kind, event);
            ([kind.as_str(), event.as_str()], to_f64(count))
        })
    });
    vec![
        Metric::gauge("health_lag_followers", "Followers by level.").series(["level"], levels),
        Metric::gauge("health_lag_max_seconds", "The maximum of the known lags.")
            .series([], statistics.max.map(|max| ([""; 0], max.as_secs_f64()))),
        Metric::gauge(
            "health_lag_followers_not_shown",
            "Followers without series of their own.",
        )
        .value(to_f64(not_shown as u64)),
        Metric::counter("health_lag_samples_total", "Samples taken.")
            .value(to_f64(statistics.samples)),
        Metric::counter(
            "health_lag_level_changes_total",
            "How often a level changed.",
        )
        .value(to_f64(statistics.level_changes)),
        Metric::counter("health_lag_alerts_total", "Alerts that fired or resolved.")
            .series(["kind", "event"], events),
        Metric::counter(
            "health_lag_alerts_dropped_total",
            "Alerts that the list dropped because it was full.",
        )
        .value(to_f64(statistics.alerts_dropped)),
    ]
}

fn sources(monitor: &LagMonitor) -> [Metric; 2] {
    let mut up = BTreeMap::new();
    let mut missing = BTreeMap::new();
    for source in monitor.sources() {
        let leader = [source.leader];
        let state = source.state.borrow();
        *up.entry(leader.clone()).or_insert(true) &= state.polls > 0 && state.error.is_none();
        *missing.entry(leader).or_insert(0.0) += to_f64(state.missing as u64);
    }
    let up = up.into_iter().map(|(leader, up)| (leader, up.into()));
    [
        Metric::gauge(
            "health_lag_source_up",
            "1 if the last poll of each source of the leader succeeded.",
        )
        .series(["leader"], up),
        Metric::gauge(
            "health_lag_followers_missing",
            "Required followers that the sources of the leader do not list.",
        )
        .series(["leader"], missing),
    ]
}
