//! The scenarios. Each changes only the image, the arguments or the environment of a shipped
//! manifest.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xshell::{Shell, cmd};

use super::app::{App, eventually};
use super::postgres::{Postgres, URL, WRONG_URL};
use super::{epochs, load};
use crate::clock;
use crate::http::Client;

type Scenario = fn(&Shell) -> Result<()>;

pub(super) const SCENARIOS: &[(&str, Scenario)] = &[
    ("rolling-update", |sh| with_control(sh, rolling_update)),
    ("restart-in-place", |sh| with_control(sh, restart_in_place)),
    ("wrong-password", wrong_password),
    ("database-outage", database_outage),
    ("hung-worker", hung_worker),
    ("leader", leader),
    ("prometheus", prometheus),
];

const NODE: &str = "kubernetes.yaml";
const CLUSTER: &str = "kubernetes.cluster.yaml";
/// The cluster's records are in Leases, as shipped, or in the database that fails.
const STORES: [&[(&str, &str)]; 2] = [
    &[],
    &[("--store=kubernetes:node", "--store=$(DATABASE_URL)")],
];

/// `disrupt` loses no request, but loses some without the drain delay.
fn with_control(sh: &Shell, disrupt: fn(&App<'_>) -> Result<()>) -> Result<()> {
    let measure = |edits| {
        let app = App::deploy(sh, NODE, edits)?;
        load::during(app.service()?, || disrupt(&app))
    };
    measure(&[])?.expect_no_loss()?;
    measure(&[("--drain-delay=5s", "--drain-delay=0s")])?.expect_loss()
}

fn rolling_update(app: &App<'_>) -> Result<()> {
    for version in 1..=3 {
        app.kubectl(&format!("set env deployment/node VERSION={version}"))?;
        app.settle()?;
    }
    Ok(())
}

/// Kubernetes learns of this shutdown only from the readiness probe.
fn restart_in_place(app: &App<'_>) -> Result<()> {
    for pod in app.pods()? {
        app.signal(&pod, "SIGTERM")?;
        let code = app.await_restart(&pod)?;
        ensure!(code == "0", "{pod} exited with code {code}");
        app.settle()?;
    }
    Ok(())
}

/// The rollout stalls and the old pods keep serving, although the failing check has a budget.
fn wrong_password(sh: &Shell) -> Result<()> {
    for store in STORES {
        let _database = Postgres::new(sh)?;
        let app = App::deploy(sh, CLUSTER, store)?;
        let old = app.pods()?;

        let requests = load::during(app.service()?, || {
            app.kubectl(&format!("set env deployment/node DATABASE_URL={WRONG_URL}"))?;
            let seen = watch_endpoints(&app)?;
            ensure!(seen.iter().all(|pods| *pods == old), "endpoints: {seen:?}");
            let log = app.kubectl("logs -l app=node --tail -1")?;
            ensure!(log.contains("password"), "no pod logs the cause");
            app.kubectl("rollout undo deployment/node")?;
            app.settle()
        })?;

        ensure!(app.pods()? == old, "an old pod was replaced");
        requests.expect_no_loss()?;
    }
    Ok(())
}

/// The Service keeps its endpoints. In the control, a critical check without a budget, it loses
/// them.
fn database_outage(sh: &Shell) -> Result<()> {
    let measure = |manifest, edits: &[(&str, &str)], expected: fn(&[usize]) -> bool| {
        let database = Postgres::new(sh)?;
        let app = App::deploy(sh, manifest, edits)?;
        load::during(app.service()?, || {
            database.crash()?;
            let counts: Vec<_> = watch_endpoints(&app)?.iter().map(Vec::len).collect();
            println!("endpoints during the outage: {counts:?}");
            ensure!(expected(&counts), "unexpected endpoints");
            expect_database_check(&app, false)?;

            database.start()?;
            eventually(|| expect_database_check(&app, true))?;
            app.settle()
        })
    };

    // The first pod that notices is within the budget, and may be unready until the second one
    // does.
    let are_kept = |counts: &[usize]| counts.iter().all(|&n| n >= 2) && counts.ends_with(&[3]);
    for store in STORES {
        measure(CLUSTER, store, are_kept)?.expect_no_loss()?;
    }

    let check = format!("--check=postgres={URL}:critical");
    measure(NODE, &[("--own-thread", &check)], |counts| {
        counts.ends_with(&[0])
    })?
    .expect_loss()
}

/// The successive endpoints of the Service in the next 45 s, which outlast the thresholds of checks
/// and probes.
fn watch_endpoints(app: &App<'_>) -> Result<Vec<Vec<String>>> {
    let (start, mut seen) = (clock::now(), Vec::new());
    while start.elapsed() < Duration::from_secs(45) {
        seen.push(app.endpoints()?);
        sleep(Duration::from_millis(500));
    }
    seen.dedup();
    Ok(seen)
}

fn expect_database_check(app: &App<'_>, passes: bool) -> Result<()> {
    for ip in app.list("pods", ".status.podIP")? {
        let result = Client::new(SocketAddr::new(ip.parse()?, 8080)).get("/health/checks/postgres");
        ensure!(result.is_ok() == passes, "the check of {ip}: {result:?}");
    }
    Ok(())
}

/// The pod restarts, and `kubectl describe pod` names the worker.
fn hung_worker(sh: &Shell) -> Result<()> {
    let app = App::deploy(sh, NODE, &[])?;
    let old = app.pods()?;

    let patch = r#"[{"op":"add","path":"/spec/template/spec/containers/0/args/-","value":"--job-time=1h"}]"#;
    app.kubectl(&format!("patch deployment/node --type json -p {patch}"))?;
    let pod = eventually(|| {
        app.pods()?
            .into_iter()
            .find(|pod| !old.contains(pod))
            .context("no new pod")
    })?;

    let code = app.await_restart(&pod)?;
    ensure!(code == "70", "{pod} exited with code {code}");
    let description = app.kubectl(&format!("describe pod {pod}"))?;
    let line = description.lines().find(|line| line.contains("ingest"));
    println!("{}", line.context("the worker is not named")?.trim());
    Ok(())
}

/// After each fault another process leads, `kubectl get lease` names its pod, and epochs only grow.
fn leader(sh: &Shell) -> Result<()> {
    let _database = Postgres::new(sh)?;
    let app = App::deploy(sh, CLUSTER, &[])?;

    let mut logs = BTreeMap::new();
    let mut await_leader = |after: u64| {
        eventually(|| {
            logs.extend(app.open_logs()?);
            let (epoch, log) = epochs::latest(&logs)?;
            let pod = app.get("lease/health.node.leader", ".spec.holderIdentity")?;
            ensure!(epoch > after, "no leader after epoch {after}");
            ensure!(
                log.contains(&format!("_{pod}_")),
                "the Lease names `{pod}`; see {log}"
            );
            Ok((epoch, pod))
        })
    };

    let faults = ["deleted", "killed", "killed and deleted"];
    for fault in faults.repeat(2) {
        let (epoch, pod) = await_leader(0)?;
        let start = clock::now();
        if fault.contains("killed") {
            app.signal(&pod, "SIGKILL")?;
        }
        if fault.contains("deleted") {
            app.kubectl(&format!("delete pod {pod} --wait=false"))?;
        }

        let (epoch, next) = await_leader(epoch)?;
        let time = clock::display(start.elapsed());
        println!("{pod} {fault}: {next} leads after {time}, in epoch {epoch}");
        app.settle()?;
    }

    await_leader(0)?;
    println!("{}", app.kubectl("get lease health.node.leader")?);
    Ok(())
}

/// With the shipped configuration and permissions, Prometheus scrapes the pods of another
/// namespace.
fn prometheus(sh: &Shell) -> Result<()> {
    let app = App::deploy(sh, NODE, &[])?;

    let program = cmd!(sh, "which prometheus").read()?;
    let config = "docs/operations/prometheus.kubernetes.yml";
    // conda-forge's Prometheus is older than `keep_firing_for`. CI tests the complete rules with
    // Debian's.
    let directory = sh.create_temp_dir()?;
    let rules = directory.path().join("alerts.yml");
    let older = cmd!(sh, "grep -v keep_firing_for: docs/operations/alerts.yml").read()?;
    sh.write_file(&rules, older)?;
    let image = cmd!(
        sh,
        "xtask/kube.sh image prometheus {program} {config} {rules}"
    );
    image.read()?;

    cmd!(sh, "kubectl create namespace monitoring").read()?;
    cmd!(sh, "kubectl apply -f docs/operations/prometheus.rbac.yaml").read()?;
    let account = r#"{"spec": {"serviceAccountName": "prometheus"}}"#;
    cmd!(sh, "kubectl -n monitoring run prometheus --image test.invalid/prometheus:1 --overrides {account}")
        .args(["--", "--config.file=/prometheus.kubernetes.yml"])
        .read()?;

    let query = "/api/v1/namespaces/monitoring/pods/prometheus:9090/proxy/api/v1/query?query=health_node_info";
    for pod in app.pods()? {
        eventually(|| {
            let series = cmd!(sh, "kubectl get --raw {query}")
                .ignore_stderr()
                .read()?;
            ensure!(
                series.contains(&format!(r#""pod":"{pod}""#)) && series.contains(r#""app":"node""#),
                "{pod} is not in {series}"
            );
            Ok(())
        })?;
    }

    let log = cmd!(sh, "kubectl -n monitoring logs prometheus").read()?;
    ensure!(!log.contains("level=error"), "{log}");
    Ok(())
}
