//! Wrappers around any check, and checks made of several.
//!
//! ```
//! use std::time::Duration;
//! use health_checks::wrap::{Wrap, any_of};
//! use health_core::{CheckExt, check_fn};
//!
//! let resolver = |name: &str| check_fn(name, |_| async { true }).timeout(Duration::from_secs(1));
//! let registration = any_of("resolvers", [resolver("east"), resolver("west")])?
//!     .slow_is_degraded(Duration::from_millis(500))
//!     .critical();
//! # Ok::<(), health_checks::InvalidCheck>(())
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use health_core::integration::{error_chain, run_isolated};
use health_core::model::Cause;
use health_core::{Check, CheckConfig, CheckContext, CheckExt, Outcome, Registration, Status};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::clock;
use crate::duration::{HumanDuration, millis};
use crate::invalid::InvalidCheck;

/// Wrappers around a check. They keep the name, schedule and other options of its registration.
///
/// A check that panics or times out has proven nothing: it stays unhealthy in any wrapper.
///
/// To repeat a check before its failure counts, use
/// [`CheckExt::thresholds`].
///
/// # Examples
///
/// ```
/// use health_checks::wrap::Wrap;
/// use health_core::{Status, check_fn};
///
/// // A missing index makes the service slower, but it still works.
/// let index = check_fn("index", |_| async { Ok(std::fs::exists("/var/cache/index")?) })
///     .map_status(|status| status.min(Status::Degraded));
/// ```
pub trait Wrap: Into<Registration> {
    /// Replaces each status by what `map` returns for it.
    fn map_status(self, map: impl Fn(Status) -> Status + Send + Sync + 'static) -> Registration {
        self::map(self, move |outcome, _| {
            let status = map(outcome.status());
            outcome.with_status(status)
        })
    }

    /// A healthy check that takes `limit` or longer is degraded. The detail `latency_ms` is how
    /// long it took, unless the check has that detail itself.
    fn slow_is_degraded(self, limit: Duration) -> Registration {
        map(self, move |outcome, took| {
            let outcome = if outcome.details().contains_key("latency_ms") {
                outcome
            } else {
                outcome.detail("latency_ms", millis(took))
            };
            if outcome.status() != Status::Healthy || took < limit {
                return outcome;
            }
            let prefix = format!(
                "slow: took {}, limit {}",
                HumanDuration(took),
                HumanDuration(limit)
            );
            prefixed(outcome.with_status(Status::Degraded), &prefix)
        })
    }
}

impl<R: Into<Registration>> Wrap for R {}

fn prefixed(outcome: Outcome, prefix: &str) -> Outcome {
    let message = match outcome.message() {
        "" => prefix.to_owned(),
        message => format!("{prefix}: {message}"),
    };
    outcome.with_message(message)
}

/// Changes the outcomes of a check by `map`, which also gets how long the run took.
fn map(
    check: impl Into<Registration>,
    map: impl Fn(Outcome, Duration) -> Outcome + Send + Sync + 'static,
) -> Registration {
    check.into().wrap(|check| Mapped { check, map })
}

struct Mapped<F> {
    check: Arc<dyn Check>,
    map: F,
}

#[async_trait]
impl<F: Fn(Outcome, Duration) -> Outcome + Send + Sync + 'static> Check for Mapped<F> {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        let begin = clock::instant();
        let outcome = self.check.check(cx).await;
        if outcome.cause() == Cause::Reported {
            (self.map)(outcome, clock::instant().saturating_duration_since(begin))
        } else {
            outcome
        }
    }
}

/// A check with the status of its worst part.
///
/// The parts run concurrently. Each part keeps its name and timeout; its schedule, thresholds and impact are
/// ignored. A part that panics or times out is unhealthy, and does not affect the others.
///
/// It runs every 5 s. Its details are `parts`, `healthy_parts`, `needed_parts`, and `part:NAME`
/// with `status`, `cause` and `message` of each.
///
/// # Errors
///
/// Fails if there are no parts, two have the same name, or one is disabled or has a timeout of zero.
///
/// # Examples
///
/// ```
/// use health_checks::wrap::all_of;
/// use health_core::check_fn;
///
/// let registration = all_of("mail", [
///     check_fn("smtp", |_| async { true }),
///     check_fn("spool", |_| async { true }),
/// ])?;
/// # Ok::<(), health_checks::InvalidCheck>(())
/// ```
pub fn all_of(
    name: impl Into<String>,
    parts: impl IntoIterator<Item: Into<Registration>>,
) -> Result<Registration, InvalidCheck> {
    let parts: Vec<_> = parts.into_iter().collect();
    quorum(name, parts.len(), parts)
}

/// A check with the status of its best part; otherwise like [`all_of`].
///
/// # Errors
///
/// Fails if there are no parts, two have the same name, or one is disabled or has a timeout of zero.
pub fn any_of(
    name: impl Into<String>,
    parts: impl IntoIterator<Item: Into<Registration>>,
) -> Result<Registration, InvalidCheck> {
    quorum(name, 1, parts)
}

/// A check that is healthy if `needed` of its parts are healthy, degraded if `needed` of them are healthy or
/// degraded, and otherwise unhealthy. Apart from that it is like [`all_of`].
///
/// # Errors
///
/// Fails unless `needed` is from 1 to the number of parts, their names differ, and each can run.
///
/// # Examples
///
/// ```
/// use health_checks::wrap::quorum;
/// use health_core::{CheckExt, check_fn};
///
/// let peers = ["a", "b", "c"].map(|peer| check_fn(peer, |_| async { true }));
/// let registration = quorum("peers", 2, peers)?.critical();
/// # Ok::<(), health_checks::InvalidCheck>(())
/// ```
pub fn quorum(
    name: impl Into<String>,
    needed: usize,
    parts: impl IntoIterator<Item: Into<Registration>>,
) -> Result<Registration, InvalidCheck> {
    let name = name.into();
    // `configure` applies a part's earlier configurations again, as `Health::register` would.
    let configured = |part: Registration| part.configure(&CheckConfig::default());
    let parts: Vec<_> = parts.into_iter().map(Into::into).map(configured).collect();
    let invalid = |problem: String| InvalidCheck::new("check of parts", problem);
    if parts.is_empty() {
        return Err(invalid(format!("`{name}` has no parts; give at least one")));
    }
    if !(1..=parts.len()).contains(&needed) {
        let count = parts.len();
        return Err(invalid(format!(
            "`{name}` cannot need {needed} of {count} parts; give 1 to {count}"
        )));
    }
    let mut names = BTreeSet::new();
    if let Some(part) = parts.iter().find(|part| !names.insert(&part.spec().name)) {
        let part = &part.spec().name;
        return Err(invalid(format!(
            "`{name}` has two parts `{part}`; give each its own name"
        )));
    }
    let specs = || parts.iter().map(Registration::spec);
    if let Some(part) = specs().find(|spec| !spec.enabled || spec.timeout.is_zero()) {
        let part = &part.name;
        return Err(invalid(format!(
            "the part `{part}` of `{name}` is disabled or has no time to run; leave it out"
        )));
    }
    let timeout = specs().map(|spec| spec.timeout).max().unwrap_or_default();
    let min_interval = specs().map(|spec| spec.min_interval).max();
    let registration = Registration::new(name, Quorum { needed, parts })
        .min_interval(min_interval.unwrap_or_default())
        // Longer than that of each part, so that the message can name those that time out.
        .timeout(timeout.saturating_add(Duration::from_secs(1)));
    Ok(registration)
}

struct Quorum {
    needed: usize,
    parts: Vec<Registration>,
}

#[async_trait]
impl Check for Quorum {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        // On its own task, a part that panics when it is dropped does not affect the others.
        let mut runs = JoinSet::new();
        let mut outcomes = Vec::new();
        for (index, part) in self.parts.iter().enumerate() {
            let spec = part.spec();
            let overdue =
                Outcome::timeout(format!("no result within {}", HumanDuration(spec.timeout)));
            outcomes.push((spec.name.as_str(), overdue));
            let (check, limit) = (Arc::clone(part.check()), spec.timeout);
            let cx = match clock::instant().checked_add(limit) {
                Some(until) => cx.until(until),
                None => cx.clone(),
            };
            runs.spawn(async move {
                let outcome = timeout(limit, run_isolated(check.as_ref(), &cx)).await;
                (index, outcome.ok())
            });
        }
        while let Some(run) = runs.join_next().await {
            if let Ok((index, Some(outcome))) = run
                && let Some((_, part)) = outcomes.get_mut(index)
            {
                *part = outcome;
            }
        }
        combined(self.needed, &outcomes)
    }
}

fn combined(needed: usize, parts: &[(&str, Outcome)]) -> Outcome {
    let up_to = |status| {
        parts
            .iter()
            .filter(|(_, part)| part.status() <= status)
            .count()
    };
    let healthy = up_to(Status::Healthy);
    let status = if healthy >= needed {
        Status::Healthy
    } else if up_to(Status::Degraded) >= needed {
        Status::Degraded
    } else {
        Status::Unhealthy
    };
    let failing = parts
        .iter()
        .filter(|(_, part)| part.status() != Status::Healthy);
    let failing: Vec<&str> = failing.map(|(name, _)| *name).collect();
    let mut message = vec![format!("{healthy} of {} parts are healthy", parts.len())];
    if status != Status::Healthy {
        message.push(format!("{needed} are required"));
    }
    if !failing.is_empty() {
        message.push(format!("failing: {}", failing.join(", ")));
    }
    let mut outcome = Outcome::new(status, message.join("; "))
        .detail("parts", parts.len())
        .detail("healthy_parts", healthy)
        .detail("needed_parts", needed);
    for (name, part) in parts {
        let shown = json!({
            "status": part.status().as_str(),
            "cause": part.cause().as_str(),
            "message": part.message(),
        });
        outcome = outcome.detail(format!("part:{name}"), shown);
    }
    let errors = parts.iter().filter_map(|(name, part)| {
        let error = error_chain(part.error()?);
        Some(format!("{name}: {error}"))
    });
    let errors: Vec<String> = errors.collect();
    if errors.is_empty() {
        outcome
    } else {
        outcome.with_error(errors.join("; "))
    }
}
