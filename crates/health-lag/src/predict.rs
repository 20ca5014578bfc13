//! Predicts the lag by linear regression.

pub(crate) mod breach;
pub(crate) mod forecast;
pub(crate) mod history;
mod regression;
