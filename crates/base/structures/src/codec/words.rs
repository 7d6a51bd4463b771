//! Text, eight bytes at a time in a `u64` whose low byte is the first. No carry crosses a byte, because the text is ASCII.

const ONES: u64 = u64::MAX / 0xff;
const HIGH: u64 = 0x80 * ONES;

/// The eight bytes at `at`.
#[inline(always)]
pub(super) fn word(text: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(*text[at..].first_chunk().expect("eight bytes are left"))
}

/// The high bits of the bytes from `low` to `high`.
#[inline(always)]
fn within(word: u64, low: u8, high: u8) -> u64 {
    (word + u64::from(0x80 - low) * ONES) & !(word + u64::from(0x7f - high) * ONES) & HIGH
}

#[inline(always)]
pub(super) fn digits(word: u64) -> u64 {
    within(word, b'0', b'9')
}

/// Where any text has its first digit.
#[inline(always)]
pub(super) fn first_digit(text: &[u8]) -> Option<usize> {
    let Some(last) = text.len().checked_sub(8) else { return text.iter().position(u8::is_ascii_digit) };
    let mut at = 0;
    loop {
        match digits(word(text, at) & !HIGH) & !word(text, at) {
            0 if at == last => return None,
            0 => at = last.min(at + 8),
            found => return Some(at + found.trailing_zeros() as usize / 8),
        }
    }
}

/// Whether any text has only digits.
#[inline(always)]
pub(super) fn are_digits(text: &[u8]) -> bool {
    let is_good = |word: u64| others(digits(word & !HIGH) & !word) == 0;
    match text.len().checked_sub(8) {
        Some(last) => is_good(word(text, last)) && (0..last.div_ceil(8)).all(|at| is_good(word(text, 8 * at))),
        None => text.iter().all(u8::is_ascii_digit),
    }
}

#[inline(always)]
pub(super) fn others(mask: u64) -> u64 {
    !mask & HIGH
}

/// The hex digits of one case, whose first letter is `a`.
#[inline(always)]
pub(super) fn hex(word: u64, a: u8) -> u64 {
    digits(word) | within(word, a, a + 5)
}

/// The number of the first 1 to 8 bytes, which are digits.
#[inline(always)]
pub(super) fn from_decimal(word: u64, len: usize) -> u64 {
    gather((word & (15 * ONES)) << (64 - 8 * len))
}

/// The number of the last 1 to 8 bytes of any word, if they are digits without a leading zero.
#[inline(always)]
pub(super) fn last_decimal(word: u64, len: usize) -> Option<u64> {
    let digits = (word ^ (0x30 * ONES)) >> (64 - 8 * len);
    let are_digits = (digits.wrapping_add(0x76 * ONES) | digits) & HIGH == 0;
    (are_digits && digits as u8 != 0).then(|| gather(digits << (64 - 8 * len)))
}

/// The number of eight values from 0 to 9.
#[inline(always)]
fn gather(digits: u64) -> u64 {
    let pairs = (digits.wrapping_mul(10 << 8 | 1) >> 8) & 0x00ff_00ff_00ff_00ff;
    let fours = (pairs.wrapping_mul(100 << 16 | 1) >> 16) & 0x0000_ffff_0000_ffff;
    fours.wrapping_mul(10_000 << 32 | 1) >> 32
}

/// The eight digits of a number below 10^8, as values from 0 to 9.
#[inline(always)]
fn spread(number: u64) -> u64 {
    let fours = (number / 10_000) | (number % 10_000) << 32;
    let hundreds = ((fours * 10_486) >> 20) & 0x0000_007f_0000_007f;
    let pairs = (fours - 100 * hundreds) << 16 | hundreds;
    let tens = ((pairs * 103) >> 10) & 0x000f_000f_000f_000f;
    (pairs - 10 * tens) << 8 | tens
}

/// The digits of a number below 10^8, and their count.
#[inline(always)]
pub(super) fn to_decimal(number: u64) -> (u64, usize) {
    let digits = spread(number);
    let zeros = (digits | 1 << 56).trailing_zeros() / 8;
    ((digits | (0x30 * ONES)) >> (8 * zeros), 8 - zeros as usize)
}

/// Writes a number and returns its length. It overwrites at least eight bytes.
#[inline(always)]
pub(super) fn write_decimal(number: u64, out: &mut [u8]) -> usize {
    if number >= 100_000_000 {
        return write_long_decimal(number, out);
    }
    let (word, len) = to_decimal(number);
    out[..8].copy_from_slice(&word.to_le_bytes());
    len
}

fn write_long_decimal(number: u64, out: &mut [u8]) -> usize {
    let len = write_decimal(number / 100_000_000, out);
    out[len..len + 8].copy_from_slice(&(spread(number % 100_000_000) | (0x30 * ONES)).to_le_bytes());
    len + 8
}

/// Whether two short texts are equal, without the call that a slice makes for that.
#[inline(always)]
pub(crate) fn are_same(a: &[u8], b: &[u8]) -> bool {
    #[inline(always)]
    fn at<const N: usize>(a: &[u8], b: &[u8], at: usize) -> bool {
        a[at..][..N] == b[at..][..N]
    }
    let len = a.len();
    if len != b.len() {
        false
    } else if len > 32 {
        (0..(len - 1) / 16).all(|part| at::<16>(a, b, 16 * part)) && at::<16>(a, b, len - 16)
    } else if len > 16 {
        at::<16>(a, b, 0) && at::<16>(a, b, len - 16)
    } else if len >= 8 {
        at::<8>(a, b, 0) && at::<8>(a, b, len - 8)
    } else if len >= 4 {
        at::<4>(a, b, 0) && at::<4>(a, b, len - 4)
    } else {
        len == 0 || a[0] == b[0] && a[len / 2] == b[len / 2] && a[len - 1] == b[len - 1]
    }
}
