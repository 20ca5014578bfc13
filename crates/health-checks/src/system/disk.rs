//! The file system that holds a path: whether it is mounted, accepts writes, and has space left.

use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use thiserror::Error;

use super::mount::Mount;
use super::space::{self, Inodes, Space};
use super::writable::write_error;
use crate::invalid::InvalidCheck;
use crate::limits::{StatusLimits, percent, used_fraction};
use crate::path::WatchedPath;
use health_core::{CheckExt, Outcome, Registration, Status, blocking_fn};

const NAME: &str = "disk";
const LIMITS: StatusLimits = StatusLimits::rising(0.85, 0.95);
/// The kubelet's default `evictionHard` has `nodefs.inodesFree` at 5 %.
const INODE_LIMITS: StatusLimits = StatusLimits::rising(0.9, 0.95);

/// Watches whether the file system that holds a path is mounted, accepts writes, and has space left.
///
/// **Space.** Degraded from 85 % of the space used, unhealthy from 95 %. For inodes, the limits are
/// 90 % and 95 %, where the kubelet evicts pods by default ([`nodefs.inodesFree<5%`]). Like `df`,
/// the check does not count blocks reserved for privileged processes: at 100 %, the writes of the
/// service fail.
///
/// **Writes.** Unhealthy if the file system is read-only or refuses writes, for example after a disk
/// error. On Linux, each run creates a temporary file without a name in the directory. Where the
/// file system has no such files (NFS, FAT), it creates a directory, and removes it at once. If the
/// service has no permission to do that, the check only knows the mount options, so watch a
/// directory that the service writes to. In a container with `readOnlyRootFilesystem: true`, that is
/// a volume, not `/`. If the file system is read-only on purpose, see
/// [`read_only`](Self::read_only).
///
/// **Mounts.** Unhealthy if the path is on another file system than before, because a volume was
/// unmounted or replaced, or a link leads to another one. The check recovers when the former file
/// system is back. If the change is intended, restart the service. A volume that was mounted after the
/// first run is accepted; to require it from the start, see
/// [`require_mount_point`](Self::require_mount_point). Another volume at the same mount point is only
/// noticed on Linux, by its type or source, such as `ext4` and `/dev/sda1`.
///
/// The path must exist when the check runs. Links are followed. Registered as `disk`, every 60 s,
/// with a timeout of 5 s; a second one needs another name. Its details are `used_percent`,
/// `total_bytes`, `used_bytes`, `available_bytes`, and, where inodes are limited,
/// `inodes_used_percent`, `total_inodes` and `available_inodes`.
///
/// [`nodefs.inodesFree<5%`]: https://kubernetes.io/docs/concepts/scheduling-eviction/node-pressure-eviction/#hard-eviction-thresholds
///
/// # Examples
///
/// ```
/// use health_checks::system::DiskCheck;
/// use health_core::CheckExt;
///
/// let check = DiskCheck::new("/var/lib/service")?
///     .limits(0.7, 0.9)?
///     .inode_limits(0.8, 0.9)?;
/// let registration = check.named("disk-data").critical();
/// # Ok::<(), health_checks::InvalidCheck>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct DiskCheck {
    path: WatchedPath,
    limits: StatusLimits,
    inode_limits: Option<StatusLimits>,
    read_only: bool,
    mount_point_required: bool,
}

struct DiskMeasurement {
    space: Space,
    write_error: Option<io::Error>,
}

#[derive(Debug, Error)]
enum DiskError {
    #[error(transparent)]
    Space(#[from] io::Error),
    #[error("the file system that was mounted at {} is no longer there", .0.display())]
    Replaced(PathBuf),
    #[error("{} is not a mount point; it is on the file system of {}", path.display(), point.display())]
    NoMountPoint { path: PathBuf, point: PathBuf },
}

impl DiskCheck {
    /// Watches the file system that holds `path`. A relative path starts from the current working
    /// directory.
    ///
    /// # Errors
    ///
    /// Fails if the path is malformed. It need not exist yet.
    pub fn new(path: impl Into<PathBuf>) -> Result<Self, InvalidCheck> {
        Ok(Self::from_path(WatchedPath::new(NAME, path)?))
    }

    /// Watches the file system that holds `/`.
    pub fn root() -> Self {
        Self::from_path(WatchedPath {
            written: "/".into(),
            absolute: "/".into(),
        })
    }

    fn from_path(path: WatchedPath) -> Self {
        Self {
            path,
            limits: LIMITS,
            inode_limits: Some(INODE_LIMITS),
            read_only: false,
            mount_point_required: false,
        }
    }

    /// Degraded and unhealthy from these used fractions, instead of 0.85 and 0.95.
    ///
    /// # Errors
    ///
    /// Fails unless 0 < `degraded` ≤ `unhealthy` ≤ 1.
    pub fn limits(mut self, degraded: f64, unhealthy: f64) -> Result<Self, InvalidCheck> {
        self.limits = self
            .limits
            .set(NAME, degraded, unhealthy, f64::MIN_POSITIVE..=1.0)?;
        Ok(self)
    }

    /// Degraded and unhealthy from these used fractions of the inodes, instead of 0.9 and 0.95.
    ///
    /// # Errors
    ///
    /// Fails unless 0 < `degraded` ≤ `unhealthy` ≤ 1.
    pub fn inode_limits(mut self, degraded: f64, unhealthy: f64) -> Result<Self, InvalidCheck> {
        let limits = INODE_LIMITS.set(NAME, degraded, unhealthy, f64::MIN_POSITIVE..=1.0)?;
        self.inode_limits = Some(limits);
        Ok(self)
    }

    /// Ignores inodes, for file systems that report a wrong number.
    pub fn without_inodes(mut self) -> Self {
        self.inode_limits = None;
        self
    }

    /// Declares that the service only reads this file system. The check is then healthy even if the file
    /// system is read-only or full.
    pub fn read_only(mut self) -> Self {
        self.read_only = true;
        self
    }

    /// Unhealthy unless a file system is mounted at the path itself. Without this option, the check
    /// measures the disk below if a volume was not mounted when the service started.
    pub fn require_mount_point(mut self) -> Self {
        self.mount_point_required = true;
        self
    }

    fn measure(&self, known_mount: &Mutex<Option<Mount>>) -> Result<DiskMeasurement, DiskError> {
        let path = self.path.absolute.as_path();
        let space = space::measure(path);
        let mount = Mount::holding(path).ok();
        {
            let mut known = known_mount.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(known) = known.as_ref()
                // The path may be missing because the volume is.
                && let Some(now) = mount.clone().or_else(|| Mount::holding(&known.point).ok())
                && known.is_replaced_by(&now)
            {
                return Err(DiskError::Replaced(known.point.clone()));
            }
            if known.is_none() || mount.as_ref().is_some_and(|it| it.file_system.is_some()) {
                known.clone_from(&mount);
            }
        }
        let space = space?;
        if let Some(Mount { point, .. }) = mount.filter(|_| self.mount_point_required)
            && path.canonicalize().ok().as_ref() != Some(&point)
        {
            let path = path.to_owned();
            return Err(DiskError::NoMountPoint { path, point });
        }
        let write_error = if self.read_only {
            None
        } else {
            write_error(path)
        };
        Ok(DiskMeasurement { space, write_error })
    }

    fn outcome(&self, measured: Result<DiskMeasurement, DiskError>) -> Outcome {
        let disk = self.path.written.display();
        let DiskMeasurement { space, write_error } = match measured {
            Ok(measured) => measured,
            Err(error) => {
                let advice = match &error {
                    DiskError::Space(error) => advice(error),
                    DiskError::Replaced(_) => {
                        "its file system was unmounted or replaced; mount it again, or restart the \
                         service if that is intended"
                    }
                    DiskError::NoMountPoint { .. } => "no file system is mounted here; mount it",
                };
                return Outcome::unhealthy(format!("disk {disk}: {advice}")).with_error(error);
            }
        };
        let used = space.used_fraction();
        let mut worst = Usage::new("", used, self.limits);
        let mut outcome = Outcome::healthy()
            .detail("used_percent", percent(used))
            .detail("total_bytes", space.total_bytes)
            .detail("used_bytes", space.used_bytes)
            .detail("available_bytes", space.available_bytes);
        if let (Some(Inodes { total, available }), Some(limits)) = (space.inodes, self.inode_limits)
        {
            let used = used_fraction(total, available);
            let inodes = Usage::new("inodes ", used, limits);
            if inodes.status > worst.status {
                worst = inodes;
            }
            outcome = outcome
                .detail("inodes_used_percent", percent(used))
                .detail("total_inodes", total)
                .detail("available_inodes", available);
        }
        if self.read_only {
            return outcome.with_message(format!(
                "disk {disk} {} % used, expected to be read-only",
                percent(worst.used)
            ));
        }
        let full = worst.status == Status::Unhealthy;
        if let Some(error) = write_error
            && let Some(problem) = write_problem(&error, full)
        {
            return outcome
                .with_status(Status::Unhealthy)
                .with_message(format!("disk {disk} {problem}"))
                .with_error(error);
        }
        let Usage { label, .. } = worst;
        let (used, limit) = (percent(worst.used), percent(worst.limit));
        outcome
            .with_status(worst.status)
            .with_message(format!("disk {disk} {label}{used} % used, limit {limit} %"))
    }
}

/// Describes a failed write. Returns `None` if the disk is full, which has its own message.
fn write_problem(error: &io::Error, full: bool) -> Option<&'static str> {
    match error.kind() {
        io::ErrorKind::ReadOnlyFilesystem => Some(
            "is read-only; remount it, or if that is intended, watch another path or set \
             `read_only`",
        ),
        io::ErrorKind::StorageFull if full => None,
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            Some("has no space for a new file; delete some, or raise the quota")
        }
        _ => Some("refuses writes; see the kernel's log"),
    }
}

/// The usage of space or inodes, compared with its limits.
struct Usage {
    label: &'static str,
    used: f64,
    status: Status,
    limit: f64,
}

impl Usage {
    fn new(label: &'static str, used: f64, limits: StatusLimits) -> Self {
        let (status, limit) = limits.judge(used);
        Self {
            label,
            used,
            status,
            limit,
        }
    }
}

impl From<DiskCheck> for Registration {
    fn from(check: DiskCheck) -> Self {
        let known_mount = Mutex::new(None);
        blocking_fn(NAME, move |_| check.outcome(check.measure(&known_mount)))
            .description("a file system: mounted, writable, with space left")
            .interval(Duration::from_secs(60))
            .timeout(Duration::from_secs(5))
    }
}

fn advice(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::NotFound => "path not found; create it, or correct the path",
        io::ErrorKind::PermissionDenied => {
            "no permission for the path; let the service enter its directories"
        }
        space::NO_SIZE => "this file system has no size; choose a path on a disk",
        _ => "the path cannot be read",
    }
}

#[cfg(test)]
mod tests {
    use health_core::Status;

    use super::*;

    fn space(total_bytes: u64, available_bytes: u64) -> Space {
        Space {
            total_bytes,
            used_bytes: total_bytes.saturating_sub(available_bytes),
            available_bytes,
            inodes: None,
        }
    }

    fn writable(space: Space) -> DiskMeasurement {
        DiskMeasurement {
            space,
            write_error: None,
        }
    }

    #[test]
    fn limits() {
        use Status::{Degraded, Healthy, Unhealthy};
        let usual = DiskCheck::root();
        let same = usual.clone().limits(0.5, 0.5).unwrap();
        let full = usual.clone().limits(1.0, 1.0).unwrap();
        for (check, used, status) in [
            (&usual, 0.0, Healthy),
            (&usual, 0.849_999, Healthy),
            (&usual, 0.85, Degraded),
            (&usual, 0.949_999, Degraded),
            (&usual, 0.95, Unhealthy),
            (&usual, 1.0, Unhealthy),
            (&same, 0.499, Healthy),
            (&same, 0.5, Unhealthy),
            (&full, 0.999, Healthy),
            (&full, 1.0, Unhealthy),
        ] {
            assert_eq!(check.limits.judge(used).0, status, "{used} of {check:?}");
        }
    }

    #[test]
    fn messages() {
        let check = DiskCheck::new("/var").unwrap();
        for (total, available, status, message) in [
            (
                1000,
                590,
                Status::Healthy,
                "disk /var 41 % used, limit 85 %",
            ),
            (
                1000,
                66,
                Status::Degraded,
                "disk /var 93.4 % used, limit 85 %",
            ),
            (
                10_000,
                1,
                Status::Unhealthy,
                "disk /var 99.9 % used, limit 95 %",
            ),
            (
                1000,
                0,
                Status::Unhealthy,
                "disk /var 100 % used, limit 95 %",
            ),
            // A file system that compresses may report more available space than its size.
            (
                1000,
                2000,
                Status::Healthy,
                "disk /var 0 % used, limit 85 %",
            ),
        ] {
            let outcome = check.outcome(Ok(writable(space(total, available))));
            assert_eq!(
                (outcome.status(), outcome.message()),
                (status, message),
                "{available} of {total}"
            );
            assert_eq!(outcome.details()["total_bytes"], total);
            assert_eq!(outcome.details()["available_bytes"], available);
        }
        let outcome = check.outcome(Ok(writable(space(1000, 66))));
        assert_eq!(outcome.details()["used_percent"], 93.4);
    }

    #[test]
    fn reserved_blocks_do_not_count() {
        let reserved = Space {
            total_bytes: 1_000,
            used_bytes: 450,
            available_bytes: 500,
            inodes: None,
        };
        let outcome = DiskCheck::root().outcome(Ok(writable(reserved)));
        assert_eq!(outcome.details()["used_percent"], 47.3);
        assert_eq!(outcome.details()["used_bytes"], 450);
    }

    #[test]
    fn the_worse_of_space_and_inodes() {
        use Status::{Degraded, Healthy, Unhealthy};
        let usual = DiskCheck::new("/var").unwrap();
        let early = usual.clone().inode_limits(0.1, 0.2).unwrap();
        let without = usual.clone().without_inodes();
        for (check, available_percent, inodes, status, message) in [
            (
                &usual,
                50,
                Some(50),
                Healthy,
                "disk /var 50 % used, limit 85 %",
            ),
            (
                &usual,
                50,
                Some(9),
                Degraded,
                "disk /var inodes 91 % used, limit 90 %",
            ),
            (
                &usual,
                50,
                Some(0),
                Unhealthy,
                "disk /var inodes 100 % used, limit 95 %",
            ),
            // If both are equally bad, the message is about the space.
            (
                &usual,
                2,
                Some(0),
                Unhealthy,
                "disk /var 98 % used, limit 95 %",
            ),
            (
                &usual,
                10,
                Some(0),
                Unhealthy,
                "disk /var inodes 100 % used, limit 95 %",
            ),
            (
                &usual,
                2,
                Some(9),
                Unhealthy,
                "disk /var 98 % used, limit 95 %",
            ),
            (&usual, 50, None, Healthy, "disk /var 50 % used, limit 85 %"),
            (
                &early,
                50,
                Some(81),
                Degraded,
                "disk /var inodes 19 % used, limit 10 %",
            ),
            (
                &without,
                50,
                Some(0),
                Healthy,
                "disk /var 50 % used, limit 85 %",
            ),
        ] {
            let inodes = inodes.map(|available| Inodes {
                total: 100,
                available,
            });
            let space = Space {
                inodes,
                ..space(100, available_percent)
            };
            let outcome = check.outcome(Ok(writable(space)));
            assert_eq!((outcome.status(), outcome.message()), (status, message));
            let shown = inodes.is_some() && check.inode_limits.is_some();
            assert_eq!(outcome.details().contains_key("available_inodes"), shown);
        }
    }

    #[test]
    fn a_disk_that_refuses_writes_is_unhealthy() {
        use io::ErrorKind::{Other, QuotaExceeded, ReadOnlyFilesystem, StorageFull};
        let disk = DiskCheck::new("/data").unwrap();
        for (kind, available, words) in [
            (ReadOnlyFilesystem, 500, "disk /data is read-only"),
            (ReadOnlyFilesystem, 0, "disk /data is read-only"),
            (StorageFull, 500, "has no space for a new file"),
            (StorageFull, 0, "100 % used"),
            (QuotaExceeded, 500, "quota"),
            (Other, 500, "refuses writes"),
        ] {
            let outcome = disk.outcome(Ok(DiskMeasurement {
                space: space(1000, available),
                write_error: Some(kind.into()),
            }));
            assert_eq!(outcome.status(), Status::Unhealthy, "{outcome:?}");
            assert!(outcome.message().contains(words), "{outcome:?}");
            assert_eq!(outcome.details()["available_bytes"], available);
        }
    }

    #[test]
    fn a_disk_that_is_only_read_may_be_full() {
        let disk = DiskCheck::new("/image").unwrap().read_only();
        let outcome = disk.outcome(Ok(writable(space(1000, 0))));
        assert_eq!(outcome.status(), Status::Healthy, "{outcome:?}");
    }

    #[test]
    fn errors_are_unhealthy_and_say_what_to_do() {
        let path = |kind: io::ErrorKind| DiskError::Space(kind.into());
        for (error, word) in [
            (path(io::ErrorKind::NotFound), "path not found"),
            (path(io::ErrorKind::PermissionDenied), "no permission"),
            (path(io::ErrorKind::Other), "cannot be read"),
            (path(space::NO_SIZE), "has no size"),
            (
                DiskError::Replaced("/data/private".into()),
                "mount it again",
            ),
            (
                DiskError::NoMountPoint {
                    path: "/data/private".into(),
                    point: "/".into(),
                },
                "no file system is mounted here",
            ),
        ] {
            let outcome = DiskCheck::new("/data").unwrap().outcome(Err(error));
            assert_eq!(outcome.status(), Status::Unhealthy);
            assert!(outcome.message().contains(word), "{}", outcome.message());
            assert!(!outcome.message().contains("private"));
            assert!(outcome.error().is_some());
        }
    }
}
