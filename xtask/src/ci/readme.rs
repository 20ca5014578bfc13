//! Builds each program of the README and the guides as a new project, with the dependencies above it. Then runs it,
//! and waits until it is healthy.

use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use xshell::{Shell, cmd};

use super::smoke::{Example, await_ok};
use crate::workspace;

const README: &str = "README.md";
/// The documents whose programs are built together. They share the features of their dependencies, which saves a
/// build of those for each program. The README is alone, so that a feature that it lacks is noticed.
const GROUPS: &[&[&str]] = &[
    &[README],
    // These have the dependencies of the README, which are built by then.
    &["docs/databases.md"],
    &["docs/cluster.md"],
    &[
        "docs/axum.md",
        "docs/checks.md",
        "docs/lag.md",
        "docs/readiness-budget.md",
        "docs/shutdown.md",
        "docs/workers.md",
    ],
];
/// The address on which the programs listen.
const ADDRESS: &str = "127.0.0.1:8080";
/// How long a program may take to become healthy. It gets only the CPU time that the tests leave.
const TIMEOUT: Duration = Duration::from_mins(5);
/// The name that the documents give to the checkout of this repository.
const CHECKOUT: &str = "health";

/// A program of a document, and the lines for its `Cargo.toml`.
#[derive(Debug, PartialEq, Eq)]
struct Program<'a> {
    dependencies: &'a str,
    code: &'a str,
}

pub(super) fn run(sh: &Shell) -> Result<()> {
    // Outside the workspace, like the project of a user.
    let folder = sh.create_temp_dir()?;
    let (root, folder) = (sh.current_dir(), folder.path());
    cmd!(sh, "ln -s {root} {folder}/{CHECKOUT}").run()?;
    // Reuses the dependencies that the workspace has built with the same features.
    let target = workspace::target(sh)?;
    let mut tested = String::new();
    for documents in GROUPS {
        let projects = create_workspace(sh, folder, documents)?;
        cmd!(sh, "cargo build --manifest-path {folder}/Cargo.toml")
            .env("CARGO_TARGET_DIR", &target)
            .env("CARGO_PROFILE_DEV_DEBUG", "0")
            .run()?;
        for (name, code) in projects {
            run_program(sh, &target.join("debug").join(name), &code)?;
            tested += &code;
        }
    }
    for excerpt in rust_blocks(&sh.read_file(README)?) {
        ensure!(
            quotes(excerpt, &tested),
            "this code of {README} is not part of a program that is tested:\n{excerpt}"
        );
    }
    Ok(())
}

/// Makes `folder` a workspace with a project for each program. Returns the name and the code of each.
fn create_workspace(
    sh: &Shell,
    folder: &Path,
    documents: &[&str],
) -> Result<Vec<(String, String)>> {
    let mut projects = Vec::new();
    for document in documents {
        let text = sh.read_file(document)?;
        let programs = programs(&text);
        ensure!(!programs.is_empty(), "{document} has no program");
        for (number, Program { dependencies, code }) in (1..).zip(programs) {
            let name = format!("{}-{number}", document.replace(['/', '.'], "-"));
            let manifest =
                format!("[package]\nname = \"{name}\"\nedition = \"2024\"\n{dependencies}");
            sh.write_file(folder.join(&name).join("Cargo.toml"), manifest)?;
            sh.write_file(folder.join(&name).join("src/main.rs"), code)?;
            projects.push((name, code.to_owned()));
        }
    }
    let members: Vec<_> = projects.iter().map(|(name, _)| name).collect();
    let manifest =
        format!("[workspace]\nresolver = \"3\"\nmembers = {members:?}\nexclude = [{CHECKOUT:?}]");
    sh.write_file(folder.join("Cargo.toml"), manifest)?;
    // The tested versions, so that a new release of a dependency cannot break CI.
    sh.copy_file("Cargo.lock", folder)?;
    Ok(projects)
}

fn run_program(sh: &Shell, binary: &Path, code: &str) -> Result<()> {
    ensure!(
        TcpStream::connect(ADDRESS).is_err(),
        "the programs of the README and the guides need {ADDRESS}; stop the program that listens there"
    );
    // No database listens there. A program with a critical check is then unhealthy but alive.
    let url = "postgres://127.0.0.1:1/none";
    let _running = Example::start(sh, sh.cmd(binary).env("DATABASE_URL", url))?;
    let is_critical = code.contains(".critical()");
    let path = if is_critical { "/livez" } else { "/health" };
    await_ok(ADDRESS, path, TIMEOUT)
}

/// The Rust blocks with a `main`, each with the last TOML block above it.
fn programs(text: &str) -> Vec<Program<'_>> {
    let mut dependencies = "";
    let mut found = Vec::new();
    for (language, code) in blocks(text) {
        match language {
            "toml" => dependencies = code,
            "rust" | "rust,no_run" if code.contains("fn main()") => {
                found.push(Program { dependencies, code });
            }
            _ => {}
        }
    }
    found
}

/// Whether the lines of `excerpt` follow each other in `code`, whatever their indentation.
fn quotes(excerpt: &str, code: &str) -> bool {
    let unindent = |text: &str| text.lines().map(str::trim).collect::<Vec<_>>().join("\n");
    unindent(code).contains(&unindent(excerpt))
}

fn rust_blocks(text: &str) -> impl Iterator<Item = &str> {
    blocks(text).filter_map(|(language, code)| language.starts_with("rust").then_some(code))
}

/// The fenced blocks with their languages.
fn blocks(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let parts = text.split("\n```").skip(1).step_by(2);
    parts.filter_map(|block| block.split_once('\n'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_has_the_dependencies_above_it() {
        let text = "# A\n\n```toml\n[dependencies]\n```\ntext\n```rust\nfn main() {0}\n```\n\
                    ```sh\nfn main()\n```\n```rust\nlet part = 1;\n```\n```rust,no_run\nfn main() {1}\n```\n";
        let program = |code| Program {
            dependencies: "[dependencies]",
            code,
        };
        assert_eq!(
            programs(text),
            [program("fn main() {0}"), program("fn main() {1}")]
        );
    }

    #[test]
    fn an_excerpt_may_differ_only_in_its_indentation() {
        let code = "fn main() {\n    a();\n    b();\n    c();\n}";
        assert!(quotes("a();\nb();", code));
        assert!(!quotes("a();\nc();", code));
    }
}
