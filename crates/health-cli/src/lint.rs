//! `health lint`: reviews the probes and the shutdown of Kubernetes workloads.
#![allow(
    clippy::indexing_slicing,
    reason = "indexing a JSON value returns null instead of panicking"
)]

mod rules;

use std::fmt::Write as _;
use std::io;

use serde_json::Value;
use serde_saphyr::options::DuplicateKeyPolicy;

pub(crate) use rules::LintOptions;
use rules::{Container, RULES, items};

/// The result of reviewing all files.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Review {
    pub(crate) text: String,
    pub(crate) workloads: usize,
    pub(crate) findings: usize,
    /// One message for each file that cannot be read.
    pub(crate) errors: Vec<String>,
}

/// Validates the name of a rule.
pub(crate) fn parse_rule(name: &str) -> Result<String, String> {
    let names = RULES.map(|(name, _)| name);
    if !names.contains(&name) {
        return Err(format!("the rules are {}", names.join(", ")));
    }
    Ok(name.to_owned())
}

/// Reviews `files`; `-` is standard input.
pub(crate) fn run(files: &[String], options: &LintOptions) -> Review {
    let mut review = Review::default();
    for file in files {
        let text = read(file).map_err(|error| error.to_string());
        if let Err(error) = text.and_then(|text| review.add(file, &text, options)) {
            review.errors.push(format!("{file}: {error}"));
        }
    }
    let (findings, workloads) = (review.findings, review.workloads);
    let _ = writeln!(review.text, "findings: {findings}, workloads: {workloads}");
    review
}

fn read(file: &str) -> io::Result<String> {
    if file == "-" {
        return io::read_to_string(io::stdin());
    }
    std::fs::read_to_string(file)
}

/// The objects in a list, or the object itself.
fn flatten(object: &Value) -> Vec<&Value> {
    match object["items"].as_array() {
        Some(items) => items.iter().flat_map(flatten).collect(),
        None => vec![object],
    }
}

impl Review {
    fn add(&mut self, file: &str, text: &str, options: &LintOptions) -> Result<(), String> {
        let yaml = serde_saphyr::options! {
            // The custom resource definitions of large operators exceed the default budget.
            budget: serde_saphyr::budget! {
                max_nodes: usize::MAX,
                max_events: usize::MAX,
                max_documents: usize::MAX,
            },
            // Some charts repeat a label.
            duplicate_keys: DuplicateKeyPolicy::LastWins,
        };
        let documents = serde_saphyr::from_multiple_with_options::<Value>(text, yaml);
        let documents = documents.map_err(|error| {
            let error = error.to_string();
            let line = error.lines().next().unwrap_or_default();
            let line = line.trim_start_matches("error: ");
            let remedy = if text.contains("{{") {
                "; a template of Helm must be rendered first: helm template CHART | health lint -"
            } else {
                ""
            };
            format!("{line}{remedy}")
        })?;
        // `kubectl get -o yaml` prints a `List`, also an empty one.
        let objects: Vec<_> = documents.iter().flat_map(flatten).collect();
        if !objects.iter().any(|it| it["kind"].is_string()) {
            return Err("no Kubernetes object; check the command that wrote this input".into());
        }
        for object in objects {
            self.add_object(file, object, options);
        }
        Ok(())
    }

    fn add_object(&mut self, file: &str, object: &Value, options: &LintOptions) {
        let kind = object["kind"].as_str().unwrap_or_default();
        let pod = match kind {
            "Pod" => &object["spec"],
            "CronJob" => &object["spec"]["jobTemplate"]["spec"]["template"]["spec"],
            "Deployment"
            | "StatefulSet"
            | "DaemonSet"
            | "ReplicaSet"
            | "ReplicationController"
            | "Job"
            | "Rollout"
            | "DeploymentConfig" => &object["spec"]["template"]["spec"],
            // The controller of another kind may complete the pod.
            _ => return,
        };
        self.workloads += 1;
        let name = object["metadata"]["name"].as_str().unwrap_or("?");
        let specs = items(&pod["containers"]).chain(items(&pod["initContainers"]));
        // A container without an image is a patch: its other fields are in another file.
        for spec in specs.filter(|it| it["image"].is_string()) {
            let container = spec["name"].as_str().unwrap_or("?");
            for (rule, check) in RULES {
                if options.ignored.iter().any(|it| it == rule) {
                    continue;
                }
                for finding in check(&Container { pod, spec, options }) {
                    self.findings += 1;
                    let _ = writeln!(
                        self.text,
                        "{file}: {kind}/{name}, container {container}: [{rule}] {finding}"
                    );
                }
            }
        }
    }
}
