//! The extension point: how a shutdown manager, a lag monitor, a cluster or your own code adds to a node.
//!
//! ```
//! use std::sync::atomic::{AtomicU32, Ordering};
//! use health_core::Health;
//! use health_core::extension::{Extension, Field, Metric, Row, Section};
//!
//! #[derive(Default)]
//! struct MailQueue(AtomicU32);
//!
//! impl Extension for MailQueue {
//!     fn metrics(&self) -> Vec<Metric> {
//!         let depth = self.0.load(Ordering::Relaxed);
//!         vec![Metric::gauge("mail_queue_depth", "Mails that wait.").value(depth)]
//!     }
//!
//!     fn section(&self) -> Option<Section> {
//!         let depth = Field::Number(self.0.load(Ordering::Relaxed).into());
//!         Some(Section::new("Queues", [Row::new("mail").field("depth", depth)]))
//!     }
//! }
//!
//! let health = Health::new();
//! health.attach("queues", MailQueue::default())?;
//!
//! health.extension::<MailQueue>().unwrap().0.store(3, Ordering::Relaxed);
//! assert_eq!(health_core::integration::extension_metrics(&health)[0].samples[0].value, 3.0);
//! # Ok::<(), health_core::Error>(())
//! ```

pub(crate) mod audit;
mod command;
mod guard;
mod metric;
mod recovery;
pub(crate) mod registry;
mod row;
mod section;

pub use audit::AuditLog;
pub use command::{Command, CommandError, Role};
pub use guard::{CriticalFailure, Guard, Veto};
pub use metric::{Metric, MetricKind, MetricSample};
pub use recovery::{RecoveryAction, RequestStats, Symptom};
pub use registry::{Extension, ExtensionState};
pub use row::{Field, NamedField, Row, Series};
pub use section::{MAX_FIELDS, MAX_POINTS, MAX_ROWS, Section};
