//! Builds the guide's program for Rocket, and stops it with SIGTERM under load.

use std::net::SocketAddr;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use xshell::Shell;

use crate::clock::retry;
use crate::example::{Example, await_ok, expect_ok};
use crate::guides::Projects;
use crate::http::{Client, Requests};

const GUIDE: &str = "docs/frameworks.md";
/// The number of clients with a keep-alive connection.
const CLIENTS: usize = 16;
/// The pause between two requests of a client.
const PAUSE: Duration = Duration::from_millis(5);
/// The time limit for each wait.
const TIMEOUT: Duration = Duration::from_mins(1);

pub(super) fn run(sh: &Shell) -> Result<()> {
    let binaries = Projects::new(sh)?.build(sh, &[GUIDE])?;
    let [binary] = binaries.as_slice() else {
        bail!("expected one program in {GUIDE}");
    };
    let command = sh
        .cmd(&binary.path)
        .env("ROCKET_PORT", "0")
        .env("HEALTH_ADDRESS", "127.0.0.1:0")
        // The default of a release build, which the program must override.
        .env("ROCKET_LOG_LEVEL", "critical");
    let program = Example::start(sh, command)?;
    let service = retry(TIMEOUT, || program.address("launched from"))?;
    let probes = retry(TIMEOUT, || program.address("listening on"))?;
    await_ok(&probes, "/readyz", TIMEOUT)?;

    let address = service.parse()?;
    let clients = (0..CLIENTS).map(|_| connect(address));
    let clients = clients.collect::<Result<Vec<_>>>()?;
    thread::scope(|scope| {
        // It outlasts the drain delay of 5 s, plus Rocket's default `grace` and `mercy` of 2 s and
        // 3 s.
        let mut client = Client::new(address).read_timeout(TIMEOUT);
        let slow = move || vec![client.get("/slow").context("GET /slow")];
        let mut threads = vec![scope.spawn(slow)];
        for client in clients {
            threads.push(scope.spawn(|| request_until_closed(client)));
        }
        thread::sleep(Duration::from_secs(1));
        let stopped = stop(sh, program, &service, &probes);

        let mut results = Vec::new();
        for thread in threads {
            results.extend(thread.join().ok().context("a client panicked")?);
        }
        // A failure of `stop` comes first, because it loses requests too.
        stopped.and(Requests(results).expect_no_loss())
    })
}

/// Returns a client with an open keep-alive connection.
fn connect(address: SocketAddr) -> Result<Client> {
    let mut client = Client::new(address);
    client.get("/")?;
    ensure!(client.is_connected(), "keep-alive is off before SIGTERM");
    Ok(client)
}

/// Sends requests until the connection ends. A load balancer would send the next connection to
/// another node.
fn request_until_closed(mut client: Client) -> Vec<Result<()>> {
    let mut results = Vec::new();
    while client.is_connected() {
        thread::sleep(PAUSE);
        results.push(client.get("/").context("GET /"));
    }
    results
}

/// Sends SIGTERM and follows the shutdown. After a failure, dropping `program` kills it, which ends
/// the clients.
fn stop(sh: &Shell, mut program: Example, service: &str, probes: &str) -> Result<()> {
    program.terminate(sh)?;
    retry(TIMEOUT, || expect_unready(probes))?;
    expect_ok(service, "/").context("during the drain delay")?;
    program.await_success(TIMEOUT)?;
    let is_logged = program.stdout()?.contains("shutting down: ");
    ensure!(is_logged, "no line `shutting down` on its standard output");
    Ok(())
}

fn expect_unready(probes: &str) -> Result<()> {
    match Client::new(probes.parse()?).get("/readyz") {
        Ok(()) => bail!("GET /readyz: still 200 after SIGTERM"),
        Err(error) if error.to_string().starts_with("status 503") => {
            println!("GET /readyz: 503");
            Ok(())
        }
        Err(error) => Err(error.context("GET /readyz")),
    }
}
