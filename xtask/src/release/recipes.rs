//! Builds the recipes that CI does not build, and runs two of them against real brokers.

mod mqtt;
mod rabbitmq;

use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xshell::{Shell, cmd};

use crate::clock::retry;
use crate::debian;
use crate::example::Example;
use crate::guides::Projects;

/// They need dependencies that the workspace lacks.
const RECIPES: [&str; 7] = [
    "docs/recipes/kafka-consumer.md",
    "docs/recipes/kafka.md",
    "docs/recipes/kube.md",
    "docs/recipes/mongodb.md",
    "docs/recipes/mqtt.md",
    "docs/recipes/rabbitmq.md",
    "docs/recipes/s3.md",
];
/// The time limit for each wait.
const TIMEOUT: Duration = Duration::from_mins(1);

/// How both tested programs differ from their recipes: they use a free port, and a stop that waits
/// for a connect timeout exceeds the deadline.
const CHANGES: [(&str, &str); 3] = [
    ("127.0.0.1:8081", "127.0.0.1:0"),
    (
        "server.serve()?.detach();",
        r#"let server = server.serve()?;
            println!("listening on http://{}", server.local_addr());
            server.detach();"#,
    ),
    (
        "Shutdown::new(&health)",
        "Shutdown::builder(&health).drain_delay(Duration::ZERO)
            .deadline(Duration::from_secs(10)).install()",
    ),
];

pub(super) fn run(sh: &Shell) -> Result<()> {
    debian::ensure(sh, debian::RECIPES)?;
    let projects = Projects::new(sh)?;
    let binaries = projects.build(sh, &RECIPES)?;
    let adapt = |client: &str, changes: &[(&str, &str)]| {
        let binary = binaries.iter().find(|binary| binary.code.contains(client));
        let binary = binary.with_context(|| format!("no recipe uses `{client}`"))?;
        projects.rebuild(sh, binary, &[&CHANGES, changes].concat())?;
        anyhow::Ok(&binary.path)
    };

    mqtt::run(sh, adapt("rumqttc", &mqtt::CHANGES)?).context("the MQTT recipe")?;
    rabbitmq::run(sh, adapt("lapin", &rabbitmq::CHANGES)?).context("the RabbitMQ recipe")
}

fn free_port() -> Result<u16> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?.port())
}

fn await_port(port: u16) -> Result<()> {
    let connected = retry(TIMEOUT, || Ok(TcpStream::connect(("127.0.0.1", port))?));
    connected.map(drop).context("the server does not listen")
}

fn await_output(process: &Example, text: &str) -> Result<()> {
    retry(TIMEOUT, || {
        ensure!(process.stdout()?.contains(text), "no output `{text}`");
        Ok(())
    })
}

fn await_status(sh: &Shell, program: &Example, status: &str) -> Result<()> {
    retry(TIMEOUT, || {
        let address = program.address("listening on")?;
        let report = cmd!(sh, "curl -sS -m 5 --noproxy '*' http://{address}/health").read()?;
        let actual = report.split(r#""status":""#).nth(1).unwrap_or_default();
        ensure!(actual.starts_with(status), "not {status}: {report}");
        Ok(())
    })
}

fn stop(sh: &Shell, mut program: Example) -> Result<()> {
    program.terminate(sh)?;
    program.await_success(TIMEOUT)
}
