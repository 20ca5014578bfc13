//! Runs Prometheus with the files of `docs/operations`, and queries it.

use std::fmt::Write as _;

use serde_json::Value;

use super::file::File;
use super::program::{Program, free_address, get};
use crate::process::{Directory, Node};

/// Every interval and every `for` is one second.
pub(super) struct Prometheus {
    program: Program,
    address: String,
}

impl Prometheus {
    /// Starts Prometheus for a node, and waits for the first scrape.
    pub(super) fn of(node: &Node, directory: &Directory) -> Self {
        Self::at(node.address.strip_prefix("http://").unwrap(), directory)
    }

    /// The same for an address.
    pub(super) fn at(target: &str, directory: &Directory) -> Self {
        // There is no blackbox exporter.
        Self::with_prober(&[target], &free_address(), directory)
    }

    /// The same for several addresses, which a blackbox exporter also probes.
    pub(super) fn with_prober(targets: &[&str], prober: &str, directory: &Directory) -> Self {
        Self::start(config(targets, prober), targets.len(), directory)
    }

    /// Starts Prometheus with a configuration that has this many targets in the `health` job.
    pub(super) fn start(config: File, targets: usize, directory: &Directory) -> Self {
        let mut alerts = File::read("alerts.yml");
        for time in ["30s", "1m", "2m", "5m", "10m"] {
            alerts = alerts.with(&format!("for: {time}\n"), "for: 1s\n");
        }
        alerts.put(directory);
        let config = config.with("interval: 15s", "interval: 1s").put(directory);
        let address = free_address();
        let arguments = [
            &format!("--config.file={config}"),
            &format!("--web.listen-address={address}"),
            &format!("--storage.tsdb.path={}", directory.path("tsdb").display()),
        ];
        let arguments = arguments.map(String::as_str);
        let program = Program::start(directory, "prometheus", &arguments);
        let mut prometheus = Self { program, address };
        prometheus.wait("a scrape of each", |server| {
            let up = server.query(r#"up{job="health"} == 1"#);
            up.is_some_and(|up| up.len() == targets)
        });
        prometheus
    }

    pub(super) fn wait(&mut self, what: &str, holds: impl Fn(&Answers<'_>) -> bool) {
        let answers = Answers(&self.address);
        self.program.wait(what, || holds(&answers));
    }
}

/// `prometheus.yml` with these nodes, and a blackbox exporter.
pub(super) fn config(targets: &[&str], prober: &str) -> File {
    let each = |format: &dyn Fn(&str) -> String| {
        let targets: Vec<String> = targets.iter().map(|target| format(target)).collect();
        targets.join(", ")
    };
    File::read("prometheus.yml")
        .with(
            r#""127.0.0.1:8080""#,
            &each(&|target| format!("{target:?}")),
        )
        .with(
            r#""http://127.0.0.1:8080/ready""#,
            &each(&|target| format!("\"http://{target}/ready\"")),
        )
        .with("127.0.0.1:9115", prober)
}

/// The Prometheus HTTP API.
pub(super) struct Answers<'a>(&'a str);

impl Answers<'_> {
    fn data(&self, path: &str) -> Option<Value> {
        let (code, body) = get(&format!("http://{}/api/v1/{path}", self.0));
        // The query is invalid or cannot be executed.
        assert!(![400, 422].contains(&code), "{path}: {body}");
        let mut answer: Value = serde_json::from_str(&body).ok()?;
        Some(answer["data"].take())
    }

    /// The current result of an expression; `None` if it is empty.
    pub(super) fn query(&self, expression: &str) -> Option<Vec<Value>> {
        let data = self.data(&format!("query?query={}", encoded(expression)))?;
        let series = data["result"].as_array()?;
        (!series.is_empty()).then(|| series.clone())
    }

    /// The number of targets, including those that have not been scraped yet.
    pub(super) fn targets(&self) -> Option<usize> {
        Some(self.data("targets")?["activeTargets"].as_array()?.len())
    }

    /// The values of a label, of the series that match.
    pub(super) fn label_values(&self, label: &str, matching: &str) -> Option<Vec<Value>> {
        let data = self.data(&format!(
            "label/{label}/values?match[]={}",
            encoded(matching)
        ))?;
        let values = data.as_array()?;
        (!values.is_empty()).then(|| values.clone())
    }

    /// Whether an alert fires, for a check if one is given.
    pub(super) fn fires(&self, alert: &str, check: Option<&str>) -> Option<bool> {
        let data = self.data("alerts")?;
        let alerts = data["alerts"].as_array()?;
        for active in alerts {
            let texts = active["annotations"].to_string();
            // Signs of a failed template or a missing label.
            for wrong in ["<error", "<no value>"] {
                assert!(!texts.contains(wrong), "{active}");
            }
        }
        Some(alerts.iter().any(|active| {
            let labels = &active["labels"];
            active["state"] == "firing"
                && labels["alertname"] == alert
                && check.is_none_or(|check| labels["check"] == check)
        }))
    }
}

fn encoded(text: &str) -> String {
    let mut encoded = String::new();
    for byte in text.bytes() {
        write!(encoded, "%{byte:02X}").unwrap();
    }
    encoded
}
