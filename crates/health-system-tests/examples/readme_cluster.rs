//! The README's cluster program, unchanged.
#![expect(clippy::print_stdout, reason = "printing is the leader's job")]

include!(concat!(env!("OUT_DIR"), "/readme_cluster.rs"));
