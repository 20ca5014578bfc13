//! The instructions of events and large bodies through `serve`, compared with plain axum.

use std::net::SocketAddr;
use std::process::Command;

use anyhow::Result;

use crate::budgets::{EVENT, TRANSFER};
use crate::table::Table;
use crate::{build, callgrind};

const MEGABYTES: u32 = 100;

type Client = fn(SocketAddr, u32) -> Result<()>;

pub(crate) fn run(table: &Table) -> Result<()> {
    let application = build::program_with("application", "shutdown")?;
    for (figure, name, units, send) in [
        (EVENT, "an event", callgrind::REQUESTS, events as Client),
        (TRANSFER, "a megabyte up", MEGABYTES, upload),
        (TRANSFER, "a megabyte down", MEGABYTES, download),
    ] {
        let mut arguments = vec!["--routes=0", "--streams"];
        let base = callgrind::count(&application, &arguments, units, send)?;
        arguments.push("--with-health");
        let ours = callgrind::count(&application, &arguments, units, send)?;
        table.add(
            figure,
            ours / base,
            &format!("{name}; {ours:.0} ÷ {base:.0}"),
        );
    }
    Ok(())
}

fn events(address: SocketAddr, count: u32) -> Result<()> {
    build::run(curl().arg(format!("http://{address}/events/{count}"))).map(drop)
}

fn download(address: SocketAddr, megabytes: u32) -> Result<()> {
    build::run(curl().arg(format!("http://{address}/file/{megabytes}"))).map(drop)
}

/// Sends chunks. Otherwise the number of frames, which dominates the cost, would vary by a quarter
/// with the timing of the reads.
fn upload(address: SocketAddr, megabytes: u32) -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    file.as_file().set_len(u64::from(megabytes) * 1_000_000)?;
    let url = format!("http://{address}/file/0");
    let mut curl = curl();
    curl.args(["--header", "transfer-encoding: chunked", "--upload-file"]);
    build::run(curl.arg(file.path()).arg(url)).map(drop)
}

fn curl() -> Command {
    let mut curl = Command::new("curl");
    curl.args([
        "--silent",
        "--show-error",
        "--fail",
        "--output",
        "/dev/null",
    ]);
    curl
}
