//! The metrics of lag and shutdown in one scrape with the node and with hostile labels, checked by
//! promtool.

use std::time::Duration;

use health_core::Health;
use health_http::HealthServer;
use health_lag::LagMonitor;
use health_shutdown::{Phase, Shutdown, Step, StepContext};
use prometheus::{CounterVec, GaugeVec, Histogram, HistogramOpts, Opts, Registry};
use tokio::runtime::Runtime;

use super::program::{get, run};

const HOSTILE: &str = "a} 1 # EOF\n\"\\{le=\"1\"}\r\u{2028}é";

/// Metrics with labels and values that are hard to write.
fn hostile() -> Registry {
    let registry = Registry::new();
    let jobs = CounterVec::new(Opts::new("jobs_total", "Jo\"b\\s.\n"), &["of"]).unwrap();
    jobs.with_label_values(&[HOSTILE]).inc_by(2.5);
    registry.register(Box::new(jobs)).unwrap();
    let level = GaugeVec::new(Opts::new("level", "How high."), &["at"]).unwrap();
    for (label, value) in [
        ("nowhere", f64::NAN),
        ("top", f64::INFINITY),
        ("bottom", f64::NEG_INFINITY),
        ("near", 1e-300),
        ("far", 1e300),
    ] {
        level.with_label_values(&[label]).set(value);
    }
    registry.register(Box::new(level)).unwrap();
    let options = HistogramOpts::new("size_bytes", "How large.").buckets(vec![1.0, 2.5]);
    let size = Histogram::with_opts(options.const_label("of", HOSTILE)).unwrap();
    size.observe(2.0);
    registry.register(Box::new(size)).unwrap();
    registry
}

/// Followers in every state, with the longest name and every allowed character.
fn lag(health: &Health) -> (LagMonitor, String) {
    let monitor = LagMonitor::new(health).unwrap();
    let longest = ":".repeat(60);
    for (name, lag) in [("a-Z_0.9:1", 1.5), (&*longest, 1e9), ("..", 0.0)] {
        let follower = monitor.register_follower(name).unwrap();
        follower.push_lag(Duration::from_secs_f64(lag), 7).unwrap();
    }
    monitor.register_follower("silent").unwrap();
    // Characters that could end a label are not allowed in names.
    for name in ["a\"b", "a\nb", "a\\b", "a}b", "é", "\u{2028}", "", HOSTILE] {
        assert!(monitor.register_follower(name).is_err(), "{name:?}");
    }
    (monitor, longest)
}

/// Starts a server with all metrics during a shutdown. Returns its address, and the name of a
/// follower.
fn serve(runtime: &Runtime) -> (String, String) {
    let _context = runtime.enter();
    let health = Health::builder().node_id(HOSTILE).version(HOSTILE).build();
    health.start().unwrap();
    let (monitor, follower) = lag(&health);
    let shutdown = Shutdown::builder(&health)
        .deadline(Duration::from_hours(1))
        .drain_delay(Duration::ZERO)
        .install()
        .unwrap();
    let server = HealthServer::builder(&health)
        .service(|service| service.registry(hostile()))
        .bind("127.0.0.1:0")
        .unwrap()
        .serve()
        .unwrap();
    let address = server.local_addr().to_string();
    let (begun, begins) = std::sync::mpsc::channel();
    let queue = Step::new("queue", move |_: StepContext| async move {
        begun.send(()).unwrap();
        std::future::pending::<()>().await;
    });
    shutdown.add_step(Phase::Flush, queue).unwrap();
    shutdown.request("a test");
    runtime.spawn(async move {
        let _kept = (server, monitor);
        shutdown.run().await
    });
    begins.recv().unwrap();
    (address, follower)
}

#[test]
fn promtool_finds_no_fault_with_the_text() {
    let runtime = Runtime::new().unwrap();
    let (address, follower) = serve(&runtime);
    let (code, text) = get(&format!("http://{address}/metrics"));
    assert_eq!(code, 200);
    for line in [
        &format!("health_lag_seconds{{follower=\"{follower}\"}} 1000000000"),
        "health_lag_seconds{follower=\"..\"} 0",
        "health_lag_level{follower=\"silent\"} 0",
        "health_shutdown_phase{phase=\"flush\"} 1",
        "health_shutdown_steps_left 1",
        "jobs_total{of=\"a} 1 # EOF\\n\\\"\\\\{le=\\\"1\\\"}\r\u{2028}é\"} 2.5",
    ] {
        // Not `lines`, which removes a carriage return.
        assert!(
            text.split('\n').any(|found| found == line),
            "{line}: {text}"
        );
    }
    let (good, output) = run("promtool", &["check", "metrics"], &format!("{text}\n"));
    assert!(good && output.trim().is_empty(), "{output}\n{text}");
    // promtool detects an error.
    let wrong = text.replace("\\n", "\n");
    assert!(!run("promtool", &["check", "metrics"], &wrong).0);
}
