//! Text, eight bytes at a time in a `u64` whose low byte is the first. No carry crosses a byte, because the text is ASCII.

const ONES: u64 = u64::MAX / 0xff;
const HIGH: u64 = 0x80 * ONES;

/// The high bits of the bytes from `low` to `high`.
#[inline(always)]
fn within(word: u64, low: u8, high: u8) -> u64 {
    (word + u64::from(0x80 - low) * ONES) & !(word + u64::from(0x7f - high) * ONES) & HIGH
}

#[inline(always)]
pub(super) fn digits(word: u64) -> u64 {
    within(word, b'0', b'9')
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

/// The four bytes of eight hex digits.
#[inline(always)]
pub(super) fn from_hex(word: u64) -> [u8; 4] {
    let nibbles = (word & (15 * ONES)) + 9 * (word >> 6 & ONES);
    let bytes = (nibbles << 4 | nibbles >> 8) & 0x00ff_00ff_00ff_00ff;
    let pairs = (bytes | bytes >> 8) & 0x0000_ffff_0000_ffff;
    ((pairs | pairs >> 16) as u32).to_le_bytes()
}

/// The number of the first 1 to 8 bytes, which are digits.
#[inline(always)]
pub(super) fn from_decimal(word: u64, len: usize) -> u64 {
    let digits = (word & (15 * ONES)) << (64 - 8 * len);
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
pub(super) fn are_same(a: &[u8], b: &[u8]) -> bool {
    fn ends<const N: usize>(text: &[u8]) -> (Option<&[u8; N]>, Option<&[u8; N]>) {
        (text.first_chunk(), text.last_chunk())
    }
    a.len() == b.len()
        && match a.len() {
            0 => true,
            len @ 1..4 => a[0] == b[0] && a[len / 2] == b[len / 2] && a[len - 1] == b[len - 1],
            4..8 => ends::<4>(a) == ends::<4>(b),
            8..=16 => ends::<8>(a) == ends::<8>(b),
            _ => a == b,
        }
}
