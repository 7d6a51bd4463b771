//! Private keys in PEM files, plain or encrypted with a pass phrase.
//!
//! | header | written by | ciphers |
//! |---|---|---|
//! | `BEGIN ENCRYPTED PRIVATE KEY` | `openssl req`, `genpkey`, `pkcs8 -topk8` | PKCS #8 with PBES2: PBKDF2 or scrypt; AES or 3DES |
//! | `Proc-Type: 4,ENCRYPTED` | `openssl ec`, `rsa -traditional`, `genrsa` before 3.0 | AES or 3DES in CBC mode, keyed by MD5 |

use aes::{Aes128, Aes192, Aes256};
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockModeDecrypt, KeyIvInit};
use der::Decode;
use der::asn1::AnyRef;
use des::TdesEde3;
use md5::{Digest, Md5};
use pkcs8::EncryptedPrivateKeyInfoRef;
use pkcs8::pkcs5::pbes2::Kdf;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};

/// More iterations would delay the start for minutes.
pub const MOST_ROUNDS: u32 = 100_000_000;

const PKCS8_LABEL: &str = "ENCRYPTED PRIVATE KEY";
const TRADITIONAL_HEADER: &str = "Proc-Type: 4,ENCRYPTED";

const DAMAGED: &str = "it is damaged";
const NO_PHRASE: &str = "it is locked, and there is no pass phrase";
const WRONG_PHRASE: &str = "the pass phrase does not fit";
const UNSUPPORTED: &str = "its encryption is not supported; convert it with `openssl pkcs8 -topk8 -v2 aes-256-cbc`";

/// The private key of a PEM text. Deriving the key of its cipher may take at most `most_rounds` iterations.
pub fn key(text: &[u8], phrase: Option<&[u8]>, most_rounds: u32) -> Result<PrivateKeyDer<'static>, &'static str> {
    let text = String::from_utf8_lossy(text);
    let parse = |pem: &str| PrivateKeyDer::from_pem_slice(pem.as_bytes());
    if let Some((before, rest)) = text.split_once(TRADITIONAL_HEADER) {
        let (header, body) = rest.trim_start().split_once('\n').ok_or(DAMAGED)?;
        // Without its two headers the section parses like a plain key of the same type.
        let begin = &before[before.rfind("-----BEGIN").ok_or(DAMAGED)?..];
        let encrypted = parse(&format!("{begin}{}", body.trim_start())).map_err(|_| DAMAGED)?;
        let plain = decrypt_traditional(header.trim(), encrypted.secret_der(), phrase.ok_or(NO_PHRASE)?)?;
        return match encrypted {
            PrivateKeyDer::Pkcs1(_) => Ok(PrivateKeyDer::Pkcs1(plain.into())),
            PrivateKeyDer::Sec1(_) => Ok(PrivateKeyDer::Sec1(plain.into())),
            _ => Ok(PrivateKeyDer::Pkcs8(plain.into())),
        };
    }
    if text.contains(PKCS8_LABEL) {
        let encrypted = PrivatePkcs8KeyDer::from_pem_slice(text.replace(PKCS8_LABEL, "PRIVATE KEY").as_bytes());
        let encrypted = encrypted.map_err(|_| DAMAGED)?;
        let plain = decrypt_pkcs8(encrypted.secret_pkcs8_der(), phrase.ok_or(NO_PHRASE)?, most_rounds)?;
        return Ok(PrivateKeyDer::Pkcs8(plain.into()));
    }
    parse(&text).map_err(|_| "there is no private key in it (PEM)")
}

/// Decrypts an `EncryptedPrivateKeyInfo`.
pub fn decrypt_pkcs8(der: &[u8], phrase: &[u8], most_rounds: u32) -> Result<Vec<u8>, &'static str> {
    let info = EncryptedPrivateKeyInfoRef::from_der(der).map_err(|_| UNSUPPORTED)?;
    let parameters = info.encryption_algorithm.pbes2().ok_or(UNSUPPORTED)?;
    let rounds = match &parameters.kdf {
        Kdf::Pbkdf2(kdf) => u64::from(kdf.iteration_count),
        // Each unit of scrypt's cost also takes 128 bytes of memory.
        Kdf::Scrypt(kdf) => {
            kdf.cost_parameter.saturating_mul(64 * u64::from(kdf.block_size) * u64::from(kdf.parallelization))
        }
        _ => return Err(UNSUPPORTED),
    };
    if !(1..=u64::from(most_rounds)).contains(&rounds) {
        return Err(UNSUPPORTED);
    }
    checked(parameters.decrypt(phrase, info.encrypted_data.as_bytes()).ok())
}

/// `header` is `DEK-Info: <cipher>,<IV in hexadecimal>`.
fn decrypt_traditional(header: &str, data: &[u8], phrase: &[u8]) -> Result<Vec<u8>, &'static str> {
    let (cipher, iv) = header.strip_prefix("DEK-Info:").and_then(|rest| rest.trim().split_once(',')).ok_or(DAMAGED)?;
    let iv = base16ct::mixed::decode_vec(iv).map_err(|_| DAMAGED)?;
    match cipher.to_ascii_uppercase().as_str() {
        "AES-128-CBC" => decrypt::<cbc::Decryptor<Aes128>>(phrase, &iv, data),
        "AES-192-CBC" => decrypt::<cbc::Decryptor<Aes192>>(phrase, &iv, data),
        "AES-256-CBC" => decrypt::<cbc::Decryptor<Aes256>>(phrase, &iv, data),
        "DES-EDE3-CBC" => decrypt::<cbc::Decryptor<TdesEde3>>(phrase, &iv, data),
        _ => Err(UNSUPPORTED),
    }
}

fn decrypt<C: KeyIvInit + BlockModeDecrypt>(phrase: &[u8], iv: &[u8], data: &[u8]) -> Result<Vec<u8>, &'static str> {
    // OpenSSL's `EVP_BytesToKey` with one iteration.
    let salt = iv.get(..8).ok_or(DAMAGED)?;
    let first = Md5::digest([phrase, salt].concat());
    let key = [first, Md5::digest([&first[..], phrase, salt].concat())].concat();
    let cipher = C::new_from_slices(&key[..C::key_size()], iv).map_err(|_| DAMAGED)?;
    checked(cipher.decrypt_padded_vec::<Pkcs7>(data).ok())
}

/// One wrong pass phrase in 256 yields valid padding, so the result must also be DER.
fn checked(plain: Option<Vec<u8>>) -> Result<Vec<u8>, &'static str> {
    plain.filter(|plain| Vec::<AnyRef<'_>>::from_der(plain).is_ok()).ok_or(WRONG_PHRASE)
}
