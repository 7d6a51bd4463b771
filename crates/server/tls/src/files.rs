//! Certificates and keys are read here, so that each complaint has the same words.

use std::io::Read;
use std::path::Path;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

/// A bundle of all authorities of the world has a sixtieth of this.
const LIMIT: u64 = 16 << 20;

/// The whole of a file, or why not.
pub fn read(path: &Path) -> Result<Vec<u8>, String> {
    let shown = |error: std::io::Error| {
        let text = error.to_string();
        text.split(" (os error").next().unwrap_or_default().to_owned()
    };
    let file = std::fs::File::open(path).map_err(shown)?;
    let mut text = Vec::new();
    file.take(LIMIT + 1).read_to_end(&mut text).map_err(shown)?;
    if text.len() as u64 > LIMIT {
        return Err("it is too large".to_owned());
    }
    // Editors on Windows add a byte order mark, which OpenSSL skips.
    Ok(text.strip_prefix("\u{feff}".as_bytes()).map(<[u8]>::to_vec).unwrap_or(text))
}

const TRUSTED: &[u8] = b"-----BEGIN TRUSTED CERTIFICATE-----";

/// All certificates of a PEM text; there is at least one.
pub fn certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    // The parser would fail at the headers of an encrypted key in the same file, so it is started at each certificate.
    let starts_line = |at: &usize| *at == 0 || matches!(text[at - 1], b'\n' | b'\r');
    let starts =
        (0..text.len()).filter(starts_line).filter(|at| text[*at..].starts_with(b"-----BEGIN CERTIFICATE-----"));
    let all: Result<Vec<_>, _> = starts.map(|at| CertificateDer::from_pem_slice(&text[at..])).collect();
    let has_trust = || text.windows(TRUSTED.len()).any(|label| label == TRUSTED);
    match all {
        // Such a block can also mark its certificate as distrusted, so it must not be read as a plain one.
        Ok(all) if all.is_empty() && has_trust() => {
            Err("it has only TRUSTED CERTIFICATE blocks. Convert each with openssl x509 -in FILE".to_owned())
        }
        Ok(all) if all.is_empty() => Err("there is no certificate in it (PEM)".to_owned()),
        Ok(all) => Ok(all),
        Err(_) => Err("it is damaged".to_owned()),
    }
}
