//! The error rate and the response times that the service records of its own work.

mod layer;
mod rate;
mod sliding_window;

pub use layer::RateService;
pub use rate::{RateCheck, RateRecorder};
