//! Ends the process at the deadline of the shutdown, even if every runtime is blocked.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, Builder};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;

use crate::clock;
use crate::output::{self, Output};
use crate::progress::{ReportWriter, ShutdownProgress};

/// A plan that ends at the deadline has this much time to return its report.
const MARGIN: Duration = Duration::from_millis(30);

const WAKE_INTERVAL: Duration = Duration::from_secs(1);

/// A thread that waits for the deadline. It is started in advance, because a failing process may be
/// unable to start threads.
#[derive(Debug)]
pub(crate) struct Watchdog {
    armed: Sender<(Instant, Arc<ShutdownProgress>)>,
}

impl Watchdog {
    /// Until a shutdown begins, the thread wakes `runtime` regularly. Otherwise one task that blocks its thread can
    /// stop all timers of an idle runtime (tokio-rs/tokio#4730), and a missed heartbeat would go unnoticed.
    pub(crate) fn start(output: Arc<Output>, runtime: Option<Handle>) -> io::Result<Self> {
        let (armed, arming) = mpsc::channel::<(Instant, Arc<ShutdownProgress>)>();
        let watch = move || {
            let pause = runtime.as_ref().map_or(Duration::MAX, |_| WAKE_INTERVAL);
            let (mut deadline, progress) = loop {
                match arming.recv_timeout(pause) {
                    Ok(armed) => break armed,
                    Err(RecvTimeoutError::Timeout) => {
                        drop(runtime.as_ref().map(|it| it.spawn(async {})));
                    }
                    Err(RecvTimeoutError::Disconnected) => return,
                }
            };
            let until = |at: Instant| (at + MARGIN).saturating_duration_since(clock::instant());
            while let Ok((other, _)) = arming.recv_timeout(until(deadline)) {
                deadline = deadline.min(other);
            }
            // The deadline also holds after the sender was dropped.
            thread::sleep(until(deadline));
            end_process(&progress, &output);
        };
        Builder::new()
            .name("shutdown-watchdog".to_owned())
            .spawn(watch)?;
        Ok(Self { armed })
    }

    /// Ends the process after `time` at the latest. It cannot be disarmed, so the deadline also applies to what
    /// hangs after the last step, such as a destructor.
    pub(crate) fn arm(&self, time: Duration, progress: Arc<ShutdownProgress>) {
        let _ = self.armed.send((clock::instant() + time, progress));
    }
}

fn end_process(progress: &Arc<ShutdownProgress>, output: &Arc<Output>) -> ! {
    if progress.claim_report(ReportWriter::Watchdog) {
        progress.update(|report, _| report.abandon());
        output.write_report(progress);
    } else {
        // The service may still be writing the report.
        thread::sleep(output::TIMEOUT);
    }
    exit(progress.report().exit_code());
}

/// Ends the process without destructors and exit handlers, which may hang.
pub(crate) fn exit(code: u8) -> ! {
    signal_hook::low_level::exit(code.into())
}
