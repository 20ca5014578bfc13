//! The shutdown flags of `node` and of the fixture of the system tests.

use std::time::Duration;

use async_trait::async_trait;
use clap::{Parser, ValueEnum, value_parser};
use health_core::Health;
use health_core::extension::{CriticalFailure, Guard, Veto};
use health_shutdown::{CriticalPolicy, Shutdown, ShutdownBuilder};

use crate::{duration, positive_duration};

#[derive(Clone, Debug, Parser)]
#[command(next_help_heading = "Shutdown, on SIGTERM, Ctrl-C or a critical failure")]
#[allow(
    missing_docs,
    reason = "a comment here would replace that of the program"
)]
pub struct ShutdownFlags {
    /// How long requests are still served after readiness has failed; none after SIGINT
    /// [default: 5s, or a fifth of a shorter deadline]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub drain_delay: Option<Duration>,
    /// How long the whole shutdown may take
    #[arg(long, value_name = "TIME", default_value = "25s", value_parser = positive_duration)]
    pub deadline: Duration,
    /// What happens if a critical check keeps failing
    #[arg(long, value_enum, default_value_t = CriticalMode::Off)]
    pub critical_mode: CriticalMode,
    /// How many runs in a row must fail
    #[arg(long, value_name = "N", default_value = "1", value_parser = value_parser!(u64).range(1..))]
    pub critical_after: u64,
    /// How long the check must fail
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = duration)]
    pub critical_sustained: Duration,
    /// How long no shutdown begins after the start
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = duration)]
    pub critical_grace: Duration,
}

/// What happens if a critical check keeps failing.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum CriticalMode {
    /// Nothing
    Off,
    /// A line in the log
    DryRun,
    /// A shutdown with exit code 70
    Enforce,
}

impl ShutdownFlags {
    /// The shutdown that the flags describe. It notifies systemd.
    pub fn shutdown(&self, health: &Health) -> ShutdownBuilder {
        let mut shutdown = Shutdown::builder(health).deadline(self.deadline).systemd();
        if let Some(delay) = self.drain_delay {
            shutdown = shutdown.drain_delay(delay);
        }
        let policy = CriticalPolicy::after(self.critical_sustained)
            .guard(MinimumRuns(self.critical_after))
            .grace(self.critical_grace)
            .jitter(self.critical_sustained / 10);
        match self.critical_mode {
            CriticalMode::Off => shutdown,
            CriticalMode::DryRun => shutdown.on_critical_failure(policy.dry_run()),
            CriticalMode::Enforce => shutdown.on_critical_failure(policy),
        }
    }
}

/// Vetoes until a check has failed this many runs in a row.
struct MinimumRuns(u64);

#[async_trait]
impl Guard for MinimumRuns {
    async fn permit(&self, failure: &CriticalFailure) -> Result<(), Veto> {
        if failure.runs < self.0 {
            return Err(Veto::new(format!(
                "{} runs have failed; at least {} are required",
                failure.runs, self.0
            )));
        }
        Ok(())
    }
}
