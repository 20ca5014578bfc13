//! The program of the guide to a leader and its jobs, unchanged.
#![allow(
    clippy::duration_suboptimal_units,
    reason = "the guides support Rust 1.88"
)]

include!(concat!(env!("OUT_DIR"), "/cluster_guide.rs"));
