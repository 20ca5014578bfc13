//! Sections: replication lag, and those of the service.

use std::time::{Duration, SystemTime};

use health_core::{
    CheckExt, CheckStatus, ReporterSpec, check_fn,
    extension::{Extension, Field, Row, Section, Series},
};
use health_testkit::postgres::{self, admin, admin_address};
use serde_json::json;

use super::browser::browse;
use super::served::Served;
use crate::process::Node;

/// Longer than any test.
const LONG: Duration = Duration::from_hours(1);

/// An extension that shows fixed rows.
struct Rows(Vec<Row>);

impl Extension for Rows {
    fn sections(&self) -> Vec<Section> {
        vec![Section::new("Replication", self.0.clone())]
    }
}

fn lag() -> Rows {
    let mut series = Series::new(
        "s",
        (-30..=0)
            .map(|t| [f64::from(t), 12.0 + 0.2 * f64::from(t)])
            .collect(),
    );
    series.forecast = (1..=20)
        .map(f64::from)
        .map(|t| [t, 12.0, 12.0 + 0.2 * t, 12.0 + 0.4 * t])
        .collect();
    series.limits = vec![("warning".to_owned(), 5.0), ("critical".to_owned(), 30.0)];
    Rows(vec![
        Row::new("standby-1")
            .status(CheckStatus::Degraded)
            .field("lag", Field::Seconds(12.0))
            .field("behind", Field::Bytes(5_000_000))
            .field("recent", Field::Series(series))
            .message("growing 0.2 s/s; critical in 90 s"),
        Row::new("standby-2")
            .status(CheckStatus::Healthy)
            .field("lag", Field::Seconds(0.2))
            .field("progress", Field::Share(0.9))
            .message("<b>not markup</b>"),
    ])
}

#[test]
fn rows_and_charts() {
    let served = Served::new(|service| service);
    // A check without a result is unknown.
    let check = check_fn("slow", |_| std::future::pending::<bool>());
    served
        .health
        .register(check.interval(LONG).timeout(LONG))
        .unwrap();

    browse(async |browser| {
        served.health.attach("lag", lag()).unwrap();
        browser.open_page(&served.address).await;
        browser
            .until("document.querySelector('.check[data-state=unknown]')")
            .await;
        browser
            .until("document.querySelector('#sections .state').textContent === '! degraded'")
            .await;

        let shown = browser.text("#sections").await;
        for part in [
            "Replication",
            "standby-1",
            "12 s",
            "4.8 MiB",
            "critical 30 s",
            "30 s ago",
            "in 20 s",
            "<b>not markup</b>",
        ] {
            assert!(shown.contains(part), "{part}: {shown}");
        }

        assert_eq!(
            browser
                .eval("document.querySelectorAll('.chart .interval').length")
                .await,
            1
        );
        let label = browser
            .eval("document.querySelector('.chart').getAttribute('aria-label')")
            .await;
        assert_eq!(
            label,
            "recent: now 12 s, 30 s past, in 20 s 16 s, at most 20 s, warning 5 s, critical 30 s"
        );

        let violations = browser.violations().await;
        assert!(violations.is_empty(), "{}", violations.join("\n"));
        for phone in [false, true] {
            if phone {
                browser.emulate_phone().await;
            }
            browser.prefer_dark().await;
            let violations = browser.violations().await;
            assert!(violations.is_empty(), "{}", violations.join("\n"));
        }

        served.health.detach("lag");
        browser
            .until("document.querySelectorAll('#sections section').length === 0")
            .await;
    });
}

/// An extension that shows fixed tables.
struct Tables(Vec<Section>);

impl Extension for Tables {
    fn sections(&self) -> Vec<Section> {
        self.0.clone()
    }
}

#[test]
fn on_a_phone_what_is_wrong_comes_before_what_is_well() {
    const ORDER: &str = "[...document.querySelectorAll('.check, tbody tr')].filter((it) => it.checkVisibility())\
                         .map((it) => it.id || it.dataset.key).slice(0, 4).join(' ')";
    let served = Served::new(|service| service);
    let _others = served.others(50);
    let check = served.healthy(ReporterSpec::new("lag"));
    check.set_degraded("late");

    browse(async |browser| {
        browser.emulate_phone().await;
        for (status, expected) in [
            (CheckStatus::Degraded, "check-lag second first job"),
            (
                CheckStatus::Healthy,
                "check-lag check-other-000 check-other-001 check-other-002",
            ),
        ] {
            let healthy = |name| Row::new(name).status(CheckStatus::Healthy);
            let followers = [healthy("first"), Row::new("second").status(status)];
            let tables = Tables(vec![
                Section::new("Jobs", [healthy("job")]),
                Section::new("Replication", followers),
            ]);
            served.health.detach("tables");
            served.health.attach("tables", tables).unwrap();

            browser.open_page(&served.address).await;
            assert_eq!(browser.eval(ORDER).await, expected);
        }
    });
}

/// The time of day, as a browser in UTC shows it.
fn exact(time: SystemTime) -> String {
    let seconds = time
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap()
        .as_secs();
    format!(
        "{:02}:{:02}:{:02} UTC",
        seconds / 3600 % 24,
        seconds / 60 % 60,
        seconds % 60
    )
}

#[test]
fn relative_times_keep_counting_after_the_connection_is_lost() {
    const TIMES: &str = "[...document.querySelectorAll('#sections time, .axis span')]\
                         .map((it) => it.textContent).join()";
    let served = Served::new(|service| service);
    let hour = Duration::from_hours(1);
    let series = Series::new("s", vec![[-3600.0, 0.0], [0.0, 1.0]]);
    let row = Row::new("import")
        .field("last", Field::Time(SystemTime::now() - hour * 3))
        .field("next", Field::Time(SystemTime::now() + hour / 2))
        .field("later", Field::Time(SystemTime::now() + hour * 5))
        .field("lag", Field::Series(series));
    served.health.attach("rows", Rows(vec![row])).unwrap();

    browse(async |browser| {
        browser.open_page(&served.address).await;
        browser
            .eval("(window.fetch = () => Promise.reject(new Error('cut'))) && true")
            .await;
        browser.until("!$('lost').hidden").await;

        browser.eval("clockOffset += 2 * 3_600_000").await;
        let expected = "5 h ago,due 1.5 h ago,in 3 h,3 h ago,2 h ago";
        browser.until(&format!("{TIMES} === {expected:?}")).await;

        let soon = "[-1.5, -0.5, 0.5, 1.5].map(formatRelative).join()";
        assert_eq!(browser.eval(soon).await, "1 s ago,now,now,in 1 s");
    });
}

#[test]
fn tables_have_no_empty_columns_and_readable_times() {
    let served = Served::new(|service| service);
    browse(async |browser| {
        let due = SystemTime::now() + Duration::from_hours(5);
        let when = SystemTime::now() - Duration::from_hours(3);
        let job = Row::new("import")
            .status(CheckStatus::Healthy)
            .field("version", Field::Text(String::new()))
            .field("due", Field::Time(due));
        let action = Row::new("flush")
            .field("when", Field::Time(when))
            .message("unfinished since 2020-06-15T12:00:00.123456789Z");
        let tables = Tables(vec![
            Section::new("Incidents", []),
            Section::new("Jobs", [job]),
            Section::new("Actions", [action]),
        ]);
        served.health.attach("tables", tables).unwrap();

        let zone = json!({ "timezoneId": "UTC" });
        browser.emulate("Emulation.setTimezoneOverride", zone).await;
        browser.open_page(&served.address).await;
        let cells = "[...document.querySelectorAll('#sections section')]\
                     .map((it) => [...it.querySelectorAll('h2, th, td')].map((it) => it.innerText.replace('\\n', ' ')).join('|'))";
        assert_eq!(
            browser.eval(cells).await,
            json!([
                format!(
                    "Jobs|status|name|due|✓ healthy|import|in 5 h {}",
                    exact(due)
                ),
                format!(
                    "Actions|name|when|message|flush|3 h ago {}|unfinished since 2020-06-15 12:00:00 UTC",
                    exact(when)
                ),
            ])
        );

        browser.set_width(400).await;
        browser.until("window.innerWidth === 400").await;
        let fits = "[...document.querySelectorAll('#sections time')]\
                    .map((it) => it.getClientRects().length === 1 && it.getBoundingClientRect().right < 400)";
        assert_eq!(browser.eval(fits).await, json!([true, true]));
        let violations = browser.violations().await;
        assert!(violations.is_empty(), "{}", violations.join("\n"));
    });
}

#[test]
fn a_long_message_breaks_neither_a_short_name_nor_a_legend_entry() {
    let served = Served::new(|service| service);
    let mut series = Series::new("s", vec![[-30.0, 0.0], [0.0, 12.0]]);
    series.forecast = vec![[60.0, 0.0, 0.0, 72.0]];
    let row = Row::new("orders_standby_1")
        .status(CheckStatus::Unhealthy)
        .field("leader", Field::Text("orders_primary_1".to_owned()))
        .field("lag", Field::Seconds(12.0))
        .field(
            "predicted in 60 s",
            Field::Text("falls to 0 s after a peak".to_owned()),
        )
        .field("lag over time", Field::Series(series))
        .field("critical in", Field::Seconds(18.0))
        .message("growing 0.98 s/s, but the backlog shrinks, catches up in 38 s (30–49 s)");
    served.health.attach("lag", Rows(vec![row])).unwrap();

    browse(async |browser| {
        browser.set_width(1300).await;
        browser.open_page(&served.address).await;
        browser
            .until("window.innerWidth === 1300 && document.querySelector('.key.interval')")
            .await;

        let lines =
            "[...document.querySelectorAll('.card tbody th, [data-name=leader]')].map((it) => {
            const text = new Range();
            text.selectNodeContents(it);
            return text.getClientRects().length;
        })";
        assert_eq!(browser.eval(lines).await, json!([1, 1]));

        let beside_label = "[...document.querySelectorAll('.key')].map((it) => {
            const label = new Range();
            label.selectNode(it.nextSibling);
            const swatch = it.getBoundingClientRect();
            return [...label.getClientRects()].every((line) => line.top < swatch.bottom && swatch.top < line.bottom);
        })";
        assert_eq!(browser.eval(beside_label).await, json!([true, true, true]));

        let fits =
            "[...document.querySelectorAll('.card')].map((it) => it.scrollWidth <= it.clientWidth)";
        assert_eq!(browser.eval(fits).await, json!([true]));
    });
}

/// Both PostgreSQL sources watch a standby whose replay is paused, which fills every column.
#[test]
fn nothing_in_the_lag_table_is_cut_off() {
    browse(async |browser| {
        let primary = postgres::start().await;
        let standby = postgres::start_standby(&primary);
        let [writer, reader] = [primary.port, standby.port].map(admin_address);
        let node = Node::start(&[
            "--replicas=1",
            &format!("--check=orders-postgres-primary={writer}"),
            &format!("--check=orders-postgres-standby-2={reader}:replica"),
        ]);

        browser.open_page(&node.address).await;
        let primary_row = "[...document.querySelectorAll('#sections tbody tr')]\
                           .find((it) => it.innerText.includes('walreceiver'))?.innerText";
        browser
            .until(&format!("{primary_row}?.includes('caught up')"))
            .await;

        let execute = async |port, sql| admin(port).await.batch_execute(sql).await.unwrap();
        execute(standby.port, "SELECT pg_wal_replay_pause()").await;
        execute(
            primary.port,
            "CREATE TABLE load AS SELECT generate_series(1, 100000)",
        )
        .await;
        browser
            .until(&format!("{primary_row}?.includes('does not apply it')"))
            .await;

        let clipped = "[...document.querySelectorAll('.card, .card th, .card td')]\
                       .filter((it) => it.scrollWidth > it.clientWidth).map((it) => it.innerText)";
        for width in [1400, 1200, 1180, 1179, 1100, 900, 820, 390] {
            browser.set_width(width).await;
            browser
                .until(&format!("window.innerWidth === {width}"))
                .await;
            assert_eq!(browser.eval(clipped).await, json!([]), "at {width} px");
        }

        postgres::end(standby);
        postgres::end(primary);
    });
}

#[test]
fn the_lag_of_the_replica_is_shown() {
    let node = Node::start(&[]);
    browse(async |browser| {
        browser.open_page(&node.address).await;
        browser
            .until("document.querySelector('#sections .chart .measured')?.getAttribute('d')")
            .await;
        let shown = browser.text("#sections").await;
        for part in ["Replication lag", "replica", "primary", "critical 30 s"] {
            assert!(shown.contains(part), "{part}: {shown}");
        }

        // The replica is caught up, so its forecast has no interval.
        browser
            .until("document.querySelector('#sections .chart .forecast')")
            .await;
        let intervals = "document.querySelectorAll('#sections .interval').length";
        assert_eq!(browser.eval(intervals).await, 0);
    });
}

/// The follower needs three seconds for an entry, and there is a new one every two seconds.
#[test]
fn a_growing_lag_shows_when_it_will_be_critical() {
    let node = Node::start(&["--apply-time", "3s"]);
    browse(async |browser| {
        browser.open_page(&node.address).await;
        let cell = "document.querySelector('#sections td[data-name=critical]')";
        let time = format!("{cell}?.querySelector('time')?.innerText");
        let is_ahead = format!("/^in [0-9.]+ (s|min)$/.test({time})");
        browser.until(&is_ahead).await;

        // A column on a desktop; on a phone the name is beside the value. The message does not
        // repeat it.
        let head = browser.text("#sections thead").await;
        assert!(head.contains("critical"), "{head}");
        let message = browser.text("#sections tbody").await;
        assert!(!message.contains("reaches"), "{message}");

        browser
            .until("document.querySelector('#sections .chart .forecast')?.getAttribute('d')")
            .await;
        browser
            .until("document.querySelector('#sections .chart .interval')")
            .await;

        browser.emulate_phone().await;
        let named = format!("getComputedStyle({cell}, '::before').content.includes('critical')");
        assert_eq!(browser.eval(&named).await, true);

        // It is in the metrics as well.
        node.wait_until("/metrics", |_, body| {
            body.contains("\nhealth_lag_breach_in_seconds{")
        });

        // The time keeps running without the node.
        node.signal("KILL");
        browser.until("!$('lost').hidden").await;
        browser.eval("clockOffset += 2 * 3_600_000").await;
        browser.until(&format!("{time} === 'due 2 h ago'")).await;
    });
}
