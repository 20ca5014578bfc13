//! Reads the output of a command, and keeps the beginning.

use std::io::{self, PipeReader, Read};
use std::os::fd::{AsFd, BorrowedFd};
use std::process::{ChildStderr, ChildStdout};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// How many bytes of each stream are kept. Nagios reads 4 KiB.
const MAX_KEPT: usize = 16 << 10;
/// A command that writes more than this into one stream is killed.
const MAX_READ: u64 = 1 << 20;
const NO_WAIT: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 0,
};

#[derive(Debug, Default)]
pub(super) struct CapturedOutput {
    pub(super) stdout: Vec<u8>,
    pub(super) stderr: Vec<u8>,
    /// Whether a stream exceeded [`MAX_READ`].
    pub(super) is_too_long: bool,
}

/// Reads both streams until `ended` is closed, and then the rest that is in them. Stops if one is too
/// long.
///
/// It does not wait for the end of the streams, because a process that the command started may keep
/// them open.
pub(super) fn read(
    stdout: Option<ChildStdout>,
    stderr: Option<ChildStderr>,
    ended: &PipeReader,
) -> io::Result<CapturedOutput> {
    let mut stdout = Stream::new(stdout);
    let mut stderr = Stream::new(stderr);
    let mut has_ended = false;
    loop {
        let ready = wait(&stdout, &stderr, ended, has_ended)?;
        if has_ended && !ready.stdout && !ready.stderr {
            break;
        }
        has_ended |= ready.ended;
        if ready.stdout {
            stdout.read()?;
        }
        if ready.stderr {
            stderr.read()?;
        }
        if stdout.is_too_long() || stderr.is_too_long() {
            break;
        }
    }
    Ok(CapturedOutput {
        is_too_long: stdout.is_too_long() || stderr.is_too_long(),
        stdout: stdout.kept,
        stderr: stderr.kept,
    })
}

struct Ready {
    stdout: bool,
    stderr: bool,
    ended: bool,
}

/// Waits until there is something to read, or `ended` is closed. Does not wait if the command
/// `has_ended`.
fn wait(
    stdout: &Stream<ChildStdout>,
    stderr: &Stream<ChildStderr>,
    ended: &PipeReader,
    has_ended: bool,
) -> io::Result<Ready> {
    let mut watched = Vec::with_capacity(3);
    let streams = [
        stdout.pipe(),
        stderr.pipe(),
        (!has_ended).then(|| ended.as_fd()),
    ];
    for pipe in streams.iter().flatten() {
        watched.push(PollFd::from_borrowed_fd(*pipe, PollFlags::IN));
    }
    loop {
        match poll(&mut watched, has_ended.then_some(&NO_WAIT)) {
            Ok(_) => break,
            Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let mut results = watched.iter().map(|pipe| !pipe.revents().is_empty());
    let mut ready = |is_watched: bool| is_watched && results.next().unwrap_or(false);
    let [stdout, stderr, ended] = streams.map(|pipe| ready(pipe.is_some()));
    Ok(Ready {
        stdout,
        stderr,
        ended,
    })
}

struct Stream<R> {
    /// `None` once it is closed.
    pipe: Option<R>,
    kept: Vec<u8>,
    read: u64,
}

impl<R: Read + AsFd> Stream<R> {
    fn new(pipe: Option<R>) -> Self {
        Self {
            pipe,
            kept: Vec::new(),
            read: 0,
        }
    }

    fn pipe(&self) -> Option<BorrowedFd<'_>> {
        self.pipe.as_ref().map(AsFd::as_fd)
    }

    fn is_too_long(&self) -> bool {
        self.read > MAX_READ
    }

    /// Called only if there is something to read, so it does not block.
    fn read(&mut self) -> io::Result<()> {
        let Some(pipe) = self.pipe.as_mut() else {
            return Ok(());
        };
        let mut buffer = [0; 8 << 10];
        let length = match pipe.read(&mut buffer) {
            Ok(length) => length,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(()),
            Err(error) => return Err(error),
        };
        if length == 0 {
            self.pipe = None;
        }
        self.read += length as u64;
        let room = MAX_KEPT.saturating_sub(self.kept.len());
        self.kept.extend(buffer.iter().take(length.min(room)));
        Ok(())
    }
}
