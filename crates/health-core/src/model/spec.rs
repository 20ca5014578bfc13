//! The options of a check, and their validation. Users set them on [`Registration`](crate::Registration).

use std::time::Duration;

use crate::error::Error;
use crate::model::hysteresis::Thresholds;
use crate::model::status::{Impact, Kind, Probe, Probes};
use crate::sanitize::redact::Redaction;
use crate::sanitize::sanitize_line;

/// Everything about a check but the check itself. The defaults are those of
/// [`Registration::new`](crate::Registration::new).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Spec {
    /// Unique in its `Health`: 1 to 64 of `a-z A-Z 0-9 - _ . :`.
    pub name: String,
    /// A description for people; empty by default.
    pub description: String,
    /// Whether it probes or observes; active by default.
    pub kind: Kind,
    /// Its impact on the node; non-critical by default.
    pub impact: Impact,
    /// The probes it counts for; health and readiness by default.
    pub probes: Probes,
    /// How many members of a cluster may be unready because of it; no limit by default.
    pub budget: Option<Budget>,
    /// Time between the starts of two runs; 10 s by default.
    pub interval: Duration,
    /// A lower bound on `interval`; 0 by default.
    pub min_interval: Duration,
    /// How soon a result that disagrees with the status is checked again; by default 2 s, or
    /// as scheduled if it counts for liveness. It never delays a run of the schedule.
    pub confirm_interval: Option<Duration>,
    /// How long a run may take; 10 s by default.
    pub timeout: Duration,
    /// Results in a row that change the status; 1 and 1 by default.
    pub thresholds: Thresholds,
    /// Wait this long before the first run; 0 by default.
    pub initial_delay: Duration,
    /// Each start is delayed by up to this time; 0 by default.
    pub jitter: Duration,
    /// A result older than this is stale; by default 3 × interval + timeout + jitter.
    pub max_age: Option<Duration>,
    /// How many past runs are kept; 100 by default.
    pub history: usize,
    /// The tags, by which groups find their members.
    pub tags: Vec<String>,
    /// A disabled check neither runs nor counts.
    pub enabled: bool,
}

/// How many members of a cluster may be unready because they fail the same check. It has an effect on nodes that
/// have joined a cluster of `health-cluster`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    percent: u8,
}

impl Budget {
    /// This share of the members, rounded up; above 100 it is 100.
    pub fn percent(percent: u8) -> Self {
        Self {
            percent: percent.min(100),
        }
    }

    /// How many of `members` may be unready. One always stays ready.
    pub fn of(self, members: usize) -> usize {
        let share = (members * usize::from(self.percent)).div_ceil(100);
        share.min(members.saturating_sub(1))
    }
}

/// The default of [`Spec::confirm_interval`].
const CONFIRM_INTERVAL: Duration = Duration::from_secs(2);
/// The longest history, in runs.
pub const MAX_HISTORY: usize = 10_000;
/// The longest name, in bytes.
pub const MAX_NAME: usize = 64;
/// The most tags on one check.
pub const MAX_TAGS: usize = 32;
/// The longest description, in bytes.
pub const MAX_DESCRIPTION: usize = 512;

impl Spec {
    pub(crate) fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            description: String::new(),
            kind: Kind::Active,
            impact: Impact::NonCritical,
            probes: Probes::default(),
            budget: None,
            interval: Duration::from_secs(10),
            min_interval: Duration::ZERO,
            confirm_interval: None,
            timeout: Duration::from_secs(10),
            thresholds: Thresholds::default(),
            initial_delay: Duration::ZERO,
            jitter: Duration::ZERO,
            max_age: None,
            history: 100,
            tags: Vec::new(),
            enabled: true,
        }
    }

    /// The age from which a result is stale.
    pub fn effective_max_age(&self) -> Duration {
        self.max_age.unwrap_or_else(|| {
            self.interval
                .saturating_mul(3)
                .saturating_add(self.timeout)
                .saturating_add(self.jitter)
        })
    }

    /// How soon a result that disagrees with the status is checked again; `None`: as scheduled.
    pub(crate) fn effective_confirm_interval(&self) -> Option<Duration> {
        let default = self.interval.min(CONFIRM_INTERVAL);
        let interval = self
            .confirm_interval
            .or_else(|| (!self.probes.contains(Probe::Live)).then_some(default))?;
        (interval < self.interval).then_some(interval)
    }

    /// Its impact on `probe`; `None` if it does not count for it.
    ///
    /// For liveness, a non-critical check is critical: it is added there so that its failure
    /// restarts the process.
    pub fn impact_for(&self, probe: Probe) -> Option<Impact> {
        self.probes
            .contains(probe)
            .then_some(match (probe, self.impact) {
                (Probe::Live, Impact::NonCritical) => Impact::Critical,
                (_, impact) => impact,
            })
    }

    pub(crate) fn validate(&self) -> Result<(), Error> {
        validate_name(&self.name)?;
        self.tags.iter().try_for_each(|tag| validate_name(tag))?;
        let refuse = |problem: String| {
            let check = self.name.clone();
            Err(Error::InvalidOption { check, problem })
        };
        let max_age = self.max_age.unwrap_or(Duration::MAX);
        for (duration, what) in [
            (self.interval, "interval"),
            (self.timeout, "timeout"),
            (
                self.confirm_interval.unwrap_or(Duration::MAX),
                "confirm_interval",
            ),
            (max_age, "max_age"),
        ] {
            if duration.is_zero() {
                return refuse(format!("{what} is zero; give it a positive duration"));
            }
        }
        if self.thresholds.down == 0 || self.thresholds.up == 0 {
            return refuse("a threshold is 0; the minimum is 1".to_owned());
        }
        if max_age < self.interval {
            return refuse(format!(
                "max_age {max_age:?} is shorter than its interval {:?}; raise it",
                self.interval
            ));
        }
        for (what, got, max) in [
            ("runs of history", self.history, MAX_HISTORY),
            ("tags", self.tags.len(), MAX_TAGS),
            (
                "bytes of description",
                self.description.len(),
                MAX_DESCRIPTION,
            ),
        ] {
            if got > max {
                return refuse(format!("{got} {what}; at most {max} are allowed"));
            }
        }
        Ok(())
    }
}

/// Checks the name of a check, reporter, group, section or tag. It needs no escaping in a URL path, JSON, a log line
/// or a Prometheus label.
pub(crate) fn validate_name(name: &str) -> Result<(), Error> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | ':');
    // `.` and `..` have a meaning of their own in a path.
    let is_valid = (1..=MAX_NAME).contains(&name.len())
        && name.chars().all(allowed)
        && name.chars().any(|c| c != '.');
    if is_valid {
        Ok(())
    } else {
        // The caller may have passed the address of a database by mistake.
        let name = sanitize_line(name.to_owned().into(), &Redaction::default(), MAX_NAME);
        Err(Error::InvalidName(name.into_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn impact_by_probe() {
        use Impact::{Critical as C, NonCritical as N};
        let with = |change: fn(&mut Spec)| {
            let mut spec = Spec::new("db");
            spec.impact = Impact::Critical;
            change(&mut spec);
            Probe::ALL
                .iter()
                .map(|probe| spec.impact_for(*probe))
                .collect::<Vec<_>>()
        };
        assert_eq!(with(|_| ()), [Some(C), Some(C), None, None]);
        assert_eq!(
            with(|s| s.probes = Probes::NONE.with(Probe::Live)),
            [None, None, Some(C), None]
        );
        let live = |impact| {
            let mut spec = Spec::new("loop");
            (spec.impact, spec.probes) = (impact, Probes::default().with(Probe::Live));
            spec.impact_for(Probe::Live)
        };
        assert_eq!(live(N), Some(C), "its failure restarts the process");
        assert_eq!(live(Impact::Informational), Some(Impact::Informational));
    }

    #[test]
    fn a_budget_rounds_up_and_keeps_one_member() {
        for (percent, members, expected) in [
            (30, 10, 3),
            (30, 11, 4),
            (30, 3, 1),
            (30, 2, 1),
            (30, 1, 0),
            (30, 0, 0),
            (0, 10, 0),
            (100, 10, 9),
            (255, 3, 2),
        ] {
            assert_eq!(
                Budget::percent(percent).of(members),
                expected,
                "{percent} % of {members}"
            );
        }
    }

    #[test]
    fn invalid_specs_are_refused() {
        let refused = |change: fn(&mut Spec)| {
            let mut spec = Spec::new("db");
            change(&mut spec);
            spec.validate().unwrap_err().to_string()
        };
        for (text, word) in [
            (refused(|s| s.interval = Duration::ZERO), "interval is zero"),
            (refused(|s| s.timeout = Duration::ZERO), "timeout is zero"),
            (refused(|s| s.thresholds.up = 0), "threshold is 0"),
            (
                refused(|s| s.max_age = Some(Duration::from_secs(1))),
                "shorter than its interval",
            ),
            (
                refused(|s| s.history = 1_000_000),
                "1000000 runs of history",
            ),
            (refused(|s| s.tags = vec!["a b".into()]), "\"a b\""),
            (
                refused(|s| s.name = "postgres://app:hunter2@db".into()),
                "postgres://***@db",
            ),
        ] {
            assert!(text.contains(word), "{text}");
        }
        assert_eq!(Spec::new("db").validate(), Ok(()));
        assert_eq!(Spec::new("db").effective_max_age(), Duration::from_secs(40));
    }

    #[test]
    fn names() {
        for good in [
            "db",
            "disk:/var".split('/').next().unwrap(),
            "A-1_b.c:d",
            &"x".repeat(64),
        ] {
            assert_eq!(validate_name(good), Ok(()), "{good}");
        }
        for bad in [
            "",
            ".",
            "..",
            "a b",
            "a/b",
            "dé",
            "a\n",
            "a\0b",
            "a%2e",
            &"x".repeat(65),
        ] {
            assert!(validate_name(bad).is_err(), "{bad:?}");
        }
        let text = validate_name(&"x".repeat(10_000)).unwrap_err().to_string();
        assert!(text.len() < 200, "{text}");
    }
}
