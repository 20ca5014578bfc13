//! The options of a recovery action.

use std::time::Duration;
use std::{fmt, io};

use health_core::extension::RecoveryAction;
use health_core::integration::{RequestStats, debug_as_sentence};
use thiserror::Error;

/// A [`RecoveryAction`] and the failure that it responds to, for [`Cluster::register_recovery`](crate::Cluster::register_recovery).
#[must_use = "pass it to `Cluster::register_recovery`"]
pub struct Recovery {
    pub(super) trigger: Trigger,
    pub(super) check: String,
    pub(super) action: Box<dyn RecoveryAction>,
    pub(super) cooldown: Duration,
    pub(super) timeout: Duration,
    pub(super) is_dry_run: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trigger {
    Errors,
    Exhaustion,
}

/// Why a recovery cannot be set up.
#[derive(Error)]
#[non_exhaustive]
pub enum RecoveryError {
    /// The node has no `RateCheck` that measures its requests.
    #[error("the node does not measure its requests; call `RateCheck::attach` first")]
    NoRequests,
    /// The named check is informational, so members do not share its failures.
    #[error("the check `{0}` is informational, so its failure would never start a recovery action")]
    Informational(String),
    /// The named check is exempt from recovery actions, as the check of a shared document is.
    #[error("a recovery action cannot repair the check `{0}`")]
    Exempt(String),
    /// The named check already has an action.
    #[error("the check `{0}` already has a recovery action")]
    Duplicate(String),
    /// The listener for HAProxy's agent checks cannot start on this address.
    #[error("cannot listen for agent checks on {0}: {1}")]
    Listen(String, #[source] io::Error),
    /// The check is not registered, or another extension is named `recovery`.
    #[error("cannot register the recovery action: {0}")]
    Health(#[from] health_core::Error),
}

debug_as_sentence!(RecoveryError);

impl Recovery {
    /// Runs `action` on a member whose requests fail. Pass the `Shutdown` of `health-shutdown` to restart the member.
    ///
    /// For longer than the window of the `RateCheck`, the member's error rate must be unhealthy while more than half
    /// of all members are well: ready, with a healthy error rate. A member with fewer requests than the check's minimum
    /// is neither failing nor well. The [restart guard](crate#restarts) then admits one member at a time. The
    /// action does not run on a member in maintenance.
    pub fn on_errors(action: impl RecoveryAction) -> Self {
        Self::new(Trigger::Errors, RequestStats::CHECK.to_owned(), action)
    }

    /// Runs `action` on the leader when `check`, such as `memory`, has failed on at least half of the running members
    /// for 3 intervals and a lease. The action is dropped if the member stops leading.
    pub fn on_exhaustion(check: impl Into<String>, action: impl RecoveryAction) -> Self {
        Self::new(Trigger::Exhaustion, check.into(), action)
    }

    fn new(trigger: Trigger, check: String, action: impl RecoveryAction) -> Self {
        Self {
            trigger,
            check,
            action: Box::new(action),
            cooldown: Duration::from_secs(10 * 60),
            timeout: Duration::from_secs(30),
            is_dry_run: false,
        }
    }

    /// The minimum time between two runs; 10 minutes by default. For [`on_errors`](Self::on_errors) it applies to each
    /// member name. The store keeps the cooldown, so it outlasts a restart and a failover.
    pub fn cooldown(mut self, cooldown: Duration) -> Self {
        self.cooldown = cooldown;
        self
    }

    /// After this time the action is dropped, and has failed; 30 s by default.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Only records when the action would run. A dry run does not ask the restart guard.
    pub fn dry_run(mut self) -> Self {
        self.is_dry_run = true;
        self
    }
}

impl fmt::Debug for Recovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recovery")
            .field("trigger", &self.trigger)
            .field("check", &self.check)
            .finish_non_exhaustive()
    }
}
