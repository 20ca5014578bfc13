//! Finds programs in Cargo's target folder.

use std::path::PathBuf;

/// The path of a tool that `cargo xtask` installs.
pub fn tool(name: &str) -> PathBuf {
    find(&format!("tools/bin/{name}"), "cargo xtask ci test")
}

/// The program of an example.
pub fn example(name: &str) -> PathBuf {
    let build = "cargo build --workspace --examples --all-features";
    find(&format!("examples/{name}"), build)
}

/// Searches each folder above the test, because Cargo does not promise how deep a test lies.
fn find(path: &str, command: &str) -> PathBuf {
    let test = std::env::current_exe().unwrap();
    let mut candidates = test.ancestors().map(|folder| folder.join(path));
    let found = candidates.find(|candidate| candidate.is_file());
    found.unwrap_or_else(|| panic!("{path} is missing from the target folder; run `{command}`"))
}
