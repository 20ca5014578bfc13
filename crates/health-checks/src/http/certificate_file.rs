//! Reads the certificates of a PEM file.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Instant;

use health_connection::{InFlight, require};
use health_core::integration::pem;
use tokio::sync::Mutex;
use tokio::time::timeout_at;
use tokio_rustls::rustls::pki_types::CertificateDer;

use crate::file::read_at_most;
use crate::net::connect::timed_out;

const MAX_BYTES: usize = 4 << 20;
/// `-----BEGIN` in Base64, as a Kubernetes Secret has it.
const ENCODED_BEGIN: &str = "LS0tLS1CRUdJT";

/// A PEM file that is read on a dedicated thread, because a file system can hang.
#[derive(Debug)]
pub(super) struct CertificateFile {
    path: PathBuf,
    reading: Mutex<InFlight<io::Result<Vec<CertificateDer<'static>>>>>,
}

impl CertificateFile {
    /// The error omits `path`, which may be the content of the file, with its key.
    pub(super) fn new(path: PathBuf) -> Result<Self, String> {
        let text = path.to_string_lossy();
        require(!text.is_empty(), "the path is empty")?;
        require(
            !text.contains("-----BEGIN") && !text.contains(ENCODED_BEGIN),
            "expected the path of a PEM file, not its content",
        )?;
        require(
            !text.contains(char::is_control),
            "the path contains a line break or another control character",
        )?;

        Ok(Self {
            path,
            reading: Mutex::default(),
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Cancel safe: the next run waits for a read that hangs, and starts no other.
    pub(super) async fn read(&self, deadline: Instant) -> io::Result<Vec<CertificateDer<'static>>> {
        let read = async {
            let mut reading = self.reading.lock().await;
            // The result of a read that has finished between two runs is out of date.
            if !reading.is_running() {
                let path = self.path.clone();
                reading.start_blocking(move || certificates(&path))?;
            }
            reading.finish().await.map_err(io::Error::other)?
        };
        timeout_at(deadline.into(), read)
            .await
            .map_err(|_| timed_out("reading the file timed out"))?
    }
}

/// The errors contain nothing of the file.
fn certificates(path: &Path) -> io::Result<Vec<CertificateDer<'static>>> {
    let Some(content) = read_at_most(path, MAX_BYTES)? else {
        let problem = format!("the file is larger than {} MiB", MAX_BYTES >> 20);
        return Err(io::Error::other(problem));
    };

    // The parser refuses the headers of an encrypted key in OpenSSL's traditional format.
    let is_header = |line: &str| line.starts_with("Proc-Type:") || line.starts_with("DEK-Info:");
    let text = pem::normalize(&content);
    let lines = text.split_inclusive('\n').filter(|line| !is_header(line));
    pem::certificates(lines.collect::<String>().as_bytes(), "the file").map_err(io::Error::other)
}
