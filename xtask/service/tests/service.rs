//! The service's own clients keep working, and ours fail clearly if they need a crypto provider.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;
use std::sync::mpsc;
use std::thread;

use health_checks::http::{CertificateCheck, HttpCheck};
use health_core::Health;
use health_http::HealthServer;
use health_http::admin::AdminServer;
use health_mysql::MysqlCheck;
use health_nats::async_nats::ConnectOptions;
use health_nats::{ConnectionSource, NatsCheck};
use health_postgres::PostgresCheck;
use health_redis::RedisCheck;
use health_testkit::assertions::assert_run_unhealthy;
use health_testkit::authority::Authority;
use health_testkit::harness::block_on;
use health_testkit::server::Server;
use health_testkit::tls::{Files, alone_with_roots, passes};

const FEATURES: &str = "`ring` or `aws-lc-rs`";

/// Runs in a separate process, because rustls installs its provider at the first connection.
#[test]
fn its_rediss_connection_works_and_ours_uses_its_provider() {
    let test = "its_rediss_connection_works_and_ours_uses_its_provider";
    let authority = Authority::new();
    alone_with_roots(test, &authority.root, || {
        let files = Files::new(&authority, "localhost");
        let server = Server::start(move |directory, port| {
            let mut command = Command::new("redis-server");
            command.current_dir(directory);
            command.args(["--bind", "127.0.0.1", "--port", "0"]);
            command.args(["--tls-port", &port.to_string(), "--tls-auth-clients", "no"]);
            command.args(["--tls-cert-file", &files.certificate]);
            command.args(["--tls-key-file", &files.key]);
            command
        });
        let url = format!("rediss://localhost:{}", server.port);
        block_on(async {
            let client = redis::Client::open(url.as_str()).unwrap();
            // A busy machine can exceed the default timeouts of a second or less.
            let config = redis::AsyncConnectionConfig::new().set_connection_timeout(None);
            let config = config.set_response_timeout(None);
            let connecting = client.get_multiplexed_async_connection_with_config(&config);
            let mut connection = connecting.await.unwrap();
            let ping = redis::cmd("PING");
            ping.exec_async(&mut connection).await.unwrap();
            passes(RedisCheck::new(client)).await;
            passes(RedisCheck::connect(&url).unwrap()).await;
        });
    });
}

#[tokio::test]
async fn its_reqwest_and_our_plain_http_work() {
    let health = Health::new();
    let server = HealthServer::builder(&health).bind("127.0.0.1:0");
    let server = server.unwrap().serve().unwrap();
    let url = format!("http://{}/livez", server.local_addr());
    assert_eq!(reqwest::get(&url).await.unwrap().status(), 200);
    passes(HttpCheck::new(&url)).await;
}

#[test]
fn a_check_that_may_need_tls_fails_at_startup() {
    let text = |error: health_checks::InvalidSettings| error.to_string();
    let register = |check: health_core::Registration| {
        let error = Health::new().register(check).err();
        error.map(|error| error.to_string())
    };
    for error in [
        register(CertificateCheck::new("api:443").into()),
        register(HttpCheck::new("https://api").into()),
        MysqlCheck::connect("mysql://db").err().map(text),
        MysqlCheck::connect("mysql://db?ssl-mode=PREFERRED").err().map(text),
        NatsCheck::connect("tls://broker").err().map(text),
        PostgresCheck::connect("postgres://db").err().map(text),
        PostgresCheck::connect("postgres://db?sslmode=allow").err().map(text),
        PostgresCheck::connect("postgres://db?sslmode=prefer").err().map(text),
        RedisCheck::connect("rediss://cache").err().map(text),
    ] {
        let error = error.unwrap();
        assert!(error.contains(FEATURES), "{error}");
        assert!(error.contains("sslmode=disable"), "{error}");
    }
    let admin = AdminServer::new(&Health::new(), "operators").tls("", "");
    assert!(admin.serve("127.0.0.1:0").unwrap_err().to_string().contains(FEATURES));
}

#[test]
fn plain_connections_and_lent_clients_need_no_provider() {
    let lent = HttpCheck::with_client(reqwest::Client::new(), "https://api");
    assert!(Health::new().register(lent).is_ok());
    assert!(MysqlCheck::connect("mysql://db?sslmode=disable").is_ok());
    assert!(PostgresCheck::connect("postgres://db?sslmode=disable").is_ok());
    assert!(PostgresCheck::connect("host=/run/postgresql").is_ok());
    assert!(RedisCheck::connect("redis://cache").is_ok());
}

#[tokio::test]
async fn nats_fails_only_if_the_server_requires_tls() {
    let start = |files: Option<Files>| {
        Server::start(move |_, port| {
            let mut command = Command::new("nats-server");
            command.args(["--addr", "127.0.0.1", "--port", &port.to_string()]);
            if let Some(files) = &files {
                command.args(["--tls", "--tlscert", &files.certificate]);
                command.args(["--tlskey", &files.key]);
            }
            command
        })
    };
    let check =
        |server: &Server| NatsCheck::connect(&format!("127.0.0.1:{}", server.port)).unwrap();
    let plain = start(None);
    passes(check(&plain)).await;
    let encrypted = start(Some(Files::new(&Authority::new(), "localhost")));
    assert_run_unhealthy(check(&encrypted), FEATURES).await;
}

/// Greets like a NATS server without TLS. Returns its URL, with a password, and the first line of
/// each client.
fn recording_nats_server() -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("nats://app:hunter2@{}", listener.local_addr().unwrap());
    let (sender, lines) = mpsc::channel();
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            client.write_all(b"INFO {\"auth_required\":true}\r\n").unwrap();
            let mut line = Vec::new();
            let _ = BufReader::new(&client).read_until(b'\n', &mut line);
            let _ = sender.send(String::from_utf8_lossy(&line).into_owned());
        }
    });
    (url, lines)
}

#[tokio::test]
async fn nats_options_need_a_provider_and_send_no_password_without_one() {
    let (url, lines) = recording_nats_server();
    let has_received_password = || lines.try_iter().any(|line| line.contains("hunter2"));
    let files = Files::new(&Authority::new(), "localhost");
    let options = ConnectOptions::new;
    for options in [
        options().add_root_certificates((&files.root).into()),
        options().add_client_certificate((&files.certificate).into(), (&files.key).into()),
        options().require_tls(true),
        options(),
    ] {
        let source = ConnectionSource::connect_with(&url, options);
        let error = source.as_ref().err().map(ToString::to_string);
        if let Ok(source) = source {
            assert_run_unhealthy(NatsCheck::new(source), "").await;
        }
        assert!(!has_received_password());
        assert!(error.unwrap().contains(FEATURES));
    }
    // Without options, this URL asks for plain text.
    assert_run_unhealthy(NatsCheck::connect(&url).unwrap(), "").await;
    assert!(has_received_password());
}

/// Our channel cannot use these options, and would send the login in plain text.
#[test]
fn the_openssl_options_of_etcd_are_refused_at_startup() {
    use etcd_client::OpenSslClientConfig;
    use health_etcd::ConnectionSource;

    for scheme in ["http://", ""] {
        let endpoint = format!("{scheme}root:hunter2@127.0.0.1:2379");
        let refused = ConnectionSource::connect_with(&endpoint, |options| {
            options.with_openssl_tls(OpenSslClientConfig::default())
        });
        let error = refused.unwrap_err().to_string();
        assert!(error.contains("`with_openssl_tls`") && !error.contains("hunter2"), "{error}");

        ConnectionSource::connect_with(&endpoint, |options| options).unwrap();
    }
}
