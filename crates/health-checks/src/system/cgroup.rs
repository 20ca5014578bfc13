//! Reads the memory, the CPU time and the limits of the cgroups that hold this process.
//!
//! Supports versions 1 and 2, both at once, and mounts that show a part of the hierarchy. Where
//! there are no cgroups, there is no limit.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use health_core::integration::util::to_f64;

use super::mountinfo::MountInfo;

/// The file that lists the groups of this process.
const MEMBERSHIP: &str = "proc/self/cgroup";

// The names of the controllers. In version 1, each controller may have a separate hierarchy.
const MEMORY: &str = "memory";
const CPU: &str = "cpu";
const CPU_ACCOUNTING: &str = "cpuacct";

/// The memory of a cgroup that has a limit, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GroupMemory {
    /// The usage without reclaimable memory: pages of files, and kernel caches such as those of
    /// directories. Files in a tmpfs are not reclaimable.
    pub(crate) used: u64,
    pub(crate) limit: u64,
}

impl GroupMemory {
    /// Whether a larger part of the limit is used.
    pub(super) fn is_fuller_than(self, other: Self) -> bool {
        u128::from(self.used) * u128::from(other.limit)
            > u128::from(other.used) * u128::from(self.limit)
    }
}

/// The CPU time of all processes that have run in a cgroup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct GroupCpuTime {
    pub(super) directory: PathBuf,
    pub(super) used: Duration,
}

/// Which kind of hierarchy a group is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Version {
    One,
    Two,
}

impl Version {
    /// The version of `mount`, if it is a hierarchy that may have `controller`.
    fn of(mount: &MountInfo<'_>, controller: &str) -> Option<Self> {
        match mount.kind {
            "cgroup2" => Some(Self::Two),
            "cgroup" if mount.has_option(controller) => Some(Self::One),
            _ => None,
        }
    }

    /// The files with a memory limit. At `memory.max` the kernel kills a process, at `memory.high`
    /// it slows the processes down. Both harm a service.
    fn limit_files(self) -> &'static [&'static str] {
        match self {
            Self::One => &["memory.limit_in_bytes"],
            Self::Two => &["memory.max", "memory.high"],
        }
    }

    fn usage_file(self) -> &'static str {
        match self {
            Self::One => "memory.usage_in_bytes",
            Self::Two => "memory.current",
        }
    }

    /// The entries of `memory.stat` that the kernel can reclaim. The kubelet subtracts only the
    /// first, so it counts files that are read often as memory in use. `slab_reclaimable` also
    /// contains the directory entries of a tmpfs, about 1 kB for each file, which cannot be
    /// reclaimed.
    fn reclaimable(self) -> &'static [&'static str] {
        match self {
            Self::One => &["total_inactive_file", "total_active_file"],
            Self::Two => &["inactive_file", "active_file", "slab_reclaimable"],
        }
    }
}

/// Of the groups that hold this process, the one that is closest to its limit. `None` if no visible
/// group has a limit below `machine`, the memory of the machine. `root` is `/`, or a temporary
/// directory in tests.
pub(super) fn fullest_group(root: &Path, machine: u64) -> io::Result<Option<GroupMemory>> {
    let mut fullest = None;
    for (directory, version) in groups(root, MEMORY)? {
        if let Some(group) = group_memory(&directory, version, machine)?
            && fullest.is_none_or(|fullest| group.is_fuller_than(fullest))
        {
            fullest = Some(group);
        }
    }
    Ok(fullest)
}

/// The memory of the innermost group, and the lowest limit of all groups that hold this process.
/// `None` if no limit is below `machine`. The memory of the outer groups does not count, because
/// they also hold other services.
///
/// In version 2, a parent can turn off the accounting of its children. `unaccounted` then measures
/// the memory.
pub(super) fn own_group(
    root: &Path,
    machine: u64,
    unaccounted: impl FnOnce() -> io::Result<u64>,
) -> io::Result<Option<GroupMemory>> {
    let groups = groups(root, MEMORY)?;
    let Some((own, version)) = groups.first() else {
        return Ok(None);
    };

    // Version 1 reports the lowest limit even if it is that of a group that is not mounted.
    let stat = read(&own.join("memory.stat"))?;
    let mut limit = stat_value(&stat, "hierarchical_memory_limit").unwrap_or(machine);
    for (directory, version) in &groups {
        limit = group_limit(directory, *version, limit)?;
    }
    if limit >= machine {
        return Ok(None);
    }

    let used = group_usage(own, *version)?.map_or_else(unaccounted, Ok)?;
    Ok(Some(GroupMemory { used, limit }))
}

/// The lowest CPU quota of the groups that hold this process, in cores. `None` if no visible group
/// has a quota.
pub(super) fn cpu_quota(root: &Path) -> io::Result<Option<f64>> {
    let mut quotas = Vec::new();
    for (directory, version) in groups(root, CPU)? {
        quotas.extend(group_quota(&directory, version)?);
    }
    Ok(quotas.into_iter().reduce(f64::min))
}

/// The CPU time of the innermost group that holds this process. `None` if it has no accounting.
pub(super) fn own_cpu_time(root: &Path) -> io::Result<Option<GroupCpuTime>> {
    match groups(root, CPU)?.into_iter().next() {
        Some((_, Version::One)) => accounted_cpu_time(root),
        Some((directory, Version::Two)) => {
            let stat = read(&directory.join("cpu.stat"))?;
            let used = stat_value(&stat, "usage_usec").map(Duration::from_micros);
            Ok(used.map(|used| GroupCpuTime { directory, used }))
        }
        None => Ok(None),
    }
}

/// In version 1, another controller counts the CPU time. If its group differs from that of the
/// quota, it may hold other services.
fn accounted_cpu_time(root: &Path) -> io::Result<Option<GroupCpuTime>> {
    let membership = read(&root.join(MEMBERSHIP))?;
    if group(&membership, Version::One, CPU) != group(&membership, Version::One, CPU_ACCOUNTING) {
        return Ok(None);
    }
    let Some((directory, _)) = groups(root, CPU_ACCOUNTING)?.into_iter().next() else {
        return Ok(None);
    };

    let used = read_number(&directory, "cpuacct.usage")?.map(Duration::from_nanos);
    Ok(used.map(|used| GroupCpuTime { directory, used }))
}

/// The directories of the visible groups that hold this process, innermost first, in the hierarchy
/// that has `controller`. If version 1 has a controller, version 2 does not.
fn groups(root: &Path, controller: &str) -> io::Result<Vec<(PathBuf, Version)>> {
    let membership = read(&root.join(MEMBERSHIP))?;
    let table = read(&root.join("proc/self/mountinfo"))?;
    let mounts = visible_hierarchies(&table, controller);
    for version in [Version::One, Version::Two] {
        if let Some((point, group)) = locate(&membership, &mounts, version, controller) {
            let point = root.join(point.strip_prefix("/").unwrap_or(point));
            let directories = group.ancestors().map(|group| (point.join(group), version));
            return Ok(directories.collect());
        }
    }
    Ok(Vec::new())
}

/// The memory of one group, if it has a limit below `machine`.
fn group_memory(
    directory: &Path,
    version: Version,
    machine: u64,
) -> io::Result<Option<GroupMemory>> {
    let limit = group_limit(directory, version, machine)?;
    if limit == machine {
        return Ok(None);
    }
    let used = group_usage(directory, version)?
        .ok_or_else(|| io::Error::other(format!("{} is not readable", version.usage_file())))?;
    Ok(Some(GroupMemory { used, limit }))
}

/// The memory limit of one group, or `ceiling` if that is lower.
fn group_limit(directory: &Path, version: Version, ceiling: u64) -> io::Result<u64> {
    let mut limit = ceiling;
    for file in version.limit_files() {
        limit = read_number(directory, file)?.unwrap_or(limit).min(limit);
    }
    Ok(limit)
}

/// The memory of one group that the kernel cannot reclaim. `None` if the group has no accounting.
fn group_usage(directory: &Path, version: Version) -> io::Result<Option<u64>> {
    let Some(usage) = read_number(directory, version.usage_file())? else {
        return Ok(None);
    };
    // Version 1 does not report which part of the kernel's memory is reclaimable. Most of it is:
    // the cache of directories grows until the group is at its limit.
    let kernel = read_number(directory, "memory.kmem.usage_in_bytes")?.unwrap_or(0);
    let stat = read(&directory.join("memory.stat"))?;
    let reclaimable = version
        .reclaimable()
        .iter()
        .filter_map(|key| stat_value(&stat, key))
        .fold(kernel, u64::saturating_add);
    Ok(Some(usage.saturating_sub(reclaimable)))
}

/// The value of `key` in lines of `key value`.
fn stat_value(stat: &str, key: &str) -> Option<u64> {
    stat.lines()
        .find_map(|line| parse(line.strip_prefix(key)?.strip_prefix(' ')?))
}

/// The CPU quota of one group, in cores: the CPU time that it may use in each period, divided by
/// the period.
fn group_quota(directory: &Path, version: Version) -> io::Result<Option<f64>> {
    match version {
        Version::One => {
            let quota = read(&directory.join("cpu.cfs_quota_us"))?;
            let period = read(&directory.join("cpu.cfs_period_us"))?;
            Ok(parse_quota(&quota, &period))
        }
        Version::Two => {
            let max = read(&directory.join("cpu.max"))?;
            let (quota, period) = max.split_once(' ').unwrap_or_default();
            Ok(parse_quota(quota, period))
        }
    }
}

/// A quota in cores; `None` for "no quota", which is `-1` in version 1 and `max` in version 2.
fn parse_quota(quota: &str, period: &str) -> Option<f64> {
    let quota = parse(quota)?;
    let period = parse(period)?;
    (quota > 0 && period > 0).then(|| to_f64(quota) / to_f64(period))
}

fn read_number(directory: &Path, file: &str) -> io::Result<Option<u64>> {
    Ok(parse(&read(&directory.join(file))?))
}

/// The text of a file; empty if the file does not exist.
fn read(path: &Path) -> io::Result<String> {
    match std::fs::read(path) {
        Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        Err(error) => Err(error),
    }
}

/// A number; `None` for `max`, which means no limit. Version 1 writes "no memory limit" as a
/// number that is larger than any machine's memory.
fn parse(text: &str) -> Option<u64> {
    text.trim().parse().ok()
}

/// The mounts of hierarchies that may have `controller`, except those covered by a later one at the
/// same point.
fn visible_hierarchies<'a>(table: &'a str, controller: &str) -> Vec<MountInfo<'a>> {
    let mounts = table.lines().filter_map(MountInfo::parse);
    let mut visible: Vec<MountInfo<'_>> = Vec::new();
    for mount in mounts.filter(|mount| Version::of(mount, controller).is_some()) {
        visible.retain(|earlier| earlier.point != mount.point);
        visible.push(mount);
    }
    visible
}

/// The mount point of the hierarchy of `version`, and the path of this process's group below it.
fn locate<'a>(
    membership: &'a str,
    mounts: &'a [MountInfo<'_>],
    version: Version,
    controller: &str,
) -> Option<(&'a Path, &'a Path)> {
    let group = group(membership, version, controller)?;
    let mut candidates = mounts
        .iter()
        .filter(|mount| Version::of(mount, controller) == Some(version));
    for mount in candidates.clone() {
        // The path of a group outside of the cgroup namespace begins with `..`.
        if let Ok(below) = group.strip_prefix(&mount.root)
            && !below.starts_with("..")
        {
            return Some((&mount.point, below));
        }
    }
    // In some containers the path is that on the host, and only the container's own group is
    // mounted.
    Some((&candidates.next()?.point, Path::new("")))
}

/// The path of the group that this process is in, from lines of `id:controllers:path`.
fn group<'a>(membership: &'a str, version: Version, controller: &str) -> Option<&'a Path> {
    membership.lines().find_map(|line| {
        let mut fields = line.splitn(3, ':');
        let id = fields.next()?;
        let controllers = fields.next()?;
        let path = fields.next()?;
        let holds = match version {
            Version::One => controllers.split(',').any(|name| name == controller),
            Version::Two => id == "0" && controllers.is_empty(),
        };
        holds.then(|| Path::new(path))
    })
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::collections::BTreeMap;
    use std::fmt::Write;
    use std::fs;

    use super::*;

    const MOUNT_1: &str =
        "35 31 0:32 / /sys/fs/cgroup/memory rw,relatime - cgroup cgroup rw,memory";
    const MOUNT_2: &str =
        "41 31 0:38 / /sys/fs/cgroup rw,relatime shared:9 - cgroup2 cgroup2 rw,nsdelegate";
    const MOUNT_CPU: &str = "32 31 0:29 / /sys/fs/cgroup/cpu rw,relatime - cgroup cgroup rw,cpu";
    const MACHINE: u64 = 1 << 34;
    const MB: u64 = 1_000_000;

    /// A machine with these files, given as lines of `FILE = TEXT`. Lines of one file are joined.
    fn machine(files: &str) -> tempfile::TempDir {
        let machine = tempfile::tempdir().unwrap();
        let mut texts = BTreeMap::<_, String>::new();
        for line in files.lines().filter(|line| !line.trim().is_empty()) {
            let (file, text) = line.trim_start().split_once(" = ").unwrap();
            writeln!(texts.entry(file).or_default(), "{text}").unwrap();
        }
        for (file, text) in texts {
            let path = machine.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        machine
    }

    /// A recorded machine with version 2; see `tests/data/cgroup2/README.md`.
    fn recorded(situation: &str) -> tempfile::TempDir {
        let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/cgroup2");
        machine(&fs::read_to_string(data.join(format!("{situation}.txt"))).unwrap())
    }

    /// The memory and the limit of the fullest group, rounded to megabytes. In the recordings the
    /// programs themselves take about one.
    fn megabytes(machine: &tempfile::TempDir) -> Option<(u64, u64)> {
        let group = fullest_group(machine.path(), MACHINE).unwrap();
        let rounded = |bytes: u64| (bytes + MB / 2) / MB;
        group.map(|group| (rounded(group.used), rounded(group.limit)))
    }

    /// A machine with these files, and with the cgroups of a process in `/proc/self`.
    fn machine_with_process(membership: &str, mounts: &[&str], files: &str) -> tempfile::TempDir {
        let machine = machine(files);
        let own = machine.path().join("proc/self");
        fs::create_dir_all(&own).unwrap();
        fs::write(own.join("cgroup"), membership).unwrap();
        fs::write(own.join("mountinfo"), mounts.join("\n")).unwrap();
        machine
    }

    /// The memory and the limit of the own group, for a process that uses 7 bytes.
    fn own(membership: &str, mount: &str, files: &str) -> Option<(u64, u64)> {
        let machine = machine_with_process(membership, &[mount], files);
        let group = own_group(machine.path(), MACHINE, || Ok(7)).unwrap();
        group.map(|group| (group.used, group.limit))
    }

    #[test]
    fn the_own_group_has_the_limit_of_an_outer_group_but_not_its_memory() {
        let files = "sys/fs/cgroup/pods/memory.max = 1000
                     sys/fs/cgroup/pods/memory.current = 990
                     sys/fs/cgroup/pods/low/memory.max = 500
                     sys/fs/cgroup/pods/low/memory.current = 100
                     sys/fs/cgroup/pods/high/memory.max = 2000
                     sys/fs/cgroup/pods/high/memory.current = 200
                     sys/fs/cgroup/pods/a/b/memory.max = max
                     sys/fs/cgroup/pods/a/b/memory.current = 300
                     sys/fs/cgroup/free/memory.current = 400";
        for (membership, expected) in [
            ("0::/pods/low", Some((100, 500))),
            ("0::/pods/high", Some((200, 1000))),
            ("0::/pods/a/b", Some((300, 1000))),
            ("0::/pods/unaccounted", Some((7, 1000))),
            ("0::/free", None),
        ] {
            assert_eq!(own(membership, MOUNT_2, files), expected, "{membership}");
        }
    }

    #[test]
    fn version_1_reports_the_limit_of_an_outer_group_that_is_not_mounted() {
        let part = "35 31 0:32 /ecs/task/4f /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory";
        let none = "9223372036854771712";
        for (inherited, expected) in [("1000", Some((900, 1000))), (none, None)] {
            let files = format!(
                "sys/fs/cgroup/memory/memory.limit_in_bytes = {none}
                 sys/fs/cgroup/memory/memory.usage_in_bytes = 900
                 sys/fs/cgroup/memory/memory.stat = hierarchical_memory_limit {inherited}"
            );
            assert_eq!(own("4:memory:/ecs/task/4f", part, &files), expected);
        }
    }

    /// The memory and the limit of the fullest group.
    fn fullest(membership: &str, mounts: &[&str], files: &str) -> Option<(u64, u64)> {
        let machine = machine_with_process(membership, mounts, files);
        let group = fullest_group(machine.path(), MACHINE).unwrap();
        group.map(|group| (group.used, group.limit))
    }

    #[test]
    fn reclaimable_memory_does_not_count() {
        for (situation, used) in [
            ("quiet", 1),
            ("anonymous", 151),
            ("tmpfs", 186),
            ("read-file", 1),
            ("mapped-file", 1),
            ("locked-file", 127),
            ("directory-cache", 1),
        ] {
            let found = megabytes(&recorded(situation));
            assert_eq!(found, Some((used, 200)), "{situation}");
        }
        let one = "
            sys/fs/cgroup/memory/app/memory.limit_in_bytes = 200000000
            sys/fs/cgroup/memory/app/memory.usage_in_bytes = 199000000
            sys/fs/cgroup/memory/app/memory.stat = inactive_file 1000000
            sys/fs/cgroup/memory/app/memory.stat = total_shmem 185000000
            sys/fs/cgroup/memory/app/memory.stat = total_inactive_anon 188000000
            sys/fs/cgroup/memory/app/memory.stat = total_inactive_file 6000000
            sys/fs/cgroup/memory/app/memory.stat = total_active_file 4000000";
        let found = fullest("4:memory:/app", &[MOUNT_1], one);
        assert_eq!(found, Some((189_000_000, 200_000_000)));
        let directory_cache = "
            sys/fs/cgroup/memory/app/memory.limit_in_bytes = 200000000
            sys/fs/cgroup/memory/app/memory.usage_in_bytes = 199000000
            sys/fs/cgroup/memory/app/memory.kmem.usage_in_bytes = 198000000";
        let found = fullest("4:memory:/app", &[MOUNT_1], directory_cache);
        assert_eq!(found, Some((1_000_000, 200_000_000)));
    }

    #[test]
    fn limits_of_version_1() {
        let membership = "9:name=systemd:/\n5:cpu,memory:/pod/app\n1:cpu:/other";
        let none = "9223372036854771712";
        for (inner, outer, limit) in [
            (none, none, None),
            ("1000", none, Some(1000)),
            (none, "2000", Some(2000)),
            ("3000", "2000", Some(2000)),
            ("0", "2000", Some(0)),
            // Pages of 64 KiB.
            ("9223372036854710272", none, None),
            ("nonsense", "", None),
            ("-1", "18446744073709551615", None),
        ] {
            let files = format!(
                "sys/fs/cgroup/memory/memory.limit_in_bytes = {none}
                 sys/fs/cgroup/memory/pod/memory.limit_in_bytes = {outer}
                 sys/fs/cgroup/memory/pod/memory.usage_in_bytes = 500
                 sys/fs/cgroup/memory/pod/app/memory.limit_in_bytes = {inner}
                 sys/fs/cgroup/memory/pod/app/memory.usage_in_bytes = 500"
            );
            let found = fullest(membership, &[MOUNT_CPU, MOUNT_1], &files);
            let expected = limit.map(|limit| (500, limit));
            assert_eq!(found, expected, "{inner} in {outer}");
        }
    }

    #[test]
    fn the_group_closest_to_its_limit_counts() {
        // The service uses 21 MB; the slice uses 171 MB, most of it by another service.
        let machine = recorded("nested");
        assert_eq!(megabytes(&machine), Some((171, 200)));
        let slice = machine.path().join("sys/fs/cgroup/app.slice");
        for (service_limit, slice_limit, found) in [
            ("max", "max", None),
            ("300000000", "max", Some((21, 300))),
            ("max", "200000000", Some((171, 200))),
            ("22000000", "200000000", Some((21, 22))),
            ("200000000", "200000000", Some((171, 200))),
            // Larger than the machine.
            ("99999999999", "200000000", Some((171, 200))),
            ("99999999999", "max", None),
        ] {
            fs::write(slice.join("node.service/memory.max"), service_limit).unwrap();
            fs::write(slice.join("memory.max"), slice_limit).unwrap();
            let got = megabytes(&machine);
            assert_eq!(got, found, "{service_limit} in {slice_limit}");
        }
    }

    #[test]
    fn the_lower_of_the_hard_limit_and_the_throttle_limit_counts() {
        let machine = recorded("memory-high");
        assert_eq!(megabytes(&machine), Some((186, 200)));
        let group = machine.path().join("sys/fs/cgroup/app");
        for (max, high, limit) in [
            ("max", "max", None),
            ("250000000", "max", Some(250)),
            ("250000000", "200000000", Some(200)),
            ("250000000", "300000000", Some(250)),
        ] {
            fs::write(group.join("memory.max"), max).unwrap();
            fs::write(group.join("memory.high"), high).unwrap();
            let found = megabytes(&machine);
            assert_eq!(found, limit.map(|limit| (186, limit)), "{max}, {high}");
        }
    }

    #[test]
    fn in_a_container() {
        // The group of the container allows 100 MB, the one around it 200 MB.
        for (situation, used) in [
            ("namespace", 51),
            ("bind-mount", 51),
            ("covered-mount", 51),
            ("entered", 50),
        ] {
            let found = megabytes(&recorded(situation));
            assert_eq!(found, Some((used, 100)), "{situation}");
        }
        let part = "35 31 0:32 /docker/4f /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory";
        let one = "sys/fs/cgroup/memory/memory.limit_in_bytes = 1000
                   sys/fs/cgroup/memory/memory.usage_in_bytes = 7
                   host/docker/5a/memory.limit_in_bytes = 500
                   host/docker/5a/memory.usage_in_bytes = 3";
        let found = |membership, mounts: &[&str]| fullest(membership, mounts, one);
        assert_eq!(found("4:memory:/docker/4f", &[part]), Some((7, 1000)));
        // If the path is not below the mount, the mounted group counts.
        assert_eq!(found("4:memory:/system.slice", &[part]), Some((7, 1000)));
        // If there are several mounts, the one that contains the group counts.
        let host = "36 31 0:32 / /host rw - cgroup cgroup rw,memory";
        assert_eq!(found("4:memory:/docker/5a", &[part, host]), Some((3, 500)));
    }

    #[test]
    fn both_versions_at_once() {
        let unified = "41 31 0:38 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw";
        let files = "sys/fs/cgroup/memory/app/memory.limit_in_bytes = 1000
                     sys/fs/cgroup/memory/app/memory.usage_in_bytes = 10
                     sys/fs/cgroup/unified/other/memory.max = 7
                     sys/fs/cgroup/unified/other/memory.current = 1";
        let membership = "4:memory:/app\n1:cpu:/\n0::/other";
        let found = |membership, mounts: &[&str]| fullest(membership, mounts, files);
        assert_eq!(found(membership, &[MOUNT_1, unified]), Some((10, 1000)));
        // Version 2 accounts for the memory.
        let without = "1:cpu:/\n0::/other";
        assert_eq!(found(without, &[MOUNT_CPU, unified]), Some((1, 7)));
        // Version 1 accounts for the memory, but is not mounted here.
        assert_eq!(found(membership, &[MOUNT_CPU, unified]), Some((1, 7)));
    }

    #[test]
    fn without_a_visible_group_there_is_no_limit() {
        let nowhere = Path::new("/no/such/root");
        assert_eq!(fullest_group(nowhere, MACHINE).unwrap(), None);
        assert_eq!(fullest("", &[MOUNT_1, MOUNT_2], ""), None);
        assert_eq!(fullest("0::/a", &[], ""), None);
        assert_eq!(fullest("0::/a", &[MOUNT_2], ""), None);
        let broken = ["broken", " - cgroup2"];
        assert_eq!(fullest("garbage\n::\n0:", &broken, ""), None);
    }

    #[test]
    fn a_limit_without_a_readable_usage_is_an_error() {
        let machine = recorded("quiet");
        fs::remove_file(machine.path().join("sys/fs/cgroup/app/memory.current")).unwrap();
        assert!(fullest_group(machine.path(), MACHINE).is_err());
    }

    #[test]
    fn changes_while_the_process_runs_count() {
        let files = "sys/fs/cgroup/a/memory.max = 1000
                     sys/fs/cgroup/a/memory.current = 1
                     sys/fs/cgroup/b/memory.max = 7
                     sys/fs/cgroup/b/memory.current = 1";
        let machine = machine_with_process("0::/a", &[MOUNT_2], files);
        let limit = || {
            fullest_group(machine.path(), MACHINE)
                .unwrap()
                .unwrap()
                .limit
        };
        assert_eq!(limit(), 1000);
        fs::write(machine.path().join("sys/fs/cgroup/a/memory.max"), "2000").unwrap();
        assert_eq!(limit(), 2000);
        fs::write(machine.path().join("proc/self/cgroup"), "0::/b\n").unwrap();
        assert_eq!(limit(), 7);
    }

    fn quota(membership: &str, mounts: &[&str], files: &str) -> Option<f64> {
        let machine = machine_with_process(membership, mounts, files);
        cpu_quota(machine.path()).unwrap()
    }

    #[test]
    fn the_lowest_cpu_quota_of_version_2_applies() {
        let none = "max 100000";
        for (inner, outer, cores) in [
            (none, none, None),
            ("50000 100000", none, Some(0.5)),
            (none, "150000 100000", Some(1.5)),
            ("400000 100000", "200000 100000", Some(2.0)),
            // The longer period has the larger number, and the lower quota.
            ("250000 1000000", "50000 100000", Some(0.25)),
            ("0 100000", "50000 0", None),
            ("nonsense", "50000", None),
        ] {
            let files = format!(
                "sys/fs/cgroup/pod/cpu.max = {outer}
                 sys/fs/cgroup/pod/app/cpu.max = {inner}"
            );
            let found = quota("0::/pod/app", &[MOUNT_2], &files);
            assert_eq!(found, cores, "{inner} in {outer}");
        }
    }

    #[test]
    fn the_lowest_cpu_quota_of_version_1_applies() {
        let membership = "4:memory:/other\n3:cpuset:/other\n2:cpuacct:/other\n1:cpu:/pod/app\n0::/";
        let unified = "41 31 0:38 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw";
        for (inner, outer, cores) in [
            (-1, -1, None),
            (50_000, -1, Some(0.5)),
            (-1, 150_000, Some(1.5)),
            (50_000, 150_000, Some(0.5)),
        ] {
            let files = format!(
                "sys/fs/cgroup/cpu/pod/cpu.cfs_quota_us = {outer}
                 sys/fs/cgroup/cpu/pod/cpu.cfs_period_us = 100000
                 sys/fs/cgroup/cpu/pod/app/cpu.cfs_quota_us = {inner}
                 sys/fs/cgroup/cpu/pod/app/cpu.cfs_period_us = 100000"
            );
            let found = quota(membership, &[MOUNT_1, MOUNT_CPU, unified], &files);
            assert_eq!(found, cores, "{inner} in {outer}");
        }
    }

    #[test]
    fn the_cpu_quota_of_a_container() {
        let files = "sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us = 10000
                     sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us = 20000
                     sys/fs/cgroup/cpu.max = 25000 100000";
        let cpuset = "33 31 0:30 / /sys/fs/cgroup/cpuset ro - cgroup cgroup rw,cpuset";
        // In a cgroup namespace, and without one.
        for group in ["/", "/docker/4f"] {
            let membership = format!("3:cpuset:/\n2:cpu,cpuacct:{group}");
            let mount = format!(
                "32 31 0:29 {group} /sys/fs/cgroup/cpu,cpuacct ro - cgroup cgroup rw,cpu,cpuacct"
            );
            let found = quota(&membership, &[cpuset, &mount], files);
            assert_eq!(found, Some(0.5), "{group}");
        }
        assert_eq!(quota("0::/", &[MOUNT_2], files), Some(0.25));
    }

    #[test]
    fn a_missing_cpu_quota_is_no_limit_and_an_unreadable_one_is_an_error() {
        let machine = machine_with_process("0::/app", &[MOUNT_2], "");
        assert_eq!(cpu_quota(machine.path()).unwrap(), None);
        fs::create_dir_all(machine.path().join("sys/fs/cgroup/app/cpu.max")).unwrap();
        assert!(cpu_quota(machine.path()).is_err());
    }

    #[test]
    fn the_cpu_time_is_that_of_the_own_group() {
        let accounting = "33 31 0:30 / /acct rw - cgroup cgroup rw,cpuacct";
        let both = "33 31 0:30 / /acct rw - cgroup cgroup rw,cpu,cpuacct";
        let files = "sys/fs/cgroup/pod/cpu.stat = usage_usec 9000000
                     sys/fs/cgroup/pod/app/cpu.stat = usage_usec 2000000
                     acct/pod/cpuacct.usage = 8000000000
                     acct/pod/app/cpuacct.usage = 1000000000";
        let same = "2:cpuacct:/pod/app\n1:cpu:/pod/app\n0::/pod";
        let different = "2:cpuacct:/pod\n1:cpu:/pod/app";

        for (membership, mounts, seconds) in [
            ("0::/pod/app", &[MOUNT_2][..], Some(2)),
            ("0::/pod/other", &[MOUNT_2], None),
            ("1:cpu,cpuacct:/pod/app", &[both], Some(1)),
            (same, &[MOUNT_CPU, accounting], Some(1)),
            (same, &[MOUNT_CPU, MOUNT_2], None),
            (different, &[MOUNT_CPU, accounting], None),
        ] {
            let machine = machine_with_process(membership, mounts, files);
            let time = own_cpu_time(machine.path()).unwrap();
            let found = time.map(|time| time.used.as_secs());
            assert_eq!(found, seconds, "{membership}");
        }
    }

    #[test]
    fn paths_with_spaces() {
        let mount = r"41 31 0:38 / /a\040b\134c rw - cgroup2 cgroup2 rw";
        let files = r"a b\c/g/memory.max = 1000
                      a b\c/g/memory.current = 7";
        assert_eq!(fullest("0::/g", &[mount], files), Some((7, 1000)));
    }
}
