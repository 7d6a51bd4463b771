//! The CA, and what it signs.
//!
//! New keys are on the curve P-256. The extensions are those that `openssl verify -x509_strict` and Python 3.13 demand:
//! key usages, and the identifiers of both keys. A host's certificate expires with the CA at the latest.
//!
//! A renewed CA keeps its key and its name, so its old and its new certificate verify the same hosts.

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
pub const VALID_DAYS: u32 = 3650;
const CA_NAME: &str = "Rubellite CA";
/// RFC 5280's limit. Clients match only the alternative names.
const MAX_COMMON_NAME: usize = 64;
const RESTORE: &str = "restore it, or create a new CA in an empty directory";
const UNSUPPORTED_NAME: &str = "the CA's name is not supported, because it repeats an attribute such as DC or has an \
                                unusual encoding; have it sign an intermediate CA with only a CN, and use that";
const FOREIGN: &str = "this command has not created that CA; replace the file with a renewed one from its issuer";

/// For how long certificates are issued, and which are replaced before they are due.
#[derive(Clone, Copy, Default)]
pub struct Terms {
    /// `None`: until the CA expires.
    pub days: Option<u32>,
    pub renews_hosts: bool,
    pub renews_ca: bool,
}

pub struct Authority {
    /// The text of `ca.crt`.
    pub pem: String,
    pub expiry: DateTime,
    pub is_new: bool,
    terms: Terms,
    is_key_new: bool,
    key: KeyPair,
    /// The name and the key identifier by which certificates refer to it.
    identity: CertificateParams,
}

impl Authority {
    /// Reads the CA of a directory. If there is none and `may_create` is set, generates one without saving it.
    pub fn open(directory: &Path, may_create: bool, terms: Terms, now: SystemTime) -> Result<Authority, Error> {
        let (path, key_path) = (directory.join(CA_CERTIFICATE), directory.join(CA_KEY));
        let (pem, key) = (files::read(&path)?, files::read_key(&key_path)?);
        let (is_new, is_key_new) = (pem.is_none(), key.is_none());
        let (mut pem, key) = match (pem, key) {
            (Some(pem), Some(key)) => (pem, key),
            (Some(_), None) => return Err(Error::Missing { path: key_path, remedy: RESTORE }),
            (None, _) if !may_create => return Err(Error::Missing { path, remedy: RESTORE }),
            (None, key) => {
                let key = key.map_or_else(KeyPair::generate, Ok)?;
                // Clients that trust the CAs of several deployments look them up by name.
                let name = format!("{CA_NAME} {:08x}", getrandom::u32().map_err(Error::Random)?);
                (self_signed(&name, &key, now)?, key)
            }
        };
        let mut certificate = files::parse_certificate(&path, &pem)?;
        if !files::is_key_of(&key, &certificate) {
            return Err(Error::Mismatch { key: key_path, certificate: path, remedy: RESTORE });
        }
        if terms.renews_ca {
            let subject = certificate.tbs_certificate().subject().to_string();
            let is_own =
                |name: &&str| name.strip_prefix(CA_NAME).is_some_and(|id| u32::from_str_radix(id.trim(), 16).is_ok());
            let name = subject.strip_prefix("CN=").filter(is_own).ok_or_else(|| Error::unusable(&path, FOREIGN))?;
            // The file may list further CAs.
            let others = pem.split_once("-----END CERTIFICATE-----").map_or("", |(_, rest)| rest.trim_start());
            pem = self_signed(name, &key, now)? + others;
            certificate = files::parse_certificate(&path, &pem)?;
        }
        let expiry = files::expiry(&certificate);
        if time(expiry) <= now {
            return Err(Error::Expired { path, at: expiry });
        }
        let identity = identity(&certificate).map_err(|reason| Error::unusable(&path, reason))?;
        Ok(Authority { pem, expiry, is_new, terms, is_key_new, key, identity })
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
        let (start, end) = self.validity(now);
        let mut parameters = parameters(&common_name, start, end)?;
        parameters.subject_alt_names = names.iter().map(Name::encode).collect::<Result<_, _>>()?;
        parameters.is_ca = IsCa::ExplicitNoCa;
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        parameters.use_authority_key_identifier_extension = true;
        let pem = parameters.signed_by(key, &Issuer::from_params(&self.identity, &self.key))?.pem();
        self.verify(&pem, now).map_err(|reason| Error::Refused { host: host.to_string(), reason })?;
        Ok(pem)
    }

    pub fn verify(&self, pem: &str, now: SystemTime) -> Result<(), String> {
        tls::verify_issued(pem, &self.pem, now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs())
    }

    /// It starts early, for hosts whose clocks are behind. Verifiers that limit the days count that, and the last second.
    fn validity(&self, now: SystemTime) -> (SystemTime, SystemTime) {
        let Some(days) = self.terms.days else { return (now - DAY, time(self.expiry)) };
        let start = now - DAY / 24;
        (start, time(self.expiry).min(start + DAY * days - Duration::from_secs(1)))
    }

    /// Whether it is time to renew the CA.
    pub fn expires_soon(&self, now: SystemTime) -> bool {
        time(self.expiry) < now + DAY * 90
    }

    /// Whether a certificate has the issuer and the names that `issue` would give it, and is not due: it expires with
    /// the CA, or has a third of its days left.
    pub fn is_current(&self, certificate: &Certificate, names: &BTreeSet<Name>, now: SystemTime) -> bool {
        let latest = self.validity(now).1;
        let earliest = self.terms.days.map_or(latest, |days| latest.min(now + DAY * days / 3));
        let body = certificate.tbs_certificate();
        let (Ok(Some((_, pkix::SubjectAltName(listed)))), Ok(Some((_, issuer)))) =
            (body.get_extension::<pkix::SubjectAltName>(), body.get_extension::<pkix::AuthorityKeyIdentifier>())
        else {
            return false;
        };
        issuer.key_identifier.is_some_and(|id| id.as_bytes() == self.identity.key_identifier(&self.key))
            && !self.terms.renews_hosts
            && (earliest..=latest).contains(&time(files::expiry(certificate)))
            && listed.len() == names.len()
            && names.iter().zip(&listed).all(|(name, listed)| name.is(listed))
    }
}

fn time(date: DateTime) -> SystemTime {
    SystemTime::UNIX_EPOCH + date.unix_duration()
}

fn self_signed(common_name: &str, key: &KeyPair, now: SystemTime) -> Result<String, Error> {
    let mut parameters = parameters(common_name, now - DAY, now + DAY * VALID_DAYS)?;
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(parameters.self_signed(key)?.pem())
}

fn parameters(common_name: &str, start: SystemTime, expiry: SystemTime) -> Result<CertificateParams, Error> {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    // The default derives from the key, and a reissued certificate must not repeat it.
    let mut serial = [0; 16];
    getrandom::fill(&mut serial).map_err(Error::Random)?;
    parameters.serial_number = Some(serial.to_vec().into());
    parameters.not_before = start.into();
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
    identity.distinguished_name = distinguished_name(body.subject()).ok_or(UNSUPPORTED_NAME)?;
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
