//! The page of a member shows who leads, and only what the member can see.

use serde_json::{Value, json};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions as _, Connection as _};

use super::browser::browse;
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
