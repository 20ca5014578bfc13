//! Operator commands and the audit log. `chain` and `desired` are pure; `audit`, `commands` and `reconciler` call the
//! store.

pub(crate) mod audit;
mod chain;
pub(crate) mod commands;
pub(crate) mod desired;
pub(crate) mod reconciler;
pub(crate) mod state;
