//! Removes the variables with which `cargo run` describes xtask's own package.
//!
//! Some build scripts, such as ring's, watch these variables. If the Cargo commands of a task
//! inherited them, each switch between `cargo xtask` and plain `cargo` would rebuild those crates.

use std::env;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use anyhow::{Context, Result};

/// Replaces this process with one that lacks the variables. Returns at once if none is set.
pub(crate) fn forget_package() -> Result<()> {
    let names = env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let names: Vec<_> = names.filter(|name| describes_package(name)).collect();
    if names.is_empty() {
        return Ok(());
    }

    // Changing the environment of a running process would need unsafe code.
    let mut command = Command::new(env::current_exe()?);
    for name in names {
        command.env_remove(name);
    }
    let error = command.args(env::args_os().skip(1)).exec();
    Err(error).context("cannot run xtask again")
}

fn describes_package(name: &str) -> bool {
    name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_settings_of_the_user_are_kept() {
        for (name, expected) in [
            ("CARGO_MANIFEST_DIR", true),
            ("CARGO_PKG_VERSION_MAJOR", true),
            ("CARGO_TARGET_DIR", false),
            ("CARGO_PROFILE_DEV_DEBUG", false),
        ] {
            assert_eq!(describes_package(name), expected, "{name}");
        }
    }
}
