//! The README's program, and its twin: the same service in plain axum, without the toolkit.
//!
//! It listens on `ADDRESS`, and runs as the twin if `BY_HAND` is set. `PART` names an optional part
//! from `parts.rs`.
#![allow(
    clippy::disallowed_methods,
    clippy::duration_suboptimal_units,
    clippy::print_stdout,
    reason = "written as a user would, with the code of the guides"
)]

mod by_hand;
mod outbox;
mod parts;
mod routes;

use parts::Part;

include!(concat!(env!("OUT_DIR"), "/readme.rs"));

fn main() -> Result<ExitCode, Box<dyn std::error::Error>> {
    match std::env::var_os("BY_HAND") {
        Some(_) => by_hand::run().map(|()| ExitCode::SUCCESS),
        None => with_toolkit(),
    }
}

/// Takes the place of the README's empty router.
fn service(pool: sqlx::PgPool, shutdown: &Shutdown) -> Result<Router, Box<dyn std::error::Error>> {
    let jobs = Part::from_env()?.map(|part| part.attach(shutdown, &pool));
    Ok(routes::routes(pool, jobs.transpose()?))
}
