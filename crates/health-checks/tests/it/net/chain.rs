//! Certificate chains: the first certificate to expire on a valid path counts.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use health_checks::http::CertificateCheck;
use health_checks::tls::Tls;
use health_core::{CheckState, CheckStatus};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

use super::{assert_healthy, assert_unhealthy, detail, nginx, run_once};
use crate::authority::Identity;

const DAY: Duration = Duration::from_hours(24);
const OK: &str = "location / { return 200 ok; }";

/// The subject or the issuer of certificates.
struct Party {
    name: &'static str,
    key: String,
}

impl Party {
    fn new(name: &'static str) -> Self {
        let key = KeyPair::generate().unwrap().serialize_pem();
        Self { name, key }
    }

    fn key(&self) -> KeyPair {
        KeyPair::from_pem(&self.key).unwrap()
    }

    /// Valid from `begin` to `end`, in days from now.
    fn params(&self, begin: i32, end: i32) -> CertificateParams {
        let mut params = CertificateParams::new([self.name.to_owned()]).unwrap();
        params
            .distinguished_name
            .push(DnType::CommonName, self.name);
        if self.name != "localhost" {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        }

        // An hour more, so that the days stay whole during a test.
        let now = SystemTime::now() + Duration::from_secs(3_600);
        let at = |days: i32| match u32::try_from(days) {
            Ok(days) => now + DAY * days,
            Err(_) => now - DAY * days.unsigned_abs(),
        };
        params.not_before = at(begin).into();
        params.not_after = at(end).into();
        params
    }

    /// A certificate that `issuer` signed, and that is valid for this many days.
    fn signed_by(&self, issuer: &Party, days: i32) -> String {
        self.between(issuer, -1000, days)
    }

    fn between(&self, issuer: &Party, begin: i32, end: i32) -> String {
        let by = Issuer::new(issuer.params(-1000, 1000), issuer.key());
        let params = self.params(begin, end);
        params.signed_by(&self.key(), &by).unwrap().pem()
    }
}

/// Runs the check against a server with this chain. If the server is verified, a file with the
/// chain must get the same verdict.
async fn run(server: &Party, chain: &[&String], tls: &Tls) -> Arc<CheckState> {
    let identity = Identity {
        certificate: chain.iter().map(|pem| pem.as_str()).collect(),
        key: server.key.clone(),
    };
    let server = nginx::secure(&identity, OK);
    let check = CertificateCheck::new(&format!("localhost:{}", server.port));
    let state = run_once(check.tls(tls.clone())).await;

    if detail(&state, "tls") == "verified" {
        let file = run_on_file(chain, tls).await;
        assert_eq!(file.status(), state.status(), "{file:?}");
        for key in ["not_after", "expires_first"] {
            assert_eq!(detail(&file, key), detail(&state, key), "{file:?}");
        }
    }
    state
}

async fn run_on_file(chain: &[&String], tls: &Tls) -> Arc<CheckState> {
    let file = tempfile::NamedTempFile::new().unwrap();
    let pem: String = chain.iter().map(|pem| pem.as_str()).collect();
    std::fs::write(&file, pem).unwrap();
    run_once(CertificateCheck::from_file(file.path()).tls(tls.clone())).await
}

fn trusting(roots: &[&String]) -> Tls {
    let pem: String = roots.iter().map(|pem| pem.as_str()).collect();
    Tls::with_roots_pem(pem).unwrap()
}

#[tokio::test]
async fn an_authority_that_expires_before_the_server_counts() {
    let (server, sub, root) = (
        Party::new("localhost"),
        Party::new("Sub"),
        Party::new("Root"),
    );
    let own = server.signed_by(&sub, 60);

    for (sub_days, root_days, words) in [
        (2, 1000, "depends on `CN=Sub`, which is valid for 2 days"),
        (1000, 2, "depends on `CN=Root`, which is valid for 2 days"),
        (1000, -2, "depends on `CN=Root`, which expired "),
    ] {
        let (sub, root) = (
            sub.signed_by(&root, sub_days),
            root.signed_by(&root, root_days),
        );
        let state = run(&server, &[&own, &sub], &trusting(&[&root])).await;
        assert_unhealthy(&state, words);
    }

    let (sub, root) = (sub.signed_by(&root, 1000), root.signed_by(&root, 1000));
    let state = run(&server, &[&own, &sub], &trusting(&[&root])).await;
    assert_healthy(&state);
    assert_eq!(detail(&state, "days_left"), 60.0);
    assert_eq!(detail(&state, "expires_first"), "CN=localhost");
}

#[tokio::test]
async fn an_issuer_that_expires_counts_even_if_its_root_is_not_known() {
    let (server, sub, root) = (
        Party::new("localhost"),
        Party::new("Sub"),
        Party::new("Root"),
    );
    let (own, sub) = (server.signed_by(&sub, 60), sub.signed_by(&root, 2));

    let state = run(&server, &[&own, &sub], &Tls::not_verified()).await;
    assert_unhealthy(&state, "depends on `CN=Sub`, which is valid for 2 days");
}

#[tokio::test]
async fn without_roots_only_the_newest_certificate_of_the_issuer_counts() {
    let [server, sub, other] = ["localhost", "Sub", "Other"].map(Party::new);
    let own = server.signed_by(&sub, 60);
    let [old, renewed] = [2, 40].map(|days| sub.signed_by(&other, days));
    let unrelated = other.signed_by(&other, 50);

    let chain = [&own, &old, &renewed, &unrelated];
    let state = run(&server, &chain, &Tls::not_verified()).await;
    assert_eq!(detail(&state, "days_left"), 40.0);
}

#[tokio::test]
async fn every_intermediate_certificate_counts() {
    let [server, lower, upper, root] = ["localhost", "Lower", "Upper", "Root"].map(Party::new);
    let own = server.signed_by(&lower, 60);
    let trusted = trusting(&[&root.signed_by(&root, 1000)]);

    for (lower_days, upper_days, first) in [(2, 1000, "CN=Lower"), (1000, 2, "CN=Upper")] {
        let lower = lower.signed_by(&upper, lower_days);
        let upper = upper.signed_by(&root, upper_days);
        let state = run(&server, &[&own, &lower, &upper], &trusted).await;
        assert_eq!(detail(&state, "expires_first"), first);
    }
}

#[tokio::test]
async fn a_root_is_extended_by_its_renewal_but_not_by_another_root() {
    let [server, root, other] = ["localhost", "Root", "Other"].map(Party::new);
    let own = server.signed_by(&root, 60);
    let expiring = root.signed_by(&root, 2);

    for (second, days_left) in [(&root, 60.0), (&other, 2.0)] {
        let trusted = trusting(&[&expiring, &second.signed_by(second, 1000)]);
        let state = run(&server, &[&own], &trusted).await;
        assert_eq!(detail(&state, "days_left"), days_left, "{}", second.name);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_root_of_the_system_counts() {
    let [server, root] = ["localhost", "Root"].map(Party::new);
    let test = "net::chain::a_root_of_the_system_counts";
    health_testkit::tls::alone_with_roots(test, &root.signed_by(&root, 2), || {
        let own = server.signed_by(&root, 60);
        let state = crate::harness::block_on(run(&server, &[&own], &Tls::default()));
        assert_unhealthy(&state, "depends on `CN=Root`, which is valid for 2 days");
    });
}

#[tokio::test]
async fn certificates_that_are_not_needed_do_not_count() {
    let (server, sub, root) = (
        Party::new("localhost"),
        Party::new("Sub"),
        Party::new("Root"),
    );
    let other = Party::new("Other");
    let own = server.signed_by(&sub, 60);
    let good = sub.signed_by(&root, 1000);
    let trusted = trusting(&[&root.signed_by(&root, 1000), &other.signed_by(&other, 2)]);

    // Expired or soon to expire, of the same authority or of an unrelated one.
    for surplus in [
        sub.signed_by(&root, -2),
        sub.signed_by(&root, 2),
        other.signed_by(&root, -2),
        other.signed_by(&root, 2),
    ] {
        for chain in [[&own, &good, &surplus], [&own, &surplus, &good]] {
            let state = run(&server, &chain, &trusted).await;
            assert_healthy(&state);
            assert_eq!(detail(&state, "days_left"), 60.0);
        }
    }
}

#[tokio::test]
async fn the_path_that_is_valid_for_longest_counts() {
    let (server, new, old) = (
        Party::new("localhost"),
        Party::new("New"),
        Party::new("Old"),
    );
    let own = server.signed_by(&new, 60);
    let cross = new.signed_by(&old, 2);
    let (new, old) = (new.signed_by(&new, 1000), old.signed_by(&old, 2));

    let state = run(&server, &[&own, &cross], &trusting(&[&old, &new])).await;
    assert_healthy(&state);
    assert_eq!(detail(&state, "days_left"), 60.0);

    // A client that knows only the old root soon has no valid path.
    let state = run(&server, &[&own, &cross], &trusting(&[&old])).await;
    assert_unhealthy(&state, "which is valid for 2 days, limit 3");
}

#[tokio::test]
async fn a_certificate_that_fails_the_handshake_is_named() {
    let (server, sub, root) = (
        Party::new("localhost"),
        Party::new("Sub"),
        Party::new("Root"),
    );
    let trusted = trusting(&[&root.signed_by(&root, 1000)]);
    let (own, good) = (server.signed_by(&sub, 60), sub.signed_by(&root, 1000));

    for (chain, words) in [
        (
            [&own, &sub.signed_by(&root, -2)],
            "depends on `CN=Sub`, which expired ",
        ),
        (
            [&own, &sub.between(&root, 2, 9)],
            "depends on `CN=Sub`, which is not valid before ",
        ),
        (
            [&server.between(&sub, 2, 9), &good],
            " is not valid before ",
        ),
        ([&server.signed_by(&sub, -2), &good], " expired "),
    ] {
        let state = run(&server, &chain, &trusted).await;
        assert_unhealthy(&state, words);
        assert_eq!(state.message().contains("CN="), words.contains("CN="));
    }

    let future = server.between(&sub, 2, 9);
    let state = run(&server, &[&future], &Tls::not_verified()).await;
    assert_eq!(state.status(), CheckStatus::Unhealthy);
    assert_unhealthy(&state, "is not valid before ");
}

#[tokio::test]
async fn in_a_file_each_issuer_counts_in_any_order_and_without_a_trusted_root() {
    let [server, lower, upper, root] = ["localhost", "Lower", "Upper", "Root"].map(Party::new);
    let own = server.signed_by(&lower, 60);
    let lower = lower.signed_by(&upper, 1000);
    let top = root.signed_by(&root, 1000);
    let surplus = Party::new("Other").signed_by(&root, -2);

    for (days, status, first) in [
        (1000, CheckStatus::Healthy, "CN=localhost"),
        (2, CheckStatus::Unhealthy, "CN=Upper"),
        (-2, CheckStatus::Unhealthy, "CN=Upper"),
    ] {
        let upper = upper.signed_by(&root, days);
        for chain in [
            [&own, &lower, &upper, &surplus],
            [&top, &upper, &lower, &own],
        ] {
            let state = run_on_file(&chain, &Tls::default()).await;
            assert_eq!(state.status(), status, "{state:?}");
            assert_eq!(detail(&state, "expires_first"), first);
        }
    }
}

#[tokio::test]
async fn the_default_limits_follow_the_lifetime() {
    use CheckStatus::{Degraded, Healthy, Unhealthy};
    let [server, root] = ["localhost", "Root"].map(Party::new);
    let trusted = trusting(&[&root.signed_by(&root, 1000)]);

    for (lifetime, left, status, words) in [
        (45, 15, Healthy, "is valid for 15 days"),
        (45, 7, Degraded, "is valid for 7 days, limit 11.25"),
        (45, 2, Unhealthy, "is valid for 2 days, limit 3"),
        (90, 22, Healthy, "is valid for 22 days"),
        (90, 20, Degraded, "is valid for 20 days, limit 21"),
        (90, 4, Degraded, "is valid for 4 days, limit 21"),
        (90, 2, Unhealthy, "is valid for 2 days, limit 3"),
        (6, 2, Healthy, "is valid for 2 days"),
        (6, 0, Unhealthy, "is valid for 0 days, limit 0.6"),
    ] {
        let own = server.between(&root, left - lifetime, left);
        let state = run(&server, &[&own], &trusted).await;
        assert_eq!(state.status(), status, "{state:?}");
        assert!(state.message().ends_with(words), "{state:?}");
    }
}

#[tokio::test]
async fn a_new_certificate_for_hours_is_healthy_unless_limits_are_set() {
    let server = Party::new("localhost");
    let file = tempfile::NamedTempFile::new().unwrap();
    let check = || CertificateCheck::from_file(file.path());

    for hours in [24, 1] {
        let mut params = server.params(0, 0);
        params.not_before = SystemTime::now().into();
        params.not_after = params.not_before + Duration::from_hours(hours);
        std::fs::write(&file, params.self_signed(&server.key()).unwrap().pem()).unwrap();

        assert_healthy(&run_once(check()).await);
        assert_unhealthy(&run_once(check().lower_limits(21.0, 3.0)).await, "limit 3");
    }
}

#[tokio::test]
async fn a_short_lived_certificate_does_not_hide_its_issuer() {
    let [server, sub, root] = ["localhost", "Sub", "Root"].map(Party::new);
    let own = server.between(&sub, -4, 2);
    let trusted = trusting(&[&root.signed_by(&root, 1000)]);
    let [expiring, renewed] = [10, 1000].map(|days| sub.signed_by(&root, days));

    for state in [
        run(&server, &[&own, &expiring], &trusted).await,
        run(&server, &[&own, &expiring], &Tls::not_verified()).await,
        run_on_file(&[&own, &expiring], &Tls::default()).await,
    ] {
        assert_eq!(state.status(), CheckStatus::Degraded, "{state:?}");
        let words = "depends on `CN=Sub`, which is valid for 10 days, limit 21";
        assert!(state.message().contains(words), "{state:?}");
    }

    for chain in [[&own, &expiring, &renewed], [&own, &renewed, &expiring]] {
        let state = run(&server, &chain, &trusted).await;
        assert_healthy(&state);
        assert_eq!(detail(&state, "days_left"), 2.0);
    }
}

#[tokio::test]
async fn a_root_at_the_start_of_a_file_does_not_hide_the_leaf() {
    let [server, sub, root, other] = ["localhost", "Sub", "Root", "Other"].map(Party::new);
    let [expired, valid] = [-2, 60].map(|days| server.signed_by(&sub, days));
    let [old_root, expiring_root, top] = [-2, 30, 3000].map(|days| root.signed_by(&root, days));
    let unrelated = other.signed_by(&other, 3000);
    let issuer = sub.signed_by(&root, 1000);
    let self_signed = server.signed_by(&server, 90);
    let version_1 = super::impostor::version_1().certificate;

    for (file, days_left) in [
        (vec![&top, &expired], -2.0),
        (vec![&top, &unrelated, &expired], -2.0),
        (vec![&unrelated, &top, &issuer, &expired], -2.0),
        (vec![&version_1, &expired], -2.0),
        (vec![&top, &valid, &expired], 60.0),
        (vec![&expiring_root, &valid], 30.0),
        (vec![&top], 3000.0),
        (vec![&self_signed], 90.0),
        (vec![&self_signed, &expired], 90.0),
        (vec![&valid, &old_root], 60.0),
        (vec![&valid, &issuer, &expired], 60.0),
    ] {
        let state = run_on_file(&file, &Tls::default()).await;
        assert_eq!(detail(&state, "days_left"), days_left, "{state:?}");
        assert_eq!(state.is_healthy(), days_left > 0.0, "{state:?}");
    }
}
