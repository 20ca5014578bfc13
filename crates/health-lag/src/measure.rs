//! Turns the positions of leaders and followers into a lag.

pub(crate) mod guarantee;
pub(crate) mod leader_query;
pub(crate) mod polling;
pub(crate) mod position;
pub(crate) mod proof;
pub(crate) mod rates;
pub(crate) mod reports;
pub(crate) mod sample;
mod server_error;
pub(crate) mod source;
pub(crate) mod timeline;
