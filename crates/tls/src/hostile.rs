//! Whatever stands in certificates, keys and lists of ciphers, for the trials of the crate `hostile`.

use crate::certificate::{Names, names, validity};
use crate::choice::{Wishes, choose};
use crate::identity;
use crate::unlock::unlock;

/// Opens the keys among the seeds.
const PHRASE: &[u8] = b"secret";
/// A locked key says itself how long it takes to open; that is not what is tried.
const ROUNDS: u32 = 16;

/// Reads the bytes as a certificate and as a PEM text of several. Names are taken only from what is a certificate, and none is empty.
pub fn certificate(bytes: &[u8]) {
    let all = identity::certificates(bytes).unwrap_or_default();
    for der in all.iter().map(|der| &der[..]).chain([bytes]) {
        let found = names(der);
        assert!(validity(der).is_some() || found == Names::default());
        assert!(found.common.iter().chain(&found.uris).all(|name| !name.is_empty()));
    }
}

/// Reads the bytes as a locked key and as a PEM text of a key.
pub fn key(bytes: &[u8]) {
    if let Ok(open) = unlock(bytes, PHRASE, ROUNDS) {
        assert!(open.len() < bytes.len());
    }
    let _ = (identity::key(bytes, Some(PHRASE), ROUNDS), identity::key(bytes, None, ROUNDS));
}

/// Reads three lines as `tls-ciphers`, `tls-ciphersuites` and `tls-protocols`. What is accepted leaves something to speak.
pub fn ciphers(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let mut lines = text.lines();
    let wishes = Wishes { ciphers: lines.next(), ciphersuites: lines.next(), protocols: lines.next() };
    if let Ok(choice) = choose(&wishes) {
        assert!(!choice.versions.is_empty() && !choice.provider.cipher_suites.is_empty());
    }
}
