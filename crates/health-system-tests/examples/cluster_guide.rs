//! The program of the cluster guide, unchanged.
#![expect(clippy::print_stdout, reason = "printing is the leader's job")]

include!(concat!(env!("OUT_DIR"), "/cluster_guide.rs"));
