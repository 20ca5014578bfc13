//! The options of a recovery action.

use std::time::Duration;
use std::{fmt, io};

use health_core::extension::RecoveryAction;
use health_core::integration::extensions::RequestStats;
use health_core::integration::util::debug_as_sentence;
use thiserror::Error;

/// A [`RecoveryAction`] together with the failure that triggers it.
///
/// Pass it to [`Cluster::register_recovery`](crate::Cluster::register_recovery).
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

/// The error returned when a recovery action or the listener for HAProxy cannot be set up.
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
    /// The listener for HAProxy's agent checks cannot start on this address. The message omits the
    /// address, because it may be a misplaced secret.
    #[error("cannot listen for agent checks: {1}")]
    Listen(String, io::Error),
    /// The check is not registered, or another extension is named `recovery`.
    #[error("cannot register the recovery action: {0}")]
    Health(health_core::Error),
}

debug_as_sentence!(RecoveryError);

// `#[from]` would also make the cause the source, and error reports would print it twice.
impl From<health_core::Error> for RecoveryError {
    fn from(error: health_core::Error) -> Self {
        Self::Health(error)
    }
}

impl Recovery {
    /// Creates a recovery that runs `action` on a member whose requests fail while those of the
    /// others succeed.
    ///
    /// Pass `health-shutdown`'s `Shutdown` as the action to restart the member.
    ///
    /// The action runs when the member's error rate has been unhealthy for longer than the window
    /// of the `RateCheck`, while more than half of all members were *well*. A member is well if it
    /// is ready and has a healthy error rate. A member with fewer requests than the check's minimum
    /// is neither failing nor well.
    ///
    /// If several members fail, they [take turns](crate#restarts). The action does not run on a
    /// member in maintenance.
    pub fn on_errors(action: impl RecoveryAction) -> Self {
        Self::new(Trigger::Errors, RequestStats::CHECK.to_owned(), action)
    }

    /// Creates a recovery that runs `action` on the leader when `check` fails on at least half of
    /// the running members.
    ///
    /// Use it to scale out when a resource such as `memory` runs low. The failure must last for 3
    /// intervals and a lease, which is 21 s by default. The action is cancelled if the member stops
    /// being the leader.
    pub fn on_exhaustion(check: impl Into<String>, action: impl RecoveryAction) -> Self {
        Self::new(Trigger::Exhaustion, check.into(), action)
    }

    fn new(trigger: Trigger, check: String, action: impl RecoveryAction) -> Self {
        Self {
            trigger,
            check,
            action: Box::new(action),
            cooldown: Duration::from_mins(10),
            timeout: Duration::from_secs(30),
            is_dry_run: false,
        }
    }

    /// Sets the minimum time between two runs of the action. The default is 10 minutes.
    ///
    /// Choose a time that is long enough for the action to take effect. For
    /// [`on_errors`](Self::on_errors), each member name has a separate cooldown. The store keeps
    /// the cooldown, so it outlasts a restart and a failover.
    pub fn cooldown(mut self, cooldown: Duration) -> Self {
        self.cooldown = cooldown;
        self
    }

    /// Sets the time after which the action is cancelled and counts as failed. The default is 30 s.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Records in the audit log when the action would run, instead of running it.
    ///
    /// Use it to try a new action in production. A dry run does not wait for its turn to restart.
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
