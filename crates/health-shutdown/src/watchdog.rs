//! Ends the process at the deadline of the shutdown, even if every runtime is blocked.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{self, Builder};
use std::time::{Duration, Instant};

use crate::clock;
use crate::output::Output;
use crate::ownership::Ownership;
use crate::progress::ShutdownProgress;
use crate::state::Workers;

const TICK: Duration = Duration::from_millis(20);
/// A plan that ends at the deadline has this much time to return its report.
const MARGIN: Duration = Duration::from_millis(30);
/// The margin off the main thread. A test of a missed deadline must get its report on a busy machine too.
const TEST_MARGIN: Duration = Duration::from_secs(2);
/// After the report, the program has at least this much time to exit.
const MIN_EXIT_TIME: Duration = Duration::from_millis(500);

type Deadline = (Instant, Arc<ShutdownProgress>);

/// A thread that waits for the deadline. It is started in advance, because a failing process may be
/// unable to start threads.
#[derive(Debug)]
pub(crate) struct Watchdog(Sender<Deadline>);

impl Watchdog {
    pub(crate) fn start(
        ownership: Arc<Ownership>,
        workers: Arc<Workers>,
        output: Arc<Output>,
    ) -> io::Result<Self> {
        let (sender, deadlines) = mpsc::channel();
        let watch = move || {
            if let Some(progress) = wait(&deadlines, &ownership, &workers) {
                progress.update(|report, _| report.abandon());
                output.write_forced_report(&progress);
                exit(progress.report().exit_code());
            }
        };
        Builder::new()
            .name("shutdown-watchdog".to_owned())
            .spawn(watch)?;
        Ok(Self(sender))
    }

    /// Ends the process after `time` at the latest, if the shutdown then [owns](crate::ownership) it.
    pub(crate) fn arm(&self, time: Duration, progress: &Arc<ShutdownProgress>) {
        let deadline = clock::real_instant() + time;
        let _ = self.0.send((deadline, Arc::clone(progress)));
    }
}

/// Waits until the process must end. Returns `None` when the program has released the shutdown.
fn wait(
    deadlines: &Receiver<Deadline>,
    ownership: &Ownership,
    workers: &Workers,
) -> Option<Arc<ShutdownProgress>> {
    let (overall, progress) = deadlines.recv().ok()?;
    let (mut deadline, mut exiting_since) = (overall, clock::real_instant());
    loop {
        deadline = deadlines.try_iter().fold(deadline, |at, it| at.min(it.0));
        let (usage, now) = (ownership.usage(), clock::real_instant());
        // A worker that still occupies a thread blocks the drop of its runtime.
        let worker_blocks = workers.polled.load(Ordering::Relaxed) > 0;
        if usage.is_released() && !worker_blocks {
            return None;
        }
        let owns = usage.owns_process() || (worker_blocks && usage.runtime_closed && now > overall);
        if !(owns && usage.has_ended) {
            exiting_since = now;
        }
        let margin = if usage.on_main_thread {
            MARGIN
        } else {
            TEST_MARGIN
        };
        let had_time = !usage.has_ended || now >= exiting_since + MIN_EXIT_TIME;
        if owns && had_time && now >= deadline + margin {
            return Some(progress);
        }
        thread::sleep(TICK);
    }
}

/// Ends the process without destructors and exit handlers, which may hang.
pub(crate) fn exit(code: u8) -> ! {
    signal_hook::low_level::exit(code.into())
}
