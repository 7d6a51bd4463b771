//! CRC16 (XMODEM), the hash of cluster slots.
//!
//! Question: in which of the 16384 slots is a key? The CRC of the key, or, if the key has a non-empty *hash tag*
//! `{…}`, of what stands between its first `{` and the next `}`, modulo 16384. Every client computes the same.
//!
//! Polynomial 0x1021, start 0, no reflection, no final xor; the check value of `123456789` is 0x31C3.
//! Cost: one table look-up per byte. The tags of all slots are found by trying, once, in some milliseconds.

use std::sync::OnceLock;

/// The count of hash slots.
pub const SLOTS: u16 = 16384;

const TABLE: [u16; 256] = {
    let mut table = [0; 256];
    let mut i = 0;
    while i < 256 {
        let mut crc = (i as u16) << 8;
        let mut bit = 0;
        while bit < 8 {
            crc = if crc & 0x8000 != 0 { (crc << 1) ^ 0x1021 } else { crc << 1 };
            bit += 1;
        }
        table[i] = crc;
        i += 1;
    }
    table
};

/// The checksum of `bytes`.
pub fn crc16(bytes: &[u8]) -> u16 {
    bytes.iter().fold(0, |crc, &byte| (crc << 8) ^ TABLE[usize::from((crc >> 8) as u8 ^ byte)])
}

/// The part of a key that decides about its slot: the content of its first non-empty hash tag, or all of it.
pub fn tag(key: &[u8]) -> &[u8] {
    let Some(open) = key.iter().position(|&byte| byte == b'{') else { return key };
    let rest = &key[open + 1..];
    match rest.iter().position(|&byte| byte == b'}') {
        None | Some(0) => key,
        Some(close) => &rest[..close],
    }
}

/// The slot of a key, below [`SLOTS`].
pub fn slot(key: &[u8]) -> u16 {
    crc16(tag(key)) % SLOTS
}

/// The letters of [`tag_of`], in the order in which they are tried.
const LETTERS: &[u8; 62] = b"0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// The shortest hash tag of a slot, of digits and letters; the first one in the order of digits, small and large letters.
pub fn tag_of(slot: u16) -> &'static [u8] {
    static TAGS: OnceLock<Box<[[u8; 3]]>> = OnceLock::new();
    let tag = &TAGS.get_or_init(tags)[usize::from(slot % SLOTS)];
    &tag[..tag.iter().position(|&byte| byte == 0).unwrap_or(tag.len())]
}

/// A tag for each slot; shorter ones end with zeros. Three letters reach every slot.
fn tags() -> Box<[[u8; 3]]> {
    let mut tags = vec![[0; 3]; usize::from(SLOTS)];
    for len in 1..=3 {
        for n in 0..LETTERS.len().pow(len) {
            let mut tag = [0; 3];
            let mut rest = n;
            for byte in tag[..len as usize].iter_mut().rev() {
                (*byte, rest) = (LETTERS[rest % LETTERS.len()], rest / LETTERS.len());
            }
            let place = &mut tags[usize::from(crc16(&tag[..len as usize]) % SLOTS)];
            if place[0] == 0 {
                *place = tag;
            }
        }
    }
    tags.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn every_slot_has_a_tag() {
        assert!((0..SLOTS).all(|slot| crc16(tag_of(slot)) % SLOTS == slot));
        // Those that the peers' CLUSTERSCAN answers.
        for (slot, tag) in [(0, "06S"), (51, "6od"), (100, "0or"), (16000, "he"), (16383, "6ZJ")] {
            assert_eq!(tag_of(slot), tag.as_bytes());
        }
    }

    #[test]
    fn check_values() {
        assert_eq!(crc16(b"123456789"), 0x31C3);
        assert_eq!(crc16(b""), 0);
    }

    #[test]
    fn slots_are_those_of_cluster_keyslot() {
        // Answers of CLUSTER KEYSLOT.
        assert_eq!(slot(b"foo"), 12182);
        assert_eq!(slot(b"{user1000}.following"), slot(b"{user1000}.followers"));
        assert_eq!(tag(b"foo{}{bar}"), b"foo{}{bar}");
        assert_eq!(tag(b"foo{{bar}}zap"), b"{bar");
        assert_eq!(tag(b"foo{bar}{zap}"), b"bar");
        assert_eq!(tag(b"foo{bar"), b"foo{bar");
    }
}
