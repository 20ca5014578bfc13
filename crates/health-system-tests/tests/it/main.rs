//! Runs the examples as processes, and checks their flags, output, responses and exit codes.
#![cfg(target_os = "linux")]
#![allow(
    clippy::indexing_slicing,
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]

mod actix;
mod alertmanager_recipe;
mod arguments;
mod batches_recipe;
mod checks_guide;
mod cluster;
mod databases_guide;
mod diesel;
mod dual_stack;
mod everything;
mod examples;
mod graceful;
mod handler_recipe;
mod lag_guide;
mod lag_replay;
mod lag_wait;
mod node;
mod openraft;
mod operations;
mod outbox_recipe;
mod page;
mod process;
mod rate;
mod readme;
mod recovery;
mod saved_state;
mod secrets;
mod serve;
mod shop;
mod shutdown_guide;
mod startup;
mod stored_formats;
mod streams;
mod tonic_guide;
mod twin;
mod worker_guide;
