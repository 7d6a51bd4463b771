//! The certificates of the CA file and directory, and the verifiers that `rustls` asks about a peer. [`crate::chain`] has the rules.
//!
//! As in Redis and Valkey, a private CA vouches for every certificate that it has signed, whatever its name. The system's CAs sign
//! certificates for anyone, so a tool that relies on them also checks the server's name.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use der::Encode;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoClientAuth, ParsedCertificate};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use crate::certificate::{Certificate, Validity};
use crate::chain::{self, MAX_DEPTH, Purpose};
use crate::{files, signature};

/// Where systems keep the authorities that they trust.
const SYSTEM: [&str; 5] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
    "/usr/local/etc/openssl/cert.pem",
];

/// Whether this is the system's file of CAs, or its directory of them, under any name.
pub(crate) fn is_of_system(path: &Path) -> bool {
    let mut known = SYSTEM.into_iter().chain(["/etc/ssl/certs", "/etc/pki/tls/certs"]);
    path.canonicalize().is_ok_and(|path| known.any(|known| Path::new(known).canonicalize().is_ok_and(|it| it == path)))
}

/// The listed certificates.
#[derive(Debug, Default)]
pub struct Authorities {
    certificates: Vec<Certificate>,
    /// A line for the log about each certificate that was skipped.
    pub warnings: Vec<String>,
}

impl Authorities {
    /// Reads a file and a directory. Certificates that cannot be used are skipped, since a system's bundle may have some; a file or
    /// directory with no usable one is an error.
    pub fn read(file: Option<&Path>, directory: Option<&Path>) -> Result<Self, String> {
        let failed = |path: &Path, why: &str| {
            format!("Failed to configure CA certificate(s) file/directory: {}: {why}", path.display())
        };
        let mut authorities = Authorities::default();
        if let Some(path) = file {
            let found = files::read(path).and_then(|text| files::certificates(&text));
            found.and_then(|found| authorities.add(path, &found)).map_err(|why| failed(path, &why))?;
        }
        if let Some(path) = directory {
            let entries = std::fs::read_dir(path).map_err(|_| failed(path, "it cannot be read"))?;
            let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).filter(|p| p.is_file()).collect();
            paths.sort();
            // The directory may have other files, too.
            let found = paths.iter().filter_map(|path| files::certificates(&files::read(path).ok()?).ok());
            authorities.add(path, &found.flatten().collect::<Vec<_>>()).map_err(|why| failed(path, &why))?;
        }
        authorities.certificates.sort_by(|a, b| a.der.as_ref().cmp(&b.der));
        authorities.certificates.dedup_by(|a, b| a.der == b.der);
        Ok(authorities)
    }

    /// Fails if none of the certificates can be used.
    fn add(&mut self, path: &Path, found: &[CertificateDer<'_>]) -> Result<(), String> {
        let mut result = Err("there is no certificate in it (PEM)".to_owned());
        for der in found {
            let parsed = Certificate::parse(der).map_err(|why| format!("a certificate is damaged: {why}"));
            let verdict = parsed.as_ref().map_err(String::clone).and_then(check_usable);
            if let Err(why) = &verdict {
                self.warnings.push(format!("A CA certificate in {} cannot be used: {why}", path.display()));
            }
            // An unusable root stays listed, so that its intermediates do not become anchors in its place.
            self.certificates.extend(parsed);
            result = result.or(verdict);
        }
        result
    }

    /// Those that the system trusts.
    pub fn of_system() -> Result<Self, String> {
        let named = std::env::var_os("SSL_CERT_FILE").map(PathBuf::from);
        let found = named.into_iter().chain(SYSTEM.map(PathBuf::from)).find(|path| path.is_file());
        let Some(path) = found else {
            return Err("this system names no authorities: name them with --cacert".to_owned());
        };
        Self::read(Some(&path), None)
    }

    pub(crate) fn to_der(&self) -> Vec<Vec<u8>> {
        self.certificates.iter().map(|certificate| certificate.der.to_vec()).collect()
    }

    pub(crate) fn of_der(all: &[Vec<u8>]) -> Self {
        let certificates = all.iter().filter_map(|der| Certificate::parse(der).ok()).collect();
        Authorities { certificates, warnings: Vec::new() }
    }

    /// The certificate that expires first.
    pub fn first_to_end(&self) -> Option<Validity> {
        self.certificates.iter().min_by_key(|certificate| certificate.not_after).map(Certificate::validity)
    }

    /// The listed issuers of a certificate, upwards, without the root. Of several versions of an issuer, a root or else the one that
    /// expires last counts.
    pub(crate) fn intermediates_of<'a>(&'a self, leaf: &'a Certificate) -> Vec<&'a Certificate> {
        let issuer = |subject: &&'a Certificate| {
            let issuers = self.certificates.iter().filter(|issuer| {
                subject.names_as_issuer(issuer)
                    && signature::verify_certificate(&subject.signature, &issuer.key).is_ok()
            });
            issuers.max_by_key(|issuer| (issuer.is_root(), issuer.not_after)).filter(|issuer| !issuer.is_root())
        };
        std::iter::successors(Some(leaf), issuer).take(MAX_DEPTH).skip(1).collect()
    }

    pub(crate) fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        sent: &[CertificateDer<'_>],
        purpose: Purpose,
        now: UnixTime,
    ) -> Result<(), Error> {
        let sent: Vec<Certificate> = sent.iter().filter_map(|der| parse(der).ok()).collect();
        Ok(chain::verify(&parse(leaf)?, &sent, &self.certificates, purpose, now.as_secs())?)
    }
}

/// Fails if no chain with this certificate could ever be valid.
fn check_usable(certificate: &Certificate) -> Result<(), String> {
    let Certificate { subject, key, extensions, .. } = certificate;
    if extensions.is_malformed || extensions.has_unknown_critical {
        return Err(format!("'{subject}' has a damaged extension or an unknown critical one"));
    }
    if !signature::is_supported(key) {
        let kind = key.describe();
        let size = if kind == "RSA" { " (it needs 2048 to 8192 bits)" } else { "" };
        return Err(format!("the {kind} key of '{subject}' is not supported{size}"));
    }
    Ok(())
}

fn parse(der: &CertificateDer<'_>) -> Result<Certificate, CertificateError> {
    Certificate::parse(der).map_err(|_| CertificateError::BadEncoding)
}

fn verify_handshake(
    message: &[u8],
    leaf: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    is_tls13: bool,
) -> Result<HandshakeSignatureValid, Error> {
    signature::verify_handshake(&parse(leaf)?.key, message, signed, is_tls13)?;
    Ok(HandshakeSignatureValid::assertion())
}

/// Verifies the certificate of a server.
#[derive(Debug, Default)]
pub struct ServerCheck {
    /// `None` accepts every certificate.
    pub authorities: Option<Arc<Authorities>>,
    pub checks_name: bool,
}

impl ServerCertVerifier for ServerCheck {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some(authorities) = &self.authorities {
            authorities.verify(end_entity, intermediates, Purpose::Server, now)?;
        }
        if self.checks_name {
            rustls::client::verify_server_name(&ParsedCertificate::try_from(end_entity)?, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_handshake(message, cert, signed, false)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_handshake(message, cert, signed, true)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        signature::schemes()
    }
}

/// Whether a client has to show a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proof {
    /// It is not asked for one.
    None,
    /// One that is shown must be good.
    Optional,
    /// It must show a good one.
    Required,
}

/// Verifies the certificate of a client.
#[derive(Debug)]
struct ClientCheck {
    authorities: Arc<Authorities>,
    is_required: bool,
    /// Sent to clients, which choose their certificate by them.
    subjects: Vec<DistinguishedName>,
}

/// The verifier for clients.
pub fn client_check(authorities: &Arc<Authorities>, proof: Proof) -> Arc<dyn ClientCertVerifier> {
    if proof == Proof::None {
        return Arc::new(NoClientAuth);
    }
    let subjects = authorities.certificates.iter().filter_map(|listed| Some(listed.subject.to_der().ok()?.into()));
    let is_required = proof == Proof::Required;
    Arc::new(ClientCheck { authorities: authorities.clone(), is_required, subjects: subjects.collect() })
}

impl ClientCertVerifier for ClientCheck {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.authorities.verify(end_entity, intermediates, Purpose::Client, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_handshake(message, cert, signed, false)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_handshake(message, cert, signed, true)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        signature::schemes()
    }
}
