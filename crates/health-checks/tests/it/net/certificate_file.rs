//! Certificates in PEM files.

use std::fs;

use health_checks::http::CertificateCheck;
use health_core::CheckStatus;
use health_testkit::input::{assert_hides_key, marked};
use tempfile::NamedTempFile;

use super::{all_output, assert_healthy, assert_unhealthy, detail, run_once};
use crate::authority::{Authority, Identity};
use crate::harness::Monitored;
use crate::support::problem;

/// Like certbot and the kubelet, this replaces a symbolic link.
#[cfg(unix)]
#[tokio::test]
async fn each_run_reads_the_file_again() {
    let authority = Authority::new();
    let directory = tempfile::tempdir().unwrap();
    let link = directory.path().join("tls.crt");
    let check = Monitored::start(CertificateCheck::from_file(&link));
    assert_unhealthy(&check.run_now().await, "No such file");

    for (days, status, words) in [
        (10, CheckStatus::Degraded, "is valid for 10 days, limit 21"),
        (-2, CheckStatus::Unhealthy, "expired "),
        (80, CheckStatus::Healthy, "is valid for 80 days"),
    ] {
        let version = directory.path().join(days.to_string());
        fs::write(&version, authority.issue("shop", days).certificate).unwrap();
        let _ = fs::remove_file(&link);
        std::os::unix::fs::symlink(&version, &link).unwrap();

        let start = format!("certificate in {} {words}", link.display());
        let state = check
            .run_until(words, |state| state.message().starts_with(&start))
            .await;
        assert_eq!(state.status(), status, "{state:?}");
    }
}

#[tokio::test]
async fn the_documented_limits_for_cloudnativepg_warn_only_of_a_missed_renewal() {
    let rustdoc = include_str!("../../../src/http/certificate_check.rs");
    let (_, advice) = rustdoc.split_once("CloudNativePG").unwrap();
    let (_, limits) = advice.split_once("lower_limits(").unwrap();
    let mut limits = limits
        .split([',', ')'])
        .map(|days| days.trim().parse().unwrap());
    let degraded = limits.next().unwrap();
    let unhealthy = limits.next().unwrap();

    for (days, status) in [
        (7, CheckStatus::Healthy),
        (6, CheckStatus::Healthy),
        (4, CheckStatus::Degraded),
        (2, CheckStatus::Unhealthy),
    ] {
        let file = NamedTempFile::new().unwrap();
        fs::write(&file, Authority::new().issue("shop-rw", days).certificate).unwrap();
        let check = || CertificateCheck::from_file(file.path());

        let state = run_once(check().lower_limits(degraded, unhealthy)).await;
        assert_eq!(state.status(), status, "{state:?}");
        assert!(!run_once(check()).await.is_healthy(), "{days} days");
    }
}

#[tokio::test]
async fn a_key_is_ignored_wherever_it_is() {
    let Identity { certificate, key } = Authority::new().issue("shop", 80);
    let traditional = key.replace("PRIVATE", "EC PRIVATE");
    let headers = "KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n";
    let encrypted = traditional.replacen("KEY-----\n", headers, 1);

    let mut contents = vec![
        format!("{key}{certificate}").into_bytes(),
        format!("{certificate}{key}").into_bytes(),
        format!("{encrypted}{certificate}").into_bytes(),
    ];
    contents.extend(marked(&format!("{key}{certificate}").replace('\n', "\r\n")));
    let file = NamedTempFile::new().unwrap();
    for content in contents {
        fs::write(&file, content).unwrap();
        let state = run_once(CertificateCheck::from_file(file.path())).await;
        assert_healthy(&state);
        assert_eq!(detail(&state, "days_left"), 80.0);
    }
}

#[tokio::test]
async fn a_file_without_a_readable_certificate_is_unhealthy_and_hides_its_key() {
    let Identity { certificate, key } = Authority::new().issue("shop", 80);
    let both = format!("{key}{certificate}");
    let file = NamedTempFile::new().unwrap();
    let check = || CertificateCheck::from_file(file.path());

    for (content, words) in [
        (String::new(), "expected PEM"),
        (key.clone(), "a private key, but no certificate"),
        (
            key.replace("PRIVATE KEY", "CERTIFICATE"),
            "cannot be parsed",
        ),
        (both.replace('\n', " "), "lost its line breaks"),
        (
            both.replace("-----END PRIVATE KEY-----", ""),
            "lacks a BEGIN",
        ),
        (
            both.replace("-----END CERTIFICATE-----", ""),
            "lacks a BEGIN",
        ),
    ] {
        fs::write(&file, content).unwrap();
        assert_unhealthy(&run_once(check()).await, words);
        assert_hides_key(&all_output(check()).await, &key);
    }
}

#[cfg(unix)]
#[tokio::test]
async fn an_endless_file_is_unhealthy() {
    let state = run_once(CertificateCheck::from_file("/dev/zero")).await;
    assert_unhealthy(&state, "larger than 4 MiB");
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_read_that_hangs_times_out() {
    let directory = tempfile::tempdir().unwrap();
    let pipe = directory.path().join("pipe");
    crate::harness::run_command(std::process::Command::new("mkfifo").arg(&pipe));
    super::assert_times_out(CertificateCheck::from_file(pipe), "").await;
}

#[test]
fn a_malformed_path_and_a_server_name_are_refused() {
    for path in ["", "tls.crt\n", "tls\0.crt"] {
        assert!(problem(CertificateCheck::from_file(path)).is_some());
    }
    let check = || CertificateCheck::from_file("tls.crt");
    let refusal = problem(check().server_name("shop")).unwrap();
    assert!(refusal.contains("server_name"), "{refusal}");
    assert_eq!(problem(check()), None);
}

#[test]
fn a_path_in_place_of_an_address_names_from_file() {
    for path in ["/tls/tls.crt", "tls.crt", r"C:\tls.crt", "file:///tls.crt"] {
        let refusal = problem(CertificateCheck::new(path)).unwrap();
        assert!(refusal.contains("from_file"), "{refusal}");
    }

    let refusal = problem(CertificateCheck::new("postgres://db:0/shop")).unwrap();
    assert!(!refusal.contains("from_file"), "{refusal}");
}
