//! Reads how much memory Linux has set aside as huge pages.
//!
//! These pages are part of `MemTotal`, but never of `MemAvailable`, even while they are free.

use std::path::Path;

/// The bytes in huge pages of all sizes, which are part of the `used` bytes. `root` is `/`, or a
/// temporary directory in tests.
///
/// Returns 0 if they cannot be a part: in LXC, the huge pages are the host's, and the used memory
/// is the container's.
pub(super) fn reserved(root: &Path, used: u64) -> u64 {
    let meminfo = std::fs::read_to_string(root.join("proc/meminfo"));
    let bytes = parse(&meminfo.unwrap_or_default());
    bytes.filter(|bytes| *bytes < used).unwrap_or(0)
}

fn parse(meminfo: &str) -> Option<u64> {
    let value = meminfo
        .lines()
        .find_map(|line| line.strip_prefix("Hugetlb:"))?;
    let kibibytes: u64 = value.split_whitespace().next()?.parse().ok()?;
    kibibytes.checked_mul(1024)
}
