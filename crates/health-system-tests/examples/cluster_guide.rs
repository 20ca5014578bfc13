//! The program of the guide to a leader and its jobs, unchanged.

include!(concat!(env!("OUT_DIR"), "/cluster_guide.rs"));
