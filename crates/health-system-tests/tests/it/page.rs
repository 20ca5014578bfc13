//! The page for people, in Chromium. Each test starts its own browser and node.
#![allow(
    clippy::disallowed_methods,
    reason = "the runtime of a test ends its tasks"
)]

mod accessible;
mod browser;
mod cluster;
mod connection;
mod console;
mod guarded;
mod keyboard;
mod layout;
mod many;
mod preferences;
mod reasons;
mod rows;
mod sections;
mod served;
mod typing;
mod updates;
