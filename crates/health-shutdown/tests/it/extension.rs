//! What the shutdown contributes to its node.

use async_trait::async_trait;
use health_core::ReporterSpec;
use health_core::extension::Extension;
use health_core::integration::extensions::{extension_json, extension_metrics, extension_state};
use health_shutdown::{Phase, StopSignal, Worker};
use tokio::time::sleep;

use crate::journal::{Journal, running};
use crate::secs;

#[tokio::test(start_paused = true)]
async fn the_node_shows_the_shutdown_without_further_wiring() {
    let (health, shutdown) = running();
    let shutdown = shutdown.install().unwrap();
    let metric = |name: &str| {
        let mut metrics = extension_metrics(&health).into_iter();
        let samples = metrics.find(|metric| metric.name == name).unwrap().samples;
        samples
            .iter()
            .map(|sample| sample.value)
            .collect::<Vec<_>>()
    };
    shutdown
        .add_step(Phase::Flush, Journal::new().takes("queue", 2))
        .unwrap();
    assert_eq!(metric("health_shutdown_steps_left"), [0.0]);
    assert_eq!(metric("health_shutdown_vetoes_total"), [0.0]);
    assert_eq!(extension_json(&health, "shutdown"), None);

    shutdown.request("a test");
    let during = async {
        sleep(secs(6)).await;
        assert_eq!(extension_state(&health).shutdown_phase, Some(Phase::Flush));
        assert_eq!(metric("health_shutdown_steps_left"), [1.0]);
        assert_eq!(metric("health_shutdown_elapsed_seconds"), [6.0]);
        assert_eq!(metric("health_shutdown_phase")[4..7], [0.0, 1.0, 0.0]);
        let json = extension_json(&health, "shutdown").unwrap();
        assert_eq!(json["phase"], "flush");
        assert_eq!(json["steps"][0]["name"], "queue");
    };
    let _ = tokio::join!(shutdown.run(), during);
}

#[tokio::test(start_paused = true)]
async fn the_node_says_what_its_shutdown_waits_for() {
    let (health, shutdown) = running();
    let shutdown = shutdown.install().unwrap();
    let server = |stop: StopSignal| async move {
        stop.await;
        sleep(secs(2)).await;
    };
    shutdown.spawn_server("http", server).unwrap();
    let work = |_: Worker| sleep(secs(9));
    shutdown.spawn_worker("ingest", secs(10), work).unwrap();
    for name in ["a", "b", "c", "d"] {
        let step = Journal::new().takes(name, 2);
        shutdown.add_step(Phase::Flush, step).unwrap();
    }
    assert_eq!(extension_state(&health).stopping, None);

    shutdown.request("a test");
    let waiting_for = || extension_state(&health).stopping.unwrap().waiting_for;
    assert_eq!(waiting_for(), "the program's initialisation");

    let during = async {
        sleep(secs(2)).await;
        for expected in [
            "load balancers to stop sending requests (a drain delay of 5 s)",
            "the server `http` to finish its requests",
            "the worker `ingest` to finish its work",
            "the step `a`, the step `b`, the step `c`, and 1 more",
        ] {
            sleep(secs(2)).await;
            assert_eq!(waiting_for(), expected);
        }
    };
    let _ = tokio::join!(shutdown.run(), during);
    assert_eq!(waiting_for(), "the program to exit");
}

#[tokio::test(start_paused = true)]
async fn the_explanation_of_a_shutdown_has_no_credentials_and_no_error() {
    for (is_fatal, expected) in [
        (
            false,
            "requested by the service (moving to postgres://***@db)",
        ),
        (true, "the service reported a fatal error"),
    ] {
        let (health, shutdown) = running();
        let shutdown = shutdown.install().unwrap();
        if is_fatal {
            shutdown.fail("a private error");
        } else {
            shutdown.request("moving to postgres://app:hunter2@db");
        }
        assert_eq!(extension_state(&health).stopping.unwrap().reason, expected);
        let _ = shutdown.run().await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_order_to_stop_counts_as_a_failure_if_liveness_fails() {
    for is_alive in [true, false] {
        let (health, shutdown) = running();
        let shutdown = shutdown.install().unwrap();
        let part = health
            .register_reporter(ReporterSpec::new("part").live())
            .unwrap();
        part.report(is_alive);
        shutdown.request("a test");
        assert_eq!(extension_state(&health).has_failed, !is_alive);
        let _ = shutdown.run().await;
    }
}

#[tokio::test(start_paused = true)]
async fn other_extensions_stop_last_and_cannot_overrun_the_deadline() {
    struct Hangs(Journal);

    #[async_trait]
    impl Extension for Hangs {
        async fn stop(&self) {
            self.0.note("stop");
            std::future::pending::<()>().await;
        }
    }

    let (health, shutdown) = running();
    let shutdown = shutdown.deadline(secs(2)).install().unwrap();
    let journal = Journal::new();
    health.attach("hangs", Hangs(journal.clone())).unwrap();
    shutdown.request("a test");
    assert_eq!(shutdown.run().await.exit_code(), 0);
    journal.note("end");
    assert_eq!(journal.lines(), ["0.4 stop", "2.0 end"]);
}
