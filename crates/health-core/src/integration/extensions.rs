//! What the extensions of a node contribute, and how other crates read it.

pub use crate::extension::audit::AuditLog;
pub use crate::extension::recovery::RequestStats;
pub use crate::extension::registry::{ExtensionState, Stopping};
pub use crate::extension::section::MAX_POINTS;
pub use crate::extension::summary::Summary;
pub use crate::health::extensions::{
    audit_log, extension_command, extension_drains, extension_guards, extension_json,
    extension_metrics, extension_sections, extension_state,
};
pub use crate::health::maintenance::MaintenanceRequest;
