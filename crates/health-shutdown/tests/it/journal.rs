//! Records what happened and when, in seconds since the beginning.

use std::sync::{Arc, Mutex};

use health_core::integration::extensions::extension_metrics;
use health_core::{Health, Probe};
use health_shutdown::{Shutdown, ShutdownBuilder, Step, StepContext};
use tokio::time::Instant;

#[derive(Clone)]
pub(crate) struct Journal {
    began: Instant,
    lines: Arc<Mutex<Vec<String>>>,
}

impl Journal {
    pub(crate) fn new() -> Self {
        Self {
            began: Instant::now(),
            lines: Arc::default(),
        }
    }

    pub(crate) fn note(&self, what: &str) {
        let seconds = self.began.elapsed().as_secs_f64();
        self.lines
            .lock()
            .unwrap()
            .push(format!("{seconds:.1} {what}"));
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        self.lines.lock().unwrap().clone()
    }

    /// A step that takes some seconds, and notes when it begins and ends.
    pub(crate) fn takes(&self, name: &'static str, seconds: u64) -> Step {
        let journal = self.clone();
        Step::new(name, move |_| async move {
            journal.note(&format!("{name} begins"));
            tokio::time::sleep(std::time::Duration::from_secs(seconds)).await;
            journal.note(&format!("{name} ends"));
        })
    }

    /// A step that never ends by itself, and notes when it is cancelled.
    pub(crate) fn hangs(&self, name: &'static str) -> Step {
        let journal = self.clone();
        Step::new(name, move |cx: StepContext| async move {
            journal.note(&format!("{name} begins"));
            cx.token().cancelled().await;
            journal.note(&format!("{name} is cancelled"));
            std::future::pending::<()>().await;
        })
    }
}

/// A shutdown whose failures leave the output of the tests readable.
pub(crate) fn in_process(health: &Health) -> ShutdownBuilder {
    // Stands for a load balancer, so that the drain delay is the same in a container.
    let _ = health.verdict(Probe::Ready);
    Shutdown::builder(health).print_report(false)
}

/// A shutdown of a running node.
pub(crate) fn running() -> (Health, ShutdownBuilder) {
    let health = Health::new();
    health.start().unwrap();
    let shutdown = in_process(&health);
    (health, shutdown)
}

/// The value of the `health_shutdown_NAME_total` metric.
pub(crate) fn counter(health: &Health, name: &str) -> u64 {
    let name = format!("health_shutdown_{name}_total");
    let metrics = extension_metrics(health);
    let metric = metrics.iter().find(|metric| metric.name == name).unwrap();
    metric.samples[0].value.to_string().parse().unwrap()
}

/// The series of `health_worker_attempts_total`, each as its labels and its value.
pub(crate) fn attempts(health: &Health) -> Vec<String> {
    let mut metrics = extension_metrics(health).into_iter();
    let metric = metrics.find(|metric| metric.name == "health_worker_attempts_total");
    let series = metric.unwrap().samples.into_iter().map(|sample| {
        let [("worker", worker), ("action", action), ("result", result)] = &sample.labels[..]
        else {
            panic!("{sample:?}");
        };
        format!("{worker} {action} {result} {}", sample.value)
    });
    series.collect()
}
