//! `health lint`.

use std::io::Write as _;
use std::process::{Command, Stdio};

use crate::health;

const OURS: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../docs/operations/kubernetes.yaml"
);

#[test]
fn our_own_manifest_has_no_finding() {
    let output = health(&["lint", OURS, "--deadline=25s", "--drain-delay=5s"]);
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(text, "findings: 0, workloads: 1\n");
    assert_eq!(output.status.code(), Some(0));
}

/// The rules that report a container with `fields`, in a `CronJob` in a list.
fn rules(fields: &str, options: &[&str]) -> String {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    let pod = format!("{{spec: {{containers: [{{image: a, {fields}}}]}}}}");
    let job = format!("{{jobTemplate: {{spec: {{template: {pod}}}}}}}");
    write!(file, "kind: List\nitems: [{{kind: CronJob, spec: {job}}}]").unwrap();
    let output = health(&[&["lint", file.path().to_str().unwrap()], options].concat());
    assert_ne!(output.status.code(), Some(2), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines()
        .filter_map(|it| it.split(['[', ']']).nth(1))
        .collect()
}

#[test]
fn only_what_the_manifest_proves_is_reported() {
    for (probe, rule) in [
        ("grpc: {port: '${PORT}'}", ""),
        ("grpc: {port: 2379}", ""),
        ("httpGet: {path: /health, port: web}", ""),
        ("httpGet: {port: admin}", "unknown-port"),
        ("tcpSocket: {port: admin}", "unknown-port"),
        ("periodSeconds: 1", "invalid-probe"),
        ("grpc: {port: web}", "invalid-probe"),
        ("grpc: {port: 1}, successThreshold: 2", "invalid-probe"),
    ] {
        let fields = format!("ports: [{{name: web}}], livenessProbe: {{{probe}}}");
        assert_eq!(rules(&fields, &[]), rule, "{probe}");
    }
    for (hook, rule) in [
        ("sleep: {seconds: 29}", ""),
        ("sleep: {seconds: 30}", "short-grace"),
        ("sleep: {seconds: 40}", "short-grace"),
        ("exec: {command: [sh, -c, 'sleep 40; a']}", "short-grace"),
        ("exec: {command: [sh, -c, 'a || sleep 40']}", ""),
    ] {
        let fields = format!("lifecycle: {{preStop: {{{hook}}}}}");
        assert_eq!(rules(&fields, &[]), rule, "{hook}");
    }
}

#[test]
fn options_describe_the_shutdown_and_skip_rules() {
    for (options, rule) in [
        (&[][..], ""),
        (&["--deadline=30.5"], "short-grace"),
        (&["--drain-delay=5s"], "late-readiness"),
        (&["--drain-delay=5s", "--ignore=late-readiness"], ""),
    ] {
        assert_eq!(rules("readinessProbe: {grpc: {port: 1}}", options), rule);
    }
    let templated = "readinessProbe: {grpc: {port: 1}, periodSeconds: '${PERIOD}'}";
    assert_eq!(rules(templated, &["--drain-delay=5s"]), "");
    assert_eq!(health(&["lint", OURS, "--ignore=x"]).status.code(), Some(2));
}

#[test]
fn findings_and_unreadable_files_have_their_exit_codes() {
    let ours = std::fs::read_to_string(OURS).unwrap();
    for (text, code) in [
        (ours.replace("port: health", "port: admin"), 1),
        (String::new(), 2),
        ("{kind: List, items: []}".to_owned(), 2),
        ("---\n# nothing\n".to_owned(), 2),
        ("Error: no such chart".to_owned(), 2),
        ("replicas: {{ .Values.replicas }}\n  a: b".to_owned(), 2),
    ] {
        let mut child = Command::new(env!("CARGO_BIN_EXE_health"))
            .args(["lint", "-"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut input = child.stdin.take().unwrap();
        input.write_all(text.as_bytes()).unwrap();
        drop(input);
        assert_eq!(child.wait().unwrap().code(), Some(code), "{text}");
    }
    let output = health(&["lint", "absent.yaml", OURS]);
    assert_eq!(output.status.code(), Some(2));
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(text, "findings: 0, workloads: 1\n");
    assert_eq!(health(&["lint"]).status.code(), Some(2));
}
