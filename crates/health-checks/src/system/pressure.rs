//! How long tasks of the machine wait for a resource, as Linux measures it (PSI).

use std::future::ready;
use std::io;
use std::time::Duration;

use health_core::{CheckExt, Outcome, Registration, check_fn};

use crate::invalid::InvalidCheck;
use crate::limits::{StatusLimits, percent};

const NAME: &str = "pressure";

/// Watches the pressure on a resource of the machine: the part of the last minute in which tasks
/// waited for it.
///
/// | constructor | registered as | counts the time in which | degraded | unhealthy |
/// |---|---|---|---|---|
/// | [`cpu`](Self::cpu) | `pressure-cpu` | some task waited | 0.8 | 0.95 |
/// | [`memory`](Self::memory) | `pressure-memory` | all tasks waited | 0.2 | 0.6 |
/// | [`io`](Self::io) | `pressure-io` | all tasks waited | 0.5 | 0.8 |
///
/// 0.6 of memory is the default at which systemd-oomd kills in a control group that it watches
/// (`DefaultMemoryPressureLimit=`, [oomd.conf(5)]). The check measures the whole machine, also in a
/// container.
///
/// It is unhealthy if the kernel does not measure pressure (before Linux 4.20, without
/// `CONFIG_PSI`, or with `psi=0`). Register it only if it is [`available`](Self::available).
///
/// Registered every 60 s with a timeout of 5 s. Its details are `some_10s_percent`,
/// `some_60s_percent`, `some_300s_percent`, and the same for `full` (all tasks) where the kernel
/// reports it.
///
/// [oomd.conf(5)]: https://www.freedesktop.org/software/systemd/man/latest/oomd.conf.html
///
/// # Examples
///
/// ```
/// use health_checks::system::PressureCheck;
/// # use health_core::Health;
/// # let health = Health::new();
/// let check = PressureCheck::memory().limits(0.3, 0.5)?;
/// if check.available() {
///     health.register(check)?;
/// }
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct PressureCheck {
    name: &'static str,
    resource: &'static str,
    file: &'static str,
    kind: StallKind,
    limits: StatusLimits,
}

#[derive(Clone, Copy, Debug)]
enum StallKind {
    /// At least one task waited.
    Some,
    /// All tasks that had work waited.
    Full,
}

impl PressureCheck {
    /// Watches how long tasks wait for a processor.
    pub fn cpu() -> Self {
        Self {
            name: "pressure-cpu",
            resource: "CPU",
            file: "/proc/pressure/cpu",
            kind: StallKind::Some,
            limits: StatusLimits::rising(0.8, 0.95),
        }
    }

    /// Watches how long tasks wait for memory, for example because the machine swaps.
    pub fn memory() -> Self {
        Self {
            name: "pressure-memory",
            resource: "memory",
            file: "/proc/pressure/memory",
            kind: StallKind::Full,
            limits: StatusLimits::rising(0.2, 0.6),
        }
    }

    /// Watches how long tasks wait for disks.
    pub fn io() -> Self {
        Self {
            name: "pressure-io",
            resource: "I/O",
            file: "/proc/pressure/io",
            kind: StallKind::Full,
            limits: StatusLimits::rising(0.5, 0.8),
        }
    }

    /// Whether the kernel measures this pressure.
    pub fn available(&self) -> bool {
        self.read()
            .is_ok_and(|text| self.last_minute(&text).is_some())
    }

    /// Degraded and unhealthy from these fractions of the time, instead of those in the table.
    ///
    /// # Errors
    ///
    /// Fails unless 0 < `degraded` ≤ `unhealthy` ≤ 1.
    pub fn limits(mut self, degraded: f64, unhealthy: f64) -> Result<Self, InvalidCheck> {
        let range = f64::MIN_POSITIVE..=1.0;
        self.limits = self.limits.set(NAME, degraded, unhealthy, range)?;
        Ok(self)
    }

    fn read(&self) -> io::Result<String> {
        std::fs::read_to_string(self.file)
    }

    fn last_minute(&self, text: &str) -> Option<f64> {
        let kind = match self.kind {
            StallKind::Some => "some",
            StallKind::Full => "full",
        };
        average(text, kind, "avg60=")
    }

    fn outcome(&self, text: io::Result<String>) -> Outcome {
        let resource = self.resource;
        let unavailable = || {
            Outcome::unhealthy(format!(
                "this kernel does not report {resource} pressure; start Linux 4.20 or later with \
                 psi=1, or remove this check"
            ))
        };
        let text = match text {
            Ok(text) => text,
            Err(error) => return unavailable().with_error(error),
        };
        let Some(waited) = self.last_minute(&text) else {
            return unavailable();
        };
        let (status, limit) = self.limits.judge(waited / 100.0);
        let tasks = match self.kind {
            StallKind::Some => "some tasks",
            StallKind::Full => "all tasks",
        };
        let limit = percent(limit);
        let message =
            format!("{resource} pressure: {tasks} waited {waited} % of the time, limit {limit} %");
        let mut outcome = Outcome::new(status, message);
        for kind in ["some", "full"] {
            for (time, key) in [("10s", "avg10="), ("60s", "avg60="), ("300s", "avg300=")] {
                let detail = format!("{kind}_{time}_percent");
                outcome = outcome.detail_if_known(detail, average(&text, kind, key));
            }
        }
        outcome
    }
}

impl From<PressureCheck> for Registration {
    fn from(check: PressureCheck) -> Self {
        let (name, resource) = (check.name, check.resource);
        // The kernel answers from memory, so this does not block.
        check_fn(name, move |_| ready(check.outcome(check.read())))
            .description(format!("how long tasks wait for {resource}"))
            .interval(Duration::from_secs(60))
            .timeout(Duration::from_secs(5))
    }
}

/// Reads a percentage from lines of `some avg10=0.12 avg60=1.00 avg300=0.50 total=123`, and the
/// same for `full`.
fn average(text: &str, kind: &str, key: &str) -> Option<f64> {
    let mut lines = text.lines();
    let mut fields = lines.find_map(|line| line.strip_prefix(kind))?.split(' ');
    let percent = fields.find_map(|field| field.strip_prefix(key))?;
    percent.parse().ok().filter(|p| (0.0..=100.0).contains(p))
}

#[cfg(test)]
mod tests {
    use health_core::Status;

    use super::*;

    const TEXT: &str = "some avg10=89.82 avg60=39.38 avg300=12.19 total=66689423\n\
        full avg10=0.50 avg60=20.00 avg300=0.25 total=4619381\n";

    #[test]
    fn the_last_minute_is_judged() {
        for (check, status, words) in [
            (
                PressureCheck::cpu(),
                Status::Healthy,
                "CPU pressure: some tasks waited 39.38 % of the time, limit 80 %",
            ),
            (
                PressureCheck::memory(),
                Status::Degraded,
                "memory pressure: all tasks waited 20 % of the time, limit 20 %",
            ),
        ] {
            let outcome = check.outcome(Ok(TEXT.to_owned()));
            assert_eq!((outcome.status(), outcome.message()), (status, words));
            assert_eq!(outcome.details()["some_10s_percent"], 89.82);
            assert_eq!(outcome.details().len(), 6);
        }
    }

    #[test]
    fn without_a_pressure_it_is_unhealthy() {
        let (only_some, _) = TEXT.split_once('\n').unwrap();
        for text in [
            Ok(only_some),
            Ok(""),
            Ok("full avg10=1.00 avg60=nan avg300=0.00"),
            Ok("full avg10=1.00 avg60=101.00 avg300=0.00"),
            Err(io::ErrorKind::NotFound.into()),
        ] {
            let outcome = PressureCheck::io().outcome(text.map(str::to_owned));
            assert_eq!(outcome.status(), Status::Unhealthy);
            assert!(outcome.message().contains("psi=1"), "{outcome:?}");
        }
    }
}
