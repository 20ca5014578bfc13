//! The native JSON of reports and checks.
//!
//! Most durations are whole nanoseconds, times are RFC 3339 in UTC, and names are sorted.
#![allow(missing_docs, reason = "`docs/formats.md` describes the fields")]

use std::borrow::Cow;
use std::fmt;
use std::time::{Duration, SystemTime};

use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

use crate::model::hysteresis::Confirmation;
use crate::model::readiness::ReadinessOverride;
use crate::model::report::Report;
use crate::model::state::CheckState;
use crate::model::status::{Cause, CheckStatus, Impact, Kind, NodeStatus, Status};

/// The JSON of a report. A server replaces `timestamp` and `uptime`, because the report may be
/// older than the request.
#[derive(Debug, Serialize)]
pub struct ReportJson<'a> {
    /// The name of the group, if the report is about one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<&'a str>,
    status: NodeStatus,
    message: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    readiness_override: Option<&'a ReadinessOverride>,
    /// The time of the response.
    pub timestamp: Timestamp,
    /// The uptime at that time.
    pub uptime: i64,
    start_time: Timestamp,
    last_update: Timestamp,
    version: &'a str,
    node_id: &'a str,
    checks: Object<&'a str, &'a CheckState>,
}

impl<'a> From<&'a Report> for ReportJson<'a> {
    fn from(report: &'a Report) -> Self {
        let checks = report.checks.iter();
        Self {
            group: None,
            status: report.status,
            message: &report.message,
            readiness_override: report.readiness_override.as_ref(),
            timestamp: Timestamp(report.at),
            uptime: nanos(report.uptime),
            start_time: Timestamp(report.start_time),
            last_update: Timestamp(report.last_update),
            version: &report.version,
            node_id: &report.node_id,
            checks: checks.map(|check| (check.name(), &**check)).collect(),
        }
    }
}

impl Serialize for Report {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        ReportJson::from(self).serialize(serializer)
    }
}

impl Serialize for ReadinessOverride {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map([("kind", self.as_str()), ("message", &self.to_string())])
    }
}

impl Serialize for CheckState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        CheckJson::new(self).serialize(serializer)
    }
}

/// The JSON of a check. The order of the fields is that on the wire.
#[derive(Debug, Serialize)]
pub struct CheckJson<'a> {
    /// The name, unless it is the key in a map.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<&'a str>,
    pub status: CheckStatus,
    pub healthy: bool,
    pub message: Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<Cow<'a, str>>,
    pub details: Cow<'a, Map<String, Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub details_dropped: Option<u32>,
    pub impact: Impact,
    pub cause: Cause,
    pub raw_status: Option<Status>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirmation: Option<Confirmation>,
    pub since: Timestamp,
    pub score: f64,
    pub consecutive_failures: u64,
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    pub spec: Option<SpecJson<'a>>,
    pub latency: i64,
    pub timestamp: Option<Timestamp>,
}

#[derive(Debug, Serialize)]
pub struct SpecJson<'a> {
    pub enabled: bool,
    pub description: &'a str,
    pub kind: Kind,
    pub reporter: bool,
    pub schedule: &'static str,
    pub interval: i64,
    pub timeout: i64,
    pub tags: &'a [String],
}

impl<'a> CheckJson<'a> {
    fn new(check: &'a CheckState) -> Self {
        Self {
            name: None,
            status: check.status,
            healthy: check.is_healthy(),
            // While a threshold holds the status, the latest message alone would contradict it.
            message: match check.confirmation {
                Some(_) => check.reason(),
                None => Cow::Borrowed(&check.message),
            },
            reason: check.problem(),
            details: check.details.as_deref().map_or_default(Cow::Borrowed),
            details_dropped: Some(check.details_dropped).filter(|dropped| *dropped > 0),
            impact: check.spec.impact,
            cause: check.cause,
            raw_status: check.raw,
            confirmation: check.confirmation,
            since: Timestamp(check.since),
            score: check.score,
            consecutive_failures: check.consecutive_failures,
            spec: None,
            latency: check.latency.map_or(0, nanos),
            timestamp: check.at.map(Timestamp),
        }
    }

    /// Includes the options of the check.
    pub fn with_spec(check: &'a CheckState) -> Self {
        let spec = &check.spec;
        Self {
            spec: Some(SpecJson {
                enabled: check.enabled,
                description: &spec.description,
                kind: spec.kind,
                reporter: check.reporter,
                schedule: if check.reporter { "pushed" } else { "interval" },
                interval: nanos(spec.interval),
                timeout: nanos(spec.timeout),
                tags: &spec.tags,
            }),
            ..Self::new(check)
        }
    }
}

/// 9999-12-31T23:59:59Z, the last second of RFC 3339 (section 1: years up to 9999).
const LAST: Duration = Duration::from_secs(253_402_300_799);

/// A wall time, written as RFC 3339 in UTC with milliseconds.
///
/// A time before 1970 or after 9999 is written as the nearest one within, so that it can be
/// written.
#[derive(Clone, Copy, Debug)]
pub struct Timestamp(pub SystemTime);

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let since = self
            .0
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        let time = SystemTime::UNIX_EPOCH + since.min(LAST);
        humantime::format_rfc3339_millis(time).fmt(f)
    }
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// A duration as a whole number of nanoseconds, at most 2^63 - 1 (292 years),
/// which every JSON reader with 64-bit integers can hold.
pub fn nanos(duration: Duration) -> i64 {
    i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX)
}

/// A JSON object whose entries keep their order. The checks of a report are sorted already, so they
/// need no map.
#[derive(Debug)]
pub struct Object<K, V>(Vec<(K, V)>);

impl<K, V> Object<K, V> {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<K, V> Default for Object<K, V> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K, V> FromIterator<(K, V)> for Object<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        Self(entries.into_iter().collect())
    }
}

impl<K: Serialize, V: Serialize> Serialize for Object<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(key, value)| (key, value)))
    }
}
