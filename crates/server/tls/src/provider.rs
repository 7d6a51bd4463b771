//! The cryptography that `rustls` runs on: `ring`, and P-521 from RustCrypto.

use std::sync::Arc;

use p521::ecdsa::signature::Signer as _;
use p521::elliptic_curve::sec1::ToSec1Point;
use p521::{PublicKey, SecretKey};
use rustls::crypto::{ActiveKeyExchange, CryptoProvider, SharedSecret, SupportedKxGroup};
use rustls::pki_types::{PrivateKeyDer, SubjectPublicKeyInfoDer, alg_id};
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{Error, NamedGroup, PeerMisbehaved, SignatureAlgorithm, SignatureScheme};

/// `rustls` deprecates this provider because it has no post-quantum key exchange. The one that has needs its own C toolchain and
/// takes minutes to build.
#[expect(deprecated)]
pub fn ring() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

pub fn provider() -> CryptoProvider {
    let mut provider = ring();
    // In TLS 1.2 a server uses a P-521 certificate only with a client that offers this group.
    provider.kx_groups.push(&P521Group);
    provider
}

/// Loads a private key. `None`: it is damaged or of an unsupported type.
pub fn signing_key(key: &PrivateKeyDer<'_>) -> Option<Arc<dyn SigningKey>> {
    use pkcs8::EncodePrivateKey;
    let by_ring = |key: PrivateKeyDer<'static>| ring().key_provider.load_private_key(key).ok();
    let der = key.secret_der();
    by_ring(key.clone_key()).or_else(|| {
        // `ring` needs the public part of an EC key, which Java leaves out. Encoding the key again adds it.
        let complete = match (p256::SecretKey::from_der(der), p384::SecretKey::from_der(der)) {
            (Ok(key), _) => key.to_pkcs8_der(),
            (_, Ok(key)) => key.to_pkcs8_der(),
            _ => return Some(Arc::new(P521Key(SecretKey::from_der(der).ok()?.into()))),
        };
        by_ring(PrivateKeyDer::Pkcs8(complete.ok()?.as_bytes().to_vec().into()))
    })
}

#[derive(Clone, Debug)]
struct P521Key(p521::ecdsa::SigningKey);

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme()).then(|| Box::new(self.clone()) as Box<dyn Signer>)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(public_key_to_spki(&alg_id::ECDSA_P521, self.0.verifying_key().to_sec1_point(false)))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature: p521::ecdsa::Signature =
            self.0.try_sign(message).map_err(|_| Error::General("signing failed".to_owned()))?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}

#[derive(Debug)]
struct P521Group;

impl SupportedKxGroup for P521Group {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let mut bytes = p521::FieldBytes::default();
        ring().secure_random.fill(&mut bytes)?;
        // 521 bits. They are zero or above the group's order once in 2^260 times.
        bytes[0] &= 1;
        let secret = SecretKey::from_bytes(&bytes).map_err(|_| Error::FailedToGetRandomBytes)?;
        let public = secret.public_key().to_sec1_point(false).as_bytes().to_vec();
        Ok(Box::new(P521Exchange { secret, public }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

struct P521Exchange {
    secret: SecretKey,
    public: Vec<u8>,
}

impl ActiveKeyExchange for P521Exchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        // TLS allows only uncompressed points.
        let peer = PublicKey::from_sec1_bytes(peer).ok().filter(|_| peer.starts_with(&[4]));
        let shared = self.secret.diffie_hellman(&peer.ok_or(PeerMisbehaved::InvalidKeyShare)?);
        Ok(SharedSecret::from(&shared.raw_secret_bytes()[..]))
    }

    fn pub_key(&self) -> &[u8] {
        &self.public
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}
