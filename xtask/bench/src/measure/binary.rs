//! Build CPU, stripped size and memory of a service with probes and shutdown, compared with a
//! hand-written axum endpoint.

use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use anyhow::Result;
use health_bench::resident_memory;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

use crate::budgets::{BINARY, CLEAN_BUILD, MEMORY};
use crate::build;
use crate::statistics::{median, range};
use crate::table::Table;

/// How often the two services are built in turn.
const PAIRS: usize = 3;

const MANIFEST: &str = r#"
[workspace]
[package]
name = "service"
edition = "2024"
[dependencies]
axum = "0.8"
tokio = { version = "1", features = ["full"] }
"#;

const OUR_DEPENDENCIES: &str = r#"
health-core = { path = "ROOT/crates/health-core" }
health-http = { path = "ROOT/crates/health-http", features = ["axum"] }
health-shutdown = { path = "ROOT/crates/health-shutdown" }
"#;

const HAND_WRITTEN: &str = r#"
#[tokio::main]
async fn main() -> std::io::Result<()> {
    let app = axum::Router::new().route("/health", axum::routing::get(|| async { "ok" }));
    axum::serve(tokio::net::TcpListener::bind("127.0.0.1:0").await?, app).await
}"#;

const OURS: &str = r#"

#[tokio::main]
async fn main() -> Result<std::process::ExitCode, Box<dyn std::error::Error>> {
    let health = health_core::Health::new();
    health.register(health_core::check_fn("database", |_| async { true }))?;
    let shutdown = health_shutdown::Shutdown::new(&health)?;
    let app = axum::Router::new();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let report = shutdown.serve(health_http::axum::serve(listener, app, &health)).await;
    Ok(report.exit_process())
}"#;

pub(crate) fn run(table: &Table) -> Result<()> {
    let dependencies = OUR_DEPENDENCIES.replace("ROOT", &build::workspace().to_string_lossy());
    let mut ratios = Vec::new();
    let mut sizes = Vec::new();
    let mut memories = Vec::new();
    for _ in 0..PAIRS {
        let (time, size, memory) = measure(&dependencies, OURS)?;
        let (base_time, base_size, base_memory) = measure("", HAND_WRITTEN)?;
        ratios.push(time / base_time);
        sizes.push(size - base_size);
        memories.push(memory - base_memory);
    }

    table.add(CLEAN_BUILD, median(&ratios), &range(&ratios));
    table.add(BINARY, median(&sizes), "");
    table.add(MEMORY, median(&memories), &range(&memories));
    Ok(())
}

/// Builds a new project. Returns the CPU time in seconds, and the size and the resident memory in
/// MiB.
fn measure(dependencies: &str, code: &str) -> Result<(f64, f64, f64)> {
    let directory = build::temporary_directory()?;
    let project = directory.path();
    fs::create_dir(project.join("src"))?;
    fs::write(project.join("src/main.rs"), code)?;
    fs::write(
        project.join("Cargo.toml"),
        [MANIFEST, dependencies].concat(),
    )?;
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
