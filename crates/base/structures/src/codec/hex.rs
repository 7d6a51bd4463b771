//! Sixteen hex digits at a time. `a` is the first letter of their case.

pub(super) use self::arch::{are_digits_of, decode, encode};

#[cfg(target_arch = "x86_64")]
mod arch {
    use std::arch::x86_64::*;
    use std::mem::transmute;

    #[inline(always)]
    fn spread(bytes: &[u8; 8], a: u8) -> __m128i {
        // SAFETY: every x86-64 processor has SSE2.
        unsafe {
            let bytes = _mm_cvtsi64_si128(i64::from_le_bytes(*bytes));
            let nibbles = _mm_and_si128(_mm_unpacklo_epi8(_mm_srli_epi16::<4>(bytes), bytes), _mm_set1_epi8(15));
            let gap = _mm_and_si128(_mm_cmpgt_epi8(nibbles, _mm_set1_epi8(9)), _mm_set1_epi8((a - b'9' - 1) as i8));
            _mm_add_epi8(_mm_add_epi8(nibbles, _mm_set1_epi8(b'0' as i8)), gap)
        }
    }

    #[inline(always)]
    pub fn encode(bytes: &[u8; 8], a: u8) -> [u8; 16] {
        // SAFETY: any bits are bytes.
        unsafe { transmute::<__m128i, [u8; 16]>(spread(bytes, a)) }
    }

    #[inline(always)]
    pub fn are_digits_of(digits: [u8; 16], bytes: &[u8; 8], a: u8) -> bool {
        // SAFETY: as in `spread`, and any bytes are a vector.
        unsafe { _mm_movemask_epi8(_mm_cmpeq_epi8(transmute::<[u8; 16], __m128i>(digits), spread(bytes, a))) == 0xffff }
    }

    #[inline(always)]
    pub fn decode(digits: [u8; 16]) -> [u8; 8] {
        // SAFETY: as in `are_digits_of`.
        unsafe {
            let digits = transmute::<[u8; 16], __m128i>(digits);
            let gap = _mm_and_si128(_mm_cmpgt_epi8(digits, _mm_set1_epi8(b'9' as i8)), _mm_set1_epi8(9));
            let nibbles = _mm_and_si128(_mm_add_epi8(digits, gap), _mm_set1_epi8(15));
            let pairs = _mm_srli_epi16::<8>(_mm_or_si128(_mm_slli_epi16::<12>(nibbles), nibbles));
            _mm_cvtsi128_si64(_mm_packus_epi16(pairs, pairs)).to_le_bytes()
        }
    }
}

#[cfg(not(target_arch = "x86_64"))]
use portable as arch;

#[cfg(any(test, not(target_arch = "x86_64")))]
mod portable {
    /// The digits of the bytes.
    #[inline(always)]
    pub fn encode(bytes: &[u8; 8], a: u8) -> [u8; 16] {
        let digit = |nibble: u8| nibble + if nibble < 10 { b'0' } else { a - 10 };
        std::array::from_fn(|at| digit(if at.is_multiple_of(2) { bytes[at / 2] >> 4 } else { bytes[at / 2] & 15 }))
    }

    #[inline(always)]
    pub fn are_digits_of(digits: [u8; 16], bytes: &[u8; 8], a: u8) -> bool {
        digits == encode(bytes, a)
    }

    /// The bytes of digits of either case. Other characters give arbitrary bytes.
    #[inline(always)]
    pub fn decode(digits: [u8; 16]) -> [u8; 8] {
        let value = |digit: u8| digit.wrapping_add(if digit > b'9' { 9 } else { 0 }) & 15;
        std::array::from_fn(|at| value(digits[2 * at]) << 4 | value(digits[2 * at + 1]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_versions_write_and_read_every_byte() {
        for first in 0..=u8::MAX {
            let bytes = std::array::from_fn(|at| first.wrapping_add(29 * at as u8));
            let number = u64::from_be_bytes(bytes);
            for (a, text) in [(b'a', format!("{number:016x}")), (b'A', format!("{number:016X}"))] {
                let mut digits = *text.as_bytes().as_array().unwrap();
                assert_eq!([encode(&bytes, a), portable::encode(&bytes, a)], [digits; 2]);
                assert_eq!([decode(digits), portable::decode(digits)], [bytes; 2]);
                assert!(are_digits_of(digits, &bytes, a) && portable::are_digits_of(digits, &bytes, a));
                digits[usize::from(first % 16)] ^= 0x20;
                assert!(!are_digits_of(digits, &bytes, a) && !portable::are_digits_of(digits, &bytes, a));
            }
        }
    }
}
