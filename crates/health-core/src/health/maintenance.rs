//! Maintenance mode, set by a call or by the presence of a file.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::spawn_blocking;

use crate::driver::Shared;
use crate::engine::node::MaintenanceSource;
use crate::health::Health;
use crate::sanitize::{MAX_MESSAGE, sanitize_line};

/// How often the maintenance file is read.
const INTERVAL: Duration = Duration::from_secs(1);
/// How many bytes of the file are read.
const MAX_FILE: u64 = 4096;

impl Health {
    /// Takes the node out of service until [`end_maintenance`](Self::end_maintenance). A second call replaces the
    /// reason.
    ///
    /// Only readiness fails. The checks keep running, no shutdown begins, and no budget keeps the node ready.
    ///
    /// ```
    /// use health_core::{Health, Probe};
    ///
    /// let health = Health::new();
    /// health.begin_maintenance("reindexing");
    /// assert_eq!(&*health.verdict(Probe::Ready).message, "in maintenance: reindexing");
    /// assert!(health.verdict(Probe::Live).passing);
    /// ```
    pub fn begin_maintenance(&self, reason: impl Into<String>) {
        set(self.shared(), MaintenanceSource::Call, Some(reason.into()));
    }

    /// Undoes [`begin_maintenance`](Self::begin_maintenance). The node stays in maintenance while its
    /// [maintenance file](crate::HealthBuilder::maintenance_file) exists.
    pub fn end_maintenance(&self) {
        set(self.shared(), MaintenanceSource::Call, None);
    }

    pub(super) fn watch_maintenance_file(&self, path: PathBuf) {
        let shared = Arc::clone(self.shared());
        // Read at once, so that a node that restarts in maintenance is never ready.
        set(
            &shared,
            MaintenanceSource::File,
            read_reason(&path).unwrap_or_default(),
        );
        self.spawn(async move {
            let mut has_warned = false;
            loop {
                let file = path.clone();
                match spawn_blocking(move || read_reason(&file)).await {
                    Ok(Ok(reason)) => {
                        has_warned = false;
                        set(&shared, MaintenanceSource::File, reason);
                    }
                    Ok(Err(error)) if !has_warned => {
                        has_warned = true;
                        tracing::warn!(?path, %error, "cannot check for the maintenance file");
                    }
                    _ => {}
                }
                tokio::time::sleep(INTERVAL).await;
            }
        });
    }
}

fn set(shared: &Shared, source: MaintenanceSource, reason: Option<String>) {
    let reason = reason.map(|it| sanitize_line(it.into(), &shared.redaction, MAX_MESSAGE).into());
    shared.update(|engine, now| engine.set_maintenance(source, reason, now));
}

/// The reason in the file; `None` if the file does not exist.
fn read_reason(path: &Path) -> io::Result<Option<String>> {
    if !path.try_exists()? {
        return Ok(None);
    }
    let mut content = Vec::new();
    // Opening a named pipe would block. An unreadable file counts as an empty one.
    if path.is_file() {
        let _ = File::open(path).and_then(|file| file.take(MAX_FILE).read_to_end(&mut content));
    }
    Ok(Some(match String::from_utf8_lossy(&content).trim() {
        "" => format!("{} exists", path.display()),
        reason => reason.to_owned(),
    }))
}
