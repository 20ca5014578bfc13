//! The row of a check agrees with the API.

use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use health_core::{CheckExt, ReporterSpec, check_fn};
use health_shutdown::{Shutdown, Worker};
use serde_json::Value;
use tokio::sync::{Mutex, mpsc};

use super::browser::browse;
use super::served::Served;
use crate::process::exchange;

/// Longer than any test.
const LONG: Duration = Duration::from_hours(1);

/// What the row of `db` shows.
const ROW: &str = "(() => { const { check, row } = checks.get('db'); const of = (it) => row.querySelector(it); \
    const dd = (name) => [...row.querySelectorAll('.details div')].find((it) => it.children[0].innerText === name)?.children[1].innerText; \
    return { age: of('.age').innerText, status_age: of('.status-age').innerText, \
    latencies: of('.latencies path').getAttribute('d'), latencies_label: of('.latencies').getAttribute('aria-label'), \
    results: [...of('.results').querySelectorAll('path')].map((it) => [it.dataset.state, it.getAttribute('d').split('z').length - 1]), \
    results_label: of('.results').getAttribute('aria-label'), width: of('.results').getBoundingClientRect().width, \
    since: dd('since'), failures: dd('failures in a row') }; })()";

fn json(served: &Served, path: &str) -> Value {
    let address = served.address.strip_prefix("http://").unwrap();
    let (code, body) = exchange(TcpStream::connect(address).unwrap(), path);
    assert!(code == 200 || code == 503, "{path}: {code}");
    serde_json::from_str(&body).unwrap()
}

#[test]
fn runs_age_and_times_are_those_of_the_api() {
    let served = Served::new(|service| service);
    let (results, runs) = mpsc::unbounded_channel();
    let runs = Arc::new(Mutex::new(runs));
    // Each run waits for its result, so the check does not change by itself.
    let db = check_fn("db", move |_| {
        let runs = Arc::clone(&runs);
        async move { runs.lock().await.recv().await.unwrap_or(false) }
    });
    let db = db.interval(Duration::from_millis(20)).timeout(LONG);
    served.enter(|| served.health.register(db)).unwrap();
    let runs_shown = |many: usize| format!("checks.get('db')?.check.runs.status.length === {many}");
    browse(async |browser| {
        let zone = serde_json::json!({ "timezoneId": "UTC" });
        browser.emulate("Emulation.setTimezoneOverride", zone).await;
        browser.open_page(&served.address).await;
        for (number, result) in [true, true, true, false, true, false, false]
            .into_iter()
            .enumerate()
        {
            results.send(result).unwrap();
            browser.until(&runs_shown(number + 1)).await;
        }
        // The node reads the history after the report, so the runs can be ahead of the state.
        browser.until("checks.get('db').check.failures === 2").await;
        browser.eval("(checks.get('db').row.open = true)").await;
        browser
            .until("checks.get('db').row.querySelector('.details div')")
            .await;
        let shown = browser.eval(ROW).await;
        let history = json(&served, "/health/history/db");
        let check = json(&served, "/health/checks/db");
        let entries = history["entries"].as_array().unwrap();
        assert_eq!(entries.len(), 7);

        // The past results: their number by status.
        for pair in shown["results"].as_array().unwrap() {
            let expected = entries
                .iter()
                .filter(|entry| entry["status"] == pair[0])
                .count();
            assert_eq!(pair[1], expected, "{pair}");
        }
        let failures = entries
            .iter()
            .filter(|entry| entry["status"] != "healthy")
            .count();
        let label = format!(
            "of the last {} runs {failures} were not healthy",
            entries.len()
        );
        assert_eq!(shown["results_label"], label);
        assert!(shown["width"].as_f64().unwrap() > 50.0);

        // The latencies: one point for each run, the slowest at the top, the others in proportion.
        let heights: Vec<f64> = shown["latencies"].as_str().unwrap()[1..]
            .split('L')
            .map(|point| point.split_once(' ').unwrap().1.parse().unwrap())
            .collect();
        let latencies: Vec<f64> = entries
            .iter()
            .map(|entry| entry["latency"].as_f64().unwrap())
            .collect();
        let max = latencies.iter().copied().fold(1_000.0, f64::max);
        let expected: Vec<f64> = latencies
            .iter()
            .map(|latency| 17.0 - 16.0 * latency / max)
            .collect();
        assert_eq!(heights.len(), expected.len());
        for (height, expected) in heights.iter().zip(&expected) {
            assert!(
                (height - expected).abs() < 0.11,
                "{heights:?}, {expected:?}"
            );
        }
        let label = format!("latency of the last {} runs, at most ", entries.len());
        assert!(
            shown["latencies_label"]
                .as_str()
                .unwrap()
                .starts_with(&label),
            "{shown}"
        );

        // The time of the last change, its age, and the age of the last result.
        let since = check["since"].as_str().unwrap();
        assert_eq!(shown["since"], format!("{} UTC", &since[11..19]));
        assert_eq!(shown["failures"], check["consecutive_failures"].to_string());
        let ages = "(() => { const { check, row } = checks.get('db'); updateAges(); \
            const seconds = (ms) => Math.floor((nodeNow() - ms) / 1000); \
            return row.statusAge.innerText === `for ${seconds(check.since)} s` && row.age.innerText === `${seconds(check.at)} s ago`; })()";
        browser.until(ages).await;
        let since_on_page = browser.eval("checks.get('db').check.since").await;
        assert_eq!(since_on_page, millis(browser, since).await);

        // A healthy check has no status age.
        results.send(true).unwrap();
        browser
            .until("checks.get('db').check.status === 'healthy' && checks.get('db').row.statusAge.innerText === ''")
            .await;
    });
}

/// A timestamp of the API in milliseconds.
async fn millis(browser: &super::browser::Browser, time: &str) -> Value {
    browser.eval(&format!("Date.parse({time:?})")).await
}

#[test]
fn a_worker_has_no_age_because_it_reports_only_changes() {
    let served = Served::new(|service| service);
    let _silent = served.health.register_reporter(ReporterSpec::new("silent"));
    browse(async |browser| {
        let shutdown = Shutdown::new(&served.health).unwrap();
        let work = |worker: Worker| async move { worker.stopped().await };
        shutdown.spawn_worker("mail", LONG, work).unwrap();

        browser.open_page(&served.address).await;
        assert_eq!(browser.text("#check-mail .message").await, "running");
        assert_eq!(browser.text("#check-mail .age").await, "");
        assert_eq!(browser.text("#check-silent .age").await, "never");
    });
}
