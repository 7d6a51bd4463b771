//! Lets the primary of a group recognise the scan cursors of another member.
//!
//! Each server orders its keys differently, so a scan that went on with such a cursor would omit keys. Starting again only
//! repeats some, which a scan may.

/// The low bits of each cursor but 0. No mark is the end of another one. The default has no bits.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CursorMark {
    bits: u8,
    value: u8,
}

impl CursorMark {
    /// The mark of a primary with this rank among the members. The usual three take two bits, since cursors must stay small.
    pub fn of_rank(rank: usize) -> CursorMark {
        match rank {
            0..3 => CursorMark { bits: 2, value: rank as u8 },
            _ => CursorMark { bits: 5, value: ((rank % 8) as u8) << 2 | 3 },
        }
    }

    /// The cursor that a client gets.
    pub fn encode(self, cursor: u64) -> u64 {
        if cursor == 0 { 0 } else { cursor << self.bits | u64::from(self.value) }
    }

    /// Where a client's cursor continues: at the start if it has another mark.
    pub fn decode(self, cursor: u64) -> u64 {
        if cursor & ((1 << self.bits) - 1) == u64::from(self.value) { cursor >> self.bits } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_issuer_continues_a_scan() {
        for (issuer, reader) in (0..11).flat_map(|issuer| (0..11).map(move |reader| (issuer, reader))) {
            for cursor in (0..64).chain([1 << 40]) {
                let continued = CursorMark::of_rank(reader).decode(CursorMark::of_rank(issuer).encode(cursor));
                assert_eq!(continued, if issuer == reader { cursor } else { 0 }, "{issuer} to {reader}");
            }
        }
    }
}
