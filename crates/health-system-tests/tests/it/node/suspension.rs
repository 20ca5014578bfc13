//! After a suspension the node is alive, and ready again once its checks have run.
#![allow(
    clippy::disallowed_methods,
    reason = "a suspension lasts for a fixed time"
)]

use std::time::Duration;

use crate::process::{Directory, Node};

/// Longer than the stall after which liveness fails, and than the result of a file check is valid.
const SUSPENDED: Duration = Duration::from_secs(12);

#[test]
fn a_suspended_node_becomes_ready_again() {
    let directory = Directory::new("suspension");
    directory.write("db");
    let db = directory.check("db", ":critical");
    let node = Node::start(&[
        "--own-thread",
        "--interval",
        "100ms",
        "--checks",
        "5",
        "--file-check",
        &db,
    ]);
    node.wait_for("/ready", 200);
    node.signal("STOP");
    std::thread::sleep(SUSPENDED);
    node.signal("CONT");
    let (code, body) = node.get("/live");
    assert_eq!(code, 200, "{body}");
    node.wait_for("/ready", 200);
}
