//! Shutdowns of the `graceful` fixture, whose flags inject faults.

mod ends;
mod load;
mod platforms;
mod service;
mod signals;
pub(crate) mod systemd;
