//! The duration of `cargo test` in a clean clone. The clone has what is committed, and the crates
//! are downloaded before.

use std::process::Command;

use anyhow::Result;

use crate::budgets::CLEAN_CLONE;
use crate::build::{self, cargo, run as run_command};
use crate::clock::now;
use crate::table::Table;

pub(crate) fn run(table: &Table) -> Result<()> {
    let directory = build::temporary_directory()?;
    let clone = directory.path();
    let begin = now();
    run_command(
        Command::new("git")
            .args(["clone", "--quiet", "--no-hardlinks"])
            .args([&build::workspace(), clone]),
    )?;
    run_command(
        cargo()
            .args(["test", "--offline"])
            .env("CARGO_TARGET_DIR", clone.join("target"))
            .current_dir(clone),
    )?;
    table.add(CLEAN_CLONE, begin.elapsed().as_secs_f64() / 60.0, "");
    Ok(())
}
