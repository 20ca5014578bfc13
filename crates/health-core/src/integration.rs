//! What other crates build on: health-http, health-shutdown, health-lag, and adapters of your own.
//!
//! A service needs none of this to register checks and to answer probes.

pub(crate) mod exclusion;
pub(crate) mod guard;
pub(crate) mod section;

pub use crate::driver::log::PendingLogs;
pub use crate::health::builder::MAX_IDENTITY;
pub use crate::integration::guard::{CriticalFailure, Guard, Veto};
pub use crate::integration::section::{
    Field, MAX_FIELDS, MAX_POINTS, MAX_ROWS, MAX_SECTIONS, NamedField, Row, Section, SectionSpec,
    SectionState, Series,
};
pub use crate::isolation::{contained, is_isolated, isolated};
pub use crate::model::history::{History, HistoryEntry};
pub use crate::model::hysteresis::{Confirmation, Thresholds};
pub use crate::model::outcome::IntoOutcome;
pub use crate::model::spec::{Budget, MAX_DESCRIPTION, MAX_HISTORY, MAX_NAME, MAX_TAGS, Spec};
pub use crate::model::state::Totals;
pub use crate::model::status::{Cause, Kind, Lifecycle};
pub use crate::sanitize::redact::{MASK, Redaction};
pub use crate::sanitize::{MAX_DEPTH, MAX_DETAILS, MAX_MESSAGE, error_chain};
