//! X.509 certificates of versions 1 to 3, parsed. [`crate::chain`] decides whether one is trusted.
//!
//! `der` decodes the structure and `x509-cert` the names and extensions. The outer structures are declared here because
//! `x509_cert::Certificate` does not keep the signed bytes and rejects a certificate whose private extension has a UUID for its
//! identifier, which OpenSSL ignores.

use std::net::IpAddr;

use der::asn1::{AnyRef, BitStringRef, ObjectIdentifier};
use der::oid::db::{rfc4519, rfc5280};
use der::{Decode, Encode, Sequence, Tag, Tagged};
use rustls::pki_types::CertificateDer;
use x509_cert::Version;
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{AuthorityKeyIdentifier, KeyUsage, NameConstraints, SubjectKeyIdentifier};
use x509_cert::name::Name;

use crate::asn1::{Boolean, unix_seconds};
use crate::name::CanonicalName;

const OCSP_NO_CHECK: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.48.1.5");
const NETSCAPE_TYPE: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.113730.1.1");

/// Extensions that may be critical although nothing evaluates them. OpenSSL does not either, unless it is asked to check policies
/// or revocation, which Redis and Valkey never do.
const IGNORED: [ObjectIdentifier; 6] = [
    OCSP_NO_CHECK,
    rfc5280::ID_CE_CERTIFICATE_POLICIES,
    rfc5280::ID_CE_CRL_DISTRIBUTION_POINTS,
    rfc5280::ID_CE_INHIBIT_ANY_POLICY,
    rfc5280::ID_CE_POLICY_CONSTRAINTS,
    rfc5280::ID_CE_POLICY_MAPPINGS,
];

/// What INFO tells of a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Validity {
    /// Its serial number, in hexadecimal digits.
    pub serial: String,
    /// From when and until when it is valid, in seconds since 1970.
    pub since: i64,
    pub until: i64,
}

impl Validity {
    /// In seconds.
    pub fn lifetime(&self) -> i64 {
        self.until - self.since
    }
}

/// Whom a certificate names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    /// The common name of its subject, byte for byte.
    pub common: Option<Vec<u8>>,
    /// The URIs among its alternative names.
    pub uris: Vec<Vec<u8>>,
    /// The DNS names and IP addresses among them.
    pub hosts: Vec<String>,
}

/// A public key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKey {
    /// The content of its `AlgorithmIdentifier`.
    pub algorithm: Vec<u8>,
    pub bytes: Vec<u8>,
}

/// What the issuer has signed, and the signature.
#[derive(Debug)]
pub struct Signature {
    /// The content of its `AlgorithmIdentifier`.
    pub algorithm: Vec<u8>,
    pub message: Vec<u8>,
    pub bytes: Vec<u8>,
}

/// A parsed certificate.
#[derive(Debug)]
pub struct Certificate {
    pub der: CertificateDer<'static>,
    pub is_version_1: bool,
    serial: Vec<u8>,
    pub subject: Name,
    pub canonical_subject: CanonicalName,
    canonical_issuer: CanonicalName,
    /// In seconds since 1970, and 0 for an earlier time. Both are inclusive.
    pub not_before: u64,
    pub not_after: u64,
    pub key: PublicKey,
    pub signature: Signature,
    pub extensions: Extensions,
}

/// The extensions that take part in verification.
#[derive(Debug, Default)]
pub struct Extensions {
    pub basic_constraints: Option<BasicConstraints>,
    pub key_usage: Option<KeyUsage>,
    /// The encoded identifiers of the purposes.
    pub extended_key_usage: Option<Vec<Vec<u8>>>,
    /// The first byte of Netscape's certificate type, which easy-rsa 2 writes.
    pub netscape_type: Option<u8>,
    pub name_constraints: Option<NameConstraints>,
    /// `None` for a name that cannot be decoded, such as a host name outside ASCII. Only name constraints object to it.
    pub alternative_names: Vec<Option<GeneralName>>,
    key_id: Option<Vec<u8>>,
    issuer_key_id: Option<Vec<u8>>,
    pub has_unknown_critical: bool,
    /// Whether one of the above is repeated or cannot be decoded.
    pub is_malformed: bool,
}

/// Unlike the type of `x509-cert`, this has room for the path length 2^31 - 1, which Java tools write for "unlimited".
#[derive(Debug, Sequence)]
pub struct BasicConstraints {
    #[asn1(default = "Default::default")]
    pub ca: Boolean,
    pub path_length: Option<u32>,
}

#[derive(Sequence)]
struct SignedDer<'a> {
    body: AnyRef<'a>,
    algorithm: AnyRef<'a>,
    signature: BitStringRef<'a>,
}

#[derive(Sequence)]
struct BodyDer<'a> {
    #[asn1(context_specific = "0", default = "Default::default")]
    version: Version,
    serial: AnyRef<'a>,
    algorithm: AnyRef<'a>,
    issuer: Name,
    validity: ValidityDer<'a>,
    subject: Name,
    key: PublicKeyDer<'a>,
    #[asn1(context_specific = "1", tag_mode = "IMPLICIT", optional = "true")]
    issuer_id: Option<BitStringRef<'a>>,
    #[asn1(context_specific = "2", tag_mode = "IMPLICIT", optional = "true")]
    subject_id: Option<BitStringRef<'a>>,
    #[asn1(context_specific = "3", tag_mode = "EXPLICIT", optional = "true")]
    extensions: Option<Vec<ExtensionDer<'a>>>,
}

#[derive(Sequence)]
struct ValidityDer<'a> {
    not_before: AnyRef<'a>,
    not_after: AnyRef<'a>,
}

#[derive(Sequence)]
struct PublicKeyDer<'a> {
    algorithm: AnyRef<'a>,
    bytes: BitStringRef<'a>,
}

#[derive(Sequence)]
struct ExtensionDer<'a> {
    id: AnyRef<'a>,
    #[asn1(default = "Default::default")]
    is_critical: Boolean,
    value: AnyRef<'a>,
}

impl PublicKey {
    /// Parses a `SubjectPublicKeyInfo`.
    pub fn parse(der: &[u8]) -> der::Result<Self> {
        PublicKeyDer::from_der(der).map(Self::from)
    }

    /// The key's type, for error messages.
    pub fn describe(&self) -> String {
        let Ok((id, parameters)) = <ObjectIdentifier>::from_der_partial(&self.algorithm) else {
            return "unknown".into();
        };
        // An EC key is known by its curve.
        let id = ObjectIdentifier::from_der(parameters).unwrap_or(id).to_string();
        let name = match id.as_str() {
            "1.2.840.113549.1.1.1" => "RSA",
            "1.2.840.113549.1.1.10" => "RSA-PSS",
            "1.2.840.10040.4.1" => "DSA",
            "1.2.840.10045.2.1" => "explicit-curve EC",
            "1.3.101.113" => "Ed448",
            "1.3.132.0.10" => "secp256k1",
            other => other,
        };
        name.to_owned()
    }
}

impl From<PublicKeyDer<'_>> for PublicKey {
    fn from(key: PublicKeyDer<'_>) -> Self {
        PublicKey { algorithm: key.algorithm.value().to_vec(), bytes: key.bytes.raw_bytes().to_vec() }
    }
}

impl Certificate {
    pub fn parse(der: &[u8]) -> der::Result<Self> {
        let signed = SignedDer::from_der(der)?;
        let message = signed.body.to_der()?;
        let body = BodyDer::from_der(&message)?;
        let signature = signed.signature.as_bytes().filter(|_| body.algorithm == signed.algorithm);
        let bytes = signature.ok_or_else(|| Tag::BitString.value_error())?.to_vec();
        Ok(Certificate {
            der: der.to_vec().into(),
            is_version_1: body.version == Version::V1,
            serial: body.serial.value().to_vec(),
            canonical_subject: CanonicalName::of(&body.subject),
            canonical_issuer: CanonicalName::of(&body.issuer),
            subject: body.subject,
            not_before: unix_seconds(body.validity.not_before)?,
            not_after: unix_seconds(body.validity.not_after)?,
            key: body.key.into(),
            extensions: Extensions::parse(&body.extensions.unwrap_or_default()),
            signature: Signature { algorithm: signed.algorithm.value().to_vec(), bytes, message },
        })
    }

    /// Whether this certificate names `issuer` as its issuer. The signature is not verified.
    pub fn names_as_issuer(&self, issuer: &Certificate) -> bool {
        let ids = self.extensions.issuer_key_id.as_ref().zip(issuer.extensions.key_id.as_ref());
        self.canonical_issuer == issuer.canonical_subject && ids.is_none_or(|(wanted, found)| wanted == found)
    }

    /// Whether issuer and subject have the same name. A CA that changes its key issues such certificates, too.
    pub fn is_self_issued(&self) -> bool {
        self.canonical_issuer == self.canonical_subject
    }

    /// Whether it names itself as its issuer.
    pub fn is_root(&self) -> bool {
        self.names_as_issuer(self)
    }

    /// The values of one attribute of the subject.
    pub fn subject_values(&self, id: ObjectIdentifier) -> impl Iterator<Item = &der::Any> {
        self.subject.iter().filter(move |attribute| attribute.oid == id).map(|attribute| &attribute.value)
    }

    pub fn validity(&self) -> Validity {
        let digits = match &self.serial[..] {
            [0, rest @ ..] if !rest.is_empty() => rest,
            all => all,
        };
        let serial = base16ct::upper::encode_string(digits);
        Validity { serial, since: self.not_before as i64, until: self.not_after as i64 }
    }

    pub fn names(&self) -> Names {
        let common = self.subject_values(rfc4519::CN).map(der::Any::value).find(|name| !name.is_empty());
        let uris = self.extensions.alternative_names.iter().filter_map(|name| match name {
            Some(GeneralName::UniformResourceIdentifier(uri)) if !uri.is_empty() => Some(uri.as_bytes().to_vec()),
            _ => None,
        });
        let hosts = self.extensions.alternative_names.iter().flatten().filter_map(|name| match name {
            GeneralName::DnsName(name) => {
                Some(name.as_str().to_ascii_lowercase()).filter(|it| it.parse::<IpAddr>().is_err())
            }
            GeneralName::IpAddress(bytes) => {
                let (v4, v6) = (<[u8; 4]>::try_from(bytes.as_bytes()), <[u8; 16]>::try_from(bytes.as_bytes()));
                v4.map(IpAddr::from).or(v6.map(IpAddr::from)).ok().map(|address| address.to_string())
            }
            _ => None,
        });
        Names { common: common.map(<[u8]>::to_vec), uris: uris.collect(), hosts: hosts.collect() }
    }
}

impl Extensions {
    fn parse(all: &[ExtensionDer<'_>]) -> Self {
        let mut extensions = Extensions::default();
        let mut seen = Vec::new();
        for extension in all {
            let id = extension.id.decode_as::<ObjectIdentifier>().ok();
            match id.map_or(Ok(false), |id| extensions.add(id, extension.value.value())) {
                Ok(false) => extensions.has_unknown_critical |= extension.is_critical.0,
                Ok(true) if !seen.contains(&id) => seen.push(id),
                _ => extensions.is_malformed = true,
            }
        }
        extensions
    }

    /// Returns whether the extension is a known one.
    fn add(&mut self, id: ObjectIdentifier, value: &[u8]) -> der::Result<bool> {
        let elements = || Vec::<AnyRef<'_>>::from_der(value);
        match id {
            rfc5280::ID_CE_BASIC_CONSTRAINTS => self.basic_constraints = Some(Decode::from_der(value)?),
            rfc5280::ID_CE_KEY_USAGE => self.key_usage = Some(Decode::from_der(value)?),
            rfc5280::ID_CE_NAME_CONSTRAINTS => self.name_constraints = Some(Decode::from_der(value)?),
            rfc5280::ID_CE_EXT_KEY_USAGE => {
                let ids = elements()?.into_iter().filter(|id| id.tag() == Tag::ObjectIdentifier);
                self.extended_key_usage = Some(ids.map(|id| id.value().to_vec()).collect());
            }
            rfc5280::ID_CE_SUBJECT_ALT_NAME => {
                let name = |name: &AnyRef<'_>| GeneralName::from_der(&name.to_der().ok()?).ok();
                self.alternative_names = elements()?.iter().map(name).collect();
            }
            NETSCAPE_TYPE => {
                self.netscape_type = Some(BitStringRef::from_der(value)?.raw_bytes().first().copied().unwrap_or(0));
            }
            // The two key identifiers only narrow the search for an issuer.
            rfc5280::ID_CE_SUBJECT_KEY_IDENTIFIER => {
                self.key_id = SubjectKeyIdentifier::from_der(value).ok().map(|id| id.0.as_bytes().to_vec());
                return Ok(false);
            }
            rfc5280::ID_CE_AUTHORITY_KEY_IDENTIFIER => {
                let id = AuthorityKeyIdentifier::from_der(value).ok().and_then(|id| id.key_identifier);
                self.issuer_key_id = id.map(|id| id.as_bytes().to_vec());
                return Ok(false);
            }
            other => return Ok(IGNORED.contains(&other)),
        }
        Ok(true)
    }
}

/// The serial number and expiry of a certificate. `None`: the bytes are not a certificate.
pub fn validity(der: &[u8]) -> Option<Validity> {
    Certificate::parse(der).ok().map(|certificate| certificate.validity())
}

/// The names in a certificate.
pub fn names(der: &[u8]) -> Names {
    Certificate::parse(der).map_or_default(|certificate| certificate.names())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{CLIENT, certificates};

    #[test]
    fn a_certificate_tells_whom_it_names() {
        let der = &certificates(CLIENT)[0];
        let names = names(der);
        assert_eq!(names.common.as_deref(), Some(&b"Client-only"[..]));
        assert_eq!(names.uris, [b"urn:valkey:user:first".to_vec(), b"urn:valkey:user:second".to_vec()]);
        let validity = validity(der).unwrap();
        assert!(validity.until > 4_000_000_000, "{validity:?}");
        assert!(!validity.serial.is_empty());
    }

    #[test]
    fn a_name_does_not_end_at_a_zero_byte() {
        let mut der = certificates(CLIENT)[0].to_vec();
        let at = der.windows(11).position(|name| name == b"Client-only").unwrap();
        der[at + 6] = 0;
        assert_eq!(names(&der).common.as_deref(), Some(&b"Client\0only"[..]));
    }

    #[test]
    fn any_cut_is_survived() {
        let der = &certificates(CLIENT)[0];
        for len in 0..der.len() {
            assert_eq!(validity(&der[..len]), None);
            assert_eq!(names(&der[..len]), Names::default());
        }
        for at in 0..der.len().min(400) {
            let mut changed = der.to_vec();
            changed[at] ^= 0xff;
            let _ = (validity(&changed), names(&changed));
        }
    }
}
