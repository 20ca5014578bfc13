//! Reads how much of its cache (the ARC) ZFS frees when programs need memory.
//!
//! The ARC is separate from the page cache, so Linux does not count it in `MemAvailable`.

use std::path::Path;

/// The bytes that the ARC can give back, or 0 without ZFS. `machine` is `MemTotal`, in bytes.
/// `root` is `/`, or a temporary directory in tests.
pub(super) fn reclaimable(root: &Path, machine: u64) -> u64 {
    let stats = std::fs::read_to_string(root.join("proc/spl/kstat/zfs/arcstats"));
    above_minimum(&stats.unwrap_or_default(), machine).unwrap_or(0)
}

/// The size of the ARC above its minimum. `None` unless `stats` describe a machine of this size: in
/// LXC, `MemTotal` is the container's limit, and the ARC is the host's.
fn above_minimum(stats: &str, machine: u64) -> Option<u64> {
    let is_this_machine = value(stats, "memory_all_bytes")?.abs_diff(machine) <= machine / 100;
    let spare = value(stats, "size")?.saturating_sub(value(stats, "c_min")?);
    is_this_machine.then_some(spare)
}

/// The value of `name` in lines of `name type value`.
fn value(stats: &str, name: &str) -> Option<u64> {
    stats.lines().find_map(|line| {
        let mut fields = line.split_whitespace();
        fields.next().filter(|first| *first == name)?;
        fields.nth(1)?.parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_above_its_minimum_counts_on_the_same_machine() {
        for (size, all_bytes, expected) in [
            ("600", "1000", Some(570)),
            ("600", "1010", Some(570)),
            ("600", "990", Some(570)),
            ("20", "1000", Some(0)),
            ("600", "1011", None),
            ("600", "", None),
            ("many", "1000", None),
        ] {
            let stats = format!(
                "12 1 0x01 98 26656 1920163911 654183491814
                 name                            type data
                 c                               4    700
                 c_min                           4    30
                 hdr_size                        4    9
                 size                            4    {size}
                 memory_all_bytes                4    {all_bytes}"
            );
            let found = above_minimum(&stats, 1000);
            assert_eq!(found, expected, "{size} of {all_bytes}");
        }
    }
}
