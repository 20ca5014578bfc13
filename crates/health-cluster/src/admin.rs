//! Operator commands and the audit log. `chain` and `desired` are pure; `audit`, `commands` and
//! `reconciler` call the store.

pub(crate) mod audit;
mod chain;
pub(crate) mod commands;
pub(crate) mod desired;
pub(crate) mod reconciler;
mod section;
pub(crate) mod state;

use crate::shared::Shared;
use crate::store::client::StoreClient;

/// The store for commands and the audit log. Its calls time out after a lease.
fn store(shared: &Shared) -> StoreClient {
    shared.store.with_timeout(shared.timings.lease)
}
