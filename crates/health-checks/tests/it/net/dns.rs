//! Names that this machine can and cannot resolve.

use std::net::Ipv4Addr;

use health_checks::net::DnsCheck;

use super::{assert_healthy, assert_unhealthy, detail, run_once};

#[tokio::test]
async fn this_machine_resolves_names() {
    let localhost = || DnsCheck::new("localhost");
    let state = run_once(localhost().expect_address(Ipv4Addr::LOCALHOST)).await;
    assert_healthy(&state);
    assert!(detail(&state, "answer_count").as_u64() >= Some(1));
    assert!(detail(&state, "latency_ms").is_f64());
    let state = run_once(localhost().lower_limits(50, 50)).await;
    assert_unhealthy(&state, "at least 50 are required");
    let state = run_once(DnsCheck::new("no-such-host.invalid")).await;
    assert_unhealthy(&state, "cannot resolve no-such-host.invalid");
}

#[cfg(target_os = "linux")]
#[test]
fn each_address_of_either_family_counts_once() {
    use crate::harness::{alone_with_mounts, block_on, run_command};

    alone_with_mounts(
        "net::dns::each_address_of_either_family_counts_once",
        || {
            let hosts = tempfile::NamedTempFile::new().unwrap();
            let lines = "10.0.0.1 db.test\n10.0.0.1 db.test db\nfd00::1 db.test\n";
            std::fs::write(&hosts, lines).unwrap();
            let mut mount = std::process::Command::new("mount");
            run_command(mount.arg("--bind").arg(hosts.path()).arg("/etc/hosts"));

            let state = block_on(run_once(DnsCheck::new("db.test")));
            assert_eq!(detail(&state, "answer_count"), 2, "{state:?}");
        },
    );
}
