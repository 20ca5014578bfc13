//! Runs the recipe for `lapin` through a proxy that connects slowly, and then falls silent.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, Builder};
use std::time::Duration;

use anyhow::{Context, Result};
use xshell::{Shell, cmd};

use super::{await_output, await_port, await_status, free_port, stop};
use crate::example::Example;

/// Longer than a lookup whose first DNS server does not respond.
const CONNECT_DELAY: Duration = Duration::from_millis(5_500);

/// The program reports the progress of its consumer and its check.
pub(super) const CHANGES: [(&str, &str); 3] = [
    ("let runtime", r#"println!("connecting"); let runtime"#),
    ("*kept =", r#"println!("check passed"); *kept ="#),
    (
        "Ok((session, jobs))\n",
        r#"println!("consuming"); Ok((session, jobs))"#,
    ),
];

pub(super) fn run(sh: &Shell, binary: &Path) -> Result<()> {
    let folder = sh.create_temp_dir()?;
    let port = free_port()?;
    let _servers = start_broker(sh, folder.path(), port)?;
    let is_silent = Arc::new(AtomicBool::new(false));
    let proxy = start_proxy(port, Arc::clone(&is_silent))?;
    let url = format!("amqp://guest:guest@127.0.0.1:{proxy}/%2f");
    let start_program = || Example::start(sh, sh.cmd(binary).env("AMQP_URL", &url));

    let connected = start_program()?;
    await_output(&connected, "consuming")?;
    await_output(&connected, "check passed")?;
    await_status(sh, &connected, "healthy")?;

    is_silent.store(true, Ordering::Relaxed);
    stop(sh, connected).context("with a silent connection")?;

    let connecting = start_program()?;
    await_output(&connecting, "connecting")?;
    stop(sh, connecting).context("while connecting to a silent broker")
}

/// Starts the broker, and a dedicated Erlang port mapper, which would otherwise outlive it.
fn start_broker(sh: &Shell, folder: &Path, port: u16) -> Result<[Example; 2]> {
    let mapper_port = free_port()?;
    let epmd = cmd!(sh, "epmd -address 127.0.0.1 -port").arg(mapper_port.to_string());
    let mapper = Example::start(sh, epmd)?;
    await_port(mapper_port)?;

    let settings = format!(
        "listeners.tcp.1 = 127.0.0.1:{port}\ndistribution.listener.interface = 127.0.0.1\n"
    );
    sh.write_file(folder.join("rabbitmq.conf"), settings)?;
    // Debian's script on the `PATH` changes to the user and the folders of the system's broker.
    let command = cmd!(sh, "/usr/lib/rabbitmq/bin/rabbitmq-server")
        // Makes the script `exec` the broker, so that killing the child process ends it.
        .env("RUNNING_UNDER_SYSTEMD", "true")
        .env("HOME", folder)
        .env("ERL_EPMD_PORT", mapper_port.to_string())
        .env("RABBITMQ_NODENAME", "recipe@localhost")
        .env("RABBITMQ_DIST_PORT", free_port()?.to_string())
        .env("RABBITMQ_CONFIG_FILE", folder.join("rabbitmq.conf"))
        .env("RABBITMQ_ENABLED_PLUGINS_FILE", folder.join("plugins"))
        .env("RABBITMQ_MNESIA_BASE", folder)
        .env("RABBITMQ_LOG_BASE", folder);
    let broker = Example::start(sh, command)?;
    await_port(port)?;
    Ok([broker, mapper])
}

/// Returns the proxy's port. The proxy runs until this process exits.
fn start_proxy(broker: u16, is_silent: Arc<AtomicBool>) -> Result<u16> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let port = listener.local_addr()?.port();
    Builder::new().spawn(move || {
        for client in listener.incoming().flatten() {
            let is_silent = Arc::clone(&is_silent);
            let _ = Builder::new().spawn(move || relay(&client, broker, &is_silent));
        }
    })?;
    Ok(port)
}

fn relay(client: &TcpStream, broker: u16, is_silent: &AtomicBool) -> io::Result<()> {
    thread::sleep(CONNECT_DELAY);
    let broker = &TcpStream::connect(("127.0.0.1", broker))?;
    thread::scope(|scope| {
        scope.spawn(|| forward(broker, client, is_silent));
        let _ = forward(client, broker, is_silent);
        broker.shutdown(Shutdown::Both)
    })
}

fn forward(mut from: &TcpStream, mut to: &TcpStream, is_silent: &AtomicBool) -> io::Result<()> {
    let mut buffer = [0; 4096];
    while let length @ 1.. = from.read(&mut buffer)? {
        if !is_silent.load(Ordering::Relaxed) {
            to.write_all(buffer.split_at(length).0)?;
        }
    }
    Ok(())
}
