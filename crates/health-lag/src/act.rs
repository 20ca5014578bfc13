//! Acts on the lag: paces writers, routes reads, and waits for a position.

pub(crate) mod selection;
pub(crate) mod throttle;
pub(crate) mod wait;
pub(crate) mod wait_for;
