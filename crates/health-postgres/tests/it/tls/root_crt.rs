//! `root.crt` also verifies the forms of certificate that rustls refuses.

use std::io::{Read as _, Write as _};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::{env, fs};

use health_checks::tls::{provider, rustls};
use health_postgres::PostgresCheck;
use health_testkit::assertions::assert_failed_with;
use health_testkit::authority::{Authority, Identity};
use health_testkit::harness::{alone_under, block_on, result, run_command};
use health_testkit::postgres::{self, address};
use health_testkit::raw;
use health_testkit::server::Server;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use super::{assert_each, compare_with_psql, start};

mod root_crl;

/// That of Debian 12. A newer server on `PATH` brings a release that issues neither X.509 version 1
/// nor an expired certificate.
const OPENSSL: &str = "/usr/bin/openssl";
/// Without extensions, OpenSSL before 3.2 issues X.509 version 1.
const VERSION_1: &str = "";
const AUTHORITY: &str = "basicConstraints=critical,CA:TRUE";
const POLICY: &str = "certificatePolicies=critical,2.23.140.1.2.1";

/// Runs `test` in a process with an empty `~/.postgresql`.
fn with_home(name: &str, test: impl AsyncFnOnce()) {
    let home = tempfile::tempdir().unwrap();
    let variable = format!("HOME={}", home.path().display());
    let name = format!("tls::root_crt::{name}");
    alone_under("env", &[&variable], &name, || {
        fs::create_dir(root_crt().parent().unwrap()).unwrap();
        block_on(test());
    });
}

fn root_crt() -> PathBuf {
    env::home_dir().unwrap().join(".postgresql/root.crt")
}

fn trust(roots: &[&Identity]) {
    let pem: String = roots.iter().map(|root| &*root.certificate).collect();
    fs::write(root_crt(), pem).unwrap();
}

fn url(port: u16, mode: &str) -> String {
    format!("{}?gssencmode=disable&sslmode={mode}", address("app", port))
}

/// Issues a certificate, which is self-signed if it has no `issuer`.
fn issue(name: &str, issuer: Option<&Identity>, extensions: &str) -> Identity {
    issue_with_options(name, issuer, extensions, "-days 30")
}

fn issue_with_options(
    name: &str,
    issuer: Option<&Identity>,
    extensions: &str,
    options: &str,
) -> Identity {
    let directory = tempfile::tempdir().unwrap();
    let path = |name| directory.path().join(name);
    let mut sign = format!("x509 -req -in request -out certificate {options}");
    if let Some(issuer) = issuer {
        fs::write(path("issuer"), issuer.certificate.clone() + &issuer.key).unwrap();
        sign += " -CA issuer";
    } else {
        sign += " -signkey key";
    }
    if !extensions.is_empty() {
        fs::write(path("extensions"), extensions).unwrap();
        sign += " -extfile extensions";
    }

    let request = format!(
        "req -new -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN={name} \
         -keyout key -out request"
    );
    for arguments in [request, sign] {
        let mut openssl = Command::new(OPENSSL);
        run_command(openssl.current_dir(&directory).args(arguments.split(' ')));
    }

    let [certificate, key] =
        ["certificate", "key"].map(|name| fs::read_to_string(path(name)).unwrap());
    Identity { certificate, key }
}

async fn serve(identity: &Identity) -> Server {
    let identity = Identity {
        certificate: identity.certificate.clone(),
        key: identity.key.clone(),
    };
    start(identity, &Authority::new().root).await
}

/// The `require` mode, with `root.crt` as its `sslrootcert`.
fn require_named_root() -> String {
    format!("require&sslrootcert={}", root_crt().display())
}

/// Asserts that psql and the check both connect, or are both refused, with each `root.crt`.
async fn assert_like_psql(case: &str, identity: &Identity, files: &[(&[&Identity], bool)]) {
    let server = serve(identity).await;
    for (index, (roots, connects)) in files.iter().enumerate() {
        trust(roots);
        for mode in [
            "require",
            "prefer",
            "allow",
            "verify-ca",
            &require_named_root(),
        ] {
            let case = format!("{case}, file {index}, {mode}");
            let tls = compare_with_psql(&url(server.port, mode), &case).await;
            assert_eq!(tls.is_some(), *connects, "{case}");
        }
    }
    postgres::end(server);
}

#[test]
fn an_unrelated_certificate_is_refused_in_every_form() {
    let name = "an_unrelated_certificate_is_refused_in_every_form";
    with_home(name, async || {
        let [root, same_name] = ["root"; 2].map(|name| issue(name, None, AUTHORITY));
        for form in [VERSION_1, AUTHORITY, POLICY] {
            let [own, other] = ["db"; 2].map(|name| issue(name, None, form));
            let files: [(&[_], _); 3] = [
                (&[&root], false),
                (&[&other], false),
                (&[&root, &own], true),
            ];
            assert_like_psql(form, &own, &files).await;

            let issued = issue("db", Some(&root), form);
            let files: [(&[_], _); 2] = [(&[&same_name], false), (&[&root], true)];
            assert_like_psql(form, &issued, &files).await;
        }
    });
}

#[test]
fn dates_and_purposes_count() {
    with_home("dates_and_purposes_count", async || {
        let root = issue("root", None, AUTHORITY);
        for (extensions, options) in [
            (VERSION_1, "-days -1"),
            (AUTHORITY, "-days -1"),
            (
                &format!("{AUTHORITY}\nextendedKeyUsage=clientAuth"),
                "-days 9",
            ),
            (&format!("{AUTHORITY}\nkeyUsage=keyCertSign"), "-days 9"),
            ("1.2.3.4=critical,ASN1:NULL", "-days 9"),
        ] {
            let issued = issue_with_options("db", Some(&root), extensions, options);
            assert_like_psql(extensions, &issued, &[(&[&root], false)]).await;
        }

        let expired = issue_with_options("db", None, VERSION_1, "-days -1");
        assert_like_psql("self-signed", &expired, &[(&[&expired], false)]).await;
    });
}

#[test]
fn only_a_valid_authority_lends_trust() {
    with_home("only_a_valid_authority_lends_trust", async || {
        let constrained = format!("{AUTHORITY}\nnameConstraints=permitted;DNS:other.example");
        for (extensions, options, connects) in [
            (VERSION_1, "-days 9", true),
            ("keyUsage=keyCertSign", "-days 9", true),
            (AUTHORITY, "-days -1", false),
            ("basicConstraints=CA:FALSE", "-days 9", false),
            ("subjectAltName=DNS:root", "-days 9", false),
            (&format!("{AUTHORITY}\nkeyUsage=cRLSign"), "-days 9", false),
            (&constrained, "-days 9", false),
        ] {
            let root = issue_with_options("root", None, extensions, options);
            let issued = issue("db.shop.example", Some(&root), VERSION_1);
            assert_like_psql(extensions, &issued, &[(&[&root], connects)]).await;
        }
    });
}

#[test]
fn an_intermediate_certificate_must_be_in_the_file_with_its_root() {
    let name = "an_intermediate_certificate_must_be_in_the_file_with_its_root";
    with_home(name, async || {
        for (of_root, of_sub, connects) in [
            (AUTHORITY, AUTHORITY, true),
            (AUTHORITY, VERSION_1, false),
            (&format!("{AUTHORITY},pathlen:0"), AUTHORITY, false),
        ] {
            let root = issue("root", None, of_root);
            let sub = issue("sub", Some(&root), of_sub);
            let issued = issue("db", Some(&sub), VERSION_1);
            let files: [(&[_], _); 3] = [
                (&[&root, &sub], connects),
                (&[&sub], false),
                (&[&issued], false),
            ];
            assert_like_psql(of_root, &issued, &files).await;
        }
    });
}

#[test]
fn what_cannot_be_verified_is_refused() {
    with_home("what_cannot_be_verified_is_refused", async || {
        let root = issue("root", None, AUTHORITY);
        let sub = issue("sub", Some(&root), AUTHORITY);
        let mut with_chain = issue("db", Some(&sub), VERSION_1);
        with_chain.certificate += &sub.certificate;
        trust(&[&root]);

        let server = serve(&with_chain).await;
        assert_each(&url(server.port, "require"), Err("UnknownIssuer")).await;
        postgres::end(server);

        // A real server may refuse to start with SHA-1.
        for (form, error) in [
            (VERSION_1, "UnknownIssuer"),
            ("subjectAltName=DNS:db", "UnsupportedSignatureAlgorithm"),
        ] {
            let sha_1 = issue_with_options("db", Some(&root), form, "-sha1");
            assert_handshake_fails(&sha_1.certificate, &sha_1.key, error).await;
        }
    });
}

#[test]
fn a_copy_of_the_certificate_is_refused_without_its_key() {
    let name = "a_copy_of_the_certificate_is_refused_without_its_key";
    with_home(name, async || {
        for form in [VERSION_1, AUTHORITY, POLICY] {
            let [own, other] = ["db"; 2].map(|name| issue(name, None, form));
            trust(&[&own]);
            assert_handshake_fails(&own.certificate, &other.key, "BadSignature").await;
        }
    });
}

/// Connects to a server that presents `certificate`, and signs with `key`.
async fn assert_handshake_fails(certificate: &str, key: &str, error: &str) {
    let provider = provider().unwrap();
    let certificate = CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap();
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
    let key = provider.key_provider.load_private_key(key).unwrap();
    let identity = CertifiedKey::new(vec![certificate], key);

    for version in [&TLS12, &TLS13] {
        let config = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[version])
            .unwrap()
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(identity.clone())));
        let config = Arc::new(config);
        let port = raw::serve(move |mut stream| {
            // Accepts the `SSLRequest`.
            let _ = stream.read_exact(&mut [0; 8]);
            let _ = stream.write_all(b"S");
            let session = ServerConnection::new(Arc::clone(&config)).unwrap();
            let _ = StreamOwned::new(session, stream).read(&mut [0; 4096]);
        });

        let check = PostgresCheck::connect(&url(port, "require")).unwrap();
        assert_failed_with(&*result(check).await, error);
    }
}

#[test]
fn a_trusted_certificate_names_its_conversion() {
    with_home("a_trusted_certificate_names_its_conversion", async || {
        let own = issue("db", None, VERSION_1);
        let server = serve(&own).await;
        let url = |mode| url(server.port, mode);
        let trusted = own
            .certificate
            .replace(" CERTIFICATE", " TRUSTED CERTIFICATE");

        for pem in [Authority::new().root + &trusted, trusted] {
            fs::write(root_crt(), pem).unwrap();
            assert_each(&url("require"), Err("`openssl x509")).await;
            assert_each(&url("prefer"), Ok(())).await;

            let error = PostgresCheck::connect(&url("verify-ca")).unwrap_err();
            assert!(error.to_string().contains("`openssl x509"), "{error}");
        }

        let mut convert = Command::new("openssl");
        let converted = convert.args(["x509", "-in"]).arg(root_crt()).output();
        fs::write(root_crt(), converted.unwrap().stdout).unwrap();
        assert_each(&url("require"), Ok(())).await;
        postgres::end(server);
    });
}
