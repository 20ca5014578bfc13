//! The memory of the machine.

use std::future::ready;
use std::io;
use std::time::Duration;

use health_core::{CheckExt, Outcome, Registration, check_fn};

use crate::invalid::InvalidCheck;
use crate::limits::{StatusLimits, percent, used_fraction};

const NAME: &str = "machine-memory";
const LIMITS: StatusLimits = StatusLimits::rising(0.9, 0.95);

/// Watches how much memory of the machine is used. Caches do not count, because the kernel frees
/// them when programs need memory.
///
/// The check measures the whole machine, also in a container. For the limit of the container, see
/// [`MemoryCheck::of_cgroup`](super::MemoryCheck::of_cgroup).
///
/// Degraded from 90 % used, where the alert `NodeMemoryHighUtilization` of [node-exporter's mixin]
/// warns, unhealthy from 95 %. Swap is shown, but not judged: if it slows the machine down, that
/// shows as [pressure](super::PressureCheck::memory).
///
/// Registered as `machine-memory`, every 60 s, with a timeout of 5 s. Its details are
/// `used_percent`, `total_bytes`, `available_bytes`, `swap_total_bytes` and `swap_used_bytes`.
///
/// [node-exporter's mixin]: https://github.com/prometheus/node_exporter/blob/master/docs/node-mixin/config.libsonnet
///
/// # Examples
///
/// ```
/// use health_checks::system::MachineMemoryCheck;
/// use health_core::CheckExt;
///
/// let check = MachineMemoryCheck::new().limits(0.8, 0.9)?;
/// let registration = check.informational();
/// # Ok::<(), health_checks::InvalidCheck>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct MachineMemoryCheck {
    limits: StatusLimits,
}

impl Default for MachineMemoryCheck {
    fn default() -> Self {
        Self { limits: LIMITS }
    }
}

impl MachineMemoryCheck {
    /// Watches the memory with the default limits.
    pub fn new() -> Self {
        Self::default()
    }

    /// Degraded and unhealthy from these used fractions, instead of 0.9 and 0.95.
    ///
    /// # Errors
    ///
    /// Fails unless 0 < `degraded` ≤ `unhealthy` ≤ 1.
    pub fn limits(mut self, degraded: f64, unhealthy: f64) -> Result<Self, InvalidCheck> {
        self.limits = self
            .limits
            .set(NAME, degraded, unhealthy, f64::MIN_POSITIVE..=1.0)?;
        Ok(self)
    }

    fn outcome(&self, measured: io::Result<Ram>) -> Outcome {
        let ram = match measured {
            Ok(ram) => ram,
            Err(error) => {
                return Outcome::unhealthy("the memory of the machine cannot be measured")
                    .with_error(error);
            }
        };
        let used = used_fraction(ram.total, ram.available);
        let (status, limit) = self.limits.judge(used);
        let (used, limit) = (percent(used), percent(limit));
        let message = format!("memory of the machine {used} % used, limit {limit} %");
        Outcome::new(status, message)
            .detail("used_percent", used)
            .detail("total_bytes", ram.total)
            .detail("available_bytes", ram.available)
            .detail("swap_total_bytes", ram.swap_total)
            .detail("swap_used_bytes", ram.swap_used)
    }
}

impl From<MachineMemoryCheck> for Registration {
    fn from(check: MachineMemoryCheck) -> Self {
        check_fn(NAME, move |_| ready(check.outcome(Ram::read())))
            .description("memory of the machine")
            .interval(Duration::from_secs(60))
            .timeout(Duration::from_secs(5))
    }
}

/// The memory of the machine, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ram {
    pub(crate) total: u64,
    /// What programs can allocate without swapping, including the memory of caches.
    pub(crate) available: u64,
    pub(crate) swap_total: u64,
    pub(crate) swap_used: u64,
}

impl Ram {
    #[cfg(target_os = "linux")]
    pub(crate) fn read() -> io::Result<Self> {
        super::procfs::read("/proc/meminfo", |text| {
            let bytes = |key| super::procfs::bytes(text, key);
            let swap_total = bytes("SwapTotal:").unwrap_or(0);
            Some(Self {
                total: bytes("MemTotal:").filter(|total| *total > 0)?,
                // Linux before 3.14 and some sandboxes have no estimate.
                available: bytes("MemAvailable:")
                    .or_else(|| bytes("MemFree:")?.checked_add(bytes("Cached:")?))?,
                swap_total,
                swap_used: swap_total.saturating_sub(bytes("SwapFree:").unwrap_or(0)),
            })
        })
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) fn read() -> io::Result<Self> {
        // Created for each reading, because a `System` whose refresh fails keeps its old figures.
        let mut system = sysinfo::System::new().map_err(io::Error::other)?;
        system.refresh_memory();
        if system.total_memory() == 0 {
            return Err(io::Error::other("the system reports no memory"));
        }
        Ok(Self {
            total: system.total_memory(),
            available: system.available_memory(),
            swap_total: system.total_swap(),
            swap_used: system.used_swap(),
        })
    }
}

#[cfg(test)]
mod tests {
    use health_core::Status;

    use super::*;

    #[test]
    fn limits() {
        use Status::{Degraded, Healthy, Unhealthy};
        let usual = MachineMemoryCheck::new();
        let early = usual.clone().limits(0.1, 0.2).unwrap();
        for (check, available_bytes, status, message) in [
            (
                &usual,
                1000,
                Healthy,
                "memory of the machine 0 % used, limit 90 %",
            ),
            (
                &usual,
                101,
                Healthy,
                "memory of the machine 89.9 % used, limit 90 %",
            ),
            (
                &usual,
                100,
                Degraded,
                "memory of the machine 90 % used, limit 90 %",
            ),
            (
                &usual,
                50,
                Unhealthy,
                "memory of the machine 95 % used, limit 95 %",
            ),
            (
                &usual,
                0,
                Unhealthy,
                "memory of the machine 100 % used, limit 95 %",
            ),
            (
                &early,
                850,
                Degraded,
                "memory of the machine 15 % used, limit 10 %",
            ),
        ] {
            let outcome = check.outcome(Ok(Ram {
                total: 1000,
                available: available_bytes,
                swap_total: 70,
                swap_used: 30,
            }));
            assert_eq!((outcome.status(), outcome.message()), (status, message));
            assert_eq!(outcome.details()["available_bytes"], available_bytes);
            assert_eq!(outcome.details()["swap_used_bytes"], 30);
        }
    }

    #[test]
    fn no_part_exceeds_its_total() {
        let ram = Ram::read().unwrap();
        assert!(ram.total > 16 << 20, "{ram:?}");
        assert!(ram.available <= ram.total, "{ram:?}");
        assert!(ram.swap_used <= ram.swap_total, "{ram:?}");
    }

    #[test]
    fn a_failed_measurement_is_unhealthy() {
        let outcome = MachineMemoryCheck::new().outcome(Err(io::ErrorKind::Other.into()));
        assert_eq!(outcome.status(), Status::Unhealthy);
        assert!(outcome.error().is_some());
    }
}
