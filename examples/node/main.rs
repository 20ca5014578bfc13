//! A node with health checks over HTTP, for trying out every state.
//!
//! For your own service, start from `axum_service` or `health_server`.

mod check_flag;
mod checks;
mod flags;
mod logging;
mod remote;
mod replica;
mod worker;

use std::error::Error;
use std::process::ExitCode;

use health_core::Health;
use health_examples::{USAGE, fail, parse_flags, print};
use health_http::server::{Address, BindError, ServerHandle};
use health_http::{HealthServer, HealthServiceBuilder};
use health_lag::LagMonitor;
use health_shutdown::{Phase, ShutdownReport, Step};
#[cfg(feature = "grpc")]
use tonic::transport::server::TcpIncoming;

use flags::{Flags, Log};

#[tokio::main(worker_threads = 2)]
async fn main() -> ExitCode {
    let flags: Flags = parse_flags();
    logging::install(flags.log);
    match run(&flags).await {
        Ok(report) => {
            // Comes first, so that the watchdog covers the write below, which may block.
            let code = report.exit_process();
            if flags.log == Log::Json && report.exit_code() != 0 {
                tracing::error!("{report}");
            }
            code
        }
        Err(error) if is_usage(&*error) => fail(USAGE, &error),
        Err(error) => fail(1, &error),
    }
}

/// Whether the value of a flag is wrong.
fn is_usage(error: &(dyn Error + 'static)) -> bool {
    error.is::<health_core::Error>()
        || error.is::<remote::InvalidRemote>()
        || matches!(error.downcast_ref(), Some(BindError::Invalid { .. }))
        || matches!(
            error.downcast_ref(),
            Some(health_shutdown::Error::NoTime { .. })
        )
}

async fn run(flags: &Flags) -> Result<ShutdownReport, Box<dyn Error>> {
    let mut health = Health::builder().version(&flags.version_tag);
    if let Some(id) = &flags.node_id {
        health = health.node_id(id);
    }
    if let Some(path) = &flags.maintenance_file {
        health = health.maintenance_file(path);
    }
    let health = health.build();
    let shutdown = flags
        .shutdown
        .shutdown(&health)
        .print_report(flags.log == Log::Text)
        .install()?;
    for check in checks::all(flags)? {
        health.register(check)?;
    }
    monitor_lag(flags, &health)?;

    #[cfg(feature = "grpc")]
    if let Some(address) = flags.grpc {
        let incoming = TcpIncoming::bind(address)
            .map_err(|error| format!("cannot listen on {address}: {error}"))?
            .with_nodelay(Some(true));
        let server = health_http::tonic::serve(incoming, &health, |mut server| {
            Ok(server.add_service(health_grpc::HealthService::new(&health)))
        });
        shutdown.spawn_server("grpc", server)?;
    }
    let server = bind(flags, &health)?.serve()?;
    worker::start(&health)?;
    if let Some(time) = flags.job_time {
        shutdown.spawn_worker("ingest", worker::JOB_TIMEOUT, |handle| {
            worker::ingest(handle, time)
        })?;
    }
    print(addresses(&server));
    shutdown.add_step(
        Phase::Final,
        Step::new("health-endpoint", |_| server.close()),
    )?;
    Ok(shutdown.run().await)
}

/// Monitors the databases of `--check` and the simulated replica, if there are any.
fn monitor_lag(flags: &Flags, health: &Health) -> Result<(), Box<dyn Error>> {
    let has_servers = !flags.check.is_empty();
    let is_simulated = flags.apply_time.is_some() || !(has_servers || flags.without_own_checks);
    if is_simulated || (has_servers && cfg!(feature = "databases")) {
        let lag = LagMonitor::new(health)?;
        if is_simulated {
            replica::start(health, &lag, flags.apply_time.unwrap_or_default())?;
        }
        #[cfg(feature = "databases")]
        for flag in &flags.check {
            remote::poll_lag(&lag, flag, flags.replicas)?;
        }
    }
    Ok(())
}

/// The lines with the address of the probes and the URL of the page.
fn addresses(server: &ServerHandle) -> String {
    match server.local_addr() {
        Address::Tcp(address) => {
            format!("listening on http://{address}\npage: http://{address}/health/ui\n")
        }
        other => format!("listening on {other}\npage: /health/ui on {other}\n"),
    }
}

fn bind(flags: &Flags, health: &Health) -> Result<HealthServer, BindError> {
    let tokens = flags.token_file.clone();
    let mut server = HealthServer::builder(health);
    for token in tokens {
        server = server.service(|service| {
            if flags.status_only {
                service.details_with_token(token)
            } else {
                service.require_token(token)
            }
        });
    }
    if flags.status_only {
        server = server.service(HealthServiceBuilder::status_only);
    }
    if flags.own_thread {
        server = server.own_thread();
    }
    server.bind(&flags.listen)
}
