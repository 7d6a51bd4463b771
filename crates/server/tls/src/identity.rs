//! Our side of a handshake: a certificate, its chain and its private key.

use std::path::Path;
use std::sync::Arc;

use rustls::pki_types::alg_id;
use rustls::sign::CertifiedKey;

use crate::certificate::{Certificate, PublicKey};
use crate::trust::Authorities;
use crate::unlock::{self, MOST_ROUNDS};
use crate::{files, provider, signature};

/// The files of a certificate and its key, and the key's pass phrase.
#[derive(Clone, Copy, Debug)]
pub struct Place<'a> {
    pub certificate: &'a Path,
    pub key: &'a Path,
    pub phrase: Option<&'a [u8]>,
}

/// Reads a certificate and its key. If the file has no chain, the intermediates come from `authorities`, as with OpenSSL. The error
/// is a line for the log.
pub fn read(place: Place<'_>, authorities: Option<&Authorities>) -> Result<Arc<CertifiedKey>, String> {
    let of_certificate = |why: &str| format!("Failed to load certificate: {}: {why}", place.certificate.display());
    let of_key = |why: &str| format!("Failed to load private key: {}: {why}", place.key.display());
    let chain = files::read(place.certificate).and_then(|text| files::certificates(&text));
    let mut chain = chain.map_err(|why| of_certificate(&why))?;
    let leaf = Certificate::parse(&chain[0]).map_err(|why| of_certificate(&format!("it is damaged: {why}")))?;
    let text = files::read(place.key).map_err(|why| of_key(&why))?;
    let key = unlock::key(&text, place.phrase, MOST_ROUNDS).map_err(of_key)?;
    let key = provider::signing_key(&key).ok_or_else(|| of_key(&why_unusable(&leaf.key)))?;
    if key.public_key().and_then(|der| PublicKey::parse(&der).ok()).as_ref() != Some(&leaf.key) {
        return Err(of_key(&format!("it does not belong to the certificate {}", place.certificate.display())));
    }
    if let Some(authorities) = authorities.filter(|_| chain.len() == 1) {
        chain.extend(authorities.intermediates_of(&leaf).into_iter().map(|issuer| issuer.der.clone()));
    }
    Ok(Arc::new(CertifiedKey::new(chain, key)))
}

/// Why the private key for this public key could not be loaded.
fn why_unusable(key: &PublicKey) -> String {
    let kind = match signature::rsa_bits(&key.bytes).filter(|_| *alg_id::RSA_ENCRYPTION == key.algorithm[..]) {
        Some(2048 | 3072 | 4096) => "it is damaged, or its form is not supported".to_owned(),
        Some(bits) => format!("RSA keys of {bits} bits are not supported"),
        None if signature::is_supported(key) => "it is damaged, or its form is not supported".to_owned(),
        None => format!("{} keys are not supported", key.describe()),
    };
    format!("{kind}; use RSA of 2048, 3072 or 4096 bits, ECDSA on P-256, P-384 or P-521, or Ed25519")
}
