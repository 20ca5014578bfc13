//! Builds and runs each program of the README as a new project, with the dependencies above it, and waits until
//! it is healthy.

use std::net::TcpStream;

use anyhow::{Result, ensure};
use xshell::{Shell, cmd};

use super::smoke::{Example, await_ok};
use crate::workspace;

const README: &str = "README.md";
/// The address on which the programs of the README listen.
const ADDRESS: &str = "127.0.0.1:8080";
/// The name that the README gives to the checkout of this repository.
const CHECKOUT: &str = "health";
/// The statement before which the fragments are inserted.
const ANCHOR: &str = "let shutdown =";

/// A program of the README, and the lines for its `Cargo.toml`.
#[derive(Debug, PartialEq, Eq)]
struct Program<'a> {
    dependencies: &'a str,
    code: String,
}

pub(super) fn run(sh: &Shell) -> Result<()> {
    let text = sh.read_file(README)?;
    let programs = programs(&text);
    ensure!(!programs.is_empty(), "{README} has no program");
    // Outside the workspace, like the project of a user.
    let folder = sh.create_temp_dir()?;
    let (root, folder) = (sh.current_dir(), folder.path());
    cmd!(sh, "ln -s {root} {folder}/{CHECKOUT}").run()?;
    // A separate folder, because the background steps lock that of the workspace.
    let target = workspace::target(sh)?.join("readme");
    for (number, Program { dependencies, code }) in (1..).zip(programs) {
        let name = format!("readme-{number}");
        let project = folder.join(&name);
        let manifest = format!("[package]\nname = \"{name}\"\nedition = \"2024\"\n{dependencies}");
        sh.write_file(project.join("Cargo.toml"), manifest)?;
        sh.write_file(project.join("src/main.rs"), &code)?;
        // The tested versions, so that a new release of a dependency cannot break CI.
        sh.copy_file("Cargo.lock", &project)?;
        cmd!(sh, "cargo build --manifest-path {project}/Cargo.toml")
            .env("CARGO_TARGET_DIR", &target)
            .env("CARGO_PROFILE_DEV_DEBUG", "0")
            .run()?;
        ensure!(
            TcpStream::connect(ADDRESS).is_err(),
            "the programs of the README need {ADDRESS}; stop the program that listens there"
        );
        // No database listens there. A program with a critical check is then unhealthy but alive.
        let program = sh.cmd(target.join("debug").join(name));
        let _running = Example::start(
            sh,
            program.env("DATABASE_URL", "postgres://127.0.0.1:1/none"),
        )?;
        let is_critical = code.contains(".critical()");
        await_ok(ADDRESS, if is_critical { "/livez" } else { "/health" })?;
    }
    Ok(())
}

/// The Rust blocks with a `main`, each with the last TOML block above it. A block without a `main` is added to the
/// program above it.
fn programs(text: &str) -> Vec<Program<'_>> {
    let mut dependencies = "";
    let mut found = Vec::new();
    for (language, code) in blocks(text) {
        match language {
            "toml" => dependencies = code,
            "rust" if code.contains("fn main()") => found.push(Program {
                dependencies,
                code: code.to_owned(),
            }),
            "rust" => {
                if let Some(program) = found.last_mut() {
                    program.code = program.code.replace(ANCHOR, &format!("{code}\n{ANCHOR}"));
                }
            }
            _ => {}
        }
    }
    found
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
    fn a_program_has_the_dependencies_above_it_and_the_fragments_below_it() {
        let text = "# A\n\n```toml\n[dependencies]\n```\ntext\n```rust\nfn main() {let shutdown = 1;}\n```\n\
                    ```sh\nfn main()\n```\n```rust\nlet part = 1;\n```\n```rust\nfn main() {1}\n```\n";
        let program = |code: &str| Program {
            dependencies: "[dependencies]",
            code: code.to_owned(),
        };
        assert_eq!(
            programs(text),
            [
                program("fn main() {let part = 1;\nlet shutdown = 1;}"),
                program("fn main() {1}")
            ]
        );
    }
}
