//! The age of a file, such as a heartbeat file or a backup.

use std::fs::{self, Metadata};
use std::io;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use health_core::{CheckExt, Outcome, Registration, Status, blocking_fn};
use humantime::format_duration;
use thiserror::Error;

use crate::clock;
use crate::duration::{MAX_DURATION, MIN_DURATION, validate_duration};
use crate::invalid::InvalidCheck;
use crate::path::WatchedPath;

const NAME: &str = "file-age";
/// How far the clock that dated a file may be ahead of this machine's.
const MAX_AHEAD: Duration = Duration::from_secs(60);
/// Scanning a larger directory in each run would cost too much.
const MAX_ENTRIES: usize = 10_000;

/// Watches when a file, or the newest file of a directory, was last written.
///
/// Unhealthy if the file is older than its maximum age, is missing, is too small, or is dated more
/// than a minute ahead. The date of such a file does not show how old it is.
///
/// Registered as `file-age`, every 60 s, with a timeout of 5 s. Its details are `age_seconds`,
/// `max_age_seconds`, `size_bytes`, and for a directory `file` (the name of the newest) and
/// `files`.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use health_checks::system::FileAgeCheck;
/// use health_core::CheckExt;
///
/// let heartbeat = FileAgeCheck::new("/run/ingest/beat", Duration::from_secs(30))?;
/// let backup = FileAgeCheck::newest_in("/var/backups", Duration::from_secs(26 * 3600))?
///     .ending(".dump.gz")
///     .at_least_bytes(1 << 20)
///     .named("backup");
/// # Ok::<(), health_checks::InvalidCheck>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct FileAgeCheck {
    path: WatchedPath,
    is_directory: bool,
    ending: String,
    min_bytes: u64,
    degraded_above: Duration,
    unhealthy_above: Duration,
}

#[derive(Debug)]
struct FileInfo {
    modified: SystemTime,
    size_bytes: u64,
    /// Its name, and how many files there are, if it is the newest of a directory.
    newest: Option<(String, usize)>,
}

#[derive(Debug, Error)]
enum FileError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("it is a directory")]
    Directory,
    #[error("the directory holds no file")]
    Empty,
    #[error("the directory holds more than {MAX_ENTRIES} entries")]
    TooMany,
}

impl FileAgeCheck {
    /// Watches one file, which may be no older than `max_age`. Links are followed. A relative path
    /// starts from the current working directory.
    ///
    /// # Errors
    ///
    /// Fails if the path is malformed, or `max_age` is zero or over 100 years.
    pub fn new(path: impl Into<PathBuf>, max_age: Duration) -> Result<Self, InvalidCheck> {
        Self::from_parts(path.into(), max_age, false)
    }

    /// Watches a directory, whose newest file may be no older than `max_age`. Files in directories
    /// below it do not count. It may have up to 10,000 entries.
    ///
    /// # Errors
    ///
    /// Fails if the path is malformed, or `max_age` is zero or over 100 years.
    pub fn newest_in(
        directory: impl Into<PathBuf>,
        max_age: Duration,
    ) -> Result<Self, InvalidCheck> {
        Self::from_parts(directory.into(), max_age, true)
    }

    fn from_parts(
        path: PathBuf,
        max_age: Duration,
        is_directory: bool,
    ) -> Result<Self, InvalidCheck> {
        let max_age =
            validate_duration(NAME, "a maximum age", max_age, MIN_DURATION..=MAX_DURATION)?;
        Ok(Self {
            path: WatchedPath::new(NAME, path)?,
            is_directory,
            ending: String::new(),
            min_bytes: 0,
            degraded_above: max_age,
            unhealthy_above: max_age,
        })
    }

    /// Degraded above `age`, which is at most the maximum age.
    ///
    /// # Errors
    ///
    /// Fails if `age` is zero, or above the maximum age.
    pub fn degraded_above(mut self, age: Duration) -> Result<Self, InvalidCheck> {
        let range = MIN_DURATION..=self.unhealthy_above;
        self.degraded_above = validate_duration(NAME, "the age of a degraded file", age, range)?;
        Ok(self)
    }

    /// Counts only the files whose names have this suffix, such as `.tar.gz`. Files that are still being
    /// written usually have other names.
    pub fn ending(mut self, ending: impl Into<String>) -> Self {
        self.ending = ending.into();
        self
    }

    /// Unhealthy if the file is smaller.
    pub fn at_least_bytes(mut self, bytes: u64) -> Self {
        self.min_bytes = bytes;
        self
    }

    fn find(&self) -> Result<FileInfo, FileError> {
        if self.is_directory {
            return self.newest();
        }
        let metadata = fs::metadata(&self.path.absolute)?;
        if metadata.is_dir() {
            return Err(FileError::Directory);
        }
        Ok(FileInfo {
            modified: metadata.modified()?,
            size_bytes: metadata.len(),
            newest: None,
        })
    }

    fn newest(&self) -> Result<FileInfo, FileError> {
        let mut newest: Option<(SystemTime, String, Metadata)> = None;
        let mut files = 0;
        for (number, entry) in fs::read_dir(&self.path.absolute)?.enumerate() {
            if number >= MAX_ENTRIES {
                return Err(FileError::TooMany);
            }
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if !name.ends_with(&self.ending) {
                continue;
            }
            let metadata = match fs::metadata(entry.path()) {
                // The file was deleted after the directory was read, or is a broken link.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                metadata => metadata?,
            };
            if !metadata.is_file() {
                continue;
            }
            files += 1;
            let modified = metadata.modified()?;
            if newest
                .as_ref()
                .is_none_or(|(latest, ..)| modified > *latest)
            {
                newest = Some((modified, name, metadata));
            }
        }
        let (modified, name, metadata) = newest.ok_or(FileError::Empty)?;
        Ok(FileInfo {
            modified,
            size_bytes: metadata.len(),
            newest: Some((name, files)),
        })
    }

    fn outcome(&self, found: Result<FileInfo, FileError>, now: SystemTime) -> Outcome {
        let path = self.path.written.display();
        let file = match found {
            Ok(file) => file,
            Err(error) => {
                let advice = self.advice(&error);
                return Outcome::unhealthy(format!("{path}: {advice}")).with_error(error);
            }
        };
        let subject = if self.is_directory {
            format!("the newest file in {path}")
        } else {
            format!("file {path}")
        };
        let (age, ahead) = match now.duration_since(file.modified) {
            Ok(age) => (age, Duration::ZERO),
            Err(error) => (Duration::ZERO, error.duration()),
        };
        let (status, limit) = if age > self.unhealthy_above {
            (Status::Unhealthy, self.unhealthy_above)
        } else if age > self.degraded_above {
            (Status::Degraded, self.degraded_above)
        } else {
            (Status::Healthy, self.unhealthy_above)
        };
        let outcome = if ahead > MAX_AHEAD {
            let ahead = format_age(ahead);
            Outcome::unhealthy(format!(
                "{subject} is dated {ahead} ahead; correct the clock, or write the file again"
            ))
        } else if file.size_bytes < self.min_bytes {
            let (size, min) = (file.size_bytes, self.min_bytes);
            Outcome::unhealthy(format!(
                "{subject} has {size} bytes; at least {min} are required"
            ))
        } else {
            let (age, limit) = (format_age(age), format_age(limit));
            Outcome::new(status, format!("{subject} is {age} old, limit {limit}"))
        };
        let outcome = outcome
            .detail("age_seconds", age.as_secs())
            .detail("max_age_seconds", self.unhealthy_above.as_secs())
            .detail("size_bytes", file.size_bytes);
        let (name, files) = file.newest.unzip();
        outcome
            .detail_if_known("file", name)
            .detail_if_known("files", files)
    }

    fn advice(&self, error: &FileError) -> String {
        match error {
            FileError::Io(error) => match error.kind() {
                io::ErrorKind::NotFound => "not found; write it, or correct the path",
                io::ErrorKind::PermissionDenied => {
                    "no permission; let the service enter its directories"
                }
                io::ErrorKind::NotADirectory => "not a directory; correct the path",
                _ => "cannot be read",
            }
            .to_owned(),
            FileError::Directory => "is a directory; use `FileAgeCheck::newest_in`".to_owned(),
            FileError::Empty => format!("holds no file that ends in `{}`", self.ending),
            FileError::TooMany => format!("holds more than {MAX_ENTRIES} entries; delete some"),
        }
    }
}

/// Formats as in `1day 2h`. A duration below a second is shown in milliseconds.
fn format_age(duration: Duration) -> humantime::FormattedDuration {
    if duration < Duration::from_secs(1) {
        let ms = u64::from(duration.subsec_millis());
        return format_duration(Duration::from_millis(ms));
    }
    format_duration(Duration::from_secs(duration.as_secs()))
}

impl From<FileAgeCheck> for Registration {
    fn from(check: FileAgeCheck) -> Self {
        blocking_fn(NAME, move |_| check.outcome(check.find(), clock::wall()))
            .description("age of a file")
            .interval(Duration::from_secs(60))
            .timeout(Duration::from_secs(5))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    fn now() -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(500_000 * 3_600)
    }

    fn file(modified: SystemTime, size_bytes: u64) -> FileInfo {
        FileInfo {
            modified,
            size_bytes,
            newest: None,
        }
    }

    #[test]
    fn ages() {
        use Status::{Degraded, Healthy, Unhealthy};
        let check = FileAgeCheck::new("/b", HOUR).unwrap();
        let early = check.clone().degraded_above(HOUR / 2).unwrap();
        let second = Duration::from_secs(1);
        for (check, age, status, message) in [
            (&check, HOUR / 2, Healthy, "file /b is 30m old, limit 1h"),
            (&check, HOUR, Healthy, "file /b is 1h old, limit 1h"),
            (
                &check,
                HOUR + second,
                Unhealthy,
                "file /b is 1h 1s old, limit 1h",
            ),
            (
                &check,
                26 * HOUR,
                Unhealthy,
                "file /b is 1day 2h old, limit 1h",
            ),
            (&early, HOUR / 2, Healthy, "file /b is 30m old, limit 1h"),
            (
                &early,
                HOUR / 2 + second,
                Degraded,
                "file /b is 30m 1s old, limit 30m",
            ),
            (
                &early,
                HOUR + second,
                Unhealthy,
                "file /b is 1h 1s old, limit 1h",
            ),
        ] {
            let outcome = check.outcome(Ok(file(now() - age, 5)), now());
            assert_eq!((outcome.status(), outcome.message()), (status, message));
            assert_eq!(outcome.details()["age_seconds"], age.as_secs());
            assert_eq!(outcome.details()["size_bytes"], 5);
        }
    }

    #[test]
    fn a_file_from_the_future_is_not_fresh() {
        let check = FileAgeCheck::new("/b", HOUR).unwrap();
        for (ahead, status) in [
            (MAX_AHEAD, Status::Healthy),
            (2 * MAX_AHEAD, Status::Unhealthy),
        ] {
            let outcome = check.outcome(Ok(file(now() + ahead, 5)), now());
            assert_eq!(outcome.status(), status, "{outcome:?}");
        }
    }

    #[test]
    fn a_file_that_is_too_small_is_unhealthy() {
        let check = FileAgeCheck::new("/b", HOUR).unwrap().at_least_bytes(10);
        for (bytes, status) in [(10, Status::Healthy), (9, Status::Unhealthy)] {
            let outcome = check.outcome(Ok(file(now(), bytes)), now());
            assert_eq!(outcome.status(), status, "{outcome:?}");
        }
    }

    #[test]
    fn the_newest_of_a_directory() {
        let check = FileAgeCheck::newest_in("/d", HOUR).unwrap();
        let newest = FileInfo {
            newest: Some(("monday.gz".to_owned(), 7)),
            ..file(now() - HOUR, 5)
        };
        let outcome = check.outcome(Ok(newest), now());
        assert_eq!(
            outcome.message(),
            "the newest file in /d is 1h old, limit 1h"
        );
        assert_eq!(outcome.details()["file"], "monday.gz");
        assert_eq!(outcome.details()["files"], 7);
    }

    #[test]
    fn errors_are_unhealthy_and_say_what_to_do() {
        let check = FileAgeCheck::newest_in("/d", HOUR).unwrap().ending(".gz");
        let io = |kind: io::ErrorKind| FileError::Io(kind.into());
        for (error, words) in [
            (io(io::ErrorKind::NotFound), "not found"),
            (io(io::ErrorKind::PermissionDenied), "no permission"),
            (io(io::ErrorKind::NotADirectory), "not a directory"),
            (io(io::ErrorKind::Other), "cannot be read"),
            (FileError::Directory, "is a directory"),
            (FileError::Empty, "no file that ends in `.gz`"),
            (FileError::TooMany, "more than 10000 entries"),
        ] {
            let outcome = check.outcome(Err(error), now());
            assert_eq!(outcome.status(), Status::Unhealthy);
            assert!(outcome.message().contains(words), "{outcome:?}");
            assert!(outcome.error().is_some());
        }
    }

    #[test]
    fn invalid_ages_are_refused() {
        let refused = FileAgeCheck::new("/b", Duration::ZERO).unwrap_err();
        assert!(refused.to_string().starts_with("file-age: "));
        for age in [Duration::ZERO, 2 * HOUR] {
            let check = FileAgeCheck::new("/b", HOUR).unwrap();
            assert!(check.degraded_above(age).is_err());
        }
        assert!(FileAgeCheck::new("/b", Duration::MAX).is_err());
        assert!(FileAgeCheck::new("", HOUR).is_err());
        assert!(FileAgeCheck::newest_in("", HOUR).is_err());
    }
}
