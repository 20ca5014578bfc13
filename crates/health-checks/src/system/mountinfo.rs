//! Parses `/proc/self/mountinfo`; see `man 5 proc_pid_mountinfo`.

use std::path::PathBuf;

/// One line: `ID PARENT DEVICE ROOT POINT OPTIONS [TAG…] - KIND SOURCE SUPER-OPTIONS`.
#[cfg_attr(
    not(target_os = "linux"),
    allow(dead_code, reason = "some fields are only read on Linux")
)]
pub(super) struct MountInfo<'a> {
    pub(super) id: u64,
    /// `MAJOR:MINOR`.
    pub(super) device: &'a str,
    /// The directory of the file system that is mounted at `point`.
    pub(super) root: PathBuf,
    pub(super) point: PathBuf,
    /// The type of the file system, such as `ext4`.
    pub(super) kind: &'a str,
    pub(super) source: &'a str,
    super_options: &'a str,
}

impl<'a> MountInfo<'a> {
    pub(super) fn parse(line: &'a str) -> Option<Self> {
        let (mount, file_system) = line.split_once(" - ")?;
        let mut mount = mount.split(' ');
        let mut file_system = file_system.splitn(3, ' ');
        Some(Self {
            id: mount.next()?.parse().ok()?,
            device: mount.nth(1)?,
            root: unescape(mount.next()?),
            point: unescape(mount.next()?),
            kind: file_system.next()?,
            source: file_system.next()?,
            super_options: file_system.next()?,
        })
    }

    /// Whether the file system has this option.
    pub(super) fn has_option(&self, name: &str) -> bool {
        self.super_options.split(',').any(|option| option == name)
    }
}

/// Reads the mounts of this process. Their paths need not be UTF-8.
#[cfg(target_os = "linux")]
pub(super) fn read() -> Option<String> {
    let bytes = std::fs::read("/proc/self/mountinfo").ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// Restores the four characters that the kernel escapes in a path; see `man 3 getmntent`.
fn unescape(path: &str) -> PathBuf {
    path.replace(r"\040", " ")
        .replace(r"\011", "\t")
        .replace(r"\012", "\n")
        // Last, so that a restored backslash does not begin another escape.
        .replace(r"\134", r"\")
        .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_escapes_and_an_empty_source_are_parsed() {
        let line = r"67 47 7:0 /odd\04 /a\040-\040b ro shared:1 master:2 - tmpfs  rw,size=1k";
        let mount = MountInfo::parse(line).unwrap();
        assert_eq!(
            (mount.id, mount.device, mount.kind, mount.source),
            (67, "7:0", "tmpfs", "")
        );
        assert!(mount.has_option("rw") && !mount.has_option("ro"));
        assert_eq!(
            (mount.root, mount.point),
            (r"/odd\04".into(), "/a - b".into())
        );
        assert_eq!(unescape(r"/\011\012\134040"), PathBuf::from("/\t\n\\040"));
    }
}
