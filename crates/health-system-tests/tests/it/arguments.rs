//! The errors of the programs that take flags repeat no value, because it may be a secret.

use std::process::Command;

use crate::process::binary;

/// Runs a program with the arguments in `line`, which `|` separates. Returns its error.
fn refusal(line: &str) -> String {
    let directory = tempfile::tempdir().unwrap();
    let mut words = line.split('|');
    let mut command = Command::new(binary(words.next().unwrap()));
    let output = command
        .args(words)
        .current_dir(&directory)
        .output()
        .unwrap();
    assert!(!output.status.success(), "{line}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

const MEMBER: &str = "cluster_node|--store=sqlite:store|--listen=127.0.0.1:0";

#[test]
fn an_error_names_the_flag_but_not_the_value() {
    let operators = format!("{MEMBER}|--admin=127.0.0.1:0|--operators=ann admin hunter2");
    for (line, words) in [
        ("node|postgres://app:hunter2@localhost", "unexpected"),
        ("node|--check db=redis://:hunter2@localhost", "unexpected"),
        ("node|--check=app:hunter2@localhost/db?a=b", "--check"),
        ("node|--file-check=hunter2", "--file-check"),
        ("node|--interval=hunter2", "--interval"),
        ("node|--log=hunter2", "text"),
        ("node|--own-thread=hunter2", "--own-thread"),
        ("node|--token=hunter2", "'--token'"),
        ("node|--log", "a value is required"),
        ("lag_replay|--horizon=hunter2", "--horizon"),
        (
            "cluster_demo|postgres://app:hunter2@localhost",
            "subcommand",
        ),
        (
            "cluster_node|postgres://app:hunter2@localhost",
            "unexpected",
        ),
        (
            "cluster_node|-----BEGIN PRIVATE KEY-----hunter2",
            "unexpected",
        ),
        (
            "cluster_node|--store=a|--listen=app:hunter2@localhost",
            "listen",
        ),
        ("node|--listen=hunter2", "HOST:PORT"),
        ("node|--listen=redis://db?password=hunter2", "HOST:PORT"),
        ("cluster_node|--store=a|--listen=hunter2", "--listen"),
        ("cluster_node|--peer-listen=hunter2", "--peer-listen"),
        ("cluster_node|--peer-advertise=hunter2", "--peer-advertise"),
        (&operators, "--operators"),
        ("axum_service|--journal=j|--listen=hunter2", "cannot listen"),
        ("streams|hunter2", "cannot listen"),
    ] {
        let error = refusal(line);
        assert!(error.contains(words), "{line}: {error}");
        assert!(!error.contains("hunter2"), "{line}: {error}");
    }
}

#[test]
fn an_error_omits_the_value_of_a_variable() {
    for (variable, words) in [
        ("LISTEN", "cannot listen: "),
        ("PEER_LISTEN", "cannot listen for peers: "),
    ] {
        let output = Command::new(binary("everything"))
            .env("DATABASE_URL", "host=/nonexistent user=app")
            .env("HEALTH_TOKEN", "Zm9vYmFy0123456789")
            .env("LISTEN", "127.0.0.1:0")
            .env("PEER_LISTEN", "127.0.0.1:0")
            .env(variable, "hunter2")
            .output()
            .unwrap();
        assert!(!output.status.success(), "{variable}");

        let error = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(error.contains(words), "{variable}: {error}");
        assert!(!error.contains("hunter2"), "{variable}: {error}");
    }
}

#[test]
fn an_endless_file_is_refused() {
    let audit_key = format!("{MEMBER}|--audit-key-file=/dev/zero");
    for line in ["node|--token-file=/dev/zero", &audit_key] {
        let error = refusal(line);
        assert!(error.contains("larger than 1 MiB"), "{line}: {error}");
    }
}
