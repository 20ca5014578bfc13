//! The options of a check, and their validation. Users set them with [`CheckExt`](crate::CheckExt).

use std::time::Duration;

use crate::model::hysteresis::Thresholds;
use crate::model::status::{Impact, Kind, Probe, Probes, Status};

/// Everything about a check but the check itself. The defaults are those of
/// [`Registration::new`](crate::Registration::new).
#[derive(Clone, Debug, PartialEq)]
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
    /// Time between the starts of two runs; 5 s by default.
    pub interval: Duration,
    /// A lower bound on `interval`; 0 by default.
    pub min_interval: Duration,
    /// How soon a result that disagrees with the status is checked again; by default 2 s, or
    /// as scheduled if it counts for liveness. It never delays a run of the schedule.
    pub confirm_interval: Option<Duration>,
    /// How long a run may take; 5 s by default.
    pub timeout: Duration,
    /// How long a run may take before it is degraded, and before it is unhealthy; no limits by default.
    pub latency_limits: Option<(Duration, Duration)>,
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
    /// Whether a critical policy or a recovery action may respond to its failure; true by default.
    pub allows_restart: bool,
}

/// How many members of a cluster may be unready because they fail the same check. `Cluster::budget` of
/// `health-cluster` creates it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Budget {
    share: f64,
}

impl Budget {
    /// A share of the members, from 0 to 1. A check with any other value cannot be registered.
    pub fn new(share: f64) -> Self {
        Self { share }
    }

    pub(crate) fn is_valid(self) -> bool {
        (0.0..=1.0).contains(&self.share)
    }

    /// How many of `members` may be unready: the share, rounded up. One always stays ready.
    #[allow(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a small count"
    )]
    pub fn of(self, members: usize) -> usize {
        // In binary floating point, 0.07 × 100 is slightly more than 7.
        let share = (self.share * members as f64 - 1e-9).ceil() as usize;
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
            interval: Duration::from_secs(5),
            min_interval: Duration::ZERO,
            confirm_interval: None,
            timeout: Duration::from_secs(5),
            latency_limits: None,
            thresholds: Thresholds::default(),
            initial_delay: Duration::ZERO,
            jitter: Duration::ZERO,
            max_age: None,
            history: 100,
            tags: Vec::new(),
            enabled: true,
            allows_restart: true,
        }
    }

    /// Replaces health and readiness by `probes`. Liveness and startup stay, because they may have been set first.
    pub(crate) fn set_probes(&mut self, probes: Probes) {
        let added = [Probe::Live, Probe::Startup].into_iter();
        let added = added.filter(|probe| self.probes.contains(*probe));
        self.probes = added.fold(probes, Probes::with);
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

    /// The status of a run that took `latency`, and the limit that it has reached; `None` if it was fast enough.
    pub(crate) fn judge_latency(&self, latency: Duration) -> Option<(Status, Duration)> {
        let (degraded, unhealthy) = self.latency_limits?;
        let limits = [(Status::Unhealthy, unhealthy), (Status::Degraded, degraded)];
        limits.into_iter().find(|(_, limit)| latency >= *limit)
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
        for (share, members, expected) in [
            (0.3, 10, 3),
            (0.3, 11, 4),
            (0.3, 3, 1),
            (0.3, 2, 1),
            (0.3, 1, 0),
            (0.3, 0, 0),
            (0.0, 10, 0),
            (1.0, 10, 9),
            (0.07, 100, 7),
        ] {
            assert_eq!(
                Budget::new(share).of(members),
                expected,
                "{share} of {members}"
            );
        }
    }
}
