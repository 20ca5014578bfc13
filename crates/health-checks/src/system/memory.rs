//! The check of the memory of this process or its cgroup.

use std::future::ready;
use std::io;
use std::time::Duration;

use health_core::{CheckExt, Outcome, Registration, Status, check_fn};

use super::cgroup::MemoryGroups;
use super::machine_memory::Ram;
use super::own_memory;
use crate::invalid::InvalidCheck;
use crate::limits::{HumanNumber, to_f64};

const NAME: &str = "memory";
/// One MB in bytes: a million, not 2^20.
const MEGABYTE: f64 = 1e6;
/// The default fraction of the limit above which the check is degraded.
const DEGRADED_ABOVE: f64 = 0.9;
/// The default limit, as a fraction of the memory limit of the cgroup.
const FRACTION: f64 = 0.9;

/// Watches the memory of this process, or that of its container.
///
/// [`MemoryCheck::new`] compares the process's own memory with a number of megabytes: heap and
/// stacks, also where they are swapped out. Mapped files and shared memory do not count. Use it to
/// find leaks.
///
/// [`MemoryCheck::of_cgroup`] compares the memory of the whole cgroup with the limit at which the kernel
/// kills a process, as in a container. Use it to get a warning before an OOM kill.
///
/// Degraded above 90 % of the limit, unhealthy above the limit. Registered as `memory`, every
/// 60 s, with a timeout of 5 s. Its details are `used_bytes`, `limit_bytes`, `used_mb`, and for a
/// fraction `limit_of` (`cgroup` or `machine`).
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use health_checks::system::MemoryCheck;
/// use health_core::CheckExt;
///
/// let check = MemoryCheck::new(512.0)?.degraded_above(0.8)?;
/// let registration = check.critical().interval(Duration::from_secs(15));
/// let in_a_container = MemoryCheck::of_cgroup(0.9)?;
/// # Ok::<(), health_checks::InvalidCheck>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
#[must_use = "a check does nothing until it is registered"]
pub struct MemoryCheck {
    limit: MemoryLimit,
    degraded_above: f64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum MemoryLimit {
    Bytes(u64),
    /// A fraction of the memory limit of the cgroup.
    Cgroup(f64),
}

/// The result of a measurement.
#[derive(Clone, Copy, Debug)]
struct MemoryMeasurement {
    used_bytes: u64,
    limit_bytes: u64,
    /// `cgroup` or `machine` if the limit is a fraction.
    limit_of: Option<&'static str>,
}

impl Default for MemoryCheck {
    /// Compares with 0.9 of the memory limit of this process's cgroup; see
    /// [`of_cgroup`](Self::of_cgroup).
    fn default() -> Self {
        Self::from_limit(MemoryLimit::Cgroup(FRACTION))
    }
}

impl MemoryCheck {
    /// Watches a limit in megabytes of 1,000,000 bytes.
    ///
    /// # Errors
    ///
    /// Fails unless the limit is from 1 to `u64::MAX` bytes.
    pub fn new(limit_mb: f64) -> Result<Self, InvalidCheck> {
        let bytes = (limit_mb * MEGABYTE).round();
        if !(1.0..to_f64(u64::MAX)).contains(&bytes) {
            return Err(InvalidCheck::new(
                NAME,
                format!(
                    "a limit of {} MB is invalid; give a positive number of megabytes",
                    HumanNumber(limit_mb)
                ),
            ));
        }
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the range was just checked"
        )]
        Self::of_bytes(bytes as u64)
    }

    /// Watches a limit in bytes: `of_bytes(512 << 20)`.
    ///
    /// # Errors
    ///
    /// Fails for 0.
    pub fn of_bytes(limit_bytes: u64) -> Result<Self, InvalidCheck> {
        if limit_bytes == 0 {
            return Err(InvalidCheck::new(
                NAME,
                "a limit of 0 bytes is invalid; give a positive number",
            ));
        }
        Ok(Self::from_limit(MemoryLimit::Bytes(limit_bytes)))
    }

    /// Compares with a fraction of the memory limit of this process's cgroup (version 1 or 2).
    ///
    /// All memory that the limit applies to counts, except what the kernel can reclaim. That is the
    /// memory of all processes of the group, and files in a tmpfs such as `/dev/shm`, but not
    /// cached files. Swap does not count. Of several nested groups, the one closest to its limit is
    /// compared. `memory.high` is a limit too, as the kernel slows the processes down there.
    ///
    /// Version 1 does not tell how much kernel memory can be reclaimed, so all of it counts, also the
    /// cache of file names. After many file lookups, the check may be unhealthy although memory is available.
    ///
    /// If no group has a limit, or the system has no cgroups, the process's own memory is compared
    /// with the memory of the machine.
    ///
    /// # Errors
    ///
    /// Fails unless 0 < `fraction` ≤ 1.
    pub fn of_cgroup(fraction: f64) -> Result<Self, InvalidCheck> {
        if !(fraction > 0.0 && fraction <= 1.0) {
            return Err(InvalidCheck::new(
                NAME,
                format!(
                    "a limit of {} of all memory is invalid; give a fraction over 0, at most 1",
                    HumanNumber(fraction)
                ),
            ));
        }
        Ok(Self::from_limit(MemoryLimit::Cgroup(fraction)))
    }

    fn from_limit(limit: MemoryLimit) -> Self {
        Self {
            limit,
            degraded_above: DEGRADED_ABOVE,
        }
    }

    /// Degraded above this fraction of the limit, instead of 0.9. With 1 the check is never degraded.
    ///
    /// # Errors
    ///
    /// Fails unless 0 < `fraction` ≤ 1.
    pub fn degraded_above(mut self, fraction: f64) -> Result<Self, InvalidCheck> {
        if !(fraction > 0.0 && fraction <= 1.0) {
            return Err(InvalidCheck::new(
                NAME,
                format!(
                    "cannot be degraded above {} of its limit; give a fraction over 0, at most 1",
                    HumanNumber(fraction)
                ),
            ));
        }
        self.degraded_above = fraction;
        Ok(self)
    }

    fn run(&self, groups: &MemoryGroups) -> Outcome {
        match self.measure(groups) {
            Ok(measured) => self.outcome(measured),
            Err(failed) => failed,
        }
    }

    fn measure(&self, groups: &MemoryGroups) -> Result<MemoryMeasurement, Outcome> {
        let own_memory = || own_memory::read().map_err(unmeasured("memory of this process"));
        let fraction = match self.limit {
            MemoryLimit::Bytes(limit_bytes) => {
                return Ok(MemoryMeasurement {
                    used_bytes: own_memory()?,
                    limit_bytes,
                    limit_of: None,
                });
            }
            MemoryLimit::Cgroup(fraction) => fraction,
        };
        let machine = Ram::read().map_err(unmeasured("memory of the machine"))?;
        let machine = machine.total;
        let group = groups.fullest(machine);
        let group = group.map_err(unmeasured("memory of the cgroup"))?;
        Ok(match group {
            Some(group) => MemoryMeasurement {
                used_bytes: group.used,
                limit_bytes: part(group.limit, fraction),
                limit_of: Some("cgroup"),
            },
            None => MemoryMeasurement {
                used_bytes: own_memory()?,
                limit_bytes: part(machine, fraction),
                limit_of: Some("machine"),
            },
        })
    }

    fn judge(&self, used_bytes: u64, limit_bytes: u64) -> Status {
        if used_bytes > limit_bytes {
            Status::Unhealthy
        } else if to_f64(used_bytes) > to_f64(limit_bytes) * self.degraded_above {
            Status::Degraded
        } else {
            Status::Healthy
        }
    }

    fn outcome(&self, measured: MemoryMeasurement) -> Outcome {
        let MemoryMeasurement {
            used_bytes,
            limit_bytes,
            limit_of,
        } = measured;
        let subject = match limit_of {
            Some("cgroup") => "memory of the cgroup",
            _ => "memory",
        };
        let (used, limit) = (format_megabytes(used_bytes), format_megabytes(limit_bytes));
        let message = format!("{subject} {used} MB used, limit {limit} MB");
        Outcome::new(self.judge(used_bytes, limit_bytes), message)
            .detail("used_bytes", used_bytes)
            .detail("limit_bytes", limit_bytes)
            .detail("used_mb", megabytes(used_bytes))
            .detail_if_known("limit_of", limit_of)
    }
}

fn unmeasured(subject: &'static str) -> impl Fn(io::Error) -> Outcome {
    move |error| Outcome::unhealthy(format!("{subject} cannot be measured")).with_error(error)
}

/// Megabytes with one decimal.
fn megabytes(bytes: u64) -> f64 {
    (to_f64(bytes) / MEGABYTE * 10.0).round() / 10.0
}

/// Megabytes for a message, with a decimal below 10.
fn format_megabytes(bytes: u64) -> String {
    let megabytes = megabytes(bytes);
    let decimals = usize::from(megabytes < 10.0);
    format!("{megabytes:.decimals$}")
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the result is between 0 and `bytes`; rounding does not matter"
)]
fn part(bytes: u64, fraction: f64) -> u64 {
    (to_f64(bytes) * fraction) as u64
}

impl From<MemoryCheck> for Registration {
    fn from(check: MemoryCheck) -> Self {
        let groups = MemoryGroups::new("/");
        // The kernel answers from memory, so this does not block. A thread for each run would cost
        // more than the run.
        check_fn(NAME, move |_| ready(check.run(&groups)))
            .description("memory of this process or its container")
            .interval(Duration::from_secs(60))
            .timeout(Duration::from_secs(5))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(
        used_bytes: u64,
        limit_bytes: u64,
        limit_of: Option<&'static str>,
    ) -> MemoryMeasurement {
        MemoryMeasurement {
            used_bytes,
            limit_bytes,
            limit_of,
        }
    }

    #[test]
    fn limits() {
        use Status::{Degraded, Healthy, Unhealthy};
        let check = MemoryCheck::of_bytes(1000).unwrap();
        let early = check.clone().degraded_above(0.5).unwrap();
        let never = check.clone().degraded_above(1.0).unwrap();
        for (check, used, status) in [
            (&check, 0, Healthy),
            (&check, 900, Healthy),
            (&check, 901, Degraded),
            (&check, 1000, Degraded),
            (&check, 1001, Unhealthy),
            (&check, u64::MAX, Unhealthy),
            (&early, 500, Healthy),
            (&early, 501, Degraded),
            (&never, 1000, Healthy),
            (&never, 1001, Unhealthy),
        ] {
            assert_eq!(check.judge(used, 1000), status, "{used} of {check:?}");
        }
    }

    #[test]
    fn invalid_limits_are_refused() {
        for good in [0.000_001, 0.5, 512.0, 1e12] {
            assert!(MemoryCheck::new(good).is_ok(), "{good}");
        }
        for bad in [
            0.0,
            -0.0,
            -1.0,
            1e-9,
            1e14,
            f64::MAX,
            f64::NAN,
            f64::INFINITY,
            f64::NEG_INFINITY,
        ] {
            let error = MemoryCheck::new(bad).unwrap_err();
            assert!(error.to_string().contains("megabytes"), "{bad}: {error}");
        }
        assert!(MemoryCheck::of_bytes(0).is_err());
        for bad in [0.0, -0.1, 1.000_001, f64::NAN, f64::INFINITY] {
            let check = MemoryCheck::new(1.0).unwrap();
            assert!(check.degraded_above(bad).is_err(), "{bad}");
            assert!(MemoryCheck::of_cgroup(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn messages() {
        for (limit, used, message) in [
            (512_000_000, 812_400_000, "memory 812 MB used, limit 512 MB"),
            (512_000_000, 4_200_000, "memory 4.2 MB used, limit 512 MB"),
            (1, 0, "memory 0.0 MB used, limit 0.0 MB"),
        ] {
            let check = MemoryCheck::of_bytes(limit).unwrap();
            let outcome = check.outcome(measured(used, limit, None));
            assert_eq!(outcome.message(), message);
            assert_eq!(outcome.details()["used_bytes"], used);
            assert_eq!(outcome.details()["limit_bytes"], limit);
        }
        let check = MemoryCheck::of_cgroup(0.5).unwrap();
        let outcome = check.outcome(measured(812_440_000, 1_000_000, Some("cgroup")));
        assert_eq!(
            outcome.message(),
            "memory of the cgroup 812 MB used, limit 1.0 MB"
        );
        assert_eq!(outcome.details()["used_mb"], 812.4);
        assert_eq!(outcome.details()["limit_of"], "cgroup");
    }

    #[test]
    fn a_failed_measurement_is_unhealthy() {
        let root = tempfile::tempdir().unwrap();
        // A directory, so that the file cannot be read.
        std::fs::create_dir_all(root.path().join("proc/self/cgroup")).unwrap();
        let outcome = MemoryCheck::default().run(&MemoryGroups::new(root.path()));
        assert_eq!(outcome.status(), Status::Unhealthy);
        assert!(outcome.message().contains("cgroup"), "{outcome:?}");
        assert!(outcome.error().is_some());
    }

    #[test]
    fn without_a_group_the_machine_is_the_limit() {
        let nowhere = MemoryGroups::new("/no/such/root");
        let limit = |fraction| {
            let check = MemoryCheck::of_cgroup(fraction).unwrap();
            let measured = check.measure(&nowhere).unwrap();
            assert_eq!(measured.limit_of, Some("machine"));
            measured.limit_bytes
        };
        let whole = limit(1.0);
        assert!(whole > 0 && limit(0.5) == whole / 2);
    }
}
