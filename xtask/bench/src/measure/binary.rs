//! Build CPU, stripped size and memory of the README's first program, compared with a hand-written axum endpoint.

use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result};
use health_bench::resident_memory;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

use crate::budgets::{BINARY, CLEAN_BUILD, MEMORY};
use crate::build;
use crate::table::Row;

const PACKAGE: &str = "[workspace]\n[package]\nname = \"service\"\nedition = \"2024\"\n";
const HAND_WRITTEN: &str = r#"
#[tokio::main]
async fn main() -> std::io::Result<()> {
    let app = axum::Router::new().route("/health", axum::routing::get(|| async { "ok" }));
    axum::serve(tokio::net::TcpListener::bind("127.0.0.1:8080").await?, app).await
}"#;

pub(crate) fn run() -> Result<Vec<Row>> {
    let root = build::workspace().canonicalize()?;
    let readme = fs::read_to_string(root.join("README.md"))?;
    let first_block = |language| {
        let rest = readme.split(&format!("```{language}\n")).nth(1);
        let block = rest.and_then(|rest| rest.split("```").next());
        block.context("the README has no program")
    };
    let dependencies = first_block("toml")?.replace("../health", &root.display().to_string());
    let (time, size, memory) = measure(&dependencies, first_block("rust")?)?;
    let without_health = dependencies.replace("\nhealth-", "\n# health-");
    let (base_time, base_size, base_memory) = measure(&without_health, HAND_WRITTEN)?;
    Ok(vec![
        Row::new(CLEAN_BUILD, "", time / base_time)
            .details(format!("{time:.0} s and {base_time:.0} s of CPU")),
        Row::new(BINARY, "", size - base_size),
        Row::new(MEMORY, "", memory - base_memory),
    ])
}

/// Builds a new project. Returns the CPU time in seconds, and the size and the resident memory in MiB.
fn measure(dependencies: &str, code: &str) -> Result<(f64, f64, f64)> {
    let directory = build::temporary_directory()?;
    let project = directory.path();
    fs::create_dir(project.join("src"))?;
    fs::write(project.join("src/main.rs"), code.replace(":8080", ":0"))?;
    fs::write(project.join("Cargo.toml"), [PACKAGE, dependencies].concat())?;
    fs::copy(
        build::workspace().join("Cargo.lock"),
        project.join("Cargo.lock"),
    )?;
    build::run(build::cargo().arg("fetch").current_dir(project))?;
    let begin = cpu_time_of_children()?;
    build::run(
        build::cargo()
            .args(["build", "--release"])
            // A compiler cache would hide the cost.
            .env("RUSTC_WRAPPER", "")
            .env("CARGO_PROFILE_RELEASE_STRIP", "true")
            .env("CARGO_TARGET_DIR", "target")
            .current_dir(project),
    )?;
    let time = cpu_time_of_children()? - begin;
    let program = project.join("target/release/service");
    let bytes = u32::try_from(program.metadata()?.len())?;
    let mut service = Command::new(program).spawn()?;
    sleep(Duration::from_secs(1));
    let memory = resident_memory(service.id());
    service.kill()?;
    service.wait()?;
    Ok((time, f64::from(bytes) / 1024.0 / 1024.0, memory? / 1024.0))
}

/// The user and system time of all descendants that have exited, in seconds.
fn cpu_time_of_children() -> Result<f64> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    let millis = (usage.user_time() + usage.system_time()).num_milliseconds();
    Ok(Duration::from_millis(millis.try_into()?).as_secs_f64())
}
