//! The audit log of a node.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::command::CommandError;

/// What the page shows of an audit entry. The page needs no operator's role, so a summary must never contain a
/// document, or a message that may quote one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// What was done, such as `maintenance on`.
    pub action: String,
    /// What the action was about, such as `member b`.
    pub subject: String,
    /// How the action ended, such as `done`.
    pub outcome: String,
}

impl Summary {
    /// Creates a summary that has no outcome yet.
    pub fn new(action: impl Into<String>, subject: impl Into<String>) -> Self {
        Self {
            action: action.into(),
            subject: subject.into(),
            outcome: String::new(),
        }
    }

    /// Creates a summary of an action that concerns the member `name`.
    pub fn of_member(action: impl Into<String>, name: &str) -> Self {
        Self::new(action, format!("member {name}"))
    }

    /// Returns a copy with this outcome.
    #[must_use]
    pub fn with_outcome(&self, outcome: &str) -> Self {
        Self {
            outcome: outcome.to_owned(),
            ..self.clone()
        }
    }

    /// Returns a copy in which `edit` has replaced each text.
    #[must_use]
    pub fn map(&self, edit: impl Fn(&str) -> String) -> Self {
        Self {
            action: edit(&self.action),
            subject: edit(&self.subject),
            outcome: edit(&self.outcome),
        }
    }
}

/// Records who did what, and with which result.
#[async_trait]
pub trait AuditLog: Send + Sync {
    /// Queues an entry. Must not block.
    fn record(&self, who: &str, what: &str, result: &str, summary: &Summary);

    /// Waits until the queued entries are stored.
    ///
    /// # Errors
    ///
    /// The entries cannot be stored now. They stay queued.
    async fn flush(&self) -> Result<(), CommandError>;
}

/// The audit log of a node that has no store.
pub(crate) struct TracingLog;

#[async_trait]
impl AuditLog for TracingLog {
    fn record(&self, who: &str, what: &str, result: &str, _: &Summary) {
        tracing::info!(target: "health::audit", who, what, result, "audit");
    }

    async fn flush(&self) -> Result<(), CommandError> {
        Ok(())
    }
}
