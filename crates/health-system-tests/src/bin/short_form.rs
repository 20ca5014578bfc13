//! A service without shutdown steps. With the `panic` argument, one of its threads panics.
#![expect(clippy::disallowed_methods, clippy::panic, reason = "injects a panic")]

use std::process::ExitCode;

use health_core::Health;
use health_shutdown::Shutdown;

#[tokio::main]
async fn main() -> Result<ExitCode, Box<dyn std::error::Error>> {
    let health = Health::new();
    let shutdown = Shutdown::builder(&health)
        .drain_delay(std::time::Duration::ZERO)
        .on_panic()
        .systemd()
        .install()?;
    if std::env::args().any(|argument| argument == "panic") {
        std::thread::spawn(|| panic!("injected"));
    }
    let report = shutdown.serve(|stop| stop).await;
    Ok(report.exit_process())
}
