//! Reads certificates and private keys in PEM.
//!
//! The parser skips what it does not recognize, and its errors quote the input. So this module
//! checks the boundaries itself, and discards those errors.

use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use thiserror::Error;

use crate::sanitize::debug_as_sentence;

/// The error for a file that cannot be read. It contains nothing of the file.
#[derive(Clone, Copy, Error)]
#[error("cannot read {role}: {problem}")]
pub struct PemError {
    role: &'static str,
    problem: Problem,
}

debug_as_sentence!(PemError);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
enum Problem {
    #[error("expected PEM with `BEGIN CERTIFICATE`")]
    NoCertificate,
    #[error(
        "expected PEM with `BEGIN PRIVATE KEY`, `BEGIN RSA PRIVATE KEY` or `BEGIN EC PRIVATE KEY`"
    )]
    NoKey,
    #[error("the PEM has a literal `\\n` in place of its line breaks")]
    EscapedLineBreaks,
    #[error("the PEM has lost its line breaks, or has other text on a BEGIN line")]
    LostLineBreaks,
    #[error("the PEM lacks a BEGIN or END line, or one of them is damaged")]
    Unbalanced,
    #[error("the text between BEGIN and END is damaged or incomplete")]
    Damaged,
    #[error("the PEM has a private key, but no certificate")]
    KeyAsCertificate,
    #[error("the PEM has a certificate, which is not an unencrypted private key")]
    CertificateAsKey,
    #[error("the key is encrypted; expected an unencrypted private key")]
    Encrypted,
    #[error("a certificate has another format than `BEGIN CERTIFICATE`")]
    OtherFormat,
}

/// Reads all certificates of `file`. `role` names the file in the error, as in `the root
/// certificates`.
///
/// # Errors
///
/// Fails if the file has no certificate, or one that cannot be read.
pub fn certificates(
    file: &[u8],
    role: &'static str,
) -> Result<Vec<CertificateDer<'static>>, PemError> {
    let text = normalize(file);
    let read = reject_other_formats(&text).and_then(|()| parse_certificates(&text));
    read.map_err(|problem| PemError { role, problem })
}

/// Reads the roots of a file that the system maintains. Like other users of rustls, it leaves out
/// those in OpenSSL's `TRUSTED CERTIFICATE` format, which may be there to be distrusted.
///
/// # Errors
///
/// Fails if the file has no certificate, or one that is damaged.
pub fn system_certificates(
    file: &[u8],
    role: &'static str,
) -> Result<Vec<CertificateDer<'static>>, PemError> {
    parse_certificates(&normalize(file)).map_err(|problem| PemError { role, problem })
}

/// Reads the first private key of `file`. `role` names the file in the error.
///
/// # Errors
///
/// Fails if the file has no unencrypted key, or is damaged.
pub fn private_key(file: &[u8], role: &'static str) -> Result<PrivateKeyDer<'static>, PemError> {
    parse_key(&normalize(file)).map_err(|problem| PemError { role, problem })
}

/// Rewrites `file` so that a strict parser finds all of its sections. Use it for a client that
/// takes only PEM.
pub fn normalize(file: &[u8]) -> String {
    // PEM is ASCII. Dropping the other bytes removes byte order marks and undoes UTF-16, even in a
    // bundle whose parts have different encodings.
    let ascii = file.iter().filter(|byte| matches!(byte, 1..=0x7f));
    let text: String = ascii.copied().map(char::from).collect();

    // `cat` joins two boundaries if the first file has no final line break.
    let text = text.replace("----------BEGIN ", "-----\n-----BEGIN ");
    let lines = text.split(['\r', '\n']).map(str::trim);
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.flat_map(|line| [line, "\n"]).collect()
}

/// Fails if a certificate is only in a format that the parser skips. Nix's bundle has each root
/// twice, once followed by OpenSSL's trust settings.
fn reject_other_formats(text: &str) -> Result<(), Problem> {
    const TRUSTED: &str = "TRUSTED CERTIFICATE";
    let labels = labels(text)?;
    let mut others = labels.iter().filter(|label| **label != TRUSTED);
    if others.any(|label| label.ends_with(" CERTIFICATE") || *label == "PKCS7") {
        return Err(Problem::OtherFormat);
    }
    if !labels.contains(&TRUSTED) {
        return Ok(());
    }

    let plain = parse_certificates(text).map_err(|_| Problem::OtherFormat)?;
    let relabelled = text.replace(TRUSTED, "CERTIFICATE");
    let has_plain_form = |der: &[u8]| plain.iter().any(|root| der.starts_with(root));
    CertificateDer::pem_slice_iter(relabelled.as_bytes())
        .all(|der| der.is_ok_and(|der| has_plain_form(&der)))
        .then_some(())
        .ok_or(Problem::OtherFormat)
}

fn parse_certificates(text: &str) -> Result<Vec<CertificateDer<'static>>, Problem> {
    let labels = labels(text)?;
    if !labels.contains(&"CERTIFICATE") {
        let has_key = labels.iter().any(|label| label.ends_with("PRIVATE KEY"));
        return Err(if has_key {
            Problem::KeyAsCertificate
        } else {
            Problem::NoCertificate
        });
    }

    let parsed = CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>();
    let certificates = parsed.map_err(|_| undecodable(text))?;
    if !certificates
        .iter()
        .all(|certificate| is_complete(certificate))
    {
        return Err(Problem::Damaged);
    }
    Ok(certificates)
}

fn parse_key(text: &str) -> Result<PrivateKeyDer<'static>, Problem> {
    let labels = labels(text)?;
    match PrivateKeyDer::pem_slice_iter(text.as_bytes()).next() {
        Some(Ok(key)) if is_complete(key.secret_der()) => Ok(key),
        Some(_) => Err(undecodable(text)),
        None if labels.contains(&"ENCRYPTED PRIVATE KEY") => Err(Problem::Encrypted),
        None if labels.contains(&"CERTIFICATE") => Err(Problem::CertificateAsKey),
        None => Err(Problem::NoKey),
    }
}

/// The label of each section, such as `CERTIFICATE`. Fails if the parser would miss a section.
fn labels(text: &str) -> Result<Vec<&str>, Problem> {
    let mut labels = Vec::new();
    let mut open = None;
    for line in text.lines() {
        if line.contains("-----BEGIN") || line.contains("BEGIN CERTIFICATE") {
            if open.replace(begin_label(line)?).is_some() {
                return Err(Problem::Unbalanced);
            }
        } else if let Some(rest) = line.strip_prefix("-----END ") {
            let label = rest.split_once("-----").map(|(label, _)| label);
            let begun = open.take().filter(|begun| Some(*begun) == label);
            labels.push(begun.ok_or(Problem::Unbalanced)?);
        }
    }

    match open {
        Some(_) => Err(Problem::Unbalanced),
        None => Ok(labels),
    }
}

fn begin_label(line: &str) -> Result<&str, Problem> {
    let rest = line.strip_prefix("-----BEGIN ");
    match rest.and_then(|rest| rest.split_once("-----")) {
        Some((label, "")) => Ok(label),
        _ if line.contains(r"\n") => Err(Problem::EscapedLineBreaks),
        _ if line.matches("-----").count() >= 2 => Err(Problem::LostLineBreaks),
        _ => Err(Problem::Unbalanced),
    }
}

/// Why a section is not Base64. OpenSSL's traditional format has a header in an encrypted key.
fn undecodable(text: &str) -> Problem {
    if text.contains("Proc-Type: 4,ENCRYPTED") {
        Problem::Encrypted
    } else {
        Problem::Damaged
    }
}

/// Whether a DER sequence has the length that it announces. Base64 that has lost a line is valid.
fn is_complete(der: &[u8]) -> bool {
    let (length, content) = match der {
        [0x30, length @ ..=0x7f, content @ ..] => ([0, 0, 0, *length], content),
        [0x30, 0x81, low, content @ ..] => ([0, 0, 0, *low], content),
        [0x30, 0x82, high, low, content @ ..] => ([0, 0, *high, *low], content),
        [0x30, 0x83, top, high, low, content @ ..] => ([0, *top, *high, *low], content),
        _ => return false,
    };
    u32::try_from(content.len()) == Ok(u32::from_be_bytes(length))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each has a sequence of four bytes.
    const CERTIFICATE: &str =
        "-----BEGIN CERTIFICATE-----\nMAQB\nAgME\n-----END CERTIFICATE-----\n";
    const KEY: &str = "-----BEGIN PRIVATE KEY-----\nMAQB\nAgME\n-----END PRIVATE KEY-----\n";

    /// A certificate in OpenSSL's format, with another `end`.
    fn trusted(end: &str) -> String {
        let trusted = CERTIFICATE.replace("CERTIFICATE", "TRUSTED CERTIFICATE");
        trusted.replace("AgME", end)
    }

    #[test]
    fn the_system_may_have_further_roots_in_another_format() {
        let file = format!("{CERTIFICATE}{}", trusted("AgMFMAA="));
        assert_eq!(system_certificates(file.as_bytes(), "it").unwrap().len(), 1);
    }

    #[test]
    fn each_certificate_is_read_or_the_file_is_refused() {
        let bundle = |second: &str| format!("{CERTIFICATE}{second}");
        let changed = |from, to| bundle(&CERTIFICATE.replace(from, to));
        for (file, expected) in [
            (changed("\n", "\r\n"), Ok(2)),
            (changed("\n", "\r"), Ok(2)),
            (changed("\n", " \n\n\t"), Ok(2)),
            (changed("-----BEGIN", "\u{feff}-----BEGIN"), Ok(2)),
            (CERTIFICATE.trim_end().repeat(3), Ok(3)),
            (bundle(KEY), Ok(1)),
            (
                bundle(&format!("#{}", CERTIFICATE.replace('\n', "\n#"))),
                Ok(1),
            ),
            (changed("\n", r"\n"), Err(Problem::EscapedLineBreaks)),
            (changed("\n", " "), Err(Problem::LostLineBreaks)),
            (
                changed("-----BEGIN", "\"-----BEGIN"),
                Err(Problem::LostLineBreaks),
            ),
            (changed("-----BEGIN", "----BEGIN"), Err(Problem::Unbalanced)),
            (
                changed("-----BEGIN CERTIFICATE-----", ""),
                Err(Problem::Unbalanced),
            ),
            (
                changed("-----END CERTIFICATE-----", ""),
                Err(Problem::Unbalanced),
            ),
            (
                changed("END CERTIFICATE", "END KEY"),
                Err(Problem::Unbalanced),
            ),
            (changed("AgME", ""), Err(Problem::Damaged)),
            (changed("AgME", "Ag!E"), Err(Problem::Damaged)),
            (
                changed("CERTIFICATE", "X509 CERTIFICATE"),
                Err(Problem::OtherFormat),
            ),
            (bundle(&trusted("AgMEMAA=")), Ok(1)),
            (bundle(&trusted("AgMFMAA=")), Err(Problem::OtherFormat)),
            (KEY.to_owned(), Err(Problem::KeyAsCertificate)),
            ("/tls/ca.crt".to_owned(), Err(Problem::NoCertificate)),
        ] {
            let read = certificates(file.as_bytes(), "it").map_err(|error| error.problem);
            assert_eq!(read.map(|read| read.len()), expected, "{file}");
        }
    }

    #[test]
    fn the_problem_of_a_key_is_named() {
        let traditional = KEY.replace("PRIVATE", "RSA PRIVATE");
        let header = "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nMAQB";
        for (file, expected) in [
            (format!("\u{feff}{KEY}"), None),
            (format!("{CERTIFICATE}{traditional}"), None),
            (KEY.replace('\n', r"\r\n"), Some(Problem::EscapedLineBreaks)),
            (KEY.replace('\n', ""), Some(Problem::LostLineBreaks)),
            (KEY.replace("AgME", ""), Some(Problem::Damaged)),
            (
                KEY.replace("PRIVATE", "ENCRYPTED PRIVATE"),
                Some(Problem::Encrypted),
            ),
            (
                traditional.replace("MAQB", header),
                Some(Problem::Encrypted),
            ),
            (CERTIFICATE.to_owned(), Some(Problem::CertificateAsKey)),
            (KEY.replace("PRIVATE", "PUBLIC"), Some(Problem::NoKey)),
            (String::new(), Some(Problem::NoKey)),
        ] {
            let error = private_key(file.as_bytes(), "it").err();
            assert_eq!(error.map(|error| error.problem), expected, "{file}");
        }
    }
}
