//! Captures what a thread logs.
//!
//! There is one subscriber for the process. With one subscriber for each test, `tracing` can
//! remember that a log line has no subscriber at the moment when another test uses it for the first
//! time.

use std::cell::RefCell;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, Once};

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

thread_local! {
    static CAPTURED: RefCell<Option<Log>> = const { RefCell::new(None) };
}

/// The log of one thread, as lines without colours and times.
#[derive(Clone, Debug)]
pub struct Log {
    text: Arc<Mutex<String>>,
    level: Level,
    outage: Arc<Outage>,
}

#[derive(Debug, Default)]
struct Outage {
    is_active: AtomicBool,
    has_panicked: AtomicBool,
}

/// Captures until it is dropped.
#[must_use = "the log is captured until this is dropped"]
pub struct Capture(());

impl Default for Log {
    fn default() -> Self {
        Self::up_to(Level::TRACE)
    }
}

impl Log {
    /// A log without the lines below this level.
    pub fn up_to(level: Level) -> Self {
        Self {
            text: Arc::default(),
            level,
            outage: Arc::default(),
        }
    }

    /// Captures what this thread logs from now on.
    pub fn capture(&self) -> Capture {
        static INSTALLED: Once = Once::new();
        INSTALLED.call_once(|| {
            tracing_subscriber::fmt()
                .with_ansi(false)
                .without_time()
                .with_max_level(Level::TRACE)
                .with_writer(CapturedLog)
                .init();
        });
        CAPTURED.with_borrow_mut(|captured| *captured = Some(self.clone()));
        Capture(())
    }

    /// Captures at all levels what this thread logs, and what threads log that inherit its
    /// dispatcher. Each line names its thread.
    pub fn capture_dispatcher(&self) -> tracing::subscriber::DefaultGuard {
        // Without the global subscriber, another test could cache that a call site is disabled.
        drop(self.capture());
        let log = self.clone();
        let subscriber = tracing_subscriber::fmt()
            .with_ansi(false)
            .with_thread_names(true);
        let subscriber = subscriber
            .with_max_level(Level::TRACE)
            .with_writer(move || LineWriter(Some(log.clone())));
        tracing::subscriber::set_default(subscriber.finish())
    }

    /// Awaits `work` while each line panics, as with `fmt::init()` on a full disk. Asserts that
    /// there was such a line.
    pub async fn broken_during<T>(&self, work: impl Future<Output = T>) -> T {
        self.outage.is_active.store(true, SeqCst);
        let output = work.await;
        self.outage.is_active.store(false, SeqCst);

        assert!(self.has_panicked(), "nothing was logged");
        output
    }

    /// Whether a line has panicked because the log was broken.
    pub fn has_panicked(&self) -> bool {
        self.outage.has_panicked.load(SeqCst)
    }

    /// All lines captured so far.
    pub fn text(&self) -> String {
        self.text.lock().unwrap().clone()
    }

    /// The lines that contain `part`.
    pub fn lines_with(&self, part: &str) -> Vec<String> {
        let text = self.text();
        let lines = text.lines().filter(|line| line.contains(part));
        lines.map(str::to_owned).collect()
    }
}

impl Drop for Capture {
    fn drop(&mut self) {
        CAPTURED.with_borrow_mut(Option::take);
    }
}

struct CapturedLog;

impl<'a> MakeWriter<'a> for CapturedLog {
    type Writer = LineWriter;

    fn make_writer(&'a self) -> LineWriter {
        LineWriter(CAPTURED.with_borrow(Clone::clone))
    }

    fn make_writer_for(&'a self, meta: &Metadata<'_>) -> LineWriter {
        let log = CAPTURED.with_borrow(Clone::clone);
        LineWriter(log.filter(|log| *meta.level() <= log.level))
    }
}

struct LineWriter(Option<Log>);

impl Write for LineWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(log) = &self.0 {
            if log.outage.is_active.load(SeqCst) {
                log.outage.has_panicked.store(true, SeqCst);
                panic!("the log is broken");
            }
            log.text
                .lock()
                .unwrap()
                .push_str(&String::from_utf8_lossy(bytes));
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
