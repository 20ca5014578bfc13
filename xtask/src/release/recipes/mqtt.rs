//! Runs the MQTT recipe through a deployment and a reconnect, each while its storage is down, and
//! with a broker that refuses its subscription.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use xshell::{Shell, cmd};

use super::{TIMEOUT, await_output, await_status, free_port, stop};
use crate::clock::retry;
use crate::example::Example;

/// The number of messages that arrive during the outage.
const BACKLOG: usize = 3_000;

/// The storage is down while the file named by `OUTAGE` exists.
pub(super) const CHANGES: [(&str, &str); 2] = [
    ("1883", r#"std::env::var("PORT")?.parse()?"#),
    (
        "sleep(Duration::from_millis(50)).await;",
        r#"if std::fs::exists(std::env::var("OUTAGE")?)? { return Err("refused".into()); }"#,
    ),
];

pub(super) fn run(sh: &Shell, binary: &Path) -> Result<()> {
    let folder = sh.create_temp_dir()?;
    let outage = folder.path().join("outage");
    let port = free_port()?.to_string();
    let start_program = || {
        let command = sh.cmd(binary).env("PORT", &port).env("OUTAGE", &outage);
        Example::start(sh, command)
    };
    let publish = |qos: &str, lines: &str| {
        let command = cmd!(sh, "mosquitto_pub -h 127.0.0.1 -p {port} -q {qos} -l");
        command.args(["-t", "sensors/a"]).stdin(lines).run()
    };

    let broker = start_broker(sh, folder.path(), &port, "")?;
    sh.write_file(&outage, "")?;
    let old = start_program()?;
    await_output(&broker, "Sending SUBACK")?;
    let sent: Vec<_> = (0..BACKLOG).map(|number| number.to_string()).collect();
    publish("1", &sent.join("\n"))?;
    await_status(sh, &old, "degraded")?;
    await_ping(&broker).context("the backlog stalls the connection")?;
    stop(sh, old)?;

    sh.remove_path(&outage)?;
    let new = start_program()?;
    await_output(&new, &format!("stored {}\n", BACKLOG - 1))?;
    let output = new.stdout()?;
    let lines = output.lines();
    let stored = lines.filter_map(|line| line.strip_prefix("stored "));
    ensure!(stored.eq(&sent), "lost or reordered messages:\n{output}");
    await_status(sh, &new, "healthy")?;

    // The broker does not send this message again after the reconnect.
    sh.write_file(&outage, "")?;
    publish("0", "once\n")?;
    await_status(sh, &new, "degraded")?;
    drop(broker);
    let broker = start_broker(sh, folder.path(), &port, "")?;
    await_output(&broker, "Sending SUBACK")?;
    sh.remove_path(&outage)?;
    await_status(sh, &new, "healthy").context("after a reconnect")?;
    await_output(&new, "stored once")?;
    stop(sh, new)?;

    drop(broker);
    let _broker = start_refusing_broker(sh, folder.path(), &port)?;
    let refused = start_program()?;
    await_output(&refused, "the broker refused the subscription")?;
    await_status(sh, &refused, "degraded")?;
    stop(sh, refused)
}

/// Starts a Mosquitto that accepts connections, but no subscriptions.
fn start_refusing_broker(sh: &Shell, folder: &Path, port: &str) -> Result<Example> {
    let rules = folder.join("rules.json");
    sh.write_file(&rules, r#"{"defaultACLAccess":{"subscribe":false}}"#)?;
    let plugin = format!(
        "plugin mosquitto_dynamic_security.so\nplugin_opt_config_file {}\n",
        rules.display()
    );
    start_broker(sh, folder, port, &plugin)
}

/// Starts a Mosquitto that sends its whole backlog at once, and logs each packet.
fn start_broker(sh: &Shell, folder: &Path, port: &str, more: &str) -> Result<Example> {
    let config = folder.join("mosquitto.conf");
    let settings = format!(
        "listener {port} 127.0.0.1\nallow_anonymous true\nset_tcp_nodelay true\n\
         max_queued_messages 0\nmax_inflight_messages 0\n{more}"
    );
    sh.write_file(&config, settings)?;

    // Its log is unbuffered only on the standard error.
    let script = r#"exec mosquitto -v -c "$0" 2>&1"#;
    let broker = Example::start(sh, cmd!(sh, "sh -c {script} {config}"))?;
    await_output(&broker, " running")?;
    Ok(broker)
}

/// Waits for a ping after the whole backlog, on the program's first connection.
fn await_ping(broker: &Example) -> Result<()> {
    retry(TIMEOUT, || {
        let log = broker.stdout()?;
        let mut parts = log.split("Sending PUBLISH to ingest-1");
        let after_backlog = parts.nth(BACKLOG).context("the backlog is not sent")?;
        ensure!(after_backlog.contains("PINGREQ from ingest-1"), "no ping");
        Ok(())
    })
}
