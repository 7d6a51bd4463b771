//! Gorilla compression, with the bits that Redis stores.
//!
//! The first sample of a chunk is kept outside the stream. Each further one is a timestamp code and a value code. Bits are counted
//! from the lowest of each 64-bit word, and numbers are stored lowest bit first.
//!
//! ```text
//!   change of the time step   0                      none
//!                             10, 110, 1110, 11110   then 5, 8, 11 or 15 bits, in two's complement
//!                             111110, 111111         then 32 or 64 bits
//!   value XOR the previous    0                      zero
//!                             10                     then the bits inside the current window
//!                             11                     a new window: leading zeros (5 bits), width - 1 (6 bits); then its bits
//! ```
//!
//! So a sample at a regular interval with an unchanged value takes two bits. Decoding is total: any bits give some sample, and bits
//! past the end read as zero. Source: Pelkonen et al., "Gorilla", VLDB 2015.

use crate::sample::Sample;

/// The width of a change of the time step, by the number of ones before it.
const STEP_WIDTHS: [u32; 7] = [0, 5, 8, 11, 15, 32, 64];

/// The bits that describe a new window. The current one is kept unless it wastes more.
const WINDOW_HEADER: u32 = 11;

/// The state of the encoder, and of the decoder, after a sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The length of the stream so far.
    pub bits: u32,
    pub time: u64,
    /// The difference between the last two timestamps.
    pub step: u64,
    /// The bits of the value.
    pub value: u64,
    /// The zeros on either side of the window.
    pub leading: u8,
    pub trailing: u8,
}

/// The bits of one sample: numbers, each with its width.
pub type Code = [(u64, u32); 4];

impl Position {
    /// The state after the first sample.
    pub fn start(first: Sample) -> Self {
        Position { bits: 0, time: first.time, step: 0, value: first.value.to_bits(), leading: 32, trailing: 32 }
    }

    #[inline]
    pub fn sample(&self) -> Sample {
        Sample { time: self.time, value: f64::from_bits(self.value) }
    }

    #[inline]
    fn window(&self) -> u32 {
        64 - u32::from(self.leading) - u32::from(self.trailing)
    }

    /// The code of a later sample, and the state after it.
    #[inline]
    pub fn encode(&self, sample: Sample) -> (Code, Position) {
        let mut next =
            Position { time: sample.time, step: sample.time - self.time, value: sample.value.to_bits(), ..*self };
        let change = next.step.wrapping_sub(self.step);
        let ones = STEP_WIDTHS.iter().take_while(|width| sign_extend(change, **width) != change).count();
        let prefix = (mask(ones as u32), (ones as u32 + 1).min(6));

        let xor = next.value ^ self.value;
        let (leading, trailing) = (xor.leading_zeros().min(31), xor.trailing_zeros());
        let fits = leading >= u32::from(self.leading) && trailing >= u32::from(self.trailing);
        let (control, width) = if xor == 0 {
            ((0, 1), 0)
        } else if fits && self.window() <= 64 - leading - trailing + WINDOW_HEADER {
            ((0b01, 2), self.window())
        } else {
            (next.leading, next.trailing) = (leading as u8, trailing as u8);
            ((u64::from(0b11 | leading << 2 | (next.window() - 1) << 7), 2 + WINDOW_HEADER), next.window())
        };
        let code = [prefix, (change, STEP_WIDTHS[ones]), control, (xor >> next.trailing, width)];
        next.bits += code.iter().map(|(_, width)| width).sum::<u32>();
        (code, next)
    }

    /// Moves to the next sample of the stream.
    #[inline(always)]
    pub fn decode(&mut self, words: &[u64]) {
        let mut ahead = peek(words, self.bits);
        if ahead & 1 == 0 {
            self.bits += 1;
            ahead >>= 1;
        } else {
            let ones = ahead.trailing_ones().min(6);
            let width = STEP_WIDTHS[ones as usize];
            self.bits += (ones + 1).min(6);
            self.step = self.step.wrapping_add(sign_extend(peek(words, self.bits), width));
            self.bits += width;
            ahead = peek(words, self.bits);
        }
        self.time = self.time.wrapping_add(self.step);
        if ahead & 1 == 0 {
            self.bits += 1;
            return;
        }
        self.bits += 2;
        if ahead & 2 != 0 {
            self.leading = (ahead >> 2 & 31) as u8;
            self.trailing = (63 - self.leading).saturating_sub((ahead >> 7 & 63) as u8);
            self.bits += WINDOW_HEADER;
        }
        self.value ^= (peek(words, self.bits) & mask(self.window())) << self.trailing;
        self.bits += self.window();
    }
}

/// Writes a code at a bit offset, where the words are zero and have room for it.
#[inline]
pub fn write(words: &mut [u64], mut at: u32, code: Code) {
    for (number, width) in code.into_iter().filter(|(_, width)| *width > 0) {
        let (number, word, shift) = (number & mask(width), at as usize / 64, at % 64);
        words[word] |= number << shift;
        if shift + width > 64 {
            words[word + 1] |= number >> (64 - shift);
        }
        at += width;
    }
}

/// Clears the bits from `from` up to `to`, after which all are zero.
pub fn erase(words: &mut [u64], from: u32, to: u32) {
    let touched = words.iter_mut().take(to.div_ceil(64) as usize).skip(from as usize / 64);
    for (at, word) in touched.enumerate() {
        *word &= if at == 0 { mask(from % 64) } else { 0 };
    }
}

/// The 64 bits at an offset.
#[inline(always)]
pub fn peek(words: &[u64], at: u32) -> u64 {
    let word = |index: usize| u128::from(words.get(index).copied().unwrap_or(0));
    ((word(at as usize / 64 + 1) << 64 | word(at as usize / 64)) >> (at % 64)) as u64
}

#[inline(always)]
fn mask(width: u32) -> u64 {
    u64::MAX.checked_shr(64 - width).unwrap_or(0)
}

/// The lowest `width` bits as a signed number.
#[inline(always)]
fn sign_extend(number: u64, width: u32) -> u64 {
    if width == 0 { 0 } else { ((number << (64 - width)) as i64 >> (64 - width)) as u64 }
}
