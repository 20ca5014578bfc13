//! Finds libpq's default for `sslrootcert`, and recognizes what only OpenSSL can verify.
//!
//! If the file exists, libpq verifies the server in every mode. The address itself has not asked
//! for verification, so a certificate that OpenSSL can verify and rustls cannot must not make the
//! connection fail.

use std::env;
use std::path::PathBuf;

use health_core::integration::util::error_chain;

/// What messages call the file.
pub(super) const NAME: &str = "libpq's root.crt";

/// The errors of rustls for certificates that OpenSSL can verify.
const UNSUPPORTED_FORMS: [&str; 4] = [
    // X.509 version 1.
    "UnsupportedCertVersion",
    "UnsupportedSignatureAlgorithm",
    // `CA:TRUE`, which `openssl req -x509` sets by default.
    "CaUsedAsEndEntity",
    // Such as a critical policy.
    "UnsupportedCriticalExtension",
];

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

/// Whether a handshake has failed because rustls cannot verify this form of certificate. The
/// client exposes only the text of that error.
pub(super) fn is_unsupported_form(error: &tokio_postgres::Error) -> bool {
    let text = error_chain(error);
    error.as_db_error().is_none() && UNSUPPORTED_FORMS.iter().any(|form| text.contains(form))
}
