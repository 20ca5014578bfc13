//! Finds libpq's default for `sslrootcert`. If the file exists, libpq verifies the server in every
//! mode.

use std::env;
use std::path::PathBuf;

/// What messages call the file.
pub(super) const NAME: &str = "libpq's root.crt";

/// Returns the path of the file, if it exists.
pub(super) fn find() -> Option<PathBuf> {
    let directory = if cfg!(windows) {
        PathBuf::from(env::var_os("APPDATA")?).join("postgresql")
    } else {
        env::home_dir()?.join(".postgresql")
    };
    Some(directory.join("root.crt")).filter(|path| path.exists())
}

/// Whether the file has a root in OpenSSL's own format.
pub(super) fn needs_openssl(file: &[u8]) -> bool {
    String::from_utf8_lossy(file).contains("BEGIN TRUSTED CERTIFICATE")
}
