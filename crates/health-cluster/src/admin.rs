//! Operator commands and the audit log. `chain` and `orders` are pure; `audit`, `commands` and `executor` call the
//! store.

pub(crate) mod audit;
mod chain;
pub(crate) mod commands;
pub(crate) mod executor;
mod orders;
pub(crate) mod state;
