//! The page of a member shows who leads, and only what the member can see.

use std::time::Duration;

use health_cluster::{Cluster, Job, MemoryStore};
use health_core::integration::extensions::extension_command;
use health_core::{BoxError, Health};
use health_shutdown::Shutdown;
use serde_json::{Value, json};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions as _, Connection as _};

use super::browser::browse;
use super::served::Served;
use crate::process::{Directory, Node};

/// The status and the name of each row of a table.
fn rows(title: &str) -> String {
    format!(
        "[...document.querySelectorAll('[aria-label={title}] tbody tr')]\
         .map((it) => `${{it.cells[1].textContent}} ${{it.cells[0].textContent}}`).join()"
    )
}

#[test]
fn a_member_shows_a_new_leader_and_what_it_cannot_see_without_the_store() {
    let directory = Directory::new("page-cluster");
    let file = directory.path("cluster.db");
    let store = format!("sqlite:{}", file.display());
    let start = |id| {
        let timings = ["--lease", "5s", "--interval", "1s"];
        let flags = ["--id", id, "--store", &store, "--listen", "127.0.0.1:0"];
        Node::start_example("cluster_node", &[&flags[..], &timings].concat())
    };
    let a = start("a");
    a.wait_until("/health/cluster", |_, body| {
        body.contains(r#""leader":"a""#)
    });
    let others = ["b", "c"].map(|id| (id, start(id)));

    browse(async |browser| {
        let leader = "document.querySelector('[aria-label=Members] .highlighted th')?.textContent";
        browser.open_page(&others[0].1.address).await;
        browser.until(&format!("{leader} === 'a'")).await;

        a.signal("KILL");
        browser.until(&format!("/[bc]/.test({leader} ?? '')")).await;
        let elected = browser.eval(leader).await;
        let [(new, leading), (third, following)] = match &others {
            [b, c] if elected == "b" => [b, c],
            [b, c] => [c, b],
        };
        let change = format!(
            "[...document.querySelectorAll('#timeline li')].some((it) => \
             it.children[1].textContent === 'the leader' && it.textContent.includes('→ {new} '))"
        );
        for member in [leading, following] {
            browser.open_page(&member.address).await;
            browser.until(&change).await;
        }
        let violations = browser.violations().await;
        assert!(violations.is_empty(), "{}", violations.join("\n"));

        let options = SqliteConnectOptions::new().filename(&file);
        let mut lock = options.connect().await.unwrap();
        let begin = sqlx::raw_sql("BEGIN EXCLUSIVE");
        begin.execute(&mut lock).await.unwrap();
        leading.signal("KILL");
        let shows = |title, row: &str| format!("{}.includes({row:?})", rows(title));
        browser
            .until(&shows("Members", &format!("{new} ? unknown")))
            .await;
        browser.until(&shows("Leader", "leader ? unknown")).await;
        assert_eq!(browser.eval(&rows("Jobs")).await, "work ? unknown");
        let page = browser.text("#sections").await;
        for part in ["no leader is known", "1 of 3 members, 2 unknown"] {
            assert!(page.contains(part), "{part}: {page}");
        }
        let ready = "Object.fromEntries([...document.querySelectorAll('[data-name=ready]')]\
                     .map((it) => [it.parentNode.dataset.key, it.textContent]))";
        let ready = browser.eval(ready).await;
        assert_eq!([&ready[new], &ready[third]], ["unknown", "yes"]);

        let state: Value = serde_json::from_str(&following.get("/health/cluster").1).unwrap();
        assert_eq!(state["leader"], Value::Null);
        for member in state["members"].as_array().unwrap() {
            let is_known = member["id"] == *third;
            assert_eq!(member["ready"], json!(is_known), "{member}");
            assert_eq!(member["status"] != "unknown", is_known, "{member}");
        }

        lock.close().await.unwrap();
        browser.until(&format!("{leader} === '{third}'")).await;
        browser.until(&shows("Jobs", "work ✓ healthy")).await;
    });
}

#[test]
fn the_end_of_a_maintenance_is_shown() {
    let served = Served::new(|service| service);
    browse(async |browser| {
        let cluster = Cluster::builder(&served.health).join(MemoryStore::new());
        let _cluster = cluster.await.unwrap();
        let command = extension_command(&served.health, "maintenance").unwrap();
        let zone = json!({ "timezoneId": "UTC" });
        browser.emulate("Emulation.setTimezoneOverride", zone).await;

        for for_ms in [Some(5 * 3_600_000), None] {
            let request = json!({"on": true, "reason": "disk", "for_ms": for_ms, "force": true});
            let result = command.run("ann", request).await.unwrap();
            browser.open_page(&served.address).await;

            let mut lines = vec!["in maintenance: disk".to_owned()];
            let until = result["until"].as_str();
            lines.extend(until.map(|until| format!("ends at {} UTC", &until[11..19])));
            let banner = "[...document.querySelectorAll('#not-ready p')].map((it) => it.innerText)";
            assert_eq!(browser.eval(banner).await, json!(lines));

            let cell =
                "document.querySelector('[data-name=\"maintenance ends\"] time')?.textContent";
            assert_eq!(browser.eval(cell).await, json!(for_ms.map(|_| "in 5 h")));
            assert_eq!(browser.text("[data-name=ready]").await, "no");
        }
    });
}

#[test]
fn a_stopping_member_says_why_and_what_it_waits_for() {
    let served = Served::new(|service| service);
    browse(async |browser| {
        let store = MemoryStore::new();
        let other = Health::builder().node_id("other").build();
        let shutdown = Shutdown::builder(&other).deadline(Duration::from_mins(10));
        let shutdown = shutdown
            .drain_delay(Duration::from_mins(2))
            .install()
            .unwrap();
        for health in [&served.health, &other] {
            let cluster = Cluster::builder(health).interval(Duration::from_secs(1));
            cluster.join(store.clone()).await.unwrap();
        }

        shutdown.request("a new version");
        tokio::spawn(async move { shutdown.run().await });
        browser.open_page(&served.address).await;
        let message = "document.querySelector('[data-key=other] .words')?.textContent";
        let expected = "requested by the service (a new version); \
                        waiting for load balancers to stop sending requests (a drain delay of 2 min)";
        browser.until(&format!("{message} === {expected:?}")).await;

        let members = browser.eval(&rows("Members")).await;
        assert_eq!(members, "other ! stopping,served ✓ healthy");
        assert_eq!(browser.text("[data-key=served] .words").await, "");
        assert!(!browser.text("#sections").await.contains("drain_delay"));
    });
}

#[test]
fn a_failed_job_names_the_log_with_its_error_and_the_check_that_it_degrades() {
    let served = Served::new(|service| service);
    browse(async |browser| {
        let store = MemoryStore::new();
        let worker = Health::builder().node_id("worker").build();
        worker.start().unwrap();
        let cluster = Cluster::join(&worker, store.clone()).await.unwrap();
        let hour = Duration::from_hours(1);
        let job = Job::every("import", hour, |_| async {
            Err(BoxError::from("no such table"))
        });
        cluster.spawn_job(job.timeout(hour)).unwrap();
        Cluster::join(&served.health, store).await.unwrap();

        browser.open_page(&served.address).await;
        let message =
            |row| format!("document.querySelector('tr[data-key={row}] .words')?.innerText");
        let failure = "returned an error on `worker` (details in the log of `worker`), and ";
        browser
            .until(&format!("{}?.startsWith({failure:?})", message("import")))
            .await;
        for member in ["served", "worker"] {
            browser
                .until(&format!("{} === 'degraded: cluster'", message(member)))
                .await;
        }
        assert!(!browser.text("body").await.contains("no such table"));
    });
}
