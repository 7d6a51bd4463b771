//! Austin Appleby's MurmurHash2. Stored sketches depend on every bit of these hashes, so they can never change.

/// MurmurHash64A.
#[inline]
pub fn hash64(item: &[u8], seed: u64) -> u64 {
    const M: u64 = 0xc6a4_a793_5bd1_e995;
    const SHIFT: u32 = 47;
    let mut hash = seed ^ (item.len() as u64).wrapping_mul(M);
    let (words, rest) = item.as_chunks::<8>();
    for word in words {
        let k = u64::from_le_bytes(*word).wrapping_mul(M);
        hash = (hash ^ (k ^ (k >> SHIFT)).wrapping_mul(M)).wrapping_mul(M);
    }
    if !rest.is_empty() {
        hash = (hash ^ little_endian(rest)).wrapping_mul(M);
    }
    hash = (hash ^ (hash >> SHIFT)).wrapping_mul(M);
    hash ^ (hash >> SHIFT)
}

/// The 32-bit MurmurHash2.
#[inline]
pub fn hash32(item: &[u8], seed: u32) -> u32 {
    const M: u32 = 0x5bd1_e995;
    let mut hash = seed ^ item.len() as u32;
    let (words, rest) = item.as_chunks::<4>();
    for word in words {
        let k = u32::from_le_bytes(*word).wrapping_mul(M);
        hash = hash.wrapping_mul(M) ^ (k ^ (k >> 24)).wrapping_mul(M);
    }
    if !rest.is_empty() {
        hash = (hash ^ little_endian(rest) as u32).wrapping_mul(M);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(M);
    hash ^ (hash >> 15)
}

fn little_endian(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// SMHasher's verification value: the hash of the hashes of 256 prefixes, each with its own seed.
    fn verification<const N: usize>(hash: impl Fn(&[u8], u32) -> [u8; N]) -> u32 {
        let bytes: Vec<u8> = (0..=255).collect();
        let hashes: Vec<u8> = (0..256).flat_map(|len| hash(&bytes[..len], 256 - len as u32)).collect();
        little_endian(&hash(&hashes, 0)[..4]) as u32
    }

    #[test]
    fn both_hashes_have_the_published_verification_values() {
        assert_eq!(verification(|item, seed| hash32(item, seed).to_le_bytes()), 0x2786_4c1e);
        assert_eq!(verification(|item, seed| hash64(item, seed.into()).to_le_bytes()), 0x1f0d_3804);
    }
}
