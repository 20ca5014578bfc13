//! Plain data: the options of a check, its results, and what readers see of them.

pub(crate) mod aggregation;
pub(crate) mod event;
pub(crate) mod group;
pub(crate) mod history;
pub(crate) mod hysteresis;
pub(crate) mod moment;
pub(crate) mod outcome;
pub(crate) mod report;
pub(crate) mod spec;
pub(crate) mod state;
pub(crate) mod status;
pub(crate) mod tallies;
