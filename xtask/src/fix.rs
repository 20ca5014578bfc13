//! `cargo xtask fix`: fixes format, lints and spelling where a tool can.

use anyhow::Result;
use xshell::{Shell, cmd};

use crate::tools;

/// Fixes the work tree in place. If one tool fails, the others still run.
pub(crate) fn run(sh: &Shell) -> Result<()> {
    let typos = tools::TYPOS.ensure(sh);
    let spelling = typos.and_then(|typos| Ok(cmd!(sh, "{typos} -w").run()?));
    let lints = cmd!(sh, "cargo clippy --workspace --all-targets --all-features")
        .args(["--fix", "--allow-dirty", "--allow-staged"])
        .run();
    // Last, because the other fixes may need formatting.
    cmd!(sh, "cargo fmt --all").run().and(lints)?;
    spelling
}
