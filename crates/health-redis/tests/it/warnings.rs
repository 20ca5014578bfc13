//! Early warnings leave a node ready: rejected logins, and a server that is full.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use health_checks::distributed::{KeyValueCheck, PubSubCheck};
use health_core::{CheckExt, CheckState, CheckStatus, Registration};
use health_redis::lag::RedisPrimary;
use health_redis::{
    ClientCertificate, ConnectionSource, RedisCheck, RedisKeyValue, RedisPubSub, Tls,
};
use health_testkit::assertions::assert_unhealthy;
use health_testkit::authority::Authority;
use health_testkit::harness::Monitored;
use health_testkit::lag::as_check;
use health_testkit::proxy::Proxy;
use health_testkit::raw;
use health_testkit::server::{PASSWORD, Server, free_port};
use health_testkit::tls::Files;
use health_testkit::warnings::{
    a_full_server_only_degrades, pools_degrade_only_while_they_respond,
    rejected_logins_only_degrade, take_all, works_while_logins_are_rejected,
};
use tokio_rustls::rustls::pki_types::UnixTime;
use tokio_rustls::rustls::time_provider::TimeProvider;

use crate::{command, connect, connection, execute, start, tls};

const CHANGE_PASSWORD: &str = "ACL SETUSER app resetpass >rotated";
const END_CONNECTIONS: &str = "CLIENT KILL TYPE normal";

/// Sends a command as the default user.
async fn send(server: &Server, command: &str) {
    let () = execute(&mut connection(server).await, command).await;
}

/// Creates or resets the `app` user, and returns its URL.
async fn create_user(server: &Server) -> String {
    send(
        server,
        &format!("ACL SETUSER app on >{PASSWORD} ~* &* +@all"),
    )
    .await;
    format!("redis://app:{PASSWORD}@127.0.0.1:{}", server.port)
}

#[tokio::test]
async fn a_changed_password_only_degrades() {
    let server = start(&[]);
    for protocol in ["resp2", "resp3"] {
        let url = format!("{}?protocol={protocol}", create_user(&server).await);
        rejected_logins_only_degrade(
            || RedisCheck::connect(&url).unwrap().into(),
            send(&server, CHANGE_PASSWORD),
            send(&server, END_CONNECTIONS),
            "rejected the login",
        )
        .await;
    }
}

/// Each subscription needs a new login.
#[tokio::test]
async fn a_changed_password_only_degrades_a_broker_and_a_forbidden_channel_does_not() {
    let server = start(&[]);
    let url = create_user(&server).await;
    let check = || {
        let check = PubSubCheck::new(RedisPubSub::connect(&url).unwrap());
        Registration::from(check.limits(Duration::MAX, Duration::MAX))
    };

    let change = send(&server, CHANGE_PASSWORD);
    let end = send(&server, END_CONNECTIONS);
    rejected_logins_only_degrade(check, change, end, "rejected the login").await;

    create_user(&server).await;
    let check = Monitored::start(check().thresholds(1, 1));
    check.run_until("a message", CheckState::is_healthy).await;

    let mut admin = connection(&server).await;
    let () = execute(&mut admin, "CONFIG SET maxclients 1").await;
    let state = check.run_now().await;
    assert_eq!(state.status(), CheckStatus::Degraded, "{state:?}");

    let () = execute(&mut admin, "CONFIG SET maxclients 10").await;
    let () = execute(&mut admin, "ACL SETUSER app resetchannels").await;
    assert_unhealthy(&*check.run_now().await, "NOPERM");
    check.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pool_that_can_grow_survives_a_changed_password() {
    let server = start(&[]);
    let manager = deadpool_redis::Manager::new(create_user(&server).await).unwrap();
    let pool = deadpool_redis::Pool::builder(manager).max_size(5);
    let pool = pool.build().unwrap();

    let checks = [RedisCheck::new(pool.clone()).into()];
    let change = send(&server, CHANGE_PASSWORD);
    let take = async || take_all(async || pool.get().await, || pool.status().size).await;
    pools_degrade_only_while_they_respond(checks, change, take, "WRONGPASS").await;
}

/// Starts a server that also has a port for TLS. Returns the URL of that port too.
fn start_with_tls(files: &Files) -> (Server, String) {
    let tls_port = free_port();
    let arguments = tls::arguments(files, tls_port);
    let server = Server::start(move |directory, port| {
        let mut command = command(directory, port, &[]);
        command.args(&arguments);
        command
    });
    (server, format!("rediss://localhost:{tls_port}"))
}

fn client_tls(authority: &Authority) -> Tls {
    let identity = authority.issue("shop", 60);
    let certificate = ClientCertificate::from_pem(identity.certificate, identity.key).unwrap();
    let tls = Tls::with_roots_pem(&authority.root).unwrap();
    tls.client_certificate(certificate)
}

fn check(url: &str, tls: &Tls) -> Registration {
    RedisCheck::new(ConnectionSource::connect_with(url, tls.clone()).unwrap()).into()
}

/// The time by which a client judges certificates, in seconds since the Unix epoch.
#[derive(Debug)]
struct Clock(AtomicU64);

impl TimeProvider for Clock {
    fn current_time(&self) -> Option<UnixTime> {
        let seconds = self.0.load(Ordering::SeqCst);
        Some(UnixTime::since_unix_epoch(Duration::from_secs(seconds)))
    }
}

/// The server keeps its sessions, so a client that resumed one would miss the expiry.
#[tokio::test]
async fn an_expired_certificate_only_degrades() {
    // The certificate is valid for 60 days and an hour. The clock jumps by only seconds, so that
    // the client's session tickets stay valid.
    let not_after = || UnixTime::now().as_secs() + (60 * 24 + 1) * 3600;
    let valid = not_after() - 1;
    let authority = Authority::new();
    let files = Files::new(&authority, "localhost");
    let expired = not_after() + 1;

    let (server, url) = start_with_tls(&files);
    let clock = Arc::new(Clock(valid.into()));
    let mut config = client_tls(&authority).client_config().unwrap();
    config.time_provider = clock.clone();
    let tls = Tls::with_config(Arc::new(config));

    let expire = async || clock.0.store(expired, Ordering::SeqCst);
    let refusal = "certificate expired";
    let end = send(&server, END_CONNECTIONS);
    rejected_logins_only_degrade(|| check(&url, &tls), expire(), end, refusal).await;

    clock.0.store(valid, Ordering::SeqCst);
    let adapter = RedisPubSub::connect_with(&url, tls).unwrap();
    works_while_logins_are_rejected(PubSubCheck::new(adapter).into(), expire(), refusal).await;
}

/// With TLS 1.3, the server's refusal arrives after the client has finished its handshake.
#[tokio::test]
async fn a_rejected_client_certificate_only_degrades() {
    let authority = Authority::new();
    let files = Files::new(&authority, "localhost");
    let (server, url) = start_with_tls(&files);
    let tls = client_tls(&authority);

    let distrust = async {
        fs::write(&files.root, Authority::named("Another Root").root).unwrap();
        let reload = format!("CONFIG SET tls-ca-cert-file {}", files.root);
        send(&server, &reload).await;
    };
    let end = send(&server, END_CONNECTIONS);
    rejected_logins_only_degrade(|| check(&url, &tls), distrust, end, "UnknownCA").await;
}

#[tokio::test]
async fn a_lag_source_and_an_adapter_keep_working_after_a_changed_password() {
    let server = start(&[]);
    let url = create_user(&server).await;
    for source in [
        as_check(RedisPrimary::connect(&url, 0).unwrap()),
        KeyValueCheck::new(RedisKeyValue::connect(&url).unwrap()).into(),
    ] {
        create_user(&server).await;
        let change = send(&server, CHANGE_PASSWORD);
        works_while_logins_are_rejected(source, change, "rejected the login").await;
    }
}

#[tokio::test]
async fn a_full_server_only_degrades_without_limits() {
    let server = start(&["--maxmemory", "20mb"]);

    // The server accepts this write, which takes it beyond its limit.
    let fill = send(&server, "SETRANGE large 21000000 x");
    let watching = connect(&server).watch_memory();
    let limited = connect(&server).limits(0.8, 0.95);
    a_full_server_only_degrades(watching, limited, fill, "% used").await;
}

#[tokio::test]
async fn a_proxy_that_rejects_new_clients_only_degrades_the_check() {
    let server = crate::start(&[]);
    let (proxy, port) = Proxy::start(server.port, Duration::ZERO);
    let check = RedisCheck::connect(&format!("redis://127.0.0.1:{port}")).unwrap();
    let check = Monitored::start(check.interval(Duration::from_hours(1)).thresholds(1, 1));
    check.run_until("a response", CheckState::is_healthy).await;

    proxy.move_to(raw::serve(|mut stream| {
        let lines = BufReader::new(stream.try_clone().unwrap()).lines();
        for line in lines.map_while(Result::ok) {
            // Each command is an array.
            if line.starts_with('*') {
                let _ = stream.write_all(b"-ERR the quota is used up\r\n");
            } else if line == "PING" {
                break;
            }
        }
    }));
    let state = check.run_after_a_minute().await;
    assert_eq!(state.status(), CheckStatus::Degraded, "{state:?}");
    assert!(state.message().contains("the quota"), "{state:?}");
    check.stop().await;
}
