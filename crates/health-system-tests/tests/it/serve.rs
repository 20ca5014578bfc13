//! `health-http`'s `serve` for axum and tonic.

mod https;
mod listeners;
mod paused;
