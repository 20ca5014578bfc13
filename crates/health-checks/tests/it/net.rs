//! Network checks against real servers and hostile ones.

mod certificate_file;
mod chain;
mod client_certificate;
mod dns;
mod gzip;
mod hostile;
mod http;
mod impostor;
mod leaks;
mod lent_client;
mod nginx;
mod nonstandard;
mod shared_thread;
mod starttls;
mod tcp;
mod tls;
mod zone;

use std::sync::Arc;
use std::time::Duration;

use health_checks::http::{CertificateCheck, HttpCheck};
use health_checks::net::{DnsCheck, TcpCheck};
use health_core::{CheckExt, CheckState, CheckStatus, Registration, model::Cause};
use health_testkit::raw;

use crate::harness::{RecordedOutcomes, WAIT_LIMIT};
use crate::support::detail;

/// The timeout of runs that are expected to time out.
const SHORT: Duration = Duration::from_millis(300);

fn assert_healthy(state: &Arc<CheckState>) {
    assert_eq!(state.status(), CheckStatus::Healthy, "{state:?}");
}

fn assert_unhealthy(state: &Arc<CheckState>, words: &str) {
    assert_eq!(state.status(), CheckStatus::Unhealthy, "{state:?}");
    assert!(state.message().contains(words), "{state:?}");
}

/// Runs a check once, with a long timeout.
async fn run_once(registration: impl Into<Registration>) -> Arc<CheckState> {
    crate::harness::result(registration.into().timeout(WAIT_LIMIT)).await
}

/// Runs a check once, with a short timeout. It must time out with `words` in its message.
async fn assert_times_out(registration: impl Into<Registration>, words: &str) {
    let state = crate::harness::result(registration.into().timeout(SHORT)).await;
    assert_unhealthy(&state, words);
    assert_eq!(state.cause(), Cause::Timeout, "{state:?}");
}

/// The `Debug` output of a check, its public state and its private outcome.
async fn all_output(registration: impl Into<Registration>) -> String {
    let outcomes = RecordedOutcomes::default();
    let registration = registration.into();
    let debug = format!("{registration:?}");
    let state = run_once(outcomes.record(registration)).await;
    format!("{debug}{state:?}{}", outcomes.text())
}

#[test]
fn each_check_has_its_name_interval_and_timeout() {
    let tcp: Registration = TcpCheck::new("db:1").into();
    for (registration, name, interval, timeout) in [
        (tcp, "tcp", 5, 5),
        (DnsCheck::new("db").into(), "dns", 60, 5),
        (HttpCheck::new("http://db/").into(), "http", 5, 5),
        (
            CertificateCheck::new("db:1").into(),
            "certificate",
            3600,
            10,
        ),
    ] {
        let spec = registration.spec();
        assert_eq!(spec.name(), name);
        assert_eq!(spec.interval(), Duration::from_secs(interval), "{name}");
        assert_eq!(spec.timeout(), Duration::from_secs(timeout), "{name}");
    }
}
