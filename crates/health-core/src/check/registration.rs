//! A check with its options, as `Health::register` takes it.

use std::fmt;
use std::sync::Arc;

use crate::check::Check;
use crate::check::config::CheckConfig;
use crate::model::spec::Spec;

/// A check with its options, which [`CheckExt`](crate::CheckExt) sets. Ready-made checks convert into it, each with
/// its own defaults.
#[must_use = "a registration does nothing until it is registered"]
pub struct Registration {
    pub(crate) spec: Spec,
    pub(crate) check: Arc<dyn Check>,
    pub(super) configs: Vec<CheckConfig>,
}

impl Registration {
    /// Registers `check` as `name`: non-critical, for health and readiness,
    /// every 5 s, timeout 5 s, thresholds 1 and 1, a history of 100.
    pub fn new(name: impl Into<String>, check: impl Check) -> Self {
        Self {
            spec: Spec::new(name),
            check: Arc::new(check),
            configs: Vec::new(),
        }
    }

    /// The options.
    pub fn spec(&self) -> &Spec {
        &self.spec
    }

    /// The check itself, which a unit test can run with [`CheckContext::for_test`](crate::CheckContext::for_test).
    pub fn check(&self) -> &Arc<dyn Check> {
        &self.check
    }

    /// Replaces the check by one that `wrap` makes from it, with the same options.
    ///
    /// # Examples
    ///
    /// ```
    /// use async_trait::async_trait;
    /// use health_core::{Check, CheckContext, Outcome, Registration, Status, check_fn};
    /// # use std::sync::Arc;
    ///
    /// struct NeverUnhealthy(Arc<dyn Check>);
    ///
    /// #[async_trait]
    /// impl Check for NeverUnhealthy {
    ///     async fn check(&self, cx: &CheckContext) -> Outcome {
    ///         let outcome = self.0.check(cx).await;
    ///         let status = outcome.status().min(Status::Degraded);
    ///         outcome.with_status(status)
    ///     }
    /// }
    ///
    /// let registration = check_fn("mail", |_| async { false }).wrap(NeverUnhealthy);
    /// ```
    pub fn wrap<C: Check>(self, wrap: impl FnOnce(Arc<dyn Check>) -> C) -> Self {
        Self {
            check: Arc::new(wrap(self.check)),
            ..self
        }
    }
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registration")
            .field("spec", &self.spec)
            .finish_non_exhaustive()
    }
}
