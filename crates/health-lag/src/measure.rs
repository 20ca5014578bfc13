//! Turns the positions of leaders and followers into a lag.

pub(crate) mod gaps;
pub(crate) mod polling;
pub(crate) mod position;
pub(crate) mod rates;
pub(crate) mod sample;
pub(crate) mod source;
pub(crate) mod timeline;
