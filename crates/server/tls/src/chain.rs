//! Is a peer's certificate trusted? Path validation by the rules that OpenSSL applies for Redis and Valkey.
//!
//! ```text
//!   leaf ─► issuer ─► … ─► anchor         issuers come from the CA file first, then from what the peer has sent
//! ```
//!
//! Invariants
//! 1. A chain ends at a certificate of the CA file, and only at one whose own issuer is not in that file. So the dates and
//!    constraints of a listed root hold for a listed intermediate, too.
//! 2. Every certificate of the chain, the anchor included, is valid now, allows the purpose and has no unknown critical extension.
//! 3. Every certificate above the leaf is a CA. A listed certificate that is not a CA is trusted only as itself.
//! 4. The work for one handshake is bounded, whatever the peer sends.
//!
//! Unlike OpenSSL, a listed certificate whose issuer is not listed is an anchor (OpenSSL's `-partial_chain`), and all possible
//! chains are tried. `webpki` does not serve here: it rejects version 1 and a leaf with `CA:TRUE`, and checks neither anchors nor
//! key usage.

use std::ptr;

use der::asn1::ObjectIdentifier;
use der::oid::db::rfc5280;
use rustls::CertificateError;

use crate::certificate::Certificate;
use crate::reason::Defect;
use crate::{constraints, signature};

/// Certificates in a chain.
pub const MAX_DEPTH: usize = 16;
/// Issuers tried and signatures verified for one handshake.
const MAX_STEPS: usize = 128;

/// The side of the connection that shows the certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Client,
    Server,
}

/// Verifies `leaf` at the time `now`, in seconds since 1970. `sent` are the peer's other certificates, `listed` those of the CA file.
pub fn verify(
    leaf: &Certificate,
    sent: &[Certificate],
    listed: &[Certificate],
    purpose: Purpose,
    now: u64,
) -> Result<(), CertificateError> {
    Search { sent, listed, purpose, now, steps: 0 }.extend(&mut vec![leaf])
}

/// Verifies a PEM certificate for both purposes, as a server with this CA file would.
pub fn verify_issued(certificate: &str, ca_file: &str, now: u64) -> Result<(), String> {
    let parse = |text: &str| -> Result<Vec<Certificate>, String> {
        let all = crate::files::certificates(text.as_bytes())?;
        all.iter().map(|der| Certificate::parse(der).map_err(|error| error.to_string())).collect()
    };
    let (chain, listed) = (parse(certificate)?, parse(ca_file)?);
    let (leaf, sent) = chain.split_first().ok_or("there is no certificate")?;
    let verified =
        [Purpose::Server, Purpose::Client].into_iter().try_for_each(|it| verify(leaf, sent, &listed, it, now));
    verified.map_err(|why| crate::reason::Error(why.into()).to_string())
}

struct Search<'a> {
    sent: &'a [Certificate],
    listed: &'a [Certificate],
    purpose: Purpose,
    now: u64,
    steps: usize,
}

impl<'a> Search<'a> {
    /// Succeeds if some continuation of `chain`, which begins with the leaf, is valid.
    fn extend(&mut self, chain: &mut Vec<&'a Certificate>) -> Result<(), CertificateError> {
        let top = chain[chain.len() - 1];
        let issuers = |among: &'a [Certificate]| among.iter().filter(move |issuer| top.names_as_issuer(issuer));
        let is_listed = self.listed.iter().any(|listed| listed.der == top.der);
        if is_listed && (top.is_root() || issuers(self.listed).next().is_none()) {
            return self.check(chain);
        }
        let mut error = CertificateError::UnknownIssuer;
        for issuer in issuers(self.listed).chain(issuers(self.sent)) {
            if chain.len() == MAX_DEPTH || chain.iter().any(|known| ptr::eq(*known, issuer)) {
                continue;
            }
            self.step()?;
            chain.push(issuer);
            let result = self.extend(chain);
            chain.pop();
            match result {
                Ok(()) => return Ok(()),
                Err(found) if error == CertificateError::UnknownIssuer => error = found,
                Err(_) => {}
            }
        }
        Err(error)
    }

    fn step(&mut self) -> Result<(), CertificateError> {
        self.steps += 1;
        require(self.steps <= MAX_STEPS, Defect::TooComplex)
    }

    fn check(&mut self, chain: &[&Certificate]) -> Result<(), CertificateError> {
        // From the anchor down, so that no key is used before it is vouched for.
        for pair in chain.windows(2).rev() {
            self.step()?;
            signature::verify_certificate(&pair[0].signature, &pair[1].key)?;
        }
        for (depth, certificate) in chain.iter().enumerate() {
            let extensions = &certificate.extensions;
            require(!extensions.is_malformed, CertificateError::BadEncoding)?;
            require(!extensions.has_unknown_critical, CertificateError::UnhandledCriticalExtension)?;
            let purposes = extensions.extended_key_usage.as_ref();
            let is_purpose = |id: &Vec<u8>| id == self.purpose.id().as_bytes();
            require(purposes.is_none_or(|all| all.iter().any(is_purpose)), CertificateError::InvalidPurpose)?;
            match depth {
                0 => self.check_leaf(certificate)?,
                _ => self.check_issuer(certificate, &chain[..depth], depth + 1 == chain.len())?,
            }
        }
        Ok(())
    }

    fn check_leaf(&self, leaf: &Certificate) -> Result<(), CertificateError> {
        require(self.now >= leaf.not_before, CertificateError::NotValidYet)?;
        require(self.now <= leaf.not_after, CertificateError::Expired)?;
        let is_server = self.purpose == Purpose::Server;
        let usage = leaf.extensions.key_usage.as_ref();
        let may_sign = usage
            .is_none_or(|key| key.digital_signature() || key.key_agreement() || is_server && key.key_encipherment());
        let netscape_bit = if is_server { 0x40 } else { 0x80 };
        require(may_sign && leaf.extensions.netscape_type.is_none_or(|bits| bits & netscape_bit != 0), Defect::KeyUsage)
    }

    /// `below` is the part of the chain that this issuer vouches for.
    fn check_issuer(
        &self,
        issuer: &Certificate,
        below: &[&Certificate],
        is_anchor: bool,
    ) -> Result<(), CertificateError> {
        let extensions = &issuer.extensions;
        let is_netscape_ca = extensions.netscape_type.is_some_and(|bits| bits & 0x04 != 0);
        let is_ca = match &extensions.basic_constraints {
            Some(constraints) => constraints.ca.0,
            // Roots from before that extension.
            None => {
                is_anchor
                    && issuer.is_root()
                    && (issuer.is_version_1 || extensions.key_usage.is_some() || is_netscape_ca)
            }
        };
        require(is_ca && extensions.key_usage.as_ref().is_none_or(|usage| usage.key_cert_sign()), Defect::IssuerNotCa)?;
        require(self.now >= issuer.not_before, Defect::IssuerNotYetValid)?;
        require(self.now <= issuer.not_after, Defect::IssuerExpired)?;
        let intermediates = || below[1..].iter().filter(|certificate| !certificate.is_self_issued());
        let max_length = extensions.basic_constraints.as_ref().and_then(|constraints| constraints.path_length);
        require(max_length.is_none_or(|max| intermediates().count() <= max as usize), Defect::PathTooLong)?;
        let are_names_allowed = extensions.name_constraints.as_ref().is_none_or(|names| {
            constraints::allow(names, below[0], true) && intermediates().all(|ca| constraints::allow(names, ca, false))
        });
        require(are_names_allowed, Defect::NameNotPermitted)
    }
}

impl Purpose {
    fn id(self) -> ObjectIdentifier {
        match self {
            Purpose::Client => rfc5280::ID_KP_CLIENT_AUTH,
            Purpose::Server => rfc5280::ID_KP_SERVER_AUTH,
        }
    }
}

fn require(holds: bool, error: impl Into<CertificateError>) -> Result<(), CertificateError> {
    holds.ok_or_else(|| error.into())
}
