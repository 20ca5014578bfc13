//! A check with its options, as `Health::register` takes it.

use std::fmt;
use std::sync::Arc;

use crate::check::Check;
use crate::check::config::CheckConfig;
use crate::driver::resource::{HeldResource, Resource};
use crate::model::spec::Spec;
use crate::sanitize::error_chain;

/// A check together with its options, as [`Health::register`](crate::Health::register) takes it.
///
/// [`CheckExt`](crate::CheckExt) sets the options. Ready-made checks convert into a registration,
/// each with its own defaults.
#[must_use = "a registration does nothing until it is registered"]
pub struct Registration {
    pub(crate) spec: Spec,
    pub(crate) check: Arc<dyn Check>,
    pub(crate) resource: Option<Arc<dyn Resource>>,
    pub(super) configs: Vec<CheckConfig>,
}

impl Registration {
    /// Creates a registration for a custom [`Check`]. For a closure, use
    /// [`check_fn`](crate::check_fn).
    ///
    /// By default the check is non-critical, counts for health and readiness, and runs every 5 s
    /// with a timeout of 5 s. A name consists of 1 to 64 of the characters `a-z A-Z 0-9 - _ . :`.
    pub fn new(name: impl Into<String>, check: impl Check) -> Self {
        Self {
            spec: Spec {
                problem: problem_of(&check),
                ..Spec::new(name)
            },
            check: Arc::new(check),
            resource: None,
            configs: Vec::new(),
        }
    }

    pub(crate) fn into_parts(self) -> (Spec, Arc<dyn Check>, Option<HeldResource>) {
        let held = self.resource.map(|resource| HeldResource {
            check: self.spec.name.clone(),
            resource,
        });
        (self.spec, self.check, held)
    }

    /// Returns the options that were set so far.
    pub fn spec(&self) -> &Spec {
        &self.spec
    }

    /// Returns the check itself, so that a unit test can run it with
    /// [`CheckContext::for_test`](crate::CheckContext::for_test).
    pub fn check(&self) -> &Arc<dyn Check> {
        &self.check
    }

    /// Marks the options as invalid, so that [`Health::register`](crate::Health::register) fails
    /// with `problem`. If this is called several times, the first problem is reported.
    ///
    /// Use it for a reusable check that is built on a closure. A type that implements [`Check`] has
    /// [`Check::validate`].
    ///
    /// # Examples
    ///
    /// ```
    /// use health_core::{Health, check_fn};
    ///
    /// let check = check_fn("queue", |_| async { true }).invalid("the limit is 0; expected at least 1");
    /// let error = Health::new().register(check).unwrap_err();
    /// assert_eq!(error.to_string(), "check `queue`: the limit is 0; expected at least 1");
    /// ```
    pub fn invalid(mut self, problem: impl fmt::Display) -> Self {
        self.spec.problem.get_or_insert_with(|| problem.to_string());
        self
    }

    /// Replaces the check by the one that `wrap` makes from it, and keeps the options. Use it to
    /// adjust the results of a ready-made check.
    ///
    /// # Examples
    ///
    /// ```
    /// use health_core::{Check, CheckContext, Outcome, Registration, Status, async_trait, check_fn};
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
    pub fn wrap<C: Check>(mut self, wrap: impl FnOnce(Arc<dyn Check>) -> C) -> Self {
        let check = wrap(self.check);
        self.spec.problem = self.spec.problem.or(problem_of(&check));
        self.check = Arc::new(check);
        self
    }
}

fn problem_of(check: &impl Check) -> Option<String> {
    check.validate().err().map(|error| error_chain(&*error))
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registration")
            .field("spec", &self.spec)
            .finish_non_exhaustive()
    }
}
