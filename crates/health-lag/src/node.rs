//! Attaches the monitor to its node: a check, log lines, metrics and a section of the page.

pub(crate) mod builder;
pub(crate) mod check;
pub(crate) mod extension;
pub(crate) mod logging;
pub(crate) mod metrics;
pub(crate) mod section;
