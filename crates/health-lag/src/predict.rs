//! Predicts the lag by linear regression.

pub(crate) mod breach;
pub(crate) mod forecast;
