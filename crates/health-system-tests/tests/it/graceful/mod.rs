//! Shutdowns of the fixture `graceful`, whose flags inject faults.

mod ends;
mod load;
mod platforms;
mod service;
mod signals;
pub(crate) mod systemd;
