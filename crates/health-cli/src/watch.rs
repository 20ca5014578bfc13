//! `health watch`: a live table of nodes, or a line for each change if the output is not a
//! terminal.

mod table;

use std::io::{self, IsTerminal as _};
use std::time::Duration;

use futures_util::stream::{self, StreamExt as _};
use health_checks::http::client::BufferedResponse;
use health_core::integration::text::trim;
use reqwest::Url;
use terminal_size::{Height, Width, terminal_size_of};
#[cfg(unix)]
use tokio::signal::unix::{SignalKind, signal};
#[cfg(windows)]
use tokio::signal::windows::{ctrl_break, ctrl_c};
use tokio::time::sleep;

use crate::http_client::Client;
use crate::output::print;
use crate::probe_result::ProbeResult;
use crate::report::{self, Body, is_out_of_service, whole_body};
use crate::target::{ProbeTarget, Transport, without_query};
use crate::{clock, grpc};
use table::{Table, WatchRow};

/// The time between a response of a node and the next request.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Switches to the alternate screen, hides the cursor and disables line wrapping.
const ENTER_SCREEN: &str = "\x1b[?1049h\x1b[?25l\x1b[?7l";
const LEAVE_SCREEN: &str = "\x1b[?7h\x1b[?25h\x1b[?1049l";

/// A node to watch.
#[derive(Debug)]
pub(crate) struct WatchedNode {
    /// The target as the user wrote it, without `http://` and the query, which may contain secrets.
    label: String,
    target: ProbeTarget,
    /// Each node has its own client, so that a name lookup that hangs delays no other node.
    client: Client,
}

impl WatchedNode {
    pub(crate) fn new(text: &str, client: Client) -> Result<Self, String> {
        let target = text.parse()?;
        let text = without_query(trim(text));
        let label = text.trim_prefix("http://").to_owned();
        Ok(Self {
            label,
            target,
            client,
        })
    }
}

/// Shows the nodes until a signal arrives or the output is closed.
pub(crate) async fn run(nodes: &[WatchedNode]) -> io::Result<()> {
    #[cfg(unix)]
    let mut interrupt = signal(SignalKind::interrupt())?;
    #[cfg(unix)]
    let mut terminate = signal(SignalKind::terminate())?;
    #[cfg(windows)]
    let mut interrupt = ctrl_c()?;
    #[cfg(windows)]
    let mut terminate = ctrl_break()?;

    let is_terminal = io::stdout().is_terminal();
    if is_terminal {
        print(ENTER_SCREEN)?;
    }
    let ended = tokio::select! {
        ended = show(nodes, is_terminal) => ended,
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
    };
    if is_terminal {
        print(LEAVE_SCREEN)?;
    }
    ended
}

async fn show(nodes: &[WatchedNode], is_terminal: bool) -> io::Result<()> {
    let has_colors = std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let mut table = Table::new(nodes.len());

    // Each node is polled independently, so one that hangs does not delay the others.
    let mut updates = stream::select_all(nodes.iter().enumerate().map(|(index, node)| {
        Box::pin(stream::unfold(Duration::ZERO, move |pause| async move {
            sleep(pause).await;
            let rows = fetch_rows(node).await.unwrap_or_else(|error| {
                let reason = error.to_string();
                vec![WatchRow::for_node(&node.label, "unreachable", &reason)]
            });
            Some(((index, rows), POLL_INTERVAL))
        }))
    }));

    while let Some((index, rows)) = updates.next().await {
        let now = clock::now();
        let changes = table.update(index, rows, now);
        if is_terminal {
            // Some terminals of containers have no size.
            let size = match terminal_size_of(io::stdout()) {
                None => (80, 24),
                Some((Width(columns), Height(lines))) => (columns.into(), lines.into()),
            };
            // Overwrites the previous frame line by line, because clearing the screen would
            // flicker.
            let frame = table.draw(size, has_colors, now).join("\x1b[K\r\n");
            print(&format!("\x1b[H{frame}\x1b[K\x1b[J"))?;
        } else {
            let time = humantime::format_rfc3339_seconds(clock::wall());
            for change in changes {
                print(&format!("{time} {change}\n"))?;
            }
        }
    }
    Ok(())
}

/// The rows of a node: its own, one for each check, and one for its shutdown.
async fn fetch_rows(node: &WatchedNode) -> io::Result<Vec<WatchRow>> {
    let client = &node.client;
    let ProbeTarget { url, transport } = &node.target;
    if *transport == Transport::Grpc {
        let result = grpc::check(client, url).await?;
        return Ok(vec![node_row(&node.label, &result, None)]);
    }

    let mut rows = rows(&node.label, &client.get(url, transport).await?);
    if rows.first().is_some_and(|row| row.status == "stopping") {
        // The row is left out if the node serves no report of its shutdown.
        if let Ok(report) = client.get(&shutdown_url(url), transport).await {
            rows.extend(phase(&node.label, &report));
        }
    }
    Ok(rows)
}

/// The row of the node itself, with the worse of the status code's `result` and the `body`.
fn node_row(node: &str, result: &ProbeResult, body: Option<&Body>) -> WatchRow {
    let (status, message) = match body {
        Some(Body::Report(report)) if result.passing || is_out_of_service(&report.status) => (
            &*report.status,
            report.message.as_deref().unwrap_or_default(),
        ),
        _ if !result.passing => ("fail", &*result.reason),
        Some(Body::Unreadable(_)) => ("unknown", &*result.reason),
        _ => ("ok", &*result.reason),
    };
    WatchRow::for_node(node, status, message)
}

fn rows(node: &str, response: &BufferedResponse) -> Vec<WatchRow> {
    let body = Body::of(response);
    let result = ProbeResult::from_http(response.status, &body);
    let own = node_row(node, &result, Some(&body));
    let Body::Report(report) = body else {
        return vec![own];
    };

    let checks = report
        .checks
        .iter()
        .map(|check| WatchRow::for_check(node, check));
    let maintenance = WatchRow::for_maintenance(node, report.maintenance.as_deref());
    [own, maintenance].into_iter().chain(checks).collect()
}

/// The URL at which `health-http` serves the report of a shutdown.
fn shutdown_url(url: &Url) -> Url {
    let mut url = url.clone();
    let path = format!("{}/extensions/shutdown", url.path().trim_end_matches('/'));
    url.set_path(&path);
    url.set_query(None);
    url
}

/// Reads the phase and the reason from `health-shutdown`'s report.
fn phase(node: &str, response: &BufferedResponse) -> Option<WatchRow> {
    let json = whole_body(response).ok()?;
    let shutdown = report::object(&json)?;
    let phase = report::field::<String>(&shutdown, "phase")?.replace('_', " ");
    let reason = report::child(&shutdown, "reason")?;
    let kind: String = report::field(&reason, "kind")?;
    let detail: String = report::field(&reason, "detail")?;
    let reason = format!("{kind}: {detail}");
    Some(WatchRow::for_phase(node, &phase, &reason))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http_client::ClientOptions;

    /// The lines that a report causes below the node's own. Polling it again must cause none.
    fn lines(checks: &str) -> Vec<String> {
        let mut response = BufferedResponse::default();
        response.body = format!(r#"{{"status":"warn","checks":{checks}}}"#).into();
        let mut table = Table::new(1);
        let mut poll = || table.update(0, rows("a", &response), clock::now());

        let lines = poll().split_off(1);
        assert_eq!(poll(), [""; 0], "{checks}");
        lines
    }

    #[test]
    fn the_worst_measurement_and_the_worst_check_of_a_name_count() {
        for (first, second, worst) in [
            ("pass", "fail", Some("fail")),
            ("warn", "fail", Some("fail")),
            ("warn", "error", Some("error")),
            ("pass", "warn", Some("warn")),
            ("UP", "DOWN", Some("DOWN")),
            ("UNKNOWN", "OUT_OF_SERVICE", Some("OUT_OF_SERVICE")),
            ("pass", "pass", None),
        ] {
            let expected = Vec::from_iter(worst.map(|worst| format!("a db: {worst}: is {worst}")));
            for order in [[first, second], [second, first]] {
                let [x, y] = order.map(|is| format!(r#""status":"{is}","output":"is {is}""#));
                for checks in [
                    format!(r#"{{"db":[{{"observedValue":1}},{{{x}}},{{{y}}}]}}"#),
                    format!(r#"{{"db":{{{x}}},"db":{{{y}}}}}"#),
                    format!(r#"[{{"name":"db",{x}}},{{"name":"db",{y}}}]"#),
                    format!(r#"[{{"name":"db",{x}}},{{"name":"db\n",{y}}}]"#),
                ] {
                    assert_eq!(lines(&checks), expected, "{checks}");
                }
            }
        }
    }

    #[test]
    fn checks_with_different_names_and_the_rows_of_the_node_stay_apart() {
        let checks = r#"{"":{"status":"UP"},"maintenance mode":{"status":"UP"},
            "y":{"status":"DOWN"},"x":{"status":"warn"}}"#;
        assert_eq!(lines(checks), ["a x: warn", "a y: DOWN"]);
    }

    #[test]
    fn the_label_omits_the_query() {
        let client = ClientOptions::default().build(POLL_INTERVAL).unwrap();
        for target in ["http://a:80/b?token=hunter2", "http://a:80/b#token=hunter2"] {
            let node = WatchedNode::new(target, client.clone()).unwrap();
            assert_eq!(node.label, "a:80/b");
        }
    }
}
