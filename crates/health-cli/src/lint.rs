//! `health lint`: reviews the probes and the shutdown of Kubernetes workloads.
#![allow(
    clippy::indexing_slicing,
    reason = "indexing a JSON value returns null instead of panicking"
)]

mod container;
mod request;
mod rules;

use std::fmt::Write as _;
use std::io;

use serde_json::Value;
use serde_saphyr::options::DuplicateKeyPolicy;

use container::Container;
use rules::RULES;

/// The result of reviewing all files.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Review {
    pub(crate) text: String,
    pub(crate) workloads: usize,
    pub(crate) findings: usize,
    /// One message for each file that cannot be read.
    pub(crate) errors: Vec<String>,
}

/// Reviews `files`; `-` is standard input.
pub(crate) fn run(files: &[String]) -> Review {
    let mut review = Review::default();
    for file in files {
        let text = read(file).map_err(|error| error.to_string());
        if let Err(error) = text.and_then(|text| review.add(file, &text)) {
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

impl Review {
    fn add(&mut self, file: &str, text: &str) -> Result<(), String> {
        let options = serde_saphyr::options! {
            // The custom resource definitions of large operators exceed the default budget.
            budget: serde_saphyr::budget! {
                max_nodes: usize::MAX,
                max_events: usize::MAX,
                max_documents: usize::MAX,
            },
            // Some charts repeat a label.
            duplicate_keys: DuplicateKeyPolicy::LastWins,
        };
        let documents = serde_saphyr::from_multiple_with_options::<Value>(text, options);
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
        for document in &documents {
            self.add_object(file, document);
        }
        Ok(())
    }

    fn add_object(&mut self, file: &str, object: &Value) {
        // Kinds such as `List` and `DeploymentList` contain other objects.
        for item in object["items"].as_array().into_iter().flatten() {
            self.add_object(file, item);
        }
        let kind = object["kind"].as_str().unwrap_or_default();
        let pod = match kind {
            "Pod" => &object["spec"],
            "CronJob" => &object["spec"]["jobTemplate"]["spec"]["template"]["spec"],
            _ => &object["spec"]["template"]["spec"],
        };
        let containers = Container::all(pod);
        self.workloads += usize::from(!containers.is_empty());
        let name = object["metadata"]["name"].as_str().unwrap_or("?");
        for container in containers {
            for finding in RULES.iter().flat_map(|rule| rule(&container)) {
                self.findings += 1;
                let _ = writeln!(
                    self.text,
                    "{file}: {kind}/{name}, container {}: {}\n  why:     {}\n  instead: {}",
                    container.name, finding.problem, finding.why, finding.instead
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The problem and the remedy of each finding in `documents`.
    fn findings(documents: &str) -> Vec<(String, String)> {
        let mut review = Review::default();
        review.add("a.yaml", documents).unwrap();
        let lines: Vec<&str> = review.text.lines().collect();
        let part = |line: &str| line.split_once(": ").unwrap().1.trim().to_owned();
        let findings = lines.chunks(3).map(|it| {
            let problem = it[0].split_once(", container ").unwrap().1;
            (part(problem), part(it[2]))
        });
        findings.collect()
    }

    /// A pod of one container, with `fields` of the container.
    fn pod(fields: &str) -> String {
        format!("kind: Pod\nspec: {{ containers: [ {{ name: app, {fields} }} ] }}")
    }

    fn assert_finding(fields: &str, problem: &str, remedy: &str) {
        let found = findings(&pod(fields));
        assert_eq!(found.len(), 1, "{fields}: {found:?}");
        assert!(found[0].0.starts_with(problem), "{fields}: {found:?}");
        assert!(found[0].1.contains(remedy), "{fields}: {found:?}");
    }

    #[test]
    fn each_rule_on_probes_has_its_finding_and_a_remedy() {
        for (fields, problem, remedy) in [
            (
                "livenessProbe: { httpGet: { path: /ready } }",
                "livenessProbe asks /ready",
                "path: /live",
            ),
            (
                "livenessProbe: { httpGet: { path: /api/health?full } }",
                "livenessProbe asks /api/health?full",
                "path: /live",
            ),
            (
                "livenessProbe: { httpGet: { path: /actuator/health } }",
                "livenessProbe asks /actuator/health",
                "path: /actuator/health/liveness",
            ),
            (
                "livenessProbe: { exec: { command: [sh, -c, 'curl -f http://localhost:80/ready || exit 1'] } }",
                "livenessProbe asks /ready",
                "path: /live",
            ),
            (
                "livenessProbe: { exec: { command: [/health, probe, 'unix:/run/a.sock:/ready'] } }",
                "livenessProbe asks /ready",
                "path: /live",
            ),
            (
                "livenessProbe: { grpc: { port: 1 } }, readinessProbe: { grpc: { port: 1, service: readiness }, periodSeconds: 1 }",
                "livenessProbe asks the gRPC service \"\"",
                "service: liveness",
            ),
            (
                "livenessProbe: { httpGet: { path: /ok, port: 80 } }, readinessProbe: { httpGet: { path: /ok/, port: 81 }, periodSeconds: 1 }",
                "livenessProbe and readinessProbe share /ok",
                "/live and /ready",
            ),
            (
                "livenessProbe: { exec: { command: [/health, probe, 'grpc:localhost:1/a'] } }, readinessProbe: { grpc: { port: 1, service: a }, periodSeconds: 1 }",
                "livenessProbe and readinessProbe share the gRPC service \"a\"",
                "/live and /ready",
            ),
            (
                "livenessProbe: { exec: { command: [/check, --password, secret] } }, readinessProbe: { exec: { command: [/check, --password, secret] } }",
                "livenessProbe and readinessProbe share a command",
                "/live and /ready",
            ),
            (
                "livenessProbe: { tcpSocket: { port: 1 }, timeoutSeconds: 11 }",
                "livenessProbe has timeoutSeconds 11, above periodSeconds 10",
                "timeoutSeconds: 10",
            ),
            (
                "livenessProbe: { tcpSocket: { port: 1 }, initialDelaySeconds: 60 }",
                "starts slowly (initialDelaySeconds 60)",
                "failureThreshold: 45",
            ),
        ] {
            assert_finding(fields, problem, remedy);
        }
    }

    #[test]
    fn each_rule_on_the_shutdown_has_its_finding_and_a_remedy() {
        const READY: &str =
            "readinessProbe: { httpGet: { path: /ready }, periodSeconds: 2, failureThreshold: 2 }";
        for (fields, problem, remedy) in [
            (
                "args: [--drain-delay=30s]",
                "the drain delay is 30s, the deadline is 25s (the default)",
                "a deadline of 50s and terminationGracePeriodSeconds: 55",
            ),
            (
                &format!("{READY}, args: [--deadline, 40s]"),
                "terminationGracePeriodSeconds is 30",
                "terminationGracePeriodSeconds: 45",
            ),
            (
                &format!("{READY}, args: [--deadline, 25500ms]"),
                "terminationGracePeriodSeconds is 30",
                "terminationGracePeriodSeconds: 31",
            ),
            (
                &format!("{READY}, env: [{{ name: SHUTDOWN_DEADLINE, value: '40' }}]"),
                "terminationGracePeriodSeconds is 30",
                "terminationGracePeriodSeconds: 45",
            ),
            (
                &format!(
                    "{READY}, lifecycle: {{ preStop: {{ exec: {{ command: [sh, -c, 'sleep 10; quit'] }} }} }}"
                ),
                "terminationGracePeriodSeconds is 30",
                "terminationGracePeriodSeconds: 40",
            ),
            (
                &format!("{READY}, lifecycle: {{ preStop: {{ sleep: {{ seconds: 10 }} }} }}"),
                "terminationGracePeriodSeconds is 30",
                "terminationGracePeriodSeconds: 40",
            ),
            (
                "livenessProbe: { tcpSocket: { port: 1 }, terminationGracePeriodSeconds: 10 }",
                "livenessProbe.terminationGracePeriodSeconds is 10",
                "livenessProbe.terminationGracePeriodSeconds: 30",
            ),
            (
                "readinessProbe: { httpGet: { path: /ready } }",
                "readinessProbe notices a shutdown after 30s",
                "periodSeconds: 2 and failureThreshold: 2, or a drain delay of 30s with a deadline of 50s and terminationGracePeriodSeconds: 55",
            ),
            (
                "readinessProbe: { httpGet: { path: /ready }, periodSeconds: 5 }, args: [--drain-delay=5s, --deadline=15s], lifecycle: { preStop: { sleep: { seconds: 10 } } }",
                "readinessProbe notices a shutdown after 15s",
                "a drain delay of 15s",
            ),
            (
                &format!("{READY}, command: [node, --drain-delay=3s]"),
                "readinessProbe notices a shutdown after 4s",
                "periodSeconds: 1 and failureThreshold: 2",
            ),
        ] {
            assert_finding(fields, problem, remedy);
        }
    }

    #[test]
    fn correct_manifests_have_no_finding() {
        for fields in [
            "image: a",
            "livenessProbe: { httpGet: { path: /healthz }, initialDelaySeconds: 5 }",
            "livenessProbe: { tcpSocket: { port: 1 } }, readinessProbe: { tcpSocket: { port: 1 }, periodSeconds: 1 }",
            "livenessProbe: { tcpSocket: { port: 1 }, timeoutSeconds: 0, periodSeconds: null, initialDelaySeconds: 60 }, startupProbe: { tcpSocket: { port: 1 } }",
            "readinessProbe: { httpGet: { path: /ready }, periodSeconds: 5 }, args: ['--drain-delay=15s --deadline=25s']",
            "livenessProbe: { exec: { command: [pg_isready] } }, readinessProbe: { exec: { command: [pg_isready] } }",
            "livenessProbe: { grpc: { port: 1, service: liveness } }, readinessProbe: { grpc: { port: 1 }, periodSeconds: 1 }",
            "readinessProbe: { httpGet: { path: /ready }, periodSeconds: 5 }, args: [--drain-delay=$(DRAIN)], env: [{ name: DRAIN_DELAY, value: 15s }]",
            "readinessProbe: null, args: [--deadline=18446744073709551615]",
        ] {
            assert_eq!(findings(&pod(fields)), [], "{fields}");
        }
        let longer_shutdown = "kind: Pod\nspec: { terminationGracePeriodSeconds: 55, containers: [{ readinessProbe: { httpGet: { path: /ready } }, args: [--drain-delay=30s, --deadline=50s] }] }";
        assert_eq!(findings(longer_shutdown), []);
    }

    #[test]
    fn dependencies_are_found_in_each_kind_of_liveness_probe() {
        for (probe, request) in [
            ("httpGet: { path: /health/checks/db }", "/health/checks/db"),
            ("httpGet: { path: /health/groups/a }", "/health/groups/a"),
            ("httpGet: { path: /healthcheck/ }", "/healthcheck"),
            ("grpc: { port: 1 }", r#"the gRPC service """#),
            (
                "grpc: { port: 1, service: readiness }",
                r#"the gRPC service "readiness""#,
            ),
            ("/health probe http://localhost:8080", "/health"),
            ("/health probe unix:/run/a.sock", "/health"),
            ("/health probe grpc:localhost:1", r#"the gRPC service """#),
            ("/bin/grpc_health_probe -addr=:1", r#"the gRPC service """#),
            ("curl -f -o /dev/null localhost:80/readiness", "/readiness"),
            ("wget --spider http://$(POD_IP):80/readyz; true", "/readyz"),
            (r#"python -c "urlopen('http://localhost/ready')""#, "/ready"),
            (
                "curl http://localhost/health/checks/mysql",
                "/health/checks/mysql",
            ),
            ("pg_isready -U a -h db", "the database at db"),
            ("redis-cli -h $REDIS ping", "the database at $REDIS"),
            (
                "mysqladmin ping --host=db.a.svc",
                "the database at db.a.svc",
            ),
        ] {
            let found = findings(&pod(&liveness(probe)));
            assert_eq!(found.len(), 1, "{probe}: {found:?}");
            assert_eq!(
                found[0].0,
                format!("livenessProbe asks {request}"),
                "{probe}"
            );
        }
        for probe in [
            "httpGet: { path: /health/live }",
            "httpGet: { path: /health/summary }",
            "/health probe unix:/run/a.sock:/live",
            "/health probe grpc:localhost:1/liveness",
            "grpc_health_probe -addr=:1 -service liveness",
            "curl localhost:80",
            "pg_isready -U a",
            "pg_isready -h /run/postgresql",
            "redis-cli -h 127.0.0.1 ping",
            r#"mysqladmin ping -h "$HOSTNAME""#,
            "cat /tmp/ready",
        ] {
            assert_eq!(findings(&pod(&liveness(probe))), [], "{probe}");
        }
    }

    /// A liveness probe by its fields, or by a command.
    fn liveness(probe: &str) -> String {
        if probe.ends_with('}') {
            return format!("livenessProbe: {{ {probe} }}");
        }
        let command = serde_json::json!(["sh", "-c", probe]);
        format!("livenessProbe: {{ exec: {{ command: {command} }} }}")
    }

    #[test]
    fn workloads_of_every_kind_are_reviewed() {
        let pod = |name: &str| {
            format!(
                "{{ containers: [{{ name: {name}, livenessProbe: {{ httpGet: {{ path: /ready }} }} }}] }}"
            )
        };
        let template = format!("{{ template: {{ spec: {} }} }}", pod("app"));
        let documents = [
            "# Source: a chart\n".to_owned(),
            format!("kind: Deployment\nmetadata: {{ name: a }}\nspec: {template}"),
            format!("kind: StatefulSet\nspec: {template}"),
            format!("kind: DaemonSet\nspec: {template}"),
            format!("kind: Job\nspec: {template}"),
            format!("kind: CronJob\nspec: {{ jobTemplate: {{ spec: {template} }} }}"),
            format!(
                "kind: List\nitems: [ {{ kind: Pod, spec: {} }} ]",
                pod("app")
            ),
            "kind: Pod\nspec: { initContainers: [{ name: first, livenessProbe: {} }, { name: sidecar, restartPolicy: Always, livenessProbe: { httpGet: { path: /ready } } }] }".to_owned(),
            "kind: ConfigMap\ndata: { a: b }".to_owned(),
            "[]".to_owned(),
        ];
        let mut review = Review::default();
        review.add("a.yaml", &documents.join("\n---\n")).unwrap();
        assert_eq!(
            (review.workloads, review.findings),
            (7, 7),
            "{}",
            review.text
        );
        assert!(review.text.starts_with(
            "a.yaml: Deployment/a, container app: livenessProbe asks /ready\n  why:     "
        ));
        assert!(review.text.contains("container sidecar: "));
    }

    #[test]
    fn large_files_and_repeated_keys_are_read() {
        let documents = "---\nkind: ConfigMap\nkind: ConfigMap\n".repeat(2000);
        assert_eq!(findings(&documents), []);
    }
}
