//! Finds SQLite's write lock on a file in the kernel's list of locks.
#![cfg_attr(
    not(target_os = "linux"),
    allow(dead_code, reason = "only Linux has the list")
)]

use std::path::Path;

/// A writer locks this byte to keep new readers out, and holds it while it changes the file.
const PENDING_BYTE: u64 = 0x4000_0000;
/// A writer locks this byte for its whole transaction.
const RESERVED_BYTE: u64 = PENDING_BYTE + 1;

/// The [lock](https://www.sqlite.org/lockingv3.html#locking) of a writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WriteLock {
    /// Other connections can still read.
    Reserved,
    /// No other connection can start to read.
    Exclusive,
}

/// Returns the listed write lock on the file at `path`. The list omits the locks of other PID
/// namespaces and hosts, and on some file systems it names another device than `stat` does.
#[cfg(target_os = "linux")]
pub(crate) fn write_lock(path: &Path) -> Option<WriteLock> {
    use std::fs::File;
    use std::io::Read;
    use std::os::unix::fs::MetadataExt;

    use rustix::fs::{major, minor};

    let file = path.metadata().ok()?;
    let device = file.dev();
    let id = format!("{:02x}:{:02x}:{}", major(device), minor(device), file.ino());

    // The list can change between two reads, so each read should get as much as possible.
    let mut list = String::with_capacity(64 * 1024);
    let mut locks = File::open("/proc/locks").ok()?;
    locks.read_to_string(&mut list).ok()?;
    list.lines().filter_map(|line| parse(line, &id)).max()
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn write_lock(_path: &Path) -> Option<WriteLock> {
    None
}

/// Parses a line of `/proc/locks`, if it is about the file with this `id`. See `man 5 proc_locks`.
fn parse(line: &str, id: &str) -> Option<WriteLock> {
    let fields: Vec<_> = line.split_whitespace().collect();
    let [_, "POSIX" | "OFDLCK", _, "WRITE", _, file, start, end] = fields[..] else {
        return None;
    };

    let end = if end == "EOF" {
        u64::MAX
    } else {
        end.parse().ok()?
    };
    let bytes = start.parse().ok()?..=end;
    if file != id {
        None
    } else if bytes.contains(&PENDING_BYTE) {
        Some(WriteLock::Exclusive)
    } else {
        bytes
            .contains(&RESERVED_BYTE)
            .then_some(WriteLock::Reserved)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locks_as_linux_lists_them() {
        let exclusive = Some(WriteLock::Exclusive);
        let reserved = Some(WriteLock::Reserved);
        for (line, expected) in [
            (
                "POSIX  ADVISORY  WRITE 9 fe:00:12 1073741824 1073742335",
                exclusive,
            ),
            (
                "POSIX  ADVISORY  WRITE 9 fe:00:12 1073741825 1073741825",
                reserved,
            ),
            (
                "POSIX  ADVISORY  READ 9 fe:00:12 1073741824 1073741824",
                None,
            ),
            (
                "POSIX  ADVISORY  WRITE 9 fe:01:12 1073741824 1073742335",
                None,
            ),
            ("POSIX  ADVISORY  WRITE 9 fe:00:12 0 99", None),
            ("OFDLCK ADVISORY  WRITE -1 fe:00:12 0 EOF", exclusive),
            ("FLOCK  ADVISORY  WRITE 9 fe:00:12 0 EOF", None),
            // This process only waits for the lock.
            ("-> POSIX  ADVISORY  WRITE 9 fe:00:12 0 EOF", None),
        ] {
            assert_eq!(parse(&format!("1: {line}"), "fe:00:12"), expected, "{line}");
        }
    }
}
