//! Finds libpq's defaults for `sslrootcert` and `sslcrl`. If the first exists, libpq verifies the
//! server in every mode.

use std::path::PathBuf;
use std::{env, fs};

use health_checks::tls::rustls::pki_types::CertificateRevocationListDer;
use health_checks::tls::rustls::pki_types::pem::PemObject as _;
use health_core::integration::pem;

/// What messages call `root.crt`.
pub(super) const NAME: &str = "libpq's root.crt";

/// Returns the path of `root.crt`, if it exists.
pub(super) fn find() -> Option<PathBuf> {
    path_of("root.crt").filter(|path| path.exists())
}

/// Returns the lists in `root.crl`. Like libpq, it ignores a file that cannot be read.
pub(super) fn revocation_lists() -> Vec<CertificateRevocationListDer<'static>> {
    let file = path_of("root.crl").and_then(|path| fs::read(path).ok());
    let text = pem::normalize(&file.unwrap_or_default());
    CertificateRevocationListDer::pem_slice_iter(text.as_bytes())
        .flatten()
        .collect()
}

fn path_of(name: &str) -> Option<PathBuf> {
    let directory = if cfg!(windows) {
        PathBuf::from(env::var_os("APPDATA")?).join("postgresql")
    } else {
        env::home_dir()?.join(".postgresql")
    };
    Some(directory.join(name))
}

/// Whether the file has a root in OpenSSL's own format.
pub(super) fn needs_openssl(file: &[u8]) -> bool {
    String::from_utf8_lossy(file).contains("BEGIN TRUSTED CERTIFICATE")
}
