//! Small utilities, and the limits of texts and names.

use crate::health::Health;

pub use crate::convert::{millis, to_f64};
pub use crate::health::WeakHealth;
pub use crate::human_duration::HumanDuration;
pub use crate::isolation::{catch, catch_panic, ignore_panic, is_isolated, panic_text};
pub use crate::log::{LogTarget, PendingLogs};
pub use crate::model::spec::{MAX_HISTORY, MAX_NAME};
pub use crate::sanitize::redact::{MASK, Redaction};
pub use crate::sanitize::truncate::truncate;
pub use crate::sanitize::{
    MAX_DEPTH, MAX_DETAILS, MAX_MESSAGE, breaks_line, debug_as_sentence, error_chain,
};
pub use crate::sync::{lock, spawn_thread};
pub use crate::validate::validate_name;

/// The node's redaction, for code that keeps no handle on the node.
pub fn redaction(health: &Health) -> Redaction {
    health.shared().redaction.clone()
}
