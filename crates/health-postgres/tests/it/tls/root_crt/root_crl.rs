//! `root.crl` revokes certificates.

use std::fs;
use std::process::Command;

use health_testkit::authority::Identity;
use health_testkit::harness::run_command;
use health_testkit::postgres;

use super::{
    AUTHORITY, OPENSSL, VERSION_1, assert_each, compare_with_psql, issue, issue_with_options,
    require_named_root, root_crt, serve, trust, url, with_home,
};

const SERVER: &str = "subjectAltName=IP:127.0.0.1";
const CURRENT: &str = "-crldays 9 -crlexts extensions";
const STALE: &str =
    "-crl_lastupdate 20200101000000Z -crl_nextupdate 20200102000000Z -crlexts extensions";
/// Without extensions, OpenSSL writes a list of version 1.
const OF_VERSION_1: &str = "-crldays 9";

/// Returns a list in which `issuer` revokes these certificates.
fn list(issuer: &Identity, revoked: &[&Identity], options: &str) -> String {
    let directory = tempfile::tempdir().unwrap();
    let write = |name, text: &str| fs::write(directory.path().join(name), text).unwrap();
    let ca = |arguments: &str| {
        let arguments = format!("ca -config config -name ca -md sha256 {arguments}");
        let mut openssl = Command::new(OPENSSL);
        run_command(openssl.current_dir(&directory).args(arguments.split(' ')))
    };
    write("issuer", &(issuer.certificate.clone() + &issuer.key));
    write("index", "");
    write(
        "config",
        "[ca]\ndatabase = index\ncertificate = issuer\nprivate_key = issuer\n\
         [extensions]\nauthorityKeyIdentifier = keyid\n",
    );

    for identity in revoked {
        write("revoked", &identity.certificate);
        ca("-revoke revoked");
    }
    String::from_utf8(ca(&format!("-gencrl {options}"))).unwrap()
}

fn write_lists(pem: &str) {
    fs::write(root_crt().with_extension("crl"), pem).unwrap();
}

/// Asserts that psql and the check both connect, or are both refused, in every mode.
async fn assert_like_psql(case: &str, port: u16, connects: bool) {
    let named_root = require_named_root();
    for mode in [
        "allow",
        "prefer",
        "require",
        "verify-ca",
        "verify-full",
        &named_root,
    ] {
        let tls = compare_with_psql(&url(port, mode), case).await;
        assert_eq!(tls.is_some(), connects, "{case}, {mode}");
    }
}

#[test]
fn a_revoked_server_is_refused() {
    with_home("root_crl::a_revoked_server_is_refused", async || {
        let [root, other_root] = ["root", "other"].map(|name| issue(name, None, AUTHORITY));
        let mut own = issue("db", Some(&root), SERVER);
        let revoking = list(&root, &[&own], CURRENT);
        let stale = list(&root, &[&own], STALE);
        // With a list, rustls reports this spare certificate instead of the revocation.
        own.certificate +=
            &issue_with_options("root", Some(&other_root), AUTHORITY, "-days -1").certificate;
        trust(&[&root]);
        let server = serve(&own).await;

        for (case, pem) in [
            ("a current list", revoking.clone()),
            ("a stale list", stale),
            ("a byte order mark", format!("\u{feff}{revoking}")),
            ("after an older list", list(&root, &[], STALE) + &revoking),
            (
                "after version 1",
                list(&other_root, &[], OF_VERSION_1) + &revoking,
            ),
        ] {
            write_lists(&pem);
            assert_like_psql(case, server.port, false).await;
        }
        assert_each(&url(server.port, "require"), Err("Revoked")).await;

        // The list counts only where the server is verified.
        fs::remove_file(root_crt()).unwrap();
        let tls = compare_with_psql(&url(server.port, "require"), "no").await;
        assert!(tls.is_some());
        postgres::end(server);
    });
}

#[test]
fn a_revoked_intermediate_is_refused() {
    with_home("root_crl::a_revoked_intermediate_is_refused", async || {
        let root = issue("root", None, AUTHORITY);
        let sub = issue("sub", Some(&root), AUTHORITY);
        let mut own = issue("db", Some(&sub), SERVER);
        own.certificate += &sub.certificate;
        trust(&[&root]);
        let server = serve(&own).await;

        for revoked in [&[][..], &[&sub]] {
            write_lists(&(list(&sub, &[], CURRENT) + &list(&root, revoked, CURRENT)));
            assert_like_psql("an intermediate", server.port, revoked.is_empty()).await;
        }
        postgres::end(server);
    });
}

#[test]
fn a_sound_server_connects_with_any_list() {
    with_home(
        "root_crl::a_sound_server_connects_with_any_list",
        async || {
            let [root, same_name] = ["root"; 2].map(|name| issue(name, None, AUTHORITY));
            let [own, other] = ["db"; 2].map(|name| issue(name, Some(&root), SERVER));
            let of_other = list(&root, &[&other], CURRENT);
            trust(&[&root]);
            let server = serve(&own).await;

            for (case, pem) in [
                ("an empty file", ""),
                ("a truncated file", &of_other[..100]),
                ("an empty list", &list(&root, &[], CURRENT)),
                ("another certificate", &of_other),
                ("version 1", &list(&root, &[&other], OF_VERSION_1)),
            ] {
                write_lists(pem);
                assert_like_psql(case, server.port, true).await;
            }

            // The authority has been replaced, and both are still trusted.
            trust(&[&same_name, &root]);
            write_lists(&(list(&same_name, &[&own], CURRENT) + &of_other));
            assert_each(&url(server.port, "verify-full"), Ok(())).await;
            trust(&[&root]);

            // psql refuses every server with these lists.
            for pem in [
                list(&root, &[&other], STALE),
                list(&same_name, &[&own], CURRENT),
                list(&issue("other", None, AUTHORITY), &[&own], CURRENT),
            ] {
                write_lists(&pem);
                assert_each(&url(server.port, "verify-full"), Ok(())).await;
            }
            postgres::end(server);
        },
    );
}

#[test]
fn an_address_that_demands_verification_refuses_what_no_list_can_revoke() {
    let name = "root_crl::an_address_that_demands_verification_refuses_what_no_list_can_revoke";
    with_home(name, async || {
        let root = issue("root", None, AUTHORITY);
        let own = issue("db", Some(&root), VERSION_1);
        trust(&[&root]);
        let server = serve(&own).await;

        let refused = Err("UnsupportedCertVersion");
        for (pem, expected) in [
            (String::new(), Ok(())),
            (list(&root, &[&own], CURRENT), refused),
            (list(&root, &[&own], OF_VERSION_1), refused),
        ] {
            write_lists(&pem);
            for mode in ["verify-ca", &require_named_root()] {
                assert_each(&url(server.port, mode), expected).await;
            }
            assert_each(&url(server.port, "verify-full"), refused).await;
        }

        write_lists(&list(&root, &[], CURRENT));
        let tls = compare_with_psql(&url(server.port, "require"), "the right").await;
        assert!(tls.is_some());
        postgres::end(server);
    });
}
