//! A service for tests, with the saved state and the task of the guides. It prints its address, its
//! log and its report.
#![allow(clippy::disallowed_methods, reason = "a thread reads stdin")]
#![allow(clippy::print_stdout, reason = "the tests read the output")]

use std::error::Error;
use std::future::pending;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::get;
use clap::Parser;
use health_cluster::Cluster;
use health_core::{CheckExt, Health, Probe, Registration, check_fn};
use health_http::HealthService;
use health_postgres::PostgresStore;
use health_shutdown::{CriticalPolicy, Phase, Shutdown, Step};
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::time::sleep;

mod state {
    include!(concat!(env!("OUT_DIR"), "/persist.rs"));
}

#[expect(clippy::unused_async, reason = "axum requires an async handler")]
mod mail {
    include!(concat!(env!("OUT_DIR"), "/sign_up.rs"));

    async fn send_mail(address: String) {
        if address == "hangs" {
            std::future::pending::<()>().await;
        }
        tokio::time::sleep(std::time::Duration::from_millis(300)).await;
        println!("sent a mail to {address}");
    }
}

/// The `memory` and `db` checks fail while the working directory has a file of their name.
#[derive(Parser)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
struct Flags {
    /// The deadline of the shutdown
    #[arg(long, default_value = "25s", value_parser = health_examples::duration)]
    deadline: Duration,
    /// The drain delay
    #[arg(long, value_parser = health_examples::duration)]
    drain_delay: Option<Duration>,
    /// Add a step to `Announce`
    #[arg(long)]
    deregister: bool,
    /// Let liveness fail during the shutdown
    #[arg(long)]
    live_fails: bool,
    /// Run a startup task before the load
    #[arg(long, value_parser = ["fails", "hangs"])]
    migration: Option<String>,
    /// Limit the critical policy to this check
    #[arg(long)]
    only: Option<String>,
    /// Exclude this check from the critical policy
    #[arg(long)]
    except: Option<String>,
    /// Register a check of this name in a startup task
    #[arg(long)]
    late_check: Option<String>,
    /// Join a cluster in this PostgreSQL database
    #[arg(long)]
    store: Option<String>,
    /// Read stdin in this way
    #[arg(long, value_parser = ["tokio", "thread"])]
    stdin: Option<String>,
}

#[tokio::main(worker_threads = 2)]
async fn main() -> Result<ExitCode, Box<dyn Error>> {
    let flags = Flags::parse();
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("{}", listener.local_addr()?);
    tracing_subscriber::fmt().with_ansi(false).init();

    let node_id = std::process::id().to_string();
    let health = Health::builder().node_id(node_id).build();
    health.register(file_check("db"))?;
    health.register(file_check("memory").probes(Probe::Health))?;
    let shutdown = install(&health, &flags)?;
    if let Some(url) = &flags.store {
        let store = PostgresStore::connect(url, "shop")?;
        let cluster = Cluster::builder(&health).interval(Duration::from_millis(500));
        cluster.join(store).await?;
    }

    spawn_startup_tasks(&shutdown, &health, &flags)?;
    let orders = state::persist(&shutdown, "orders".into())?;
    let close = Step::new("pool", |_| async { println!("closed the pool") });
    shutdown.add_step(Phase::CloseResources, close)?;
    if flags.deregister {
        shutdown.add_step(Phase::Announce, Step::new("deregister", |_| async {}))?;
    }
    match flags.stdin.as_deref() {
        Some("tokio") => _ = tokio::spawn(async { tokio::io::stdin().read_u8().await }),
        Some(_) => _ = std::thread::spawn(|| std::io::stdin().lines().count()),
        None => {}
    }

    let order = move |Path(order)| async move { state::add_order(&orders, order).await };
    let node = health.clone();
    let late_sign_up = move |shutdown: State<Shutdown>| async move {
        println!("waiting for the drain");
        node.streams_closed().await;
        sleep(Duration::from_millis(100)).await;
        mail::sign_up(shutdown, "late".to_owned()).await
    };
    let sign_up = |shutdown: State<Shutdown>, Path(address)| mail::sign_up(shutdown, address);
    let mut endpoints = HealthService::builder(&health).details();
    if flags.live_fails {
        endpoints = endpoints.live_fails_while_stopping();
    }
    let app = Router::new()
        .route("/order/{order}", get(order))
        .route("/sign-up/{address}", get(sign_up))
        .route("/late-sign-up", get(late_sign_up))
        .with_state(shutdown.clone());

    let server = health_http::axum::serve(listener, app, endpoints);
    let report = shutdown.serve(server).await;
    Ok(report.exit_process())
}

fn install(health: &Health, flags: &Flags) -> Result<Shutdown, health_shutdown::Error> {
    let mut policy = CriticalPolicy::after(Duration::from_millis(200)).except(&flags.except);
    if let Some(name) = &flags.only {
        policy = policy.only([name]);
    }

    let mut builder = Shutdown::builder(health).deadline(flags.deadline);
    if let Some(delay) = flags.drain_delay {
        builder = builder.drain_delay(delay);
    }
    builder.on_critical_failure(policy).systemd().install()
}

fn spawn_startup_tasks(
    shutdown: &Shutdown,
    health: &Health,
    flags: &Flags,
) -> Result<(), health_shutdown::Error> {
    match flags.migration.as_deref() {
        Some("fails") => shutdown.spawn_startup("migration", async { Err("no table".into()) })?,
        Some(_) => shutdown.spawn_startup("migration", pending::<()>())?,
        None => {}
    }

    if let Some(name) = flags.late_check.clone() {
        let health = health.clone();
        shutdown.spawn_startup("connect", async move {
            sleep(Duration::from_millis(500)).await;
            Ok(health.register(file_check(&name))?)
        })?;
    }
    Ok(())
}

fn file_check(name: &str) -> Registration {
    let path = PathBuf::from(name);
    let check = check_fn(name, move |_| std::future::ready(!path.exists()));
    check.critical().interval(Duration::from_millis(100))
}
