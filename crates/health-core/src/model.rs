//! Plain data: the options of a check, its results, and what readers see of them.

pub(crate) mod aggregation;
pub(crate) mod change;
pub(crate) mod event;
pub(crate) mod group;
pub(crate) mod history;
pub(crate) mod hysteresis;
pub(crate) mod moment;
pub(crate) mod outcome;
pub(crate) mod overview;
pub(crate) mod phase;
pub(crate) mod readiness;
pub(crate) mod report;
pub(crate) mod spec;
pub(crate) mod state;
pub(crate) mod status;
pub(crate) mod timeline;

pub use history::{History, HistoryEntry};
pub use hysteresis::{Confirmation, Thresholds};
pub use outcome::IntoOutcome;
pub use phase::Phase;
pub use readiness::{KeptReady, ReadinessOverride};
pub use spec::{Budget, Spec};
pub use state::Totals;
pub use status::{Cause, Kind, Lifecycle};
