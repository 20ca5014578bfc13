//! Ends the process at the deadline of the shutdown, even if every runtime is blocked.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, Sender};
use std::thread::{self, Builder};
use std::time::{Duration, Instant};

use crate::clock;
use crate::output;
use crate::progress::{ReportWriter, ShutdownProgress};

/// A plan that ends at the deadline has this much time to return its report.
const MARGIN: Duration = Duration::from_millis(30);
/// How long the report may take to be written, which matters only if the output is not read.
const OUTPUT_TIMEOUT: Duration = Duration::from_millis(500);

/// A thread that waits for the deadline. It is started in advance, because a failing process may be
/// unable to start threads.
#[derive(Debug)]
pub(crate) struct Watchdog {
    armed: Sender<(Instant, Arc<ShutdownProgress>)>,
}

impl Watchdog {
    pub(crate) fn start() -> io::Result<Self> {
        let (armed, arming) = mpsc::channel::<(Instant, Arc<ShutdownProgress>)>();
        let watch = move || {
            // The sender is dropped if no shutdown begins.
            if let Ok((deadline, progress)) = arming.recv() {
                thread::sleep((deadline + MARGIN).saturating_duration_since(clock::instant()));
                end_process(&progress);
            }
        };
        Builder::new()
            .name("shutdown-watchdog".to_owned())
            .spawn(watch)?;
        Ok(Self { armed })
    }

    /// Ends the process at `deadline`. It cannot be disarmed, so the deadline also applies to what
    /// hangs after the last step, such as a destructor.
    pub(crate) fn arm(&self, deadline: Instant, progress: Arc<ShutdownProgress>) {
        let _ = self.armed.send((deadline, progress));
    }
}

fn end_process(progress: &ShutdownProgress) -> ! {
    let mut report = progress.report();
    report.overran |= !report.finished;
    if progress.claim_report(ReportWriter::Watchdog) {
        output::write(String::new(), report.to_json() + "\n", OUTPUT_TIMEOUT);
    } else {
        // The service has the report and may be printing it.
        thread::sleep(OUTPUT_TIMEOUT);
    }
    exit(report.exit_code());
}

/// Ends the process without destructors and exit handlers, which may hang.
pub(crate) fn exit(code: u8) -> ! {
    signal_hook::low_level::exit(code.into())
}
