//! TLS as the address says, for checks, lag sources and stores.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

use health_checks::tls::Tls;
use health_cluster::Store as _;
use health_lag::LagSource as _;
use health_postgres::lag::PostgresPrimary;
use health_postgres::{ConnectionSource, PostgresCheck, PostgresStore};
use health_testkit::assertions::{assert_failed_with, detail};
use health_testkit::authority::{Authority, Identity};
use health_testkit::harness::{alone_under, block_on, result, run_command};
use health_testkit::postgres::{self, address};
use health_testkit::server::{PASSWORD, Server};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::run;

mod root_crt;

/// `app` must use TLS, `plain` must not, and `holder` needs a client certificate.
const RULES: &str = "host all postgres all scram-sha-256
hostssl all app all scram-sha-256
hostnossl all plain all scram-sha-256
hostssl all holder all cert
local all app scram-sha-256
";

/// Starts a server with [`RULES`]. Its directory has its socket, and `root` as `right.pem`.
async fn start(identity: Identity, root: &str) -> Server {
    let mut server = postgres::start_with_tls(identity).await;
    let directory = server.directory().display().to_string();
    fs::write(format!("{directory}/right.pem"), root).unwrap();
    fs::write(format!("{directory}/data/pg_hba.conf"), RULES).unwrap();

    let admin = postgres::admin(server.port).await;
    for sql in [
        format!("CREATE ROLE plain LOGIN PASSWORD '{PASSWORD}' IN ROLE app"),
        "CREATE ROLE holder LOGIN IN ROLE app".to_owned(),
        format!("ALTER SYSTEM SET ssl_ca_file = '{directory}/right.pem'"),
    ] {
        run(&admin, &sql).await;
    }

    server.kill();
    server.restart();
    postgres::admin(server.port).await;
    server
}

/// Asserts that a check, a lag source and a store all work, or all fail with these words.
async fn assert_each(address: &str, expected: Result<(), &str>) {
    let state = result(PostgresCheck::connect(address).unwrap()).await;
    let lag = PostgresPrimary::connect(address, 0).unwrap().poll().await;
    let record = PostgresStore::connect(address, "shop")
        .unwrap()
        .get("key")
        .await;

    for error in [
        (!state.is_healthy()).then(|| state.message().to_owned()),
        lag.err().map(|error| error.to_string()),
        record.err().map(|error| error.to_string()),
    ] {
        match (error, expected) {
            (Some(error), Err(words)) => assert!(error.contains(words), "{address}: {error}"),
            (error, _) => assert_eq!(error.as_deref(), expected.err(), "{address}"),
        }
    }
}

#[tokio::test]
async fn a_server_that_refuses_plain_text() {
    let authority = Authority::new();
    let server = start(authority.issue("localhost", 60), &authority.root).await;
    let (port, directory) = (server.port, server.directory().display());
    let holder = authority.issue("holder", 60);
    for (name, pem) in [
        ("wrong.pem", Authority::named("Another Root").root),
        ("holder.pem", holder.certificate),
        ("holder.key", holder.key),
    ] {
        fs::write(server.directory().join(name), pem).unwrap();
    }

    let (issuer, name) = (Err("UnknownIssuer"), Err("not valid for name"));
    for (user, host, query, expected) in [
        ("app", "127.0.0.1", "", Ok(())),
        ("app", "127.0.0.1", "sslmode=disable", Err("no encryption")),
        ("app", "127.0.0.1", "sslmode=allow", Ok(())),
        (
            "app",
            "127.0.0.1",
            "sslmode=require&channel_binding=require",
            Ok(()),
        ),
        ("app", "", "hostaddr=127.0.0.1&sslmode=require", Ok(())),
        ("app", "localhost", "sslrootcert=~/wrong.pem", issuer),
        (
            "app",
            "localhost",
            "sslmode=require&sslrootcert=~/wrong.pem",
            issuer,
        ),
        (
            "app",
            "127.0.0.1",
            "sslmode=verify-ca&sslrootcert=~/right.pem",
            Ok(()),
        ),
        (
            "app",
            "localhost",
            "sslmode=verify-ca&sslrootcert=~/wrong.pem",
            issuer,
        ),
        (
            "app",
            "localhost",
            "sslmode=verify-full&sslrootcert=~/right.pem",
            Ok(()),
        ),
        (
            "app",
            "127.0.0.1",
            "sslmode=verify-full&sslrootcert=~/right.pem",
            name,
        ),
        (
            "app",
            "localhost",
            "sslmode=verify-full&sslrootcert=~/wrong.pem",
            issuer,
        ),
        ("app", "localhost", "sslrootcert=system", issuer),
        ("app", "", "host=~&sslmode=verify-full", Ok(())),
        (
            "app",
            "",
            "host=127.0.0.2,localhost&sslmode=verify-full&sslrootcert=~/right.pem",
            Ok(()),
        ),
        ("plain", "localhost", "", Ok(())),
        ("plain", "localhost", "sslrootcert=~/wrong.pem", Ok(())),
        (
            "plain",
            "localhost",
            "sslmode=require",
            Err("rejected the login"),
        ),
        (
            "holder",
            "localhost",
            "sslcert=~/holder.pem&sslkey=~/holder.key",
            Ok(()),
        ),
        (
            "holder",
            "localhost",
            "",
            Err("requires a valid client certificate"),
        ),
    ] {
        let query = query.replace('~', &directory.to_string());
        let address = match host {
            "" => format!(
                "user={user} password={PASSWORD} dbname=service port={port} {}",
                query.replace('&', " ")
            ),
            _ => format!("postgres://{user}:{PASSWORD}@{host}:{port}/service?{query}"),
        };
        assert_each(&address, expected).await;
    }
    postgres::end(server);
}

#[tokio::test]
async fn the_connector_of_the_service_is_used() {
    let authority = Authority::new();
    let server = start(authority.issue("localhost", 60), &authority.root).await;

    let tls = Tls::with_roots_pem(&authority.root).unwrap();
    let tls = MakeRustlsConnect::new(tls.client_config().unwrap());
    let config = address("app", server.port).replace("127.0.0.1", "localhost");
    let source = ConnectionSource::connect_with(config.parse().unwrap(), tls);

    let state = result(PostgresCheck::new(source.unwrap())).await;
    assert_eq!(detail(&state, "tls"), "\"as configured\"");
    postgres::end(server);
}

#[tokio::test]
async fn a_server_without_tls() {
    let server = postgres::start().await;
    let address = address("app", server.port);
    let state = result(PostgresCheck::connect(&address).unwrap()).await;
    assert_eq!(detail(&state, "tls"), "\"none\"");

    let required = PostgresCheck::connect(&format!("{address}?sslmode=require")).unwrap();
    assert_failed_with(&*result(required).await, "server does not support TLS");
    postgres::end(server);
}

/// Follows the recipe in PostgreSQL's manual, which gives version 1 with OpenSSL before 3.2.
fn self_signed_of_version_1() -> Identity {
    let directory = tempfile::tempdir().unwrap();
    for arguments in [
        "req -new -nodes -subj /CN=db -keyout key -out request",
        "x509 -req -in request -signkey key -out certificate",
    ] {
        let mut openssl = Command::new("openssl");
        run_command(openssl.current_dir(&directory).args(arguments.split(' ')));
    }

    let [certificate, key] =
        ["certificate", "key"].map(|name| fs::read_to_string(directory.path().join(name)).unwrap());
    Identity { certificate, key }
}

#[tokio::test]
async fn a_self_signed_certificate_of_version_1_is_accepted_unverified() {
    let server = start(self_signed_of_version_1(), &Authority::new().root).await;
    for query in ["", "sslmode=require&channel_binding=require"] {
        assert_each(&format!("{}?{query}", address("app", server.port)), Ok(())).await;
    }
    postgres::end(server);
}

/// Asserts that a check connects exactly if psql does. Returns its `tls` detail if it connects.
async fn compare_with_psql(address: &str, root: &str) -> Option<String> {
    let psql = Command::new("psql")
        .args(["--no-psqlrc", "--no-password", "--command=SELECT", address])
        .output()
        .unwrap();
    let tls = match PostgresCheck::connect(address) {
        Ok(check) => {
            let state = result(check).await;
            state.is_healthy().then(|| detail(&state, "tls"))
        }
        Err(_) => None,
    };

    let refusal = String::from_utf8_lossy(&psql.stderr);
    assert_eq!(
        tls.is_some(),
        psql.status.success(),
        "{address} with {root} root.crt: {refusal}"
    );
    tls
}

async fn compare_each_root_with_psql(path: &Path) {
    let authority = Authority::new();
    let server = start(authority.issue("localhost", 60), &authority.root).await;
    let url = |user, query: &str| {
        let url = address(user, server.port).replace("127.0.0.1", "localhost");
        format!("{url}?gssencmode=disable&{query}")
    };

    // The other addresses override `PGGSSENCMODE`.
    let unchanged = address("app", server.port);
    assert_eq!(compare_with_psql(&unchanged, "no").await, None);
    assert!(compare_with_psql(&url("app", ""), "no").await.is_some());

    for (root, pem) in [
        ("the right", authority.root.clone()),
        ("an empty", String::new()),
        ("a wrong", Authority::named("Another Root").root),
    ] {
        fs::write(path, pem).unwrap();
        for (user, query) in [
            ("app", "sslmode=allow"),
            ("app", "sslmode=prefer"),
            ("app", "sslmode=require"),
            ("app", "sslmode=verify-full"),
            ("plain", "sslmode=prefer"),
        ] {
            compare_with_psql(&url(user, query), root).await;
        }

        // This user may use either transport.
        let tls = compare_with_psql(&url("postgres", "sslmode=prefer"), root).await;
        assert_eq!(tls.unwrap(), "\"as configured\"", "{root} root.crt");
    }

    let directory = server.directory().display();
    for query in [
        format!("sslmode=require&sslrootcert={directory}/right.pem"),
        format!("sslmode=require&host={directory}"),
    ] {
        let tls = compare_with_psql(&url("app", &query), "a wrong").await;
        assert!(tls.is_some(), "{query}");
    }
    postgres::end(server);
}

/// Returns a root, and a server's certificate from it with this extension.
fn issue_with(extension: &str) -> (String, Identity) {
    let directory = tempfile::tempdir().unwrap();
    let new = "req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256";
    for arguments in [
        format!("{new} -subj /CN=root -keyout root.key -out root"),
        format!(
            "{new} -subj /CN=localhost -keyout key -out certificate -CA root -CAkey root.key \
             -config /dev/null -addext subjectAltName=DNS:localhost -addext {extension}"
        ),
    ] {
        let mut openssl = Command::new("openssl");
        run_command(openssl.current_dir(&directory).args(arguments.split(' ')));
    }

    let [root, certificate, key] = ["root", "certificate", "key"]
        .map(|name| fs::read_to_string(directory.path().join(name)).unwrap());
    (root, Identity { certificate, key })
}

/// OpenSSL accepts these extensions in a server's certificate, and rustls does not.
async fn compare_extensions_with_psql(path: &Path) {
    for (extension, error) in [
        ("basicConstraints=critical,CA:TRUE", "CaUsedAsEndEntity"),
        (
            "certificatePolicies=critical,2.23.140.1.2.1",
            "UnsupportedCriticalExtension",
        ),
    ] {
        let (root, identity) = issue_with(extension);
        let server = start(identity, &root).await;
        fs::write(path, root).unwrap();
        let url = address("app", server.port).replace("127.0.0.1", "localhost");
        let url = |query: &str| format!("{url}?gssencmode=disable&{query}");

        let named_root = format!("sslmode=require&sslrootcert={}", path.display());
        for query in [
            "sslmode=allow",
            "sslmode=prefer",
            "sslmode=require",
            "sslmode=verify-ca",
            &named_root,
        ] {
            assert!(compare_with_psql(&url(query), extension).await.is_some());
        }

        assert_each(&url("sslmode=verify-full"), Err(error)).await;
        postgres::end(server);
    }
}

#[test]
fn root_crt_and_pggssencmode_refuse_what_they_refuse_in_psql() {
    let test = "tls::root_crt_and_pggssencmode_refuse_what_they_refuse_in_psql";
    let home = tempfile::tempdir().unwrap();
    let variable = format!("HOME={}", home.path().display());
    alone_under("env", &[&variable, "PGGSSENCMODE=require"], test, || {
        let directory = Path::new(&env::var("HOME").unwrap()).join(".postgresql");
        fs::create_dir(&directory).unwrap();
        let path = directory.join("root.crt");

        block_on(async {
            compare_each_root_with_psql(&path).await;
            compare_extensions_with_psql(&path).await;
        });
    });
}
