//! The tables of a cluster on the page.

use health_cluster::{Job, MemoryStore};
use health_core::extension::Field;
use health_core::integration::extension_sections;
use health_core::{Health, check_fn};
use tokio::time::sleep;

use super::{LEASE, field, join, table};

/// Each table as `TITLE: NAME NAME`.
fn tables(health: &Health) -> Vec<String> {
    let mut tables = Vec::new();
    for section in &extension_sections(health)["cluster"] {
        let names: Vec<_> = section.rows.iter().map(|row| &*row.name).collect();
        tables.push(format!("{}: {}", section.title, names.join(" ")));
    }
    tables
}

#[tokio::test(start_paused = true)]
async fn each_kind_has_its_own_table_while_it_has_rows() {
    let store = MemoryStore::new();
    let members = [join("a", &store).await, join("b", &store).await];
    let (health, _) = &members[0];
    sleep(LEASE * 2).await;
    assert_eq!(tables(health), ["Members: a b"]);

    for (health, cluster) in &members {
        let check = check_fn("db", |_| async { false });
        health.register(check).unwrap();
        let job = Job::every("import", LEASE, |_| async {}).timeout(LEASE);
        cluster.spawn_job(job).unwrap();
        #[cfg(feature = "config")]
        {
            let limit = cluster.register_config("limit", |_: &u32| Ok::<_, String>(()));
            limit.await.unwrap();
        }
    }
    sleep(LEASE * 20).await;
    let expected = [
        "Incidents: db",
        "Members: a b",
        "Jobs: import",
        #[cfg(feature = "config")]
        "Documents: limit",
    ];
    assert_eq!(tables(health), expected);
    for (title, name) in [
        ("Incidents", "began"),
        ("Members", "seen"),
        ("Jobs", "last success"),
    ] {
        let row = &table(health, title)[0];
        assert!(matches!(field(row, name), Some(Field::Time(_))), "{row:?}");
    }
}
