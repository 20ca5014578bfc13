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
    let state = run_once(localhost().lower_limits(50, 50)).await;
    assert_unhealthy(&state, "at least 50 are required");
    let state = run_once(DnsCheck::new("no-such-host.invalid")).await;
    assert_unhealthy(&state, "cannot resolve no-such-host.invalid");
}
