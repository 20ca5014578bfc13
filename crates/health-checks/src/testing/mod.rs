//! Test doubles with faults: a message broker and a key-value store in memory.
//!
//! A check whose result a test sets is in `health_core::testing`. Use this feature in `[dev-dependencies]`.
//!
//! With the paused clock of tokio, a test of minutes takes no time:
//!
//! ```
//! use health_checks::distributed::PubSubCheck;
//! use health_checks::testing::{Fault, MemoryPubSub};
//! use health_core::{Health, model::Cause};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // In a test: #[tokio::test(start_paused = true)] async fn …
//! # tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build()?.block_on(async {
//! let broker = MemoryPubSub::default();
//! let health = Health::new();
//! health.register(PubSubCheck::new(broker.clone()))?;
//! health.start()?;
//! assert!(health.run_now("pub-sub").await?.healthy());
//!
//! broker.on_publish().always(Fault::Drop);
//! assert_eq!(health.run_now("pub-sub").await?.cause, Cause::Timeout);
//! assert_eq!(broker.subscriptions(), 0);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?; Ok(()) }
//! ```

mod fault;
mod memory_key_value;
mod memory_pub_sub;

pub use fault::{Fault, Faults};
pub use memory_key_value::MemoryKeyValue;
pub use memory_pub_sub::MemoryPubSub;
