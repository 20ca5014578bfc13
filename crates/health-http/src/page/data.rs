//! The data of the page, as JSON. It may change with the page; programs read `/health`.

use std::borrow::Cow;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::SystemTime;

use health_core::extension::Row;
use health_core::integration::endpoints::{
    Change, Overview, ProbeFailure, Subject, last_runs, overview, page_reason,
};
use health_core::integration::extensions::{Stopping, extension_sections, extension_state};
use health_core::integration::json::Timestamp;
use health_core::integration::util::{HumanDuration, millis};
use health_core::model::{Cause, HistoryEntry, ReadinessOverride};
use health_core::{CheckState, CheckStatus, Health, Impact, NodeStatus, Probe, Report, Status};
use serde::Serialize;
use serde_json::{Map, Value};

use crate::clock;
use crate::formats::time::unix_millis;
use crate::formats::{is_passing, json};

/// How many past runs of a check are shown.
const RUNS: usize = 30;
/// How many of the checks that cause a banner are named in it.
const MAX_CAUSES: usize = 3;
/// Changes are sent again for this long, in milliseconds, because an event can arrive after its
/// time.
const OVERLAP: u64 = 2_000;

/// Times are milliseconds since 1970, unless the name says otherwise.
#[derive(Serialize)]
struct StateJson<'a> {
    now: u64,
    node_id: &'a str,
    version: &'a str,
    status: NodeStatus,
    message: &'a str,
    readiness_override: Option<&'a ReadinessOverride>,
    /// Why liveness fails, why readiness fails, and why a budget keeps the node ready.
    not_live: Option<BannerJson<'a>>,
    not_ready: Option<BannerJson<'a>>,
    kept_ready: Option<BannerJson<'a>>,
    stopping: Option<&'a Stopping>,
    /// Whether a failure has begun the shutdown.
    has_failed: bool,
    /// In RFC 3339, which limits the year to one that a browser can show.
    maintenance_end: Option<Timestamp>,
    since: u64,
    start_time: u64,
    score: f64,
    /// Changes when a check is added or removed, or another process responds. Then the page
    /// requests all checks.
    registry: String,
    checks: Vec<PageCheckJson<'a>>,
    transitions: Vec<Transition<'a>>,
    dropped_transitions: u64,
    last_dropped_at: Option<u64>,
    sections: Vec<SectionJson<'a>>,
}

/// A banner shows its causes, or its message if it has none.
#[derive(Serialize)]
struct BannerJson<'a> {
    since: u64,
    message: &'a str,
    causes: Vec<CauseJson<'a>>,
    more_causes: usize,
}

#[derive(Serialize)]
struct CauseJson<'a> {
    name: &'a str,
    reason: Cow<'a, str>,
}

#[derive(Serialize)]
struct PageCheckJson<'a> {
    name: &'a str,
    status: CheckStatus,
    cause: Cause,
    enabled: bool,
    impact: Impact,
    /// Whether its failure restarts the node, whatever its impact.
    counts_for_liveness: bool,
    is_reporter: bool,
    message: Cow<'a, str>,
    description: &'a str,
    tags: &'a [String],
    schedule: String,
    since: u64,
    at: Option<u64>,
    latency_ms: Option<f64>,
    score: f64,
    failures: u64,
    details: Option<&'a Map<String, Value>>,
    runs: Runs,
}

/// The past runs, oldest first: a letter (`h`, `d`, `u`) and a latency for each.
#[derive(Default, Serialize)]
struct Runs {
    status: String,
    latency_ms: Vec<f64>,
}

#[derive(Serialize)]
struct SectionJson<'a> {
    title: &'a str,
    dropped: u64,
    rows: &'a [Row],
}

/// The data. If a time in milliseconds is given, only the checks that changed `after` it are
/// included.
pub(super) fn render(
    health: &Health,
    after: Option<u64>,
    live_fails_while_stopping: bool,
) -> Vec<u8> {
    let Overview {
        report,
        since,
        readiness,
        liveness,
        maintenance_end,
        timeline,
    } = overview(health);
    let sections = extension_sections(health);
    // The page takes a later time in a section for a planned one.
    let now = unix_millis(clock::wall());
    let shared = extension_state(health);

    let banner = |failure| BannerJson::of_probe(failure, since);
    let mut not_live = liveness.as_ref().map(banner);
    let mut not_ready = readiness.as_ref().map(banner);
    let is_stopping = report.status == NodeStatus::Stopping;
    // A shutdown may have begun after the overview.
    let stopping = shared.stopping.as_ref().filter(|_| is_stopping);
    if is_stopping {
        let failure = readiness.as_ref();
        not_ready = failure.map(|failure| BannerJson::of_shutdown(failure, &report, since));
        if live_fails_while_stopping {
            not_live = Some(BannerJson {
                since: unix_millis(since),
                ..not_live.unwrap_or_else(|| BannerJson::new(since, &report.message, &[]))
            });
        }
    }

    // If the clock was set back, nothing would seem new.
    let after = after.filter(|after| *after <= now);
    let checks = report
        .checks
        .iter()
        .filter(|check| after.is_none_or(|after| changed(check, after)))
        .map(|check| PageCheckJson::new(check, &last_runs(health, check.name(), RUNS)))
        .collect();
    json(&StateJson {
        now,
        node_id: &report.node_id,
        version: &report.version,
        status: report.status,
        message: &report.message,
        readiness_override: report.readiness_override.as_ref(),
        not_live,
        not_ready,
        kept_ready: BannerJson::of_budget(&report),
        stopping,
        has_failed: is_stopping && shared.has_failed,
        maintenance_end: maintenance_end.map(Timestamp),
        since: unix_millis(since),
        start_time: unix_millis(report.start_time),
        score: report.score,
        registry: registry(&report),
        checks,
        transitions: timeline
            .changes
            .iter()
            .map(|change| transition(change, stopping))
            .collect(),
        dropped_transitions: timeline.dropped,
        last_dropped_at: timeline.last_dropped_at.map(unix_millis),
        sections: sections
            .values()
            .flatten()
            .map(|section| SectionJson {
                title: &section.title,
                dropped: section.dropped,
                rows: &section.rows,
            })
            .collect(),
    })
}

impl<'a> BannerJson<'a> {
    fn new(since: SystemTime, message: &'a str, checks: &[&'a Arc<CheckState>]) -> Self {
        let causes = checks.iter().take(MAX_CAUSES).map(|&check| CauseJson {
            name: check.name(),
            reason: page_reason(check),
        });
        Self {
            since: unix_millis(since),
            message,
            causes: causes.collect(),
            more_causes: checks.len().saturating_sub(MAX_CAUSES),
        }
    }

    /// The node has had its present status since `status_since`.
    fn of_probe(failure: &'a ProbeFailure, status_since: SystemTime) -> Self {
        let checks = Vec::from_iter(&failure.checks);
        if checks.is_empty() {
            return Self::new(failure.since, &failure.message, &[]);
        }
        Self::of_causes(failure, &checks, status_since)
    }

    /// The probe may have failed earlier for another reason, such as a maintenance. So the time
    /// goes back only as far as the node's status, or the failures of these `checks`.
    fn of_causes(
        failure: &'a ProbeFailure,
        checks: &[&'a Arc<CheckState>],
        status_since: SystemTime,
    ) -> Self {
        let times = checks.iter().map(|check| check.since());
        let earliest = times.fold(status_since, SystemTime::min);
        Self::new(failure.since.max(earliest), &failure.message, checks)
    }

    /// Keeps naming the critical checks that were failing when the shutdown `began`. The shutdown
    /// itself may have caused later failures.
    fn of_shutdown(failure: &'a ProbeFailure, report: &'a Report, began: SystemTime) -> Self {
        let failing = report.checks.iter().filter(|check| {
            let is_critical = |probe| check.spec().impact_for(probe) == Some(Impact::Critical);
            let is_failing = check.is_counted() && !is_passing(check);
            is_failing
                && check.since() <= began
                && (is_critical(Probe::Ready) || is_critical(Probe::Live))
        });
        Self::of_causes(failure, &Vec::from_iter(failing), began)
    }

    /// The reason of each check says why the node stays ready.
    fn of_budget(report: &'a Report) -> Option<Self> {
        let Some(ReadinessOverride::KeptReady(_)) = report.readiness_override else {
            return None;
        };
        let kept = report.checks.iter().filter(|check| {
            check.kept_ready().is_some() && check.is_counted() && !is_passing(check)
        });
        let kept: Vec<_> = kept.collect();
        let since = kept.iter().map(|check| check.since()).min();
        Some(Self::new(
            since.unwrap_or(report.at),
            &report.message,
            &kept,
        ))
    }
}

/// An entry of the timeline.
#[derive(Serialize)]
struct Transition<'a> {
    /// Identifies the entry on the page.
    seq: u64,
    at: u64,
    subject: &'a str,
    from: &'a str,
    to: &'a str,
    /// The status that gives the entry its icon and colour. The name of a leader has none.
    status: Option<&'a str>,
    /// How many changes the entry stands for.
    count: u32,
    message: String,
}

fn transition<'a>(change: &'a Change, stopping: Option<&Stopping>) -> Transition<'a> {
    let (subject, from, to) = match &change.subject {
        Subject::Check { name, from, to, .. } => (name.as_str(), from.as_str(), to.as_str()),
        Subject::Probe { probe, from, to } => {
            let subject = match probe {
                Probe::Ready => "readiness",
                Probe::Live => "liveness",
                _ => "the node",
            };
            (subject, from.as_str(), to.as_str())
        }
        Subject::Leader { from, to } => {
            let [from, to] = [from, to].map(|name| name.as_deref().unwrap_or("unknown"));
            ("the leader", from, to)
        }
    };
    let is_name = matches!(change.subject, Subject::Leader { to: Some(_), .. });

    let reason = match change.subject {
        // The probe's message only repeats the status.
        Subject::Probe {
            to: NodeStatus::Stopping,
            ..
        } => stopping.map(|stopping| stopping.reason.clone()),
        _ => change.reason.clone(),
    };
    Transition {
        seq: change.seq,
        at: unix_millis(change.at),
        subject,
        from,
        to,
        status: (!is_name).then_some(to),
        count: change.count,
        message: reason.unwrap_or_default(),
    }
}

/// Whether the check may have changed since `after`. One without a current result changes without a
/// new one.
fn changed(check: &CheckState, after: u64) -> bool {
    let after = after.saturating_sub(OVERLAP);
    matches!(check.status(), CheckStatus::Unknown | CheckStatus::Starting)
        || unix_millis(check.since()) >= after
        || check.at().is_some_and(|at| unix_millis(at) >= after)
}

fn registry(report: &Report) -> String {
    let mut hasher = DefaultHasher::new();
    (&report.node_id, report.start_time).hash(&mut hasher);
    for check in &report.checks {
        (check.name(), check.is_enabled()).hash(&mut hasher);
    }
    format!("{:016x}", hasher.finish())
}

impl<'a> PageCheckJson<'a> {
    fn new(check: &'a CheckState, runs: &[HistoryEntry]) -> Self {
        let message = match check.problem() {
            Some(_) => page_reason(check),
            None => Cow::Borrowed(check.message()),
        };
        Self {
            name: check.name(),
            status: check.status(),
            cause: check.cause(),
            enabled: check.is_enabled(),
            impact: check.spec().impact(),
            counts_for_liveness: check.spec().impact_for(Probe::Live) == Some(Impact::Critical),
            is_reporter: check.is_reporter(),
            message,
            description: check.spec().description(),
            tags: check.spec().tags(),
            schedule: schedule(check),
            since: unix_millis(check.since()),
            at: check.at().map(unix_millis),
            latency_ms: check.latency().map(millis),
            score: check.score(),
            failures: check.consecutive_failures(),
            details: check.details(),
            runs: Runs::of(runs),
        }
    }
}

fn schedule(check: &CheckState) -> String {
    let spec = check.spec();
    if check.is_reporter() {
        "when the service reports".to_owned()
    } else {
        format!(
            "every {}, timeout {}",
            HumanDuration(spec.interval()),
            HumanDuration(spec.timeout())
        )
    }
}

impl Runs {
    fn of(entries: &[HistoryEntry]) -> Self {
        let mut runs = Self::default();
        for entry in entries {
            runs.status.push(match entry.status {
                Status::Healthy => 'h',
                Status::Degraded => 'd',
                Status::Unhealthy => 'u',
            });
            runs.latency_ms.push(millis(entry.latency));
        }
        runs
    }
}
