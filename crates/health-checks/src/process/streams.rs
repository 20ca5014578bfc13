//! Reads the output of a command, and keeps the beginning.

use std::io::{self, Read};
use std::os::fd::AsFd;
use std::process::{ChildStderr, ChildStdout};
use std::time::Duration;

/// How many bytes of each stream are kept. Nagios reads 4 KiB.
const MAX_KEPT: usize = 16 << 10;
/// A command that writes more than this into one stream is killed.
const MAX_READ: usize = 1 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Debug, Default)]
pub(super) struct CapturedOutput {
    pub(super) stdout: Vec<u8>,
    pub(super) stderr: Vec<u8>,
    /// Whether a stream exceeded [`MAX_READ`].
    pub(super) is_too_long: bool,
}

/// Reads both streams while the command `is_running`, and then the rest. Stops if one is too long.
///
/// It does not wait for the end of the streams, because a process that the command started may keep
/// them open.
pub(super) fn read(
    mut stdout: Option<ChildStdout>,
    mut stderr: Option<ChildStderr>,
    is_running: impl Fn() -> bool,
) -> io::Result<CapturedOutput> {
    let mut output = CapturedOutput::default();
    loop {
        // Checked before reading, so that the last output is not lost.
        let has_exited = !is_running();
        read_available(stdout.as_mut(), &mut output.stdout)?;
        read_available(stderr.as_mut(), &mut output.stderr)?;
        output.is_too_long = output.stdout.len().max(output.stderr.len()) > MAX_READ;
        if has_exited || output.is_too_long {
            output.stdout.truncate(MAX_KEPT);
            output.stderr.truncate(MAX_KEPT);
            return Ok(output);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn read_available(pipe: Option<impl Read + AsFd>, buffer: &mut Vec<u8>) -> io::Result<()> {
    let Some(pipe) = pipe else { return Ok(()) };
    rustix::io::ioctl_fionbio(&pipe, true)?;
    match pipe.take(MAX_READ as u64).read_to_end(buffer) {
        Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
        _ => Ok(()),
    }
}
