//! Build time, stripped size and memory of the README's first program, compared with a hand-written axum endpoint.

use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result};
use health_bench::resident_memory;

use crate::budgets::{BINARY, CLEAN_BUILD, MEMORY};
use crate::build;
use crate::clock::now;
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
        Row::new(CLEAN_BUILD, "", time / base_time),
        Row::new(BINARY, "", size - base_size),
        Row::new(MEMORY, "", memory - base_memory),
    ])
}

/// Builds a new project. Returns the time in seconds, and the size and the resident memory in MiB.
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
    let begin = now();
    build::run(
        build::cargo()
            // With one job, the elapsed time is close to the CPU time.
            .args(["build", "--release", "--jobs", "1"])
            .env("CARGO_PROFILE_RELEASE_STRIP", "true")
            .env("CARGO_TARGET_DIR", "target")
            .current_dir(project),
    )?;
    let time = begin.elapsed().as_secs_f64();
    let program = project.join("target/release/service");
    let bytes = u32::try_from(program.metadata()?.len())?;
    let mut service = Command::new(program).spawn()?;
    sleep(Duration::from_secs(1));
    let memory = resident_memory(service.id());
    service.kill()?;
    service.wait()?;
    Ok((time, f64::from(bytes) / 1024.0 / 1024.0, memory? / 1024.0))
}
