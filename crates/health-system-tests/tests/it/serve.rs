//! `health-http`'s `serve` for axum and tonic.

mod listeners;
mod paused;
