//! Reads and writes PEM files.

use std::fs::File;
use std::io::{ErrorKind, Read, Write};
use std::path::Path;

use rcgen::{KeyPair, PublicKeyData};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_cert::Certificate;
use x509_cert::der::{DateTime, Decode, Encode};

use crate::Error;

const MAX_BYTES: u64 = 1 << 20;

/// The text of a file, or `None` if it does not exist.
pub fn read(path: &Path) -> Result<Option<String>, Error> {
    let mut text = String::new();
    match File::open(path).and_then(|file| file.take(MAX_BYTES + 1).read_to_string(&mut text)) {
        Ok(length) if length as u64 > MAX_BYTES => Err(Error::unusable(path, "the file is too large")),
        Ok(_) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::file(path)(error)),
    }
}

pub fn read_key(path: &Path) -> Result<Option<KeyPair>, Error> {
    let unusable = |_| Error::unusable(path, "expected an unencrypted PKCS #8 key (BEGIN PRIVATE KEY)");
    read(path)?.map(|text| KeyPair::from_pem(&text).map_err(unusable)).transpose()
}

/// The first certificate in the text of this file.
pub fn parse_certificate(path: &Path, text: &str) -> Result<Certificate, Error> {
    let der = CertificateDer::from_pem_slice(text.as_bytes()).ok();
    let certificate = der.and_then(|der| Certificate::from_der(&der).ok());
    certificate.ok_or_else(|| Error::unusable(path, "expected a certificate (BEGIN CERTIFICATE)"))
}

pub fn expiry(certificate: &Certificate) -> DateTime {
    certificate.tbs_certificate().validity().not_after.to_date_time()
}

pub fn is_key_of(key: &KeyPair, certificate: &Certificate) -> bool {
    let public = certificate.tbs_certificate().subject_public_key_info().to_der();
    public.is_ok_and(|public| public == key.subject_public_key_info())
}

/// Creates a file with mode 0600. Fails if it exists.
pub fn create_key(path: &Path, key: &KeyPair) -> Result<(), Error> {
    let directory = path.parent().unwrap_or(path);
    let create = || {
        let mut file = tempfile::NamedTempFile::new_in(directory)?;
        file.write_all(key.serialize_pem().as_bytes())?;
        file.as_file().sync_all()?;
        file.persist_noclobber(path)?;
        runtime::files::sync_directory(directory)
    };
    create().map_err(Error::file(path))
}

/// Gives a public file this text, unless it has it.
pub fn update(path: &Path, text: &str) -> Result<(), Error> {
    if read(path).is_ok_and(|former| former.as_deref() == Some(text)) {
        return Ok(());
    }
    let replace = || -> std::io::Result<()> {
        let mut file = runtime::files::Replacement::create_for(path, runtime::files::Access::Public)?;
        file.write_all(text.as_bytes())?;
        Ok(file.commit()?)
    };
    replace().map_err(Error::file(path))
}
