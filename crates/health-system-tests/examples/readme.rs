//! The README's program. It listens on `ADDRESS`, and its policy waits 2 s instead of 30 s.

include!(concat!(env!("OUT_DIR"), "/readme.rs"));
