//! The first screen says which probe fails, and links to the checks that cause it.

use health_core::ReporterSpec;
use serde_json::{Value, json};

use super::browser::browse;
use super::served::Served;
use crate::process::{Directory, Node};

/// The title and the links of each banner that is entirely on the first screen.
const BANNERS: &str = "[...document.querySelectorAll('.banner')] \
    .filter((it) => !it.hidden && it.getBoundingClientRect().bottom + scrollY <= innerHeight) \
    .map((it) => [...it.querySelectorAll('strong, a')].map((it) => it.innerText).join('|')).join(' / ')";

/// What screen readers announce.
const ANNOUNCEMENT: &str = "document.getElementById('announcement').textContent";

fn banners_are(expected: &str) -> String {
    format!("{BANNERS} === {expected:?}")
}

#[test]
fn a_failing_probe_has_a_banner_that_leads_to_its_checks() {
    let directory = Directory::new("page-reasons");
    let checks = [
        ("cache", ""),
        ("db", ":critical"),
        ("key", ":live"),
        ("warm", ":startup"),
    ];
    let checks = checks.map(|(name, options)| directory.check(name, options));
    let maintenance = directory.path("maintenance");
    let flags = checks.iter().flat_map(|check| ["--file-check", check]);
    let flags: Vec<_> = flags
        .chain(["--maintenance-file", maintenance.to_str().unwrap()])
        .chain(["--interval", "100ms", "--node-id", "n1"])
        .collect();
    directory.write("db");
    directory.write("key");
    let node = Node::start(&flags);

    browse(async |browser| {
        browser.emulate_phone().await;
        let zone = json!({ "timezoneId": "UTC" });
        browser.emulate("Emulation.setTimezoneOverride", zone).await;
        browser.open_page(&node.address).await;
        browser.until(&banners_are("Not ready|warm")).await;
        let facts = browser.text("#facts").await;
        assert!(facts.contains(" UTC ("), "{facts}");

        // `cache` keeps failing, but it fails no probe.
        directory.write("warm");
        browser.until("document.title === '! n1: degraded'").await;
        assert_eq!(browser.eval(BANNERS).await, "");

        assert_eq!(browser.eval(ANNOUNCEMENT).await, "the node is degraded");

        directory.remove("key");
        browser.until(&banners_are("Liveness fails|key")).await;
        assert_eq!(browser.text("#node-status").await, "✕ liveness fails");
        let row = browser.text("#check-key .name").await;
        assert!(row.contains("liveness"), "{row}");

        // The node has been degraded for longer.
        let is_later = "Date.parse(document.querySelector('#not-live time').dateTime) > node.since";
        assert_eq!(browser.eval(is_later).await, true);
        let since = browser.text("#not-live time").await;
        let expected = format!("the node is degraded. Liveness fails {}", since.trim());
        assert_eq!(browser.eval(ANNOUNCEMENT).await, expected);

        directory.remove("db");
        let both = "Liveness fails|key / Not ready|db";
        browser.until(&banners_are(both)).await;
        let ready: Value = serde_json::from_str(&node.get("/readyz").1).unwrap();
        assert_eq!(ready["message"], browser.text("#not-ready p").await);
        let violations = browser.violations().await;
        assert!(violations.is_empty(), "{}", violations.join("\n"));

        // The link also finds a check that a filter hides.
        browser.click("#status-filters [data-state=healthy]").await;
        browser.click("#not-ready a").await;
        let is_shown = "(() => { const it = document.activeElement, box = it.getBoundingClientRect(); \
            return it.parentNode.id === 'check-db' && it.parentNode.open && box.top >= 0 && box.bottom <= innerHeight; })()";
        browser.until(is_shown).await;

        std::fs::write(&maintenance, "until 2020-06-15T12:00:00Z").unwrap();
        browser.until(&banners_are("Not ready")).await;
        let expected = "in maintenance: until 2020-06-15 12:00:00 UTC";
        assert_eq!(browser.text("#not-ready p").await, expected);
    });
}

#[test]
fn the_links_of_the_header_lead_past_a_filter() {
    let served = Served::new(|service| service);
    let cache = served.healthy(ReporterSpec::new("redis:6379"));
    let shards = (0..5).map(|number| ReporterSpec::new(format!("shard-{number}")).critical());
    let shards: Vec<_> = shards.map(|spec| served.healthy(spec)).collect();
    // The message has this word too.
    let _healthy = served.healthy(ReporterSpec::new("checks"));
    cache.set_unhealthy("gone");

    browse(async |browser| {
        let links = "[...document.querySelectorAll('#node-message a')].map((it) => it.innerText)";
        let rows = "document.querySelectorAll('.check:not([hidden])').length";
        let filter = async || {
            browser.click("#status-filters [data-state=healthy]").await;
            browser.click("#search").await;
            browser.type_text("checks").await;
            browser.until(&format!("{rows} === 1")).await;
        };

        browser.open_page(&served.address).await;
        assert_eq!(browser.eval(links).await, json!(["redis:6379"]));
        filter().await;
        browser.click("#node-message a").await;
        browser.until("$('check-redis:6379').open").await;

        for shard in &shards {
            shard.set_unhealthy("gone");
        }
        let last = "shard-0,shard-1,shard-2,and 3 more";
        browser.until(&format!("{links}.join() === {last:?}")).await;
        for place in ["#not-ready", "#node-message"] {
            filter().await;
            browser.click(&format!("{place} a[href='#checks']")).await;
            assert_eq!(browser.eval(rows).await, 7, "{place}");
            assert_eq!(browser.eval("$('search').value").await, "");
        }
    });
}

#[test]
fn the_timeline_says_how_often_a_flapping_check_has_changed() {
    let served = Served::new(|service| service);
    let cache = served.healthy(ReporterSpec::new("cache").informational());
    for _ in 0..8 {
        cache.set_unhealthy("gone");
        cache.set_healthy();
    }
    cache.set_unhealthy("gone");

    browse(async |browser| {
        browser.open_page(&served.address).await;
        let entry = browser.text("#timeline li > :last-child").await;
        assert_eq!(entry, "changed 11 times, ending ✕ unhealthy gone");
    });
}

#[test]
fn on_a_phone_a_failing_check_comes_before_the_sections() {
    let directory = Directory::new("page-order");
    let check = directory.check("cache", "");
    let node = Node::start(&[
        "--file-check",
        &check,
        "--interval=100ms",
        "--without-own-checks",
        "--apply-time=0",
    ]);

    browse(async |browser| {
        let is_first = |id: &str| format!("document.querySelector('#content > *').id === {id:?}");
        browser.open_page(&node.address).await;
        browser
            .until("document.querySelector('#check-cache[data-state=unhealthy]')")
            .await;
        assert_eq!(browser.eval(&is_first("sections")).await, true);

        browser.emulate_phone().await;
        browser.until(&is_first("checks")).await;
        let is_in_sight =
            "document.getElementById('check-cache').getBoundingClientRect().bottom <= innerHeight";
        browser.until(is_in_sight).await;

        directory.write("cache");
        browser.until(&is_first("sections")).await;
    });
}

#[test]
fn a_shutdown_says_why_it_began_and_what_it_waits_for() {
    let directory = Directory::new("page-shutdown");
    let check = directory.check("db", ":critical");

    browse(async |browser| {
        for (has_failed, reason, banners, badge, colour) in [
            (
                false,
                "received SIGTERM",
                "Not ready",
                "! stopping",
                "degraded",
            ),
            (true, "`db`", "Not ready|db", "✕ stopping", "unhealthy"),
        ] {
            directory.write("db");
            let node = Node::start_as(&[
                "--listen=127.0.0.1:0",
                "--without-own-checks",
                "--interval=100ms",
                "--drain-delay=2m",
                "--deadline=10m",
                "--critical-mode=enforce",
                "--critical-sustained=100ms",
                "--critical-grace=0",
                "--file-check",
                &check,
            ]);
            browser.open_page(&node.address).await;
            browser.until("node.status === 'healthy'").await;

            if has_failed {
                directory.remove("db");
            } else {
                node.signal("TERM");
            }
            let waits =
                "waiting for load balancers to stop sending requests (a drain delay of 2 min)";
            let banner = "document.getElementById('not-ready')";
            browser
                .until(&format!("{banner}.innerText.includes({waits:?})"))
                .await;

            for part in ["#node-message", "#timeline li"] {
                let text = browser.text(part).await;
                assert!(text.contains(reason), "{part}: {text}");
            }
            assert_eq!(browser.eval(BANNERS).await, banners);
            assert_eq!(browser.text("#node-status").await, badge);
            assert_eq!(
                browser.eval(&format!("{banner}.dataset.state")).await,
                colour
            );
        }
    });
}

#[test]
fn the_timeline_keeps_a_whole_outage_and_says_what_it_has_dropped() {
    let served = Served::new(|service| service);
    let [db, queue] =
        ["db", "queue"].map(|name| served.healthy(ReporterSpec::new(name).critical()));
    let others = served.others(300);
    db.set_unhealthy("gone");
    queue.set_unhealthy("gone");
    db.set_healthy();
    queue.set_healthy();

    browse(async |browser| {
        browser.open_page(&served.address).await;
        assert_eq!(browser.text("#dropped").await, "");

        for other in &others {
            other.set_degraded("late");
        }
        browser
            .until("document.querySelector('#timeline .name').textContent === 'other-299'")
            .await;
        let changes = "[...document.querySelectorAll('#timeline li')]\
            .filter((it) => it.children[1].textContent === 'db').map((it) => it.dataset.state)";
        assert_eq!(browser.eval(changes).await, json!(["healthy", "unhealthy"]));
        // They are not older than the outage.
        let note = browser.text("#dropped").await;
        assert!(
            note.contains(" entries dropped, the latest from "),
            "{note}"
        );
    });
}
