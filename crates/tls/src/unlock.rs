//! Private keys that are locked with a pass phrase: PKCS #8, as `openssl` has written them since version 1.1.
//!
//! ```text
//!   pass phrase ─ PBKDF2 ─► key ─ AES in CBC mode ─► the private key ─ padding off ─► PKCS #8
//! ```

use std::num::NonZeroU32;

use aes::cipher::{BlockDecrypt, KeyInit};
use ring::pbkdf2;

use crate::der::{Der, INTEGER, OBJECT, OCTETS, SEQUENCE};

const PBES2: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 5, 13];
const PBKDF2: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 5, 12];
/// The functions behind PBKDF2, by the last number of their names.
const HMAC: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 2];
/// AES, by the last number of its modes.
const AES: &[u8] = &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 1];
const BLOCK: usize = 16;
/// More rounds would keep the server from starting for minutes.
pub const MOST_ROUNDS: u32 = 100_000_000;

const UNKNOWN: &str =
    "it is locked in a way that is not supported; `openssl pkcs8 -topk8 -v2 aes-256-cbc` writes one that is";
const WRONG: &str = "the pass phrase does not fit";

/// Opens an `EncryptedPrivateKeyInfo` that asks for at most so many rounds; the answer is PKCS #8.
pub fn unlock(locked: &[u8], phrase: &[u8], most_rounds: u32) -> Result<Vec<u8>, &'static str> {
    let mut locked = Der(locked).sequence().ok_or(UNKNOWN)?;
    let mut scheme = locked.sequence().ok_or(UNKNOWN)?;
    let mut data = locked.expect(OCTETS).ok_or(UNKNOWN)?.to_vec();
    let (key, iv) = key(&mut scheme, phrase, most_rounds).ok_or(UNKNOWN)?;
    if data.is_empty() || !data.len().is_multiple_of(BLOCK) {
        return Err(UNKNOWN);
    }
    match key.len() {
        16 => decrypt(&aes::Aes128::new_from_slice(&key).map_err(|_| UNKNOWN)?, iv, &mut data),
        24 => decrypt(&aes::Aes192::new_from_slice(&key).map_err(|_| UNKNOWN)?, iv, &mut data),
        _ => decrypt(&aes::Aes256::new_from_slice(&key).map_err(|_| UNKNOWN)?, iv, &mut data),
    }
    let padding = usize::from(*data.last().unwrap_or(&0));
    if !(1..=BLOCK).contains(&padding) || !data.ends_with(&vec![padding as u8; padding]) || data[0] != SEQUENCE {
        return Err(WRONG);
    }
    data.truncate(data.len() - padding);
    Ok(data)
}

/// The key that the phrase gives, and the first block to mix in.
fn key(scheme: &mut Der<'_>, phrase: &[u8], most_rounds: u32) -> Option<(Vec<u8>, [u8; BLOCK])> {
    (scheme.expect(OBJECT)? == PBES2).then_some(())?;
    let mut parameters = scheme.sequence()?;
    let mut derivation = parameters.sequence()?;
    (derivation.expect(OBJECT)? == PBKDF2).then_some(())?;
    let mut derivation = derivation.sequence()?;
    let salt = derivation.expect(OCTETS)?;
    let rounds = derivation.expect(INTEGER)?;
    let rounds = rounds.iter().try_fold(0u32, |all, byte| all.checked_mul(256)?.checked_add(u32::from(*byte)))?;
    // The length of the key, which the cipher tells as well.
    derivation.optional(INTEGER);
    let function = match derivation.sequence() {
        None => pbkdf2::PBKDF2_HMAC_SHA1,
        Some(mut named) => match named.expect(OBJECT)?.strip_prefix(HMAC)? {
            [7] => pbkdf2::PBKDF2_HMAC_SHA1,
            [9] => pbkdf2::PBKDF2_HMAC_SHA256,
            [10] => pbkdf2::PBKDF2_HMAC_SHA384,
            [11] => pbkdf2::PBKDF2_HMAC_SHA512,
            _ => return None,
        },
    };
    let mut cipher = parameters.sequence()?;
    let len = match cipher.expect(OBJECT)?.strip_prefix(AES)? {
        [2] => 16,
        [22] => 24,
        [42] => 32,
        _ => return None,
    };
    let iv = cipher.expect(OCTETS)?.try_into().ok()?;
    let mut key = vec![0; len];
    pbkdf2::derive(function, NonZeroU32::new(rounds).filter(|r| r.get() <= most_rounds)?, salt, phrase, &mut key);
    Some((key, iv))
}

fn decrypt<C: BlockDecrypt<BlockSize = aes::cipher::consts::U16>>(cipher: &C, iv: [u8; BLOCK], data: &mut [u8]) {
    let mut mixed = iv;
    for block in data.chunks_exact_mut(BLOCK) {
        let mut plain = aes::cipher::Block::<C>::clone_from_slice(block);
        cipher.decrypt_block(&mut plain);
        for ((out, plain), mixed) in block.iter_mut().zip(plain).zip(&mut mixed) {
            let crypted = *out;
            *out = plain ^ *mixed;
            *mixed = crypted;
        }
    }
}
