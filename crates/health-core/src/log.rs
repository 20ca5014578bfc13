//! Writes the log lines that the engine decides on.

use crate::engine::effect::LogLine;
use crate::model::status::{CheckStatus, Lifecycle, NodeStatus};

/// Log lines that are not written yet, for a caller that must not wait for a log that blocks.
#[derive(Debug)]
#[must_use = "call `write` on a thread that may block"]
pub struct PendingLogs(pub(crate) Vec<LogLine>);

impl PendingLogs {
    /// Writes them. Waits for the subscriber, and passes on its panics.
    pub fn write(self) {
        self.0.iter().for_each(write);
    }
}

fn write(line: &LogLine) {
    match line {
        LogLine::Check {
            state,
            from,
            error,
            suppressed,
        } => {
            let (check, to, cause) = (state.name(), state.status.as_str(), state.cause.as_str());
            let (from, reason) = (from.as_str(), state.reason());
            let reason = reason.as_ref();
            let error = error.as_deref();
            match state.status {
                CheckStatus::Healthy => {
                    tracing::info!(check, from, to, cause, suppressed, "check recovered");
                }
                CheckStatus::Degraded | CheckStatus::Stopping | CheckStatus::Starting => {
                    tracing::warn!(
                        check,
                        from,
                        to,
                        cause,
                        reason,
                        error,
                        suppressed,
                        "check changed"
                    );
                }
                _ => {
                    tracing::error!(
                        check,
                        from,
                        to,
                        cause,
                        reason,
                        error,
                        suppressed,
                        "check failing"
                    );
                }
            }
        }
        LogLine::Probe {
            probe,
            from,
            to,
            message,
            suppressed,
        } => {
            let (probe, from) = (probe.as_str(), from.as_str());
            match to {
                NodeStatus::Unhealthy | NodeStatus::Degraded => {
                    tracing::warn!(
                        probe,
                        from,
                        to = to.as_str(),
                        reason = message.as_ref(),
                        suppressed,
                        "probe changed"
                    );
                }
                // The line of the lifecycle covers all probes.
                NodeStatus::Stopping => {
                    tracing::debug!(probe, from, to = to.as_str(), "probe changed");
                }
                _ => {
                    tracing::info!(
                        probe,
                        from,
                        to = to.as_str(),
                        reason = message.as_ref(),
                        suppressed,
                        "probe changed"
                    );
                }
            }
        }
        LogLine::Lifecycle {
            to: Lifecycle::Stopped,
            ..
        } => tracing::debug!("node stopped"),
        LogLine::Lifecycle { from, to } => {
            tracing::info!(from = from.as_str(), to = to.as_str(), "node lifecycle");
        }
    }
}
