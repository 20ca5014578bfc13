//! Constructors and setters never fail; `register` reports the first problem.

use health_checks::distributed::{KeyValueCheck, PubSubCheck};
use health_checks::http::{CertificateCheck, HttpCheck};
use health_checks::net::{DnsCheck, TcpCheck};
use health_checks::system::{CpuLoadCheck, DescriptorCheck, DiskCheck};
use health_checks::testing::{MemoryKeyValue, MemoryPubSub};
use health_checks::time::NtpDriftCheck;
use health_core::{CheckExt, Registration};

use crate::support::problem;

#[test]
fn register_names_the_check_and_its_first_problem() {
    let disk = || DiskCheck::new("/");
    let checks: [(Registration, &str); 8] = [
        (
            disk().limits(0.9, 0.5).inode_limits(2.0, 3.0).into(),
            "0.9, 0.5",
        ),
        (
            disk().limits(0.5, 0.9).inode_limits(2.0, 3.0).into(),
            "inode_limits",
        ),
        (CpuLoadCheck::new().limits(4.0, 2.0).into(), "4, 2"),
        (DescriptorCheck::new().limits(0.5, 80.0).into(), "0.5, 80"),
        (TcpCheck::new("db").into(), "`db`"),
        (Registration::new("db", TcpCheck::new("db")), "`db`"),
        (HttpCheck::new("ftp://db").method("CONNECT").into(), "URL"),
        (
            HttpCheck::new("http://db")
                .method("CONNECT")
                .method("GET")
                .into(),
            "method",
        ),
    ];
    for (check, fact) in checks {
        let problem = problem(check.named("renamed").critical()).unwrap();
        assert!(
            problem.contains("renamed") && problem.contains(fact),
            "{problem}"
        );
    }
}

#[test]
fn debug_output_omits_a_rejected_input() {
    fn assert_omitted(check: impl Into<Registration> + std::fmt::Debug) {
        let debug = format!("{check:?}");
        let problem = problem(check.into()).unwrap();
        assert!(!debug.contains("hunter2"), "{debug}");
        assert!(!problem.contains("hunter2"), "{problem}");
    }

    let url = "postgres://user:hunter2@db:5432";
    assert_omitted(CertificateCheck::new(&url.replace("postgres", "mysql")));
    assert_omitted(CertificateCheck::from_file(
        "-----BEGIN PRIVATE KEY----- hunter2",
    ));
    assert_omitted(CertificateCheck::from_file("LS0tLS1CRUdJTiBQhunter2"));
    assert_omitted(CertificateCheck::new("db:5432").server_name(url));
    assert_omitted(DnsCheck::new(url));
    assert_omitted(HttpCheck::new(url));
    assert_omitted(NtpDriftCheck::new([url]));
    assert_omitted(TcpCheck::new(url));
    let too_long = url.repeat(10);
    assert_omitted(KeyValueCheck::new(MemoryKeyValue::default()).prefix(&too_long));
    assert_omitted(PubSubCheck::new(MemoryPubSub::default()).topic(&too_long));
}
