//! Writes to stderr and the termination log. Both may block, so each write runs on a separate
//! thread, with a timeout.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::mpsc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_core::integration::util::{spawn_thread, truncate};

use crate::progress::ShutdownProgress;

/// How long a write may take, which matters only if the output is blocked.
const TIMEOUT: Duration = Duration::from_millis(500);
/// Kubernetes reads no more of the termination log, in bytes.
const MAX_TERMINATION_LOG: usize = 4096;

type Writer = Box<dyn FnOnce() -> io::Result<()> + Send>;

/// The destinations of the report.
#[derive(Clone, Debug)]
pub(crate) struct Output {
    pub(crate) prints: bool,
    /// `None` if the file does not exist. Locked during a write, so that an older state never
    /// replaces a newer one.
    pub(crate) termination_log: Option<Arc<Mutex<PathBuf>>>,
}

impl Output {
    /// Writes the final report to the termination log, and to stderr unless the shutdown was clean.
    pub(crate) fn write_report(&self, progress: &Arc<ShutdownProgress>) {
        let report = progress.report();
        let stderr =
            (self.prints && report.exit_code() != 0).then(|| stderr(&report.brief().to_string()));
        write_all([self.termination_writer(progress), stderr]);
    }

    /// Explains why the watchdog ends the process.
    pub(crate) fn write_forced_report(&self, progress: &Arc<ShutdownProgress>) {
        let text = format!(
            "{}\nthe watchdog ends the process",
            progress.report().brief()
        );
        write_all([self.termination_writer(progress), Some(stderr(&text))]);
    }

    /// Writes the state so far to the termination log, in case the process is killed.
    pub(crate) fn write_termination_log(&self, progress: &Arc<ShutdownProgress>) {
        write_all([self.termination_writer(progress)]);
    }

    fn termination_writer(&self, progress: &Arc<ShutdownProgress>) -> Option<Writer> {
        let path = self.termination_log.clone()?;
        let progress = Arc::clone(progress);
        Some(Box::new(move || {
            let Ok(path) = path.lock() else { return Ok(()) };
            let report = progress.report().brief().to_string();
            let text = truncate(&report, MAX_TERMINATION_LOG);
            // Truncated last, so that an exit in between leaves no empty file.
            let mut file = OpenOptions::new().write(true).open(&*path)?;
            file.write_all(text.as_bytes())?;
            file.set_len(text.len() as u64)
        }))
    }
}

/// Writes a line to stderr.
pub(crate) fn print(line: &str) {
    write_all([Some(stderr(line))]);
}

fn stderr(line: &str) -> Writer {
    let line = format!("{line}\n");
    Box::new(move || io::stderr().write_all(line.as_bytes()))
}

/// Runs the writers in parallel, and waits for them at most for [`TIMEOUT`].
fn write_all(writers: impl IntoIterator<Item = Option<Writer>>) {
    let (writing, written) = mpsc::channel::<()>();
    for write in writers.into_iter().flatten() {
        let writing = writing.clone();
        // After an error there is no output, but the process still exits.
        let _ = spawn_thread("shutdown-output", move || {
            let _ = write();
            drop(writing);
        });
    }
    drop(writing);
    let _ = written.recv_timeout(TIMEOUT);
}
