//! Runs the code of `docs/recipes/alertmanager.md` with a real Alertmanager and a paused standby.

use std::process::Command;
use std::time::Duration;

use axum::Router;
use axum::routing::post;
use health_core::Health;
use health_lag::{AlertKind, LagMonitor, LagOptions};
use health_postgres::ConnectionSource;
use health_postgres::lag::PostgresStandby;
use health_testkit::harness::{WAIT_LIMIT, until_async};
use health_testkit::postgres::{self, admin, admin_address};
use health_testkit::server::Server;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

mod recipe {
    include!(concat!(env!("OUT_DIR"), "/forward_alerts.rs"));
}

const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Alertmanager, and the notifications that it sends.
struct Pager {
    alertmanager: Server,
    notifications: UnboundedReceiver<Value>,
    _webhook: JoinSet<std::io::Result<()>>,
}

impl Pager {
    async fn start() -> Self {
        let (sender, notifications) = unbounded_channel();
        let receive = async move |body: String| {
            sender.send(serde_json::from_str(&body).unwrap()).unwrap();
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let webhook = Router::new().route("/", post(receive));
        let mut tasks = JoinSet::new();
        tasks.spawn(axum::serve(listener, webhook).into_future());

        let config = format!(
            "global: {{resolve_timeout: {RESOLVE_TIMEOUT:?}}}\n\
             route: {{receiver: pager, group_wait: 0s, group_interval: 1s}}\n\
             receivers: [{{name: pager, webhook_configs: [{{url: 'http://{address}/'}}]}}]\n"
        );
        let alertmanager = Server::start(move |directory, port| {
            std::fs::write(directory.join("config.yml"), &config).unwrap();
            let mut command = Command::new("prometheus-alertmanager");
            command
                .current_dir(directory)
                .args(["--config.file=config.yml", "--storage.path=data"])
                .arg("--cluster.listen-address=")
                .arg(format!("--web.listen-address=127.0.0.1:{port}"));
            command
        });
        Self {
            alertmanager,
            notifications,
            _webhook: tasks,
        }
    }

    async fn receives(&mut self, status: &str) {
        let notification = timeout(WAIT_LIMIT, self.notifications.recv()).await;
        let notification = notification.unwrap().unwrap();
        assert_eq!(notification["status"], status, "{notification}");
        assert_eq!(notification["alerts"].as_array().unwrap().len(), 1);
        assert_eq!(notification["commonLabels"]["key"], "db1/standby");
    }
}

/// One process of the service.
struct Replica {
    health: Health,
    monitor: LagMonitor,
}

impl Replica {
    fn start(standby: &Server, primary: &Server, alertmanager: u16) -> Self {
        let health = Health::new();
        let options = LagOptions::new()
            .warning(Duration::from_secs(1))
            .critical(Duration::from_secs(2))
            .silence(Duration::from_secs(1));
        let monitor = LagMonitor::with_options(&health, options).unwrap();
        let primary = ConnectionSource::connect(&admin_address(primary.port)).unwrap();
        let source = PostgresStandby::connect("standby", &admin_address(standby.port)).unwrap();
        let poller = monitor.poll("db1", source.primary(primary));
        poller.interval(Duration::from_millis(100)).start().unwrap();

        // The client needs a provider if another crate has enabled its TLS.
        #[expect(deprecated, reason = "ring builds faster than aws-lc-rs")]
        let _ = tokio_rustls::rustls::crypto::ring::default_provider().install_default();
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        let url = format!("http://127.0.0.1:{alertmanager}/api/v2/alerts");
        recipe::forward_alerts(&health, monitor.clone(), client, url);
        health.start().unwrap();
        Self { health, monitor }
    }

    async fn until_it_fires(&self, kind: AlertKind) {
        let fires = || {
            self.monitor
                .firing_alerts()
                .iter()
                .any(|alert| alert.kind == kind)
        };
        until_async(kind.as_str(), fires).await;
    }
}

#[tokio::test]
async fn a_paused_standby_is_one_page_across_an_outage_of_the_receiver_and_a_deployment() {
    let mut pager = Pager::start().await;
    let primary = postgres::start().await;
    let standby = postgres::start_standby(&primary);
    let on_standby = admin(standby.port).await;
    let port = pager.alertmanager.port;
    let start_replica = || Replica::start(&standby, &primary, port);

    // The receiver hangs while the alerts fire, and then loses the requests.
    pager.alertmanager.suspend();
    let mut replicas = [start_replica(), start_replica()];
    on_standby
        .batch_execute("SELECT pg_wal_replay_pause()")
        .await
        .unwrap();
    let write = "CREATE TABLE orders AS SELECT generate_series(1, 1000)";
    admin(primary.port)
        .await
        .batch_execute(write)
        .await
        .unwrap();
    for replica in &replicas {
        replica.until_it_fires(AlertKind::Stalled).await;
        replica.until_it_fires(AlertKind::Lag).await;
    }
    pager.alertmanager.kill();
    pager.alertmanager.restart();
    pager.receives("firing").await;

    for replica in &mut replicas {
        replica.health.stop().await;
        *replica = start_replica();
        replica.until_it_fires(AlertKind::Stalled).await;
    }
    // By then only the new processes keep the alert firing.
    sleep(RESOLVE_TIMEOUT + Duration::from_secs(2)).await;
    assert!(pager.notifications.is_empty());

    on_standby
        .batch_execute("SELECT pg_wal_replay_resume()")
        .await
        .unwrap();
    pager.receives("resolved").await;
    assert!(
        replicas
            .iter()
            .all(|replica| replica.monitor.firing_alerts().is_empty())
    );
    assert!(pager.notifications.is_empty());
    postgres::end(standby);
    postgres::end(primary);
}
