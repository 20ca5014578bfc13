//! The load average of the machine.

use std::time::Duration;

use health_core::{CheckExt, Outcome, Registration, blocking_fn};
use sysinfo::{CpuRefreshKind, LoadAvg, System};

use crate::invalid::InvalidCheck;
use crate::limits::StatusLimits;

const NAME: &str = "cpu-load";
const LIMITS: StatusLimits = StatusLimits::rising(2.0, 4.0);
const MAX_LIMIT: f64 = 100_000.0;

/// Watches the load of the machine for each of its cores: how many tasks run or wait to run, and on
/// Linux also those that wait for a disk. At 1, all cores are busy and no task waits.
///
/// In a container, too, the check compares the load of the whole machine with all cores of the machine. A container's
/// CPU limit has no effect on it.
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

    fn outcome(&self, load: &LoadAvg, cores: usize) -> Outcome {
        if cores == 0 {
            return Outcome::unhealthy("the system reports no processor cores");
        }
        #[expect(clippy::cast_precision_loss, reason = "no machine has 2^52 cores")]
        let per_core = load.five / cores as f64;
        let (status, limit) = self.limits.judge(per_core);
        // Rounded down, so that a value below a limit does not read as the limit.
        let per_core = (per_core * 100.0 + 1e-9).floor() / 100.0;
        let message = format!("load {per_core} for each of {cores} cores, limit {limit}");
        Outcome::new(status, message)
            .detail("load_per_core", per_core)
            .detail("cores", cores)
            .detail("load_1m", load.one)
            .detail("load_5m", load.five)
            .detail("load_15m", load.fifteen)
    }
}

impl From<CpuLoadCheck> for Registration {
    fn from(check: CpuLoadCheck) -> Self {
        blocking_fn(NAME, move |_| {
            check.outcome(&System::load_average(), cores())
        })
        .description("load of the machine for each core")
        .interval(Duration::from_secs(60))
        .timeout(Duration::from_secs(5))
    }
}

/// The cores of the machine. `available_parallelism` would count those of the container, which the load does not
/// refer to.
fn cores() -> usize {
    let mut system = System::new();
    system.refresh_cpu_list(CpuRefreshKind::nothing());
    system.cpus().len()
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
            (0.0, 0, Unhealthy, "the system reports no processor cores"),
        ] {
            let load = LoadAvg {
                one: 3.0,
                five,
                fifteen: 20.0,
            };
            let outcome = CpuLoadCheck::new().outcome(&load, cores);
            assert_eq!((outcome.status(), outcome.message()), (status, message));
        }
    }
}
