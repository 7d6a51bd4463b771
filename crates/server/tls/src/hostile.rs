//! Whatever stands in certificates, keys and lists of ciphers, for the trials of the crate `hostile`.

use crate::certificate::{Certificate, Names, names, validity};
use crate::chain::{self, Purpose};
use crate::choice::{Wishes, choose};
use crate::{files, unlock};

/// Opens the keys among the seeds.
const PHRASE: &[u8] = b"secret";
/// A locked key says itself how long it takes to open; that is not what is tried.
const ROUNDS: u32 = 16;

/// Reads the bytes as a certificate and as a PEM text of several. Names are taken only from what is a certificate, and none is empty.
pub fn certificate(bytes: &[u8]) {
    let all = files::certificates(bytes).unwrap_or_default();
    for der in all.iter().map(|der| &der[..]).chain([bytes]) {
        let found = names(der);
        assert!(validity(der).is_some() || found == Names::default());
        assert!(found.common.iter().chain(&found.uris).all(|name| !name.is_empty()));
    }
    // The first is a leaf, and the others are what the peer sends with it. Without a listed certificate nothing is trusted.
    let parsed: Vec<_> = all.iter().map(|der| &der[..]).chain([bytes]).flat_map(Certificate::parse).collect();
    if let [leaf, others @ ..] = &parsed[..] {
        assert!(chain::verify(leaf, others, &[], Purpose::Client, leaf.not_before).is_err());
        let _ = (chain::verify(leaf, &[], others, Purpose::Server, leaf.not_before), leaf.key.describe());
    }
}

/// Reads the bytes as a locked key and as a PEM text of a key.
pub fn key(bytes: &[u8]) {
    if let Ok(open) = unlock::decrypt_pkcs8(bytes, PHRASE, ROUNDS) {
        assert!(open.len() < bytes.len());
    }
    let _ = (unlock::key(bytes, Some(PHRASE), ROUNDS), unlock::key(bytes, None, ROUNDS));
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
