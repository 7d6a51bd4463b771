//! The certificates of `certificates/`, for tests.

use std::path::PathBuf;

use rustls::pki_types::CertificateDer;

pub const CLIENT: &str = "client";

pub fn file(name: &str) -> PathBuf {
    [env!("CARGO_MANIFEST_DIR"), "certificates", name].iter().collect()
}

pub fn certificates(name: &str) -> Vec<CertificateDer<'static>> {
    crate::files::certificates(&std::fs::read(file(&format!("{name}.crt"))).unwrap()).unwrap()
}
