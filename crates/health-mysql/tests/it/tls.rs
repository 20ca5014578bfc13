//! TLS as the URL says, for checks and lag sources.

use std::fs;

use health_core::CheckState;
use health_lag::LagSource as _;
use health_mysql::lag::MysqlReplica;
use health_mysql::{ConnectionSource, MysqlCheck};
use health_testkit::assertions::assert_failed_with;
use health_testkit::authority::Authority;
use health_testkit::harness::{Monitored, alone_under, result};
use health_testkit::input::{assert_hides_key, marked, padded};
use health_testkit::mysql;
use health_testkit::outage::recovers_on_a_slow_link;
use health_testkit::server::{PASSWORD, Server};
use mysql_async::{ClientIdentity, Opts, OptsBuilder, SslOpts};

use crate::lag::run;

#[tokio::test]
async fn a_server_that_refuses_plain_text() {
    let authority = Authority::new();
    let server = mysql::start_with_tls(authority.issue("localhost", 60), &authority.root);
    let (port, directory) = (server.port, server.directory().display());
    let mut admin = mysql::admin(port).await;
    for (user, required) in [("app", "SSL"), ("holder", "X509"), ("any", "NONE")] {
        let create = format!("CREATE USER `{user}` IDENTIFIED BY '{PASSWORD}' REQUIRE {required}");
        run(&mut admin, &create).await;
        let grant = format!("GRANT {} ON *.* TO `{user}`", mysql::monitor_privilege());
        run(&mut admin, &grant).await;
    }
    admin.disconnect().await.unwrap();

    let holder = authority.issue("holder", 60);
    for (name, pem) in [
        ("right.pem", authority.root),
        ("wrong.pem", Authority::named("Another Root").root),
        ("holder.pem", holder.certificate),
        ("holder.key", holder.key),
    ] {
        fs::write(server.directory().join(name), pem).unwrap();
    }

    let issuer = Err("no TLS connection: invalid peer certificate: UnknownIssuer");
    let (name, login) = (Err("not valid for name"), Err("rejected the login"));
    for (user, host, query, expected) in [
        ("app", "127.0.0.1", "", Ok(())),
        ("app", "127.0.0.1", "ssl-mode=DISABLED", login),
        ("app", "127.0.0.1", "ssl-mode=REQUIRED", Ok(())),
        ("app", "127.0.0.1", "ssl-ca=~/right.pem", Ok(())),
        ("app", "localhost", "ssl-ca=~/wrong.pem", issuer),
        (
            "app",
            "localhost",
            "ssl-mode=PREFERRED&ssl-ca=~/wrong.pem",
            issuer,
        ),
        (
            "app",
            "localhost",
            "ssl-mode=VERIFY_IDENTITY&ssl-ca=~/right.pem",
            Ok(()),
        ),
        (
            "app",
            "127.0.0.1",
            "ssl-mode=VERIFY_IDENTITY&ssl-ca=~/right.pem",
            name,
        ),
        (
            "app",
            "localhost",
            "ssl-mode=VERIFY_IDENTITY&ssl-ca=~/wrong.pem",
            issuer,
        ),
        ("app", "localhost", "require_ssl=true", issuer),
        (
            "any",
            "localhost",
            "ssl-mode=PREFERRED&ssl-ca=~/wrong.pem",
            issuer,
        ),
        (
            "any",
            "localhost",
            "ssl-mode=REQUIRED&ssl-ca=~/wrong.pem",
            issuer,
        ),
        (
            "any",
            "localhost",
            "ssl-mode=REQUIRED&socket=~/data/socket",
            Ok(()),
        ),
        (
            "holder",
            "localhost",
            "ssl-cert=~/holder.pem&ssl-key=~/holder.key",
            Ok(()),
        ),
        ("holder", "localhost", "", login),
    ] {
        let query = query.replace('~', &directory.to_string());
        let url = format!("mysql://{user}:{PASSWORD}@{host}:{port}?{query}");
        let state = result(MysqlCheck::connect(&url).unwrap()).await;
        match expected {
            Ok(()) => assert!(state.is_healthy(), "{url}: {state:?}"),
            Err(words) => assert_failed_with(&state, words),
        }

        // A source that can query this server finds that it is a primary.
        let source = MysqlReplica::new("r", ConnectionSource::connect(&url).unwrap());
        let polled = format!("{:?}", source.poll().await);
        let words = expected.err().unwrap_or("is not a replica");
        assert!(polled.contains(words), "{url}: {polled}");
    }

    mysql::end(server);
}

#[tokio::test]
async fn the_files_and_the_url_are_read_as_people_save_them() {
    let authority = Authority::new();
    let server = mysql::start_with_tls(authority.issue("localhost", 60), &authority.root);
    let mut admin = mysql::admin(server.port).await;
    let create = format!("CREATE USER holder IDENTIFIED BY '{PASSWORD}' REQUIRE X509");
    run(&mut admin, &create).await;
    admin.disconnect().await.unwrap();

    let holder = authority.issue("holder", 60);
    let bundle = authority.root + &Authority::named("Another Root").root;
    let url = format!(
        "mysql://holder:{PASSWORD}@localhost:{0}?ssl-ca={1}/ca&ssl-cert={1}/cert&ssl-key={1}/key",
        server.port,
        server.directory().display()
    );
    let write = |name, content: &[u8]| fs::write(server.directory().join(name), content).unwrap();
    for (form, url) in padded(&url).iter().enumerate() {
        for (name, pem) in [
            ("ca", &bundle),
            ("cert", &holder.certificate),
            ("key", &holder.key),
        ] {
            write(name, marked(pem).get(form).unwrap());
        }
        let state = result(MysqlCheck::connect(url).unwrap()).await;
        assert!(state.is_healthy(), "{url:?}: {state:?}");
    }

    // A renewal damages the key, and the next one repairs it.
    let check = MysqlCheck::connect(&url).unwrap();
    write("key", holder.key.replace('\n', r"\n").as_bytes());
    let monitored = Monitored::start(check);
    let state = monitored.run_now().await;
    assert_hides_key(&format!("{state:?}"), &holder.key);
    assert_failed_with(&state, "cannot read the client key");

    write("key", holder.key.as_bytes());
    monitored.run_until("a pass", CheckState::is_healthy).await;
    monitored.stop().await;
    mysql::end(server);
}

#[tokio::test]
async fn the_key_that_the_client_of_the_service_cannot_parse_is_not_shown() {
    let authority = Authority::new();
    let server = mysql::start_with_tls(authority.issue("localhost", 60), &authority.root);
    let holder = authority.issue("holder", 60);
    let key = holder.key.replace('\n', r"\n").into_bytes();
    let identity = ClientIdentity::new(holder.certificate.into_bytes().into(), key.into());
    let opts = OptsBuilder::default()
        .tcp_port(server.port)
        .ssl_opts(SslOpts::default().with_client_identity(Some(identity)));

    let state = result(MysqlCheck::new(Opts::from(opts))).await;
    assert_failed_with(&state, "no TLS connection");
    assert_hides_key(&format!("{state:?}"), &holder.key);
    mysql::end(server);
}

#[tokio::test]
async fn a_server_without_tls() {
    let server = mysql::start_without_tls();
    mysql::create_users(server.port).await;
    let url = format!("{}?ssl-mode=REQUIRED", mysql::address("app", server.port));
    let state = result(MysqlCheck::connect(&url).unwrap()).await;
    assert_failed_with(&state, "the server does not support TLS");
    mysql::end(server);
}

#[tokio::test]
async fn a_login_and_the_queries_may_take_longer_than_a_run() {
    let authority = Authority::new();
    let encrypted = mysql::start_with_tls(authority.issue("localhost", 60), &authority.root);
    let plain = mysql::start_without_tls();
    let recovers = async |server: &Server| {
        mysql::create_users(server.port).await;
        recovers_on_a_slow_link(server, |port| {
            let url = mysql::address("app", port);
            MysqlCheck::connect(&url).unwrap().into()
        })
        .await;
    };
    tokio::join!(recovers(&encrypted), recovers(&plain));
}

#[test]
fn built_in_roots_do_not_replace_a_missing_ssl_cert_file() {
    let test = "tls::built_in_roots_do_not_replace_a_missing_ssl_cert_file";
    let directory = tempfile::tempdir().unwrap();
    let variable = format!("SSL_CERT_FILE={}/roots.pem", directory.path().display());
    alone_under("env", &["-u", "SSL_CERT_DIR", &variable], test, || {
        let connect = |mode| MysqlCheck::connect(&format!("mysql://db?ssl-mode={mode}")).map(drop);
        for mode in ["VERIFY_CA", "VERIFY_IDENTITY"] {
            let error = connect(mode).unwrap_err().to_string();
            assert!(error.contains("cannot read SSL_CERT_FILE"), "{error}");
        }
        connect("PREFERRED").unwrap();
        connect("REQUIRED").unwrap();

        // A system without roots.
        fs::write(std::env::var("SSL_CERT_FILE").unwrap(), "").unwrap();
        connect("VERIFY_IDENTITY").unwrap();
    });
}
