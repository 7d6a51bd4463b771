//! Verifies the signatures of certificates and handshakes.
//!
//! `ring` has RSA, Ed25519, and P-256 and P-384 with SHA-256 and SHA-384. RustCrypto adds P-521, and ECDSA with SHA-512.

use std::sync::LazyLock;

use der::Decode;
use der::asn1::UintRef;
use p521::ecdsa::signature::hazmat::PrehashVerifier;
use ring::digest::{self, SHA256, SHA384, SHA512};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id};
use rustls::{CertificateError, DigitallySignedStruct, PeerMisbehaved, SignatureScheme};

use crate::certificate::{PublicKey, Signature};
use crate::provider;
use crate::reason::Defect;

type Algorithm = &'static dyn SignatureVerificationAlgorithm;

static RING: LazyLock<WebPkiSupportedAlgorithms> = LazyLock::new(|| provider::ring().signature_verification_algorithms);

static P521_SHA512: Ecdsa = Ecdsa(Curve::P521, Hash::Sha512);
static ADDED: [&Ecdsa; 5] = [
    &P521_SHA512,
    &Ecdsa(Curve::P521, Hash::Sha384),
    &Ecdsa(Curve::P521, Hash::Sha256),
    &Ecdsa(Curve::P384, Hash::Sha512),
    &Ecdsa(Curve::P256, Hash::Sha512),
];

fn algorithms() -> impl Iterator<Item = Algorithm> {
    RING.all.iter().copied().chain(ADDED.map(|algorithm| algorithm as Algorithm))
}

/// Whether signatures of this key can be verified.
pub fn is_supported(key: &PublicKey) -> bool {
    let has_size = *alg_id::RSA_ENCRYPTION != key.algorithm[..]
        || rsa_bits(&key.bytes).is_some_and(|bits| (2048..=8192).contains(&bits));
    has_size && algorithms().any(|algorithm| *algorithm.public_key_alg_id() == key.algorithm[..])
}

/// The size of an `RSAPublicKey`, rounded up to whole bytes.
pub fn rsa_bits(key: &[u8]) -> Option<usize> {
    let modulus = *Vec::<UintRef<'_>>::from_der(key).ok()?.first()?;
    Some(8 * modulus.as_bytes().len())
}

pub fn verify_certificate(signature: &Signature, issuer: &PublicKey) -> Result<(), CertificateError> {
    verify(&signature.algorithm, issuer, &signature.message, &signature.bytes)
}

fn verify(algorithm_id: &[u8], key: &PublicKey, message: &[u8], signature: &[u8]) -> Result<(), CertificateError> {
    let fits = |algorithm: &Algorithm| {
        *algorithm.signature_alg_id() == *algorithm_id && *algorithm.public_key_alg_id() == key.algorithm[..]
    };
    let algorithm = algorithms().find(fits).filter(|_| is_supported(key)).ok_or(Defect::UnsupportedAlgorithm)?;
    algorithm.verify_signature(&key.bytes, message, signature).map_err(|_| CertificateError::BadSignature)
}

/// The schemes that a peer may sign a handshake with, each with its algorithm in TLS 1.3.
fn handshake_algorithms() -> impl Iterator<Item = (SignatureScheme, Algorithm)> {
    let of_ring = RING.mapping.iter().map(|(scheme, algorithms)| (*scheme, algorithms[0]));
    of_ring.chain([(SignatureScheme::ECDSA_NISTP521_SHA512, &P521_SHA512 as Algorithm)])
}

pub fn schemes() -> Vec<SignatureScheme> {
    handshake_algorithms().map(|(scheme, _)| scheme).collect()
}

/// Verifies that the peer has the private key of its certificate.
pub fn verify_handshake(
    key: &PublicKey,
    message: &[u8],
    signed: &DigitallySignedStruct,
    is_tls13: bool,
) -> Result<(), rustls::Error> {
    use SignatureScheme::{RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512};
    let found = handshake_algorithms().find(|(scheme, _)| *scheme == signed.scheme);
    // TLS 1.3 forbids PKCS #1 here, and its ECDSA schemes name the curve as well as the hash.
    let is_allowed = |(scheme, algorithm): &(SignatureScheme, Algorithm)| {
        let is_pkcs1 = matches!(*scheme, RSA_PKCS1_SHA256 | RSA_PKCS1_SHA384 | RSA_PKCS1_SHA512);
        !is_tls13 || !is_pkcs1 && *algorithm.public_key_alg_id() == key.algorithm[..]
    };
    let (_, algorithm) = found.filter(is_allowed).ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
    Ok(verify(&algorithm.signature_alg_id(), key, message, signed.signature())?)
}

#[derive(Debug)]
struct Ecdsa(Curve, Hash);

#[derive(Debug)]
enum Curve {
    P256,
    P384,
    P521,
}

#[derive(Debug)]
enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let function = match self.1 {
            Hash::Sha256 => &SHA256,
            Hash::Sha384 => &SHA384,
            Hash::Sha512 => &SHA512,
        };
        let mut hash = digest::digest(function, message).as_ref().to_vec();
        macro_rules! verify_on {
            ($curve:ident) => {
                $curve::ecdsa::VerifyingKey::from_sec1_bytes(key)
                    .and_then(|key| key.verify_prehash(&hash, &$curve::ecdsa::Signature::from_der(signature)?))
            };
        }
        let result = match self.0 {
            Curve::P256 => verify_on!(p256),
            Curve::P384 => verify_on!(p384),
            Curve::P521 => {
                // The library rejects a hash below half the size of the field. Leading zeroes keep its value.
                hash.splice(..0, std::iter::repeat_n(0, SHA512.output_len() - hash.len()));
                verify_on!(p521)
            }
        };
        result.map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        match self.0 {
            Curve::P256 => alg_id::ECDSA_P256,
            Curve::P384 => alg_id::ECDSA_P384,
            Curve::P521 => alg_id::ECDSA_P521,
        }
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        match self.1 {
            Hash::Sha256 => alg_id::ECDSA_SHA256,
            Hash::Sha384 => alg_id::ECDSA_SHA384,
            Hash::Sha512 => alg_id::ECDSA_SHA512,
        }
    }
}
