//! What the shutdown contributes to its node.

use async_trait::async_trait;
use health_core::ReporterSpec;
use health_core::extension::Extension;
use health_core::integration::{extension_json, extension_metrics, extension_state};
use health_shutdown::Phase;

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
        tokio::time::sleep(secs(6)).await;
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
