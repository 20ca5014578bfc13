//! How soon a change of the configuration reaches 100 members, and what it and the audit log cost a
//! quiet cluster.

use std::net::SocketAddr;
use std::thread::{scope, sleep};

use anyhow::{Result, anyhow, ensure};
use serde_json::{Value, json};

use crate::budgets::{CONFIG_CHANGE, CONFIG_TRAFFIC};
use crate::clock::{now, wait_for};
use crate::cluster::{Cluster, Databases};
use crate::meter::Meter;
use crate::server::free_address;
use crate::statistics::{median, percentile};
use crate::table::Table;
use crate::{build, client, postgres};

const MEMBERS: u16 = 100;
/// The operator's token, and the key of the audit log.
const SECRET: &str = "a-secret-that-only-this-benchmark-uses";

pub(crate) fn run(table: &Table) -> Result<()> {
    let program = build::members()?.cluster_node;
    let (meter, databases) = (Meter::new()?, Databases::start()?);
    let store = postgres::url(meter.proxy(databases.server.address)?);
    let mut cluster = Cluster::new(&program);
    let directory = build::temporary_directory()?;
    let file_flag = |flag: &str, content: &str| -> Result<String> {
        let path = directory.path().join(flag);
        std::fs::write(&path, content)?;
        Ok(format!("--{flag}={}", path.display()))
    };
    let key = file_flag("audit-key-file", SECRET)?;
    let operators = file_flag("operators", &format!("ada admin {SECRET}"))?;
    for id in 1..MEMBERS {
        cluster.start_member_with(&id.to_string(), &store, &[&key])?;
    }
    // The last member does not lead, so a change takes the longest path.
    let admin = free_address()?;
    cluster.start_member_with(
        "last",
        &store,
        &[&key, &operators, &format!("--admin={admin}")],
    )?;
    cluster.wait_for_agreement(0)?;

    let quiet_traffic = || {
        sleep(cluster.interval * 10);
        meter.rate(cluster.interval * 20) / f64::from(MEMBERS)
    };
    let before = quiet_traffic();
    let changes = (1..=5)
        .map(|version| change(&cluster, admin, version))
        .collect::<Result<Vec<_>>>()?;
    table.add(
        CONFIG_CHANGE,
        percentile(&changes, 100),
        &format!("median {:.1}", median(&changes)),
    );
    // Each command adds two entries.
    for _ in 0..500 {
        set(admin, "malformed", 409)?;
    }
    let after = quiet_traffic();
    let details = format!("from {before:.0} to {after:.0} B/s per member");
    table.add(CONFIG_TRAFFIC, (after / before - 1.0) * 100.0, &details);
    Ok(())
}

/// Sets a document of 64 KiB. Returns the intervals until every member has applied it.
fn change(cluster: &Cluster, admin: SocketAddr, version: u64) -> Result<f64> {
    let document = json!({"max_queue": version, "padding": "x".repeat(65_508)}).to_string();
    sleep(cluster.interval * 2);
    let begin = now();
    scope(|scope| {
        // The command returns later, when the heartbeats have confirmed the change.
        let command = scope.spawn(|| set(admin, &document, 200));
        let applied = cluster.members.iter().try_for_each(|member| {
            wait_for("the new version", || {
                let response = client::get(member.address, "/health/checks/config:limits").ok()?;
                let check: Value = serde_json::from_slice(&response.body).ok()?;
                (*check.pointer("/details/version")? == version).then_some(())
            })
        });
        let intervals = begin.elapsed().div_duration_f64(cluster.interval);
        command
            .join()
            .map_err(|_| anyhow!("the command panicked"))??;
        applied.map(|()| intervals)
    })
}

fn set(admin: SocketAddr, document: &str, status: u16) -> Result<()> {
    let response = client::command(
        admin,
        SECRET,
        "config-set",
        &json!({"name": "limits", "document": document}),
    )?;
    ensure!(
        response.status == status,
        "{}",
        String::from_utf8_lossy(&response.body)
    );
    Ok(())
}
