//! Shutdowns of the fixture `graceful`, whose flags inject faults.

mod ends;
mod load;
mod service;
mod signals;
pub(crate) mod systemd;
