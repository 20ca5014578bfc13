//! The CPU time of this service, as a fraction of what the service may use.

use std::io;
use std::path::Path;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use health_connection::Validation;
use health_connection::limits::{FRACTIONS, HumanNumber, StatusLimits, percent};
use health_core::integration::util::lock;
use health_core::{CheckExt, Outcome, Registration};

use super::cgroup::{self, GroupCpuTime};
use super::process;
use super::schedule::system_check;
use crate::clock;
use crate::validation::Validated;

const NAME: &str = "cpu-usage";
/// Shorter than that of the other system checks, because a mean over a minute hides most
/// throttling.
const INTERVAL: Duration = Duration::from_secs(15);
/// The kernel grants a quota in periods of usually 100 ms, so the usage over a shorter time is
/// mostly noise.
const MIN_WINDOW: Duration = Duration::from_secs(1);

/// Checks how much of its CPU limit this service uses. Use it to notice a service that is
/// throttled, or soon will be.
///
/// The check divides the CPU time that the service has used since the last run by the time that it
/// was allowed to use. The limit is the quota of the process's cgroup (version 1 or 2), such as the
/// `limits.cpu: 500m` of a container. Of several nested cgroups, the lowest quota applies; a
/// container usually sees only its own. Without a quota, or if the process has fewer cores than the
/// quota allows, the limit is the number of cores that its threads may run on.
///
/// If the limit is a quota, all processes in the process's own cgroup count, including its child
/// processes. Other services below a parent cgroup never count, even if they share its quota. If
/// the limit is the number of cores, only this process counts. To notice that other programs
/// overload the machine, use [`CpuLoadCheck`](super::CpuLoadCheck), which in turn cannot see a
/// quota.
///
/// The check is degraded from 90 %. Load is not a failure, so the usage makes it unhealthy only if
/// you set such a [limit](Self::limits). If the usage cannot be measured, the check is degraded.
///
/// The first run has nothing to compare with, and is healthy. A run less than a second after the
/// last measurement repeats its value. If the limit has changed since the last measurement, the
/// next measurement uses the higher of the two limits.
///
/// The check is registered as `cpu-usage`, and runs every 15 s with a timeout of 60 s. Its details
/// are `used_percent`, `used_cores`, `limit_cores`, and `limit_of`, which is `cgroup` or `process`.
///
/// # Examples
///
/// ```
/// use health_checks::system::CpuUsageCheck;
///
/// // Degraded from 75 %, and never unhealthy.
/// let check = CpuUsageCheck::new().limits(0.75, f64::INFINITY);
/// ```
#[derive(Clone, Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct CpuUsageCheck {
    degraded: f64,
    unhealthy: f64,
}

impl Default for CpuUsageCheck {
    fn default() -> Self {
        Self {
            degraded: 0.9,
            unhealthy: f64::INFINITY,
        }
    }
}

impl CpuUsageCheck {
    /// Creates a check with the default limits.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the fractions of the CPU limit from which the check is degraded and unhealthy. The
    /// defaults are 0.9 and [`f64::INFINITY`], which means never. Lower `degraded` if short bursts
    /// already slow the service down.
    ///
    /// Avoid setting `unhealthy` on a critical check: a busy node that becomes unready passes its
    /// load on to the others.
    ///
    /// Registration fails unless 0 < `degraded` ≤ `unhealthy` ≤ 1, except that `unhealthy` may be
    /// infinite.
    pub fn limits(mut self, degraded: f64, unhealthy: f64) -> Self {
        self.degraded = degraded;
        self.unhealthy = unhealthy;
        self
    }

    fn validate(&self) -> Validation {
        if FRACTIONS.contains(&self.degraded)
            && (FRACTIONS.contains(&self.unhealthy) || self.unhealthy.is_infinite())
            && self.degraded <= self.unhealthy
        {
            return Ok(());
        }
        Err(format!(
            "invalid limits ({}, {}): expected degraded <= unhealthy, both over 0 and at most 1; \
             unhealthy may also be infinite",
            HumanNumber(self.degraded),
            HumanNumber(self.unhealthy)
        ))
    }

    fn outcome(&self, measured: io::Result<Option<Usage>>) -> Outcome {
        let usage = match measured {
            Ok(Some(usage)) => usage,
            Ok(None) => return Outcome::healthy().with_message("CPU usage is not measured yet"),
            Err(error) => {
                return Outcome::degraded(format!("CPU usage cannot be measured: {error}"));
            }
        };

        let used = usage.fraction();
        let (status, limit) = StatusLimits::rising(self.degraded, self.unhealthy).judge(used);
        let used = percent(used);
        let limit = percent(limit);
        let limit_cores = round_to_millicores(usage.limit.cores);
        let unit = if limit_cores > 1.0 { "cores" } else { "core" };
        let message = format!("CPU: {used} % of {limit_cores} {unit} used, limit {limit} %");
        Outcome::new(status, message)
            .detail("used_percent", used)
            .detail("used_cores", round_to_millicores(usage.used_cores))
            .detail("limit_cores", limit_cores)
            .detail("limit_of", usage.limit.of)
    }
}

impl From<CpuUsageCheck> for Registration {
    fn from(check: CpuUsageCheck) -> Self {
        let validation = check.validate();
        let meter = Mutex::new(Meter::default());
        system_check(NAME, move || {
            let sample = Sample::read(Path::new("/"));
            check.outcome(sample.map(|sample| lock(&meter).record(sample)))
        })
        .interval(INTERVAL)
        .description("CPU time of this service, compared with its quota or its cores")
        .validated(validation)
    }
}

fn round_to_millicores(cores: f64) -> f64 {
    (cores * 1000.0).round() / 1000.0
}

/// How many cores the process may keep busy.
#[derive(Clone, Copy, Debug, PartialEq)]
struct CpuLimit {
    cores: f64,
    /// What sets the limit: `cgroup` or `process`.
    of: &'static str,
}

impl CpuLimit {
    /// The lower of a cgroup's `quota` and the `cores` that the process may run on.
    fn new(quota: Option<f64>, cores: f64) -> Self {
        match quota {
            Some(quota) if quota <= cores => Self {
                cores: quota,
                of: "cgroup",
            },
            _ => Self {
                cores,
                of: "process",
            },
        }
    }
}

/// What one run reads.
#[derive(Clone, Debug)]
struct Sample {
    at: Instant,
    /// The CPU time since the process started.
    cpu_time: Duration,
    /// The CPU time of the process's cgroup, if the limit is a quota.
    group: Option<GroupCpuTime>,
    limit: CpuLimit,
}

impl Sample {
    /// `root` is `/`, or a temporary directory in tests.
    fn read(root: &Path) -> io::Result<Self> {
        let limit = CpuLimit::new(cgroup::cpu_quota(root)?, process::cores()?);
        let group = match limit.of {
            "cgroup" => cgroup::own_cpu_time(root)?,
            _ => None,
        };
        Ok(Self {
            cpu_time: process::cpu_time()?,
            group,
            at: clock::real_instant(),
            limit,
        })
    }

    /// The CPU time of the cgroup if both samples have the same one, or else that of the process.
    fn cpu_time_since(&self, earlier: &Self) -> Duration {
        match (&self.group, &earlier.group) {
            (Some(now), Some(before)) if now.directory == before.directory => {
                now.used.saturating_sub(before.used)
            }
            _ => self.cpu_time.saturating_sub(earlier.cpu_time),
        }
    }
}

/// The mean usage between two samples.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Usage {
    used_cores: f64,
    limit: CpuLimit,
}

impl Usage {
    fn between(earlier: &Sample, later: &Sample) -> Self {
        let elapsed = later.at.saturating_duration_since(earlier.at);
        let cpu_time = later.cpu_time_since(earlier);
        // It is not known when a limit changed. The lower one could make permitted usage look like
        // throttling.
        let limit = if earlier.limit.cores > later.limit.cores {
            earlier.limit
        } else {
            later.limit
        };
        Self {
            used_cores: cpu_time.div_duration_f64(elapsed),
            limit,
        }
    }

    /// The used part of the limit, at most 1. A process can exceed its quota slightly: by a burst,
    /// or because the samples are not aligned with the periods of the quota.
    fn fraction(self) -> f64 {
        (self.used_cores / self.limit.cores).min(1.0)
    }
}

/// Turns samples into usages, each over at least [`MIN_WINDOW`].
#[derive(Debug, Default)]
struct Meter {
    /// The sample with which the current window began.
    baseline: Option<Sample>,
    /// The usage in the last complete window.
    usage: Option<Usage>,
}

impl Meter {
    /// Returns the latest usage, or `None` until the first window is complete.
    ///
    /// A sample that comes too early leaves the baseline as it is. Otherwise frequent runs would
    /// never complete a window.
    fn record(&mut self, sample: Sample) -> Option<Usage> {
        let baseline = self.baseline.get_or_insert_with(|| sample.clone());
        if sample.at.saturating_duration_since(baseline.at) >= MIN_WINDOW {
            self.usage = Some(Usage::between(baseline, &sample));
            self.baseline = Some(sample);
        }
        self.usage
    }
}

#[cfg(test)]
mod tests {
    use health_core::Status::{Degraded, Healthy, Unhealthy};

    use super::*;
    use crate::validation::problem;

    fn quota(cores: f64) -> CpuLimit {
        CpuLimit::new(Some(cores), 64.0)
    }

    #[test]
    fn the_lower_of_the_quota_and_the_cores_is_the_limit() {
        for (quota, available, cores, of) in [
            (None, 4.0, 4.0, "process"),
            (Some(0.5), 4.0, 0.5, "cgroup"),
            (Some(1.5), 4.0, 1.5, "cgroup"),
            (Some(4.0), 4.0, 4.0, "cgroup"),
            (Some(8.0), 4.0, 4.0, "process"),
        ] {
            assert_eq!(CpuLimit::new(quota, available), CpuLimit { cores, of });
        }
    }

    #[test]
    fn usage_is_measured_over_at_least_a_second() {
        let start = clock::now();
        let mut meter = Meter::default();

        for (at_ms, cpu_ms, cores, used_percent) in [
            // The CPU time before the first run does not count.
            (0, 7000, 0.5, None),
            (0, 7000, 0.5, None),
            (999, 7200, 0.5, None),
            (1000, 7250, 0.5, Some(50.0)),
            // Frequent runs repeat the value, and get a new one each second.
            (1400, 7450, 0.5, Some(50.0)),
            (1800, 7650, 0.5, Some(50.0)),
            (2200, 7850, 0.5, Some(100.0)),
            (12_200, 7850, 0.5, Some(0.0)),
            // Slightly more than the quota.
            (13_200, 8400, 0.5, Some(100.0)),
            // The quota is raised, and then lowered. The higher one applies to both windows.
            (14_200, 9400, 2.0, Some(50.0)),
            (15_200, 10_400, 0.5, Some(50.0)),
            (16_200, 10_800, 0.5, Some(80.0)),
            // The CPU clock goes backwards.
            (17_200, 0, 0.5, Some(0.0)),
        ] {
            let usage = meter.record(Sample {
                at: start + Duration::from_millis(at_ms),
                cpu_time: Duration::from_millis(cpu_ms),
                group: None,
                limit: quota(cores),
            });
            let found = usage.map(|usage| percent(usage.fraction()));
            assert_eq!(found, used_percent, "at {at_ms} ms");
        }
    }

    #[test]
    fn the_time_of_a_cgroup_counts_while_the_process_stays_in_it() {
        let sample = |process, group: Option<(&str, u64)>| Sample {
            at: clock::now(),
            cpu_time: Duration::from_secs(process),
            group: group.map(|(directory, seconds)| GroupCpuTime {
                directory: directory.into(),
                used: Duration::from_secs(seconds),
            }),
            limit: quota(1.0),
        };

        for (before, after, seconds) in [
            (Some(("a", 100)), Some(("a", 105)), 5),
            (Some(("a", 100)), Some(("a", 0)), 0),
            (Some(("a", 100)), Some(("b", 900)), 1),
            (None, Some(("a", 900)), 1),
            (Some(("a", 100)), None, 1),
        ] {
            let used = sample(8, after).cpu_time_since(&sample(7, before));
            assert_eq!(used.as_secs(), seconds, "{before:?}, {after:?}");
        }
    }

    #[test]
    fn limits_and_their_messages() {
        let usual = CpuUsageCheck::new();
        let strict = CpuUsageCheck::new().limits(0.5, 1.0);

        for (check, used_cores, cores, status, message) in [
            (&usual, 0.0, 4.0, Healthy, "0 % of 4 cores used, limit 90 %"),
            (
                &usual,
                0.899,
                1.0,
                Healthy,
                "89.9 % of 1 core used, limit 90 %",
            ),
            (
                &usual,
                0.45,
                0.5,
                Degraded,
                "90 % of 0.5 core used, limit 90 %",
            ),
            (
                &usual,
                0.52,
                0.5,
                Degraded,
                "100 % of 0.5 core used, limit 90 %",
            ),
            (
                &strict,
                0.75,
                1.5,
                Degraded,
                "50 % of 1.5 cores used, limit 50 %",
            ),
            (
                &strict,
                2.0,
                2.0,
                Unhealthy,
                "100 % of 2 cores used, limit 100 %",
            ),
        ] {
            let limit = quota(cores);
            let outcome = check.outcome(Ok(Some(Usage { used_cores, limit })));
            assert_eq!(outcome.status(), status, "{message}");
            assert_eq!(outcome.message(), format!("CPU: {message}"));
            assert_eq!(outcome.details()["used_cores"], used_cores);
            assert_eq!(outcome.details()["limit_cores"], cores);
        }
    }

    #[test]
    fn the_first_run_is_healthy_and_has_no_value() {
        let outcome = CpuUsageCheck::new().limits(1e-9, 1e-9).outcome(Ok(None));
        assert_eq!(outcome.status(), Healthy);
        assert!(outcome.details().is_empty());
    }

    #[test]
    fn a_failed_measurement_is_only_degraded() {
        let root = tempfile::tempdir().unwrap();
        // A directory, so that the file cannot be read.
        std::fs::create_dir_all(root.path().join("proc/self/cgroup")).unwrap();
        let error = Sample::read(root.path()).unwrap_err();
        let outcome = CpuUsageCheck::new().outcome(Err(error));
        assert_eq!(outcome.status(), Degraded);
        assert!(outcome.message().contains("cannot be measured"));
    }

    #[test]
    fn without_a_cgroup_the_cores_are_the_limit() {
        let limit = Sample::read(Path::new("/no/such/root")).unwrap().limit;
        assert_eq!(limit.of, "process");
        assert!(limit.cores >= 1.0, "{limit:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn samples_ignore_the_paused_clock_of_a_test() {
        let hour = Duration::from_secs(3600);
        let earlier = Sample::read(Path::new("/")).unwrap();
        tokio::time::advance(hour).await;
        let later = Sample::read(Path::new("/")).unwrap();
        assert!(later.at.duration_since(earlier.at) < hour);
    }

    #[test]
    fn invalid_limits_are_refused() {
        assert_eq!(problem(CpuUsageCheck::new()), None);
        for (degraded, unhealthy, is_valid) in [
            (0.5, f64::INFINITY, true),
            (1.0, 1.0, true),
            (0.0, 1.0, false),
            (0.9, 0.5, false),
            (0.5, 95.0, false),
            (90.0, f64::INFINITY, false),
            (f64::INFINITY, f64::INFINITY, false),
            (0.5, f64::NEG_INFINITY, false),
            (f64::NAN, 1.0, false),
            (0.5, f64::NAN, false),
        ] {
            let problem = problem(CpuUsageCheck::new().limits(degraded, unhealthy));
            assert_eq!(problem.is_none(), is_valid, "{degraded}, {unhealthy}");
        }
    }
}
