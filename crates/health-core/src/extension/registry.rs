//! The extension trait, and the extensions of one node.
//!
//! The node calls an extension whenever its output is needed. So the values are never stale, an
//! idle node does no work for them, and the node can redact them in one place. Metrics are plain
//! data, which is why an extension can provide gauges and counters, but no histograms.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::audit::AuditLog;
use super::command::Command;
use super::guard::Guard;
use super::metric::Metric;
use super::recovery::RequestStats;
use super::section::Section;
use crate::isolation::catch_panic;
use crate::model::phase::Phase;
use crate::sync::lock;

/// Adds metrics, JSON, commands or sections of the status page to a node. Attach it with
/// [`Health::attach`](crate::Health::attach), and implement the methods that you need.
///
/// The methods are called whenever a client requests their output, so they must not block. The node
/// redacts their results and catches their panics. Probes never call an extension: to affect the
/// node's health, register a check.
#[async_trait]
pub trait Extension: Any + Send + Sync {
    /// Sets the fields of `state` that this extension knows.
    #[doc(hidden)]
    fn state(&self, _state: &mut ExtensionState) {}

    /// Returns the state for other programs, which `health-http` serves at
    /// `/health/extensions/NAME`.
    fn json(&self) -> Option<Value> {
        None
    }

    /// Returns the current metrics, which `health-http` serves at `/metrics`.
    fn metrics(&self) -> Vec<Metric> {
        Vec::new()
    }

    /// Returns tables for `health-http`'s status page, one for each kind of row. A table without
    /// rows is not shown.
    fn sections(&self) -> Vec<Section> {
        Vec::new()
    }

    /// A guard that may veto a shutdown after a critical failure.
    #[doc(hidden)]
    fn guard(&self) -> Option<Arc<dyn Guard>> {
        None
    }

    /// Returns commands for `health-http`'s `AdminServer`. Their results are not redacted.
    ///
    /// Experimental, like `health-http`'s `admin` feature: it may change in any minor release.
    fn commands(&self) -> Vec<Command> {
        Vec::new()
    }

    /// The log in which the node records commands.
    #[doc(hidden)]
    fn audit_log(&self) -> Option<Arc<dyn AuditLog>> {
        None
    }

    /// How long the extension's jobs may take to return once they are asked to stop; `None` if it
    /// has no jobs.
    #[doc(hidden)]
    fn drain_timeout(&self) -> Option<Duration> {
        None
    }

    /// Stops the extension's jobs: waits for them, and drops those that still run after `limit`. If
    /// there is a [`drain_timeout`](Self::drain_timeout), `health-shutdown` awaits this in
    /// [`Phase::StopServices`].
    ///
    /// # Errors
    ///
    /// A job had to be dropped before it returned. The text names the job.
    #[doc(hidden)]
    async fn drain(&self, _limit: Duration) -> Result<(), String> {
        Ok(())
    }

    /// Cleans up. [`Health::stop`](crate::Health::stop) awaits this before it aborts the node's
    /// tasks.
    #[doc(hidden)]
    async fn stop(&self) {}
}

/// The state that extensions share without depending on each other's crates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ExtensionState {
    /// The phase of the shutdown in progress.
    pub shutdown_phase: Option<Phase>,
    /// The explanation of the shutdown in progress.
    pub stopping: Option<Stopping>,
    /// Whether a failure began the shutdown: a panic, a worker, a critical check or failed
    /// liveness.
    pub has_failed: bool,
    /// The greatest replication lag that the node monitors.
    pub lag: Option<Duration>,
    /// How the node serves its requests, if it measures them.
    pub requests: Option<RequestStats>,
    /// Whether the node is a member of a cluster.
    pub in_cluster: bool,
}

/// Explains a shutdown to people. The texts are redacted, and quote no error and no panic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Stopping {
    /// Why the node stops, such as `received SIGTERM`.
    pub reason: String,
    /// What the shutdown waits for now, as the end of a sentence that begins with "waiting for".
    pub waiting_for: String,
}

type ByName = BTreeMap<String, Arc<dyn Extension>>;

/// The extensions of a node. Their code never runs under the lock.
#[derive(Default)]
pub(crate) struct Extensions(Mutex<ByName>);

impl Extensions {
    pub(crate) fn lock(&self) -> MutexGuard<'_, ByName> {
        lock(&self.0)
    }

    /// A copy of the list, so that no extension is called under the lock.
    pub(crate) fn all(&self) -> ByName {
        self.lock().clone()
    }

    pub(crate) async fn stop(&self) {
        for (_, extension) in self.all() {
            let _ = catch_panic(|| extension.stop()).await;
        }
    }
}

impl fmt::Debug for Extensions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.lock().keys()).finish()
    }
}
