//! External commands: real plugins, and commands that misbehave.
#![cfg(unix)]

mod cleanup;
mod outcomes;
mod plugins;
