//! Kubernetes, against a real `kube-apiserver` and `etcd` from `PATH`, with the Roles of
//! `docs/operations`.
#![allow(
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a test fails by panicking"
)]
#![allow(
    clippy::disallowed_methods,
    reason = "tests read the real clock for their deadlines"
)]

/// `cargo xtask ci` skips the tests with this name if it cannot get the server.
mod kube_apiserver {
    mod client;
    mod cluster;
    mod discovery;
    mod server;
    mod store;
}
