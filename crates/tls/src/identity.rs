//! Who one is in a handshake: a certificate with those that lead to its authority, and the private key.

use std::path::Path;
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::CertifiedKey;
use rustls::{Error, InconsistentKeys};

use crate::files;
use crate::unlock::{MOST_ROUNDS, unlock};

const LOCKED: &str = "ENCRYPTED PRIVATE KEY";
/// How OpenSSL has locked keys before version 1.1.
const LOCKED_OF_OLD: &[u8] = b"Proc-Type: 4,ENCRYPTED";

/// Where certificate and key are, and the phrase that opens the key.
#[derive(Clone, Copy, Debug)]
pub struct Place<'a> {
    pub certificate: &'a Path,
    pub key: &'a Path,
    pub phrase: Option<&'a [u8]>,
}

/// Reads a certificate and its key. The complaint is a line for the log.
pub fn read(place: Place<'_>, provider: &CryptoProvider) -> Result<Arc<CertifiedKey>, String> {
    let of_certificate = |why: &str| format!("Failed to load certificate: {}: {why}", place.certificate.display());
    let of_key = |why: &str| format!("Failed to load private key: {}: {why}", place.key.display());
    let chain =
        files::read(place.certificate).and_then(|text| certificates(&text)).map_err(|why| of_certificate(&why))?;
    let text = files::read(place.key).map_err(|why| of_key(&why))?;
    let key = key(&text, place.phrase, MOST_ROUNDS).map_err(|why| of_key(&why))?;
    let key = provider.key_provider.load_private_key(key).map_err(|_| of_key("no key of a kind that can be used"))?;
    let identity = CertifiedKey::new(chain, key);
    match identity.keys_match() {
        Err(Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {
            Err(of_key(&format!("it does not belong to the certificate {}", place.certificate.display())))
        }
        // Others may read a certificate that the library does not.
        _ => Ok(Arc::new(identity)),
    }
}

/// All certificates of a PEM text; there is at least one.
pub fn certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text).collect();
    match all {
        Ok(all) if all.is_empty() => Err("there is no certificate in it (PEM)".to_owned()),
        Ok(all) => Ok(all),
        Err(_) => Err("it is damaged".to_owned()),
    }
}

/// The private key of a PEM text. One that is locked may ask for so many rounds of arithmetic.
pub fn key(text: &[u8], phrase: Option<&[u8]>, most_rounds: u32) -> Result<PrivateKeyDer<'static>, String> {
    if text.windows(LOCKED_OF_OLD.len()).any(|part| part == LOCKED_OF_OLD) {
        return Err(
            "it is locked in the old way of OpenSSL; `openssl pkcs8 -topk8` writes one that can be read".to_owned()
        );
    }
    let shown = String::from_utf8_lossy(text);
    if shown.contains(LOCKED) {
        let phrase = phrase.ok_or("it is locked, and there is no pass phrase")?;
        let locked = PrivatePkcs8KeyDer::from_pem_slice(shown.replace(LOCKED, "PRIVATE KEY").as_bytes());
        let locked = locked.map_err(|_| "it is damaged")?;
        return Ok(PrivatePkcs8KeyDer::from(unlock(locked.secret_pkcs8_der(), phrase, most_rounds)?).into());
    }
    PrivateKeyDer::from_pem_slice(text).map_err(|_| "there is no private key in it (PEM)".to_owned())
}
