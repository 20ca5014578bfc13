//! `health-http`'s `serve` for axum and tonic.

mod https;
mod last_requests;
mod listeners;
mod paused;
