//! Writes the report to stdout, stderr and the termination log. Each may block, so each has a thread and a timeout.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, Mutex};
use std::thread::Builder;
use std::time::Duration;

use health_core::integration::truncate;

use crate::progress::ShutdownProgress;

/// How long the report may take to be written, which matters only if the output is blocked.
pub(crate) const TIMEOUT: Duration = Duration::from_millis(500);
/// Kubernetes reads no more of the termination log, in bytes.
const MAX_TERMINATION_LOG: usize = 4096;

/// The destinations of the report.
#[derive(Debug)]
pub(crate) struct Output {
    pub(crate) prints: bool,
    /// `None` if the file does not exist. Locked during a write, so that an older state never replaces a newer one.
    pub(crate) termination_log: Option<Mutex<PathBuf>>,
}

impl Output {
    /// Writes the final report to all destinations.
    pub(crate) fn write_report(self: &Arc<Self>, progress: &Arc<ShutdownProgress>) {
        wait_for(|writers| {
            self.spawn_termination_writer(writers, progress);
            if self.prints {
                let report = progress.report();
                let (table, json) = (format!("{report}\n"), report.to_json() + "\n");
                writers.spawn(move || io::stderr().write_all(table.as_bytes()));
                writers.spawn(move || io::stdout().write_all(json.as_bytes()));
            }
        });
    }

    /// Writes the state so far to the termination log, in case the process is killed.
    pub(crate) fn write_termination_log(self: &Arc<Self>, progress: &Arc<ShutdownProgress>) {
        wait_for(|writers| self.spawn_termination_writer(writers, progress));
    }

    fn spawn_termination_writer(
        self: &Arc<Self>,
        writers: &Writers,
        progress: &Arc<ShutdownProgress>,
    ) {
        if self.termination_log.is_none() {
            return;
        }
        let (output, progress) = (Arc::clone(self), Arc::clone(progress));
        writers.spawn(move || {
            let Some(Ok(path)) = output.termination_log.as_ref().map(Mutex::lock) else {
                return Ok(());
            };
            let report = progress.report().without_successes().to_string();
            let text = truncate(&report, MAX_TERMINATION_LOG);
            // Truncated last, so that an exit in between leaves no empty file.
            let mut file = OpenOptions::new().write(true).open(&*path)?;
            file.write_all(text.as_bytes())?;
            file.set_len(text.len() as u64)
        });
    }
}

/// Threads that write. Each holds a sender until it is done.
struct Writers(Sender<()>);

impl Writers {
    fn spawn(&self, write: impl FnOnce() -> io::Result<()> + Send + 'static) {
        let writing = self.0.clone();
        let thread = Builder::new().name("shutdown-output".to_owned());
        // After an error there is no output, but the process still exits.
        let _ = thread.spawn(move || {
            let _ = write();
            drop(writing);
        });
    }
}

/// Waits for the writers that `spawn` starts, at most for [`TIMEOUT`].
fn wait_for(spawn: impl FnOnce(&Writers)) {
    let (writing, written) = mpsc::channel();
    spawn(&Writers(writing));
    let _ = written.recv_timeout(TIMEOUT);
}
