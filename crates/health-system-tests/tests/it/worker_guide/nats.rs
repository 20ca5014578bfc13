//! Runs the recipe's consumer against a real NATS.

use std::process::Command;
use std::sync::Mutex;

use async_nats::jetstream::{self, consumer::pull, stream};
use health_core::Health;
use health_testkit::harness::until_async;
use health_testkit::server::{Server, free_port};
use rustix::process::Signal;
use tokio::time::{Duration, sleep};

use super::shutdown_without_delay;

mod guide {
    include!(concat!(env!("OUT_DIR"), "/subscribe.rs"));
}

const TIMEOUT: Duration = Duration::from_secs(1);

/// The job of each call of `store`.
static DELIVERED: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Fails at its first call.
async fn store(job: &[u8]) -> anyhow::Result<()> {
    let job = String::from_utf8(job.to_vec())?;
    DELIVERED.lock().unwrap().push(job);
    sleep(Duration::from_millis(200)).await;
    anyhow::ensure!(deliveries() > 1, "refused");
    Ok(())
}

fn deliveries() -> usize {
    DELIVERED.lock().unwrap().len()
}

async fn connect(url: &str) -> jetstream::Context {
    jetstream::new(async_nats::connect(url).await.unwrap())
}

async fn create_queue(url: &str) {
    let config = stream::Config::from("jobs");
    let stream = connect(url).await.create_stream(config).await.unwrap();
    let config = pull::Config {
        durable_name: Some("ingest".into()),
        ack_wait: Duration::from_secs(5),
        ..pull::Config::default()
    };
    stream.create_consumer(config).await.unwrap();
}

async fn publish(url: &str, job: &'static str) {
    let jetstream = connect(url).await;
    let acknowledged = jetstream.publish("jobs", job.into()).await.unwrap();
    acknowledged.await.unwrap();
}

async fn wait_for_check(health: &Health, message: &str) {
    let is_shown = || health.check_state("nats").unwrap().message() == message;
    until_async(message, is_shown).await;
}

#[tokio::test]
async fn the_consumer_loses_no_job_to_a_failure_a_quiet_queue_an_outage_or_the_signal() {
    let mut server = Server::start(|directory, port| {
        let mut command = Command::new("nats-server");
        command.args(["--addr", "127.0.0.1", "--port", &port.to_string()]);
        command.args(["--jetstream", "--store_dir"]).arg(directory);
        command
    });
    let url = format!("nats://127.0.0.1:{}", server.port);
    create_queue(&url).await;
    let health = Health::new();
    health.start().unwrap();
    let shutdown = shutdown_without_delay(&health);
    let subscribe = |worker| guide::subscribe(worker, url.clone());
    shutdown.spawn_worker("nats", TIMEOUT, subscribe).unwrap();

    publish(&url, "first").await;
    wait_for_check(&health, "failed to store a job").await;
    wait_for_check(&health, "running").await;
    sleep(TIMEOUT * 11).await;
    assert!(health.check_state("nats").unwrap().is_healthy());

    server.stop(Signal::INT);
    wait_for_check(&health, "failed to connect to NATS").await;
    // The first reconnect is refused too.
    sleep(Duration::from_secs(2)).await;
    server.restart();
    wait_for_check(&health, "running").await;

    publish(&url, "second").await;
    until_async("a job in flight", || deliveries() > 2).await;
    shutdown.request("test");
    let report = shutdown.run().await;
    assert_eq!(report.exit_code(), 0, "{report}");
    assert_eq!(*DELIVERED.lock().unwrap(), ["first", "first", "second"]);
    let stream = connect(&url).await.get_stream("jobs").await.unwrap();
    let consumer = stream.consumer_info("ingest").await.unwrap();
    assert_eq!((consumer.num_pending, consumer.num_ack_pending), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_long_outage_is_no_hang_of_the_consumer_and_does_not_delay_its_stop() {
    let url = format!("nats://127.0.0.1:{}", free_port());
    let shutdown = shutdown_without_delay(&Health::new());
    let subscribe = |worker| guide::subscribe(worker, url);
    shutdown.spawn_worker("nats", TIMEOUT, subscribe).unwrap();
    sleep(Duration::from_secs(90)).await;
    shutdown.request("test");
    let report = shutdown.run().await;
    assert_eq!(report.exit_code(), 0, "{report}");
}
