//! Builds and runs each program of the README as a new project, with the dependencies above it, and waits until
//! it is healthy.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use super::smoke::Example;
use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::workspace::Workspace;

const README: &str = "README.md";
/// The address on which the programs of the README listen.
const ADDRESS: &str = "127.0.0.1:8080";
/// The name that the README gives to the checkout of this repository.
const CHECKOUT: &str = "health";
/// The line before which the fragments are inserted.
const START: &str = "health.start()?;";

/// A program of the README, and the lines for its `Cargo.toml`.
#[derive(Debug, PartialEq, Eq)]
struct Program<'a> {
    dependencies: &'a str,
    code: String,
}

pub(super) fn run(workspace: &Workspace) -> Result<(), Failure> {
    let text = read(Path::new(README))?;
    let programs = programs(&text);
    if programs.is_empty() {
        return Err(Failure::Unmet(format!("{README} has no program")));
    }
    // Outside the workspace, like the project of a user.
    let folder = std::env::temp_dir().join(format!("health-readme-{}", std::process::id()));
    let done = programs
        .iter()
        .enumerate()
        .try_for_each(|(index, program)| try_program(workspace, &folder, index + 1, program));
    let _ = fs::remove_dir_all(&folder);
    done
}

fn try_program(
    workspace: &Workspace,
    folder: &Path,
    number: usize,
    program: &Program<'_>,
) -> Result<(), Failure> {
    let name = format!("readme-{number}");
    let project = folder.join(&name);
    let manifest = format!(
        "[package]\nname = \"{name}\"\nversion = \"0.1.0\"\nedition = \"2024\"\n\n{}",
        program.dependencies
    );
    write(&project.join("Cargo.toml"), &manifest)?;
    write(&project.join("src/main.rs"), &program.code)?;
    // The tested versions, so that a new release of a dependency cannot break CI.
    write(&project.join("Cargo.lock"), &read(Path::new("Cargo.lock"))?)?;
    let checkout = folder.join(CHECKOUT);
    if !checkout.exists() {
        let root = std::env::current_dir().and_then(|root| symlink(root, &checkout));
        root.map_err(|source| failure(&checkout, source))?;
    }
    let manifest = project.join("Cargo.toml").display().to_string();
    // A separate folder, because the background steps lock that of the workspace.
    let target = workspace.target.join("readme");
    Invocation::cargo(&["build", "--manifest-path", &manifest])
        .env("CARGO_TARGET_DIR", &target.display().to_string())
        .env("CARGO_PROFILE_DEV_DEBUG", "0")
        .run()?;
    // Without a database, a program with a critical check is unhealthy but alive.
    let path = if program.code.contains(".critical()") {
        "/livez"
    } else {
        "/health"
    };
    answers(&target.join("debug").join(name), path)
}

/// Starts the program, and waits until `path` responds with 200.
fn answers(program: &Path, path: &str) -> Result<(), Failure> {
    if std::net::TcpStream::connect(ADDRESS).is_ok() {
        return Err(Failure::Unmet(format!(
            "{ADDRESS} is in use; stop the program that listens there, because the programs of the README need the address"
        )));
    }
    // No database listens there, so the service is degraded.
    let invocation = Invocation::new::<&str>(&program.display().to_string(), &[])
        .env("DATABASE_URL", "postgres://127.0.0.1:1/none");
    println!("$ {invocation}");
    let _running = Example::start(&invocation)?;
    super::smoke::await_ok(ADDRESS, path)
        .map_err(|message| Failure::Unmet(format!("{message}: {invocation}")))?;
    println!("GET {path}: 200");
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
                    program.code = program.code.replace(START, &format!("{code}\n{START}"));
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

fn read(path: &Path) -> Result<String, Failure> {
    fs::read_to_string(path).map_err(|source| failure(path, source))
}

fn write(path: &PathBuf, text: &str) -> Result<(), Failure> {
    let folder = path.parent().map_or(Ok(()), fs::create_dir_all);
    folder
        .and_then(|()| fs::write(path, text))
        .map_err(|source| failure(path, source))
}

fn failure(path: &Path, source: std::io::Error) -> Failure {
    Failure::File {
        path: path.display().to_string(),
        source,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_has_the_dependencies_above_it_and_the_fragments_below_it() {
        let text = "# A\n\n```toml\n[dependencies]\n```\ntext\n```rust\nfn main() {health.start()?;}\n```\n\
                    ```sh\nfn main()\n```\n```rust\nlet part = 1;\n```\n```rust\nfn main() {1}\n```\n";
        let program = |code: &str| Program {
            dependencies: "[dependencies]",
            code: code.to_owned(),
        };
        assert_eq!(
            programs(text),
            [
                program("fn main() {let part = 1;\nhealth.start()?;}"),
                program("fn main() {1}")
            ]
        );
    }
}
