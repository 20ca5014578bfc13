//! The load average of the machine.

use std::future::ready;
use std::io;
use std::time::Duration;

use health_core::{CheckExt, Outcome, Registration, check_fn};

use crate::invalid::InvalidCheck;
use crate::limits::StatusLimits;

const NAME: &str = "cpu-load";
const LIMITS: StatusLimits = StatusLimits::rising(2.0, 4.0);
const MAX_LIMIT: f64 = 100_000.0;

/// Watches the load of the machine for each of its cores: how many tasks run or wait to run, and on
/// Linux also those that wait for a disk. At 1, all cores are busy and no task waits.
///
/// The check measures the whole machine, also in a container.
///
/// Degraded if the average of five minutes is 2 for each core, unhealthy from 4. At 2, the alert
/// `NodeSystemSaturation` of [node-exporter's mixin] warns.
/// Registered as `cpu-load`, every 60 s, with a timeout of 5 s. Its details are `load_per_core`,
/// `cores`, `load_1m`, `load_5m` and `load_15m`.
///
/// [node-exporter's mixin]: https://github.com/prometheus/node_exporter/blob/master/docs/node-mixin/config.libsonnet
///
/// # Examples
///
/// ```
/// use health_checks::system::CpuLoadCheck;
///
/// let check = CpuLoadCheck::new().limits(1.0, 3.0)?;
/// # Ok::<(), health_checks::InvalidCheck>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct CpuLoadCheck {
    limits: StatusLimits,
}

impl Default for CpuLoadCheck {
    fn default() -> Self {
        Self { limits: LIMITS }
    }
}

impl CpuLoadCheck {
    /// Watches the load with the default limits.
    pub fn new() -> Self {
        Self::default()
    }

    /// Degraded and unhealthy from these loads for each core, instead of 2 and 4.
    ///
    /// # Errors
    ///
    /// Fails unless 0 < `degraded` ≤ `unhealthy` ≤ 100,000.
    pub fn limits(mut self, degraded: f64, unhealthy: f64) -> Result<Self, InvalidCheck> {
        let range = f64::MIN_POSITIVE..=MAX_LIMIT;
        self.limits = self.limits.set(NAME, degraded, unhealthy, range)?;
        Ok(self)
    }

    fn outcome(&self, measured: io::Result<([f64; 3], usize)>) -> Outcome {
        let ([one, five, fifteen], cores) = match measured {
            Ok(measured) => measured,
            Err(error) => {
                return Outcome::unhealthy("the load of the machine cannot be measured")
                    .with_error(error);
            }
        };
        if cores == 0 {
            return Outcome::unhealthy("the system reports no processor cores; mount /proc");
        }
        #[expect(clippy::cast_precision_loss, reason = "no machine has 2^52 cores")]
        let per_core = five / cores as f64;
        let (status, limit) = self.limits.judge(per_core);
        // Rounded down, so that a value below a limit does not read as the limit.
        let per_core = (per_core * 100.0 + 1e-9).floor() / 100.0;
        let message = format!("load {per_core} for each of {cores} cores, limit {limit}");
        Outcome::new(status, message)
            .detail("load_per_core", per_core)
            .detail("cores", cores)
            .detail("load_1m", one)
            .detail("load_5m", five)
            .detail("load_15m", fifteen)
    }
}

impl From<CpuLoadCheck> for Registration {
    fn from(check: CpuLoadCheck) -> Self {
        check_fn(NAME, move |_| ready(check.outcome(measure())))
            .description("load of the machine for each core")
            .interval(Duration::from_secs(60))
            .timeout(Duration::from_secs(5))
    }
}

/// The averages of 1, 5 and 15 minutes, and how many cores the machine has.
#[cfg(target_os = "linux")]
fn measure() -> io::Result<([f64; 3], usize)> {
    let load = super::procfs::read("/proc/loadavg", |text| {
        let mut fields = text.split(' ');
        let mut next = || fields.next()?.parse().ok();
        Some([next()?, next()?, next()?])
    })?;
    // A line for each core follows the line with their sum.
    let cores = super::procfs::read("/proc/stat", |text| {
        Some(
            text.lines()
                .skip(1)
                .filter(|it| it.starts_with("cpu"))
                .count(),
        )
    })?;
    Ok((load, cores))
}

#[cfg(not(target_os = "linux"))]
fn measure() -> io::Result<([f64; 3], usize)> {
    let mut system = sysinfo::System::new().map_err(io::Error::other)?;
    system.refresh_cpu_list(sysinfo::CpuRefreshKind::nothing());
    let load = sysinfo::System::load_average().map_err(io::Error::other)?;
    Ok(([load.one, load.five, load.fifteen], system.cpus().len()))
}

#[cfg(test)]
mod tests {
    use health_core::Status;

    use super::*;

    #[test]
    fn limits() {
        use Status::{Degraded, Healthy, Unhealthy};
        for (five, cores, status, message) in [
            (7.999, 4, Healthy, "load 1.99 for each of 4 cores, limit 2"),
            (8.0, 4, Degraded, "load 2 for each of 4 cores, limit 2"),
            (16.0, 4, Unhealthy, "load 4 for each of 4 cores, limit 4"),
            (
                0.0,
                0,
                Unhealthy,
                "the system reports no processor cores; mount /proc",
            ),
        ] {
            let load = [3.0, five, 20.0];
            let outcome = CpuLoadCheck::new().outcome(Ok((load, cores)));
            assert_eq!((outcome.status(), outcome.message()), (status, message));
        }
    }
}
