//! The drift of the clock, with fake servers and a real one.

mod fake;
mod ntp;
mod real;
