//! What other crates build on: health-http, health-shutdown, health-lag, and adapters of your own.
//!
//! A service needs none of this to register checks and to answer probes.

mod exclusion;
pub(crate) mod guard;
pub(crate) mod section;

use std::sync::Arc;
use std::time::Duration;

use crate::health::Health;

pub use crate::health::builder::MAX_IDENTITY;
pub use crate::integration::exclusion::{group_passes_without, passes_without};
pub use crate::integration::guard::{CriticalFailure, Guard, Veto};
pub use crate::integration::section::{
    Field, MAX_FIELDS, MAX_POINTS, MAX_ROWS, MAX_SECTIONS, NamedField, Row, Section, SectionSpec,
    SectionState, Series,
};
pub use crate::isolation::{catch_panic, is_isolated, run_isolated};
pub use crate::log::PendingLogs;
pub use crate::model::history::{History, HistoryEntry};
pub use crate::model::hysteresis::{Confirmation, Thresholds};
pub use crate::model::outcome::IntoOutcome;
pub use crate::model::spec::{Budget, MAX_DESCRIPTION, MAX_HISTORY, MAX_NAME, MAX_TAGS, Spec};
pub use crate::model::state::Totals;
pub use crate::model::status::{Cause, Kind, Lifecycle};
pub use crate::sanitize::redact::{MASK, Redaction};
pub use crate::sanitize::{MAX_DEPTH, MAX_DETAILS, MAX_MESSAGE, error_chain};

/// Like [`Health::begin_shutdown_within`], but returns the log lines instead of writing them. For a caller that
/// must not wait for a blocked log.
pub fn begin_shutdown_deferring_logs(health: &Health, deadline: Duration) -> PendingLogs {
    health.shared().update_deferring_logs(|engine, now| {
        engine.begin_shutdown(now.mono.after(deadline), now);
    })
}

/// Keeps the node ready while the critical check `name` fails. `reason` is shown with the check; `None` lets the
/// check fail readiness again.
///
/// Liveness and groups do not change. Has no effect if there is no such check.
pub fn keep_ready(health: &Health, name: &str, reason: Option<&str>) {
    let reason = reason.map(Arc::from);
    health
        .shared()
        .update(|engine, now| engine.keep_ready(name, reason, now));
}
