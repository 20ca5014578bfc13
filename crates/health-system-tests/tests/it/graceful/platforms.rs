//! The table of platforms in the guide: with its settings, a service flushes its work before
//! SIGKILL.
#![allow(
    clippy::disallowed_methods,
    reason = "a platform waits for a fixed time"
)]

use std::thread;
use std::time::{Duration, Instant};

use super::service::Graceful;

const GUIDE: &str = include_str!("../../../../../docs/shutdown.md");

#[test]
fn each_platform_leaves_time_to_flush_after_a_server_that_hangs() {
    let rows: Vec<_> = GUIDE
        .lines()
        .filter(|line| line.contains(" | SIG"))
        .collect();
    assert_eq!(rows.len(), 9, "the header and eight platforms");
    thread::scope(|scope| {
        for row in rows.into_iter().skip(1) {
            scope.spawn(move || stop_as_in(row));
        }
    });
}

fn stop_as_in(row: &str) {
    let cells: Vec<_> = row.split('|').map(|cell| cell.replace(' ', "")).collect();
    let [_, _, signal, kill_after, deadline, delay, ..] = &cells[..] else {
        panic!("{row}");
    };
    let flags = [
        "--hang",
        "http",
        "--deadline",
        deadline,
        "--drain-delay",
        delay,
    ];
    let mut service = Graceful::start(&flags);
    service.wait_until_ready();
    service.signal(signal.trim_start_matches("SIG"));
    let kill_at = Instant::now() + health_examples::duration(kill_after).unwrap();
    while !service.has_ended() {
        if Instant::now() >= kill_at {
            service.signal("KILL");
        }
        thread::sleep(Duration::from_millis(50));
    }
    let end = service.end();
    assert_eq!(end.code, Some(124), "{row}: {end:?}");
    assert!(end.log.contains("still running: http\n"), "{row}: {end:?}");
    for step in ["workers", "queue", "pool"] {
        assert_eq!(end.step(step), "\"done\"", "{row}: {end:?}");
    }
}
