//! Commands for operators, and the roles that they require.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use thiserror::Error;

use super::summary::Summary;
use crate::isolation::catch_panic;
use crate::model::status::wire_names;

/// The permissions of an operator. Each role includes the earlier ones.
///
/// Experimental, like `health-http`'s `admin` feature: it may change in any minor release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Role {
    /// May read.
    Viewer,
    /// May also change the state of members.
    Operator,
    /// May also change the configuration.
    Admin,
}
wire_names!(Role { Viewer => "viewer", Operator => "operator", Admin => "admin" });

/// The reason why a command was refused or has failed, in words for the operator.
///
/// Experimental, like `health-http`'s `admin` feature: it may change in any minor release.
#[derive(Clone, PartialEq, Eq, Error)]
#[error("{reason}")]
pub struct CommandError {
    reason: String,
    is_bad_request: bool,
}

crate::sanitize::debug_as_sentence!(CommandError);

impl CommandError {
    /// Creates an error with this reason.
    pub fn new(reason: impl fmt::Display) -> Self {
        Self {
            reason: reason.to_string(),
            is_bad_request: false,
        }
    }

    fn invalid_arguments(error: &serde_json::Error) -> Self {
        Self {
            reason: format!("invalid arguments: {error}"),
            is_bad_request: true,
        }
    }

    /// Whether the handler was not called, because its arguments are invalid.
    #[doc(hidden)]
    pub fn is_bad_request(&self) -> bool {
        self.is_bad_request
    }
}

/// Returns the result as JSON text.
type Execution = Pin<Box<dyn Future<Output = Result<String, CommandError>> + Send>>;
type Summarize = dyn Fn(&Value) -> Option<Summary> + Send + Sync;

/// A command that `health-http`'s admin service offers.
///
/// The service authenticates the operator, checks the role, and writes the audit log. In a cluster,
/// the status page shows the command's name. If the command fails, the page shows only "failed",
/// and never the error.
///
/// Experimental, like `health-http`'s `admin` feature: it may change in any minor release.
///
/// # Examples
///
/// ```
/// use health_core::extension::{Command, Role};
///
/// #[derive(serde::Deserialize)]
/// struct Flush { cache: String }
///
/// let command = Command::new("flush", Role::Operator, |operator, Flush { cache }| async move {
///     Ok(format!("{operator} has flushed {cache}"))
/// });
/// assert_eq!(command.name(), "flush");
/// ```
#[derive(Clone)]
pub struct Command {
    name: &'static str,
    role: Role,
    handler: Arc<dyn Fn(String, Value) -> Execution + Send + Sync>,
    is_urgent: Arc<dyn Fn(&Value) -> bool + Send + Sync>,
    summarize: Arc<Summarize>,
}

impl Command {
    /// Creates a command that calls `handler` with the operator's name and the arguments, which are
    /// a JSON object. Return it from [`Extension::commands`](super::Extension::commands).
    pub fn new<A, R, F>(
        name: &'static str,
        role: Role,
        handler: impl Fn(String, A) -> F + Send + Sync + 'static,
    ) -> Self
    where
        A: DeserializeOwned,
        R: Serialize,
        F: Future<Output = Result<R, CommandError>> + Send + 'static,
    {
        let handler = Arc::new(move |operator, arguments| -> Execution {
            let execution = serde_json::from_value(arguments)
                .map(|arguments| handler(operator, arguments))
                .map_err(|error| CommandError::invalid_arguments(&error));
            Box::pin(
                async move { serde_json::to_string(&execution?.await?).map_err(CommandError::new) },
            )
        });
        Self {
            name,
            role,
            handler,
            is_urgent: Arc::new(|_| false),
            summarize: Arc::new(|_| None),
        }
    }

    /// Returns the name, such as `step-down`.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the lowest role that may run the command. A command for viewers must change nothing.
    pub fn role(&self) -> Role {
        self.role
    }

    /// Lets the command run even if the audit log cannot be written, provided that `condition`
    /// holds for its arguments. The command is then recorded afterwards. By default it is refused
    /// while the audit log is unavailable.
    #[must_use]
    pub fn urgent_if(mut self, condition: impl Fn(&Value) -> bool + Send + Sync + 'static) -> Self {
        self.is_urgent = Arc::new(condition);
        self
    }

    /// Whether the condition of [`urgent_if`](Self::urgent_if) holds.
    #[doc(hidden)]
    pub fn is_urgent(&self, arguments: &Value) -> bool {
        (self.is_urgent)(arguments)
    }

    /// Sets how the status page names the action and its subject. By default it shows the command's
    /// name and the member that has received the command.
    #[doc(hidden)]
    #[must_use]
    pub fn summarized_by<A: DeserializeOwned>(
        mut self,
        summarize: impl Fn(A) -> Summary + Send + Sync + 'static,
    ) -> Self {
        self.summarize = Arc::new(move |arguments| A::deserialize(arguments).ok().map(&summarize));
        self
    }

    /// The result of [`summarized_by`](Self::summarized_by); `None` if it is not set, or the
    /// arguments are invalid.
    #[doc(hidden)]
    pub fn summary(&self, arguments: &Value) -> Option<Summary> {
        (self.summarize)(arguments)
    }

    /// Runs the handler without a role check or an audit entry, for example in a unit test. Cancel
    /// safe if the handler is.
    ///
    /// # Errors
    ///
    /// The arguments are invalid, or the handler fails or panics.
    pub async fn run(&self, operator: &str, arguments: Value) -> Result<Value, CommandError> {
        let json = self.run_to_json(operator, arguments).await?;
        serde_json::from_str(&json).map_err(CommandError::new)
    }

    /// Like [`run`](Self::run), but returns the JSON text of the result. A `Value` would round the
    /// numbers of a document, and sort its keys.
    #[doc(hidden)]
    pub async fn run_to_json(
        &self,
        operator: &str,
        arguments: Value,
    ) -> Result<String, CommandError> {
        catch_panic(|| (self.handler)(operator.to_owned(), arguments))
            .await
            .map_err(|panic| CommandError::new(format!("the command panicked: {panic}")))?
    }
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Command")
            .field("name", &self.name)
            .field("role", &self.role)
            .finish_non_exhaustive()
    }
}
