//! Recognizes network file systems, on which SQLite cannot coordinate processes.

use std::io;
use std::path::Path;

/// The magic numbers of network file systems: see `man 2 statfs`, and `linux/magic.h`.
#[cfg(target_os = "linux")]
const NETWORK: [(u32, &str); 9] = [
    (0x6969, "NFS"),
    (0xFF53_4D42, "CIFS"),
    (0xFE53_4D42, "SMB"),
    (0x517B, "SMB"),
    (0x0102_1997, "9P"),
    (0x00C3_6400, "Ceph"),
    (0x5346_414F, "AFS"),
    (0x7375_7245, "Coda"),
    (0x0BD0_0BD0, "Lustre"),
];

/// The name of the network file system that holds `path`, a file that may not exist yet. Blocks for
/// as long as the file system takes to answer.
#[cfg(target_os = "linux")]
pub(crate) fn network_file_system(path: &Path) -> io::Result<Option<&'static str>> {
    let directory = match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    let existing = if path.exists() { path } else { directory };
    Ok(network_name(rustix::fs::statfs(existing)?.f_type))
}

/// The device and inode of `path`. They change when the file is replaced.
#[cfg(unix)]
pub(crate) fn file_id(path: &Path) -> io::Result<(u64, u64)> {
    use std::os::unix::fs::MetadataExt;
    let file = path.metadata()?;
    Ok((file.dev(), file.ino()))
}

#[cfg(not(unix))]
pub(crate) fn file_id(path: &Path) -> io::Result<(u64, u64)> {
    path.metadata().map(|_| (0, 0))
}

/// Network file systems are detected only on Linux.
#[cfg(not(target_os = "linux"))]
pub(crate) fn network_file_system(_path: &Path) -> io::Result<Option<&'static str>> {
    Ok(None)
}

/// The type of the number differs between architectures; only its low 32 bits count.
#[cfg(target_os = "linux")]
#[allow(
    clippy::useless_conversion,
    reason = "it is an `i64` on some architectures"
)]
fn network_name(number: rustix::fs::FsWord) -> Option<&'static str> {
    let number = i64::from(number) & 0xFFFF_FFFF;
    let (_, name) = NETWORK
        .iter()
        .find(|(magic, _)| i64::from(*magic) == number)?;
    Some(name)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn numbers() {
        for (number, name) in [
            (0x6969, Some("NFS")),
            (0xFF53_4D42, Some("CIFS")),
            (0x0102_1997, Some("9P")),
            (0xEF53, None),
            (0x0102_1994, None),
        ] {
            assert_eq!(network_name(number), name, "{number:x}");
        }
    }

    #[test]
    fn files_that_do_not_exist_yet() {
        for path in ["/proc/new.db", "/proc/version", "new.db"] {
            assert_eq!(
                network_file_system(Path::new(path)).unwrap(),
                None,
                "{path}"
            );
        }
        assert!(network_file_system(Path::new("/no/such/directory/new.db")).is_err());
    }
}
