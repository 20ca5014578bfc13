//! Opens a whole store of each format that a release has written. Add a dump for each new format,
//! and never change or remove one: see `docs/compatibility.md`.

use std::future::pending;
use std::time::{Duration, SystemTime};

use health_cluster::{Cluster, Job};
use health_core::Health;
use health_core::extension::{Field, Row};
use health_core::integration::extensions::{extension_command, extension_sections};
use health_sqlite::SqliteStore;
use health_testkit::harness::until;
use serde_json::{Value, json};
use sqlx::ConnectOptions as _;
use sqlx::sqlite::SqliteConnectOptions;
use tempfile::TempDir;

/// Joins the cluster in `dump` as the member called `name`.
async fn join(directory: &TempDir, dump: &'static str, name: &str) -> (Health, Cluster) {
    let file = directory.path().join("cluster.db");
    if !file.exists() {
        let options = SqliteConnectOptions::new().filename(&file);
        let mut connection = options.create_if_missing(true).connect().await.unwrap();
        sqlx::raw_sql(dump).execute(&mut connection).await.unwrap();
    }

    let health = Health::builder().node_id(name).build();
    health.start().unwrap();
    let cluster = Cluster::builder(&health).audit_key("an-audit-key-for-tests-only");
    let store = SqliteStore::open(file, "shop").await.unwrap();
    let cluster = cluster.join(store).await.unwrap();
    (health, cluster)
}

async fn run(health: &Health, command: &str, arguments: Value) -> Value {
    let command = extension_command(health, command).unwrap();
    command.run("ann", arguments).await.unwrap()
}

/// Whether the page has a row for `job` that meets `condition`.
fn shows(health: &Health, job: &str, condition: impl Fn(&Row) -> bool) -> bool {
    let sections = extension_sections(health).into_values().flatten();
    let mut rows = sections
        .filter(|it| it.title == "Jobs")
        .flat_map(|it| it.rows);
    rows.any(|row| row.name == job && condition(&row))
}

#[tokio::test(flavor = "multi_thread")]
async fn format_1_opens_with_its_documents_maintenance_audit_log_and_jobs() {
    const DUMP: &str = include_str!("stored_formats/1.sql");
    const HEAD: &str = "16:ce6bb793a98415431a5ee182e7b36492c79eed91c10035b8df982fdf93c2336b";
    let directory = TempDir::new().unwrap();
    let (health, cluster) = join(&directory, DUMP, "b").await;

    // The active version of the document, and its history.
    let limits = cluster.register_config::<Value>("limits", |_| Ok(()));
    let limits = limits.await.unwrap().borrow().clone();
    let expected = json!({"note": "größer \"als\" 12", "max_queue": 4711});
    assert_eq!(limits, Some(expected));
    let history = run(&health, "config-history", json!({"name": "limits"})).await;
    assert_eq!(history[0]["document"], json!({"max_queue": 12}));
    assert_eq!(history[1]["by"], "the-admin");
    let verdict = json!({"name": "limits", "version": 1});
    assert_eq!(
        run(&health, "config-verdict", verdict).await["verdict"],
        "passed"
    );

    // The lease, and the audit log, which the new leader continues.
    until("the leader", || cluster.is_leader());
    assert!(cluster.epoch() > Some(1_799_145_297_953));
    let audit = run(&health, "audit-verify", json!({"head": HEAD})).await;
    assert_eq!(audit["result"], "intact");
    let entries = run(&health, "audit-show", json!({})).await;
    assert_eq!(entries[11]["what"], "step-down");

    // The rounds of the jobs. No new round ends, so the page shows the stored results.
    for name in ["report", "import"] {
        let job = Job::every(name, Duration::from_hours(24), |_| pending::<()>());
        cluster
            .spawn_job(job.timeout(Duration::from_hours(1)))
            .unwrap();
    }
    let succeeded = SystemTime::UNIX_EPOCH + Duration::from_millis(1_799_145_297_966);
    until("the stored success", || {
        shows(&health, "report", |row| {
            let mut fields = row.fields.iter();
            fields.any(|it| it.name == "last success" && it.field == Field::Time(succeeded))
        })
    });
    until("the stored failure", || {
        shows(&health, "import", |row| {
            row.message.contains("returned an error on `a`")
        })
    });

    // Only `a` is in maintenance.
    let (other, _cluster) = join(&directory, DUMP, "a").await;
    let message = other.verdict(health_core::Probe::Ready).message.clone();
    assert_eq!(&*message, "in maintenance: disk");
    assert_eq!(health.report().readiness_override, None);
}
