//! The CA, and what it signs.
//!
//! New keys are on the curve P-256. The extensions are those that `openssl verify -x509_strict` and Python 3.13 demand:
//! key usages, and the identifiers of both keys. A host's certificate expires with the CA.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, DnValue, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyIdMethod, KeyPair, KeyUsagePurpose,
};
use x509_cert::Certificate;
use x509_cert::der::{DateTime, Tag, Tagged};
use x509_cert::ext::pkix;

use crate::name::Name;
use crate::{CA_CERTIFICATE, CA_KEY, Error, files};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const VALID_DAYS: u32 = 3650;
/// RFC 5280's limit. Clients match only the alternative names.
const MAX_COMMON_NAME: usize = 64;
const RESTORE: &str = "restore it, or create a new CA in an empty directory";

pub struct Authority {
    /// The text of `ca.crt`.
    pub pem: String,
    pub expiry: DateTime,
    pub is_new: bool,
    is_key_new: bool,
    key: KeyPair,
    /// The name and the key identifier by which certificates refer to it.
    identity: CertificateParams,
}

impl Authority {
    /// Reads the CA of a directory. If there is none and `may_create` is set, generates one without saving it.
    pub fn open(directory: &Path, may_create: bool, now: SystemTime) -> Result<Authority, Error> {
        let (path, key_path) = (directory.join(CA_CERTIFICATE), directory.join(CA_KEY));
        let (pem, key) = (files::read(&path)?, files::read_key(&key_path)?);
        let (is_new, is_key_new) = (pem.is_none(), key.is_none());
        let (pem, key) = match (pem, key) {
            (Some(pem), Some(key)) => (pem, key),
            (Some(_), None) => return Err(Error::Missing { path: key_path, remedy: RESTORE }),
            (None, _) if !may_create => return Err(Error::Missing { path, remedy: RESTORE }),
            (None, key) => {
                let key = key.map_or_else(KeyPair::generate, Ok)?;
                (self_signed(&key, now)?, key)
            }
        };
        let certificate = files::parse_certificate(&path, &pem)?;
        if !files::is_key_of(&key, &certificate) {
            return Err(Error::Mismatch { key: key_path, certificate: path, remedy: RESTORE });
        }
        let expiry = certificate.tbs_certificate().validity().not_after.to_date_time();
        if SystemTime::UNIX_EPOCH + expiry.unix_duration() <= now {
            return Err(Error::Expired { path, at: expiry });
        }
        let identity = identity(&certificate).map_err(|reason| Error::unusable(&path, reason))?;
        Ok(Authority { pem, expiry, is_new, is_key_new, key, identity })
    }

    /// Writes the files that `open` did not find.
    pub fn save(&self, directory: &Path) -> Result<(), Error> {
        if self.is_key_new {
            files::create_key(&directory.join(CA_KEY), &self.key)?;
        }
        files::update(&directory.join(CA_CERTIFICATE), &self.pem)
    }

    /// A host's certificate, as PEM.
    pub fn issue(&self, host: &Name, key: &KeyPair, names: &BTreeSet<Name>, now: SystemTime) -> Result<String, Error> {
        let common_name: String = host.as_str().chars().take(MAX_COMMON_NAME).collect();
        let mut parameters = parameters(&common_name, now, SystemTime::UNIX_EPOCH + self.expiry.unix_duration())?;
        parameters.subject_alt_names = names.iter().map(Name::encode).collect::<Result<_, _>>()?;
        parameters.is_ca = IsCa::ExplicitNoCa;
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        parameters.use_authority_key_identifier_extension = true;
        Ok(parameters.signed_by(key, &Issuer::from_params(&self.identity, &self.key))?.pem())
    }

    /// Whether a certificate has the issuer, the expiry and the names that `issue` would give it.
    pub fn is_current(&self, certificate: &Certificate, names: &BTreeSet<Name>) -> bool {
        let body = certificate.tbs_certificate();
        let (Ok(Some((_, pkix::SubjectAltName(listed)))), Ok(Some((_, issuer)))) =
            (body.get_extension::<pkix::SubjectAltName>(), body.get_extension::<pkix::AuthorityKeyIdentifier>())
        else {
            return false;
        };
        issuer.key_identifier.is_some_and(|id| id.as_bytes() == self.identity.key_identifier(&self.key))
            && body.validity().not_after.to_date_time() == self.expiry
            && listed.len() == names.len()
            && names.iter().zip(&listed).all(|(name, listed)| name.is(listed))
    }
}

fn self_signed(key: &KeyPair, now: SystemTime) -> Result<String, Error> {
    // Clients that trust the CAs of several deployments look them up by name.
    let common_name = format!("Rubellite CA {:08x}", getrandom::u32().map_err(Error::Random)?);
    let mut parameters = parameters(&common_name, now, now + DAY * VALID_DAYS)?;
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(parameters.self_signed(key)?.pem())
}

fn parameters(common_name: &str, now: SystemTime, expiry: SystemTime) -> Result<CertificateParams, Error> {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    // The default derives from the key, and a reissued certificate must not repeat it.
    let mut serial = [0; 16];
    getrandom::fill(&mut serial).map_err(Error::Random)?;
    parameters.serial_number = Some(serial.to_vec().into());
    // A day early, for hosts whose clocks are behind.
    parameters.not_before = (now - DAY).into();
    parameters.not_after = expiry.into();
    Ok(parameters)
}

/// Rebuilds a CA's name and key identifier. rcgen could do it too, but only with a second X.509 parser.
fn identity(certificate: &Certificate) -> Result<CertificateParams, &'static str> {
    let body = certificate.tbs_certificate();
    if !matches!(body.get_extension::<pkix::BasicConstraints>(), Ok(Some((_, constraints))) if constraints.ca) {
        return Err("the certificate is not a CA");
    }
    let mut identity = CertificateParams::default();
    identity.distinguished_name = distinguished_name(body.subject()).ok_or("the CA's name is not supported")?;
    if let Ok(Some((_, id))) = body.get_extension::<pkix::SubjectKeyIdentifier>() {
        identity.key_identifier_method = KeyIdMethod::PreSpecified(id.0.as_bytes().to_vec());
    }
    Ok(identity)
}

/// `None` unless rcgen would encode the name byte for byte.
fn distinguished_name(name: &x509_cert::name::Name) -> Option<DistinguishedName> {
    let mut rebuilt = DistinguishedName::new();
    for attribute in name.iter() {
        let text = std::str::from_utf8(attribute.value.value()).ok()?;
        let value = match attribute.value.tag() {
            Tag::Utf8String => DnValue::Utf8String(text.to_owned()),
            Tag::PrintableString => DnValue::PrintableString(text.try_into().ok()?),
            Tag::Ia5String => DnValue::Ia5String(text.try_into().ok()?),
            _ => return None,
        };
        rebuilt.push(DnType::from_oid(&attribute.oid.arcs().map(u64::from).collect::<Vec<_>>()), value);
    }
    // rcgen has one attribute for each part of a name, and one of each type.
    (rebuilt.iter().count() == name.len() && name.iter().count() == name.len()).then_some(rebuilt)
}
