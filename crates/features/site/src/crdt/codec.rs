//! The parts of which all encodings are made.

use std::fmt;

use structures::varint;

use crate::crdt::{Dot, Stamp, Writer};

const STAMP_BYTES: usize = 7;

/// Bytes that are truncated, or describe no valid state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Malformed;

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("malformed message")
    }
}

impl std::error::Error for Malformed {}

/// Fails unless the condition holds.
#[inline]
pub fn require(condition: bool) -> Result<(), Malformed> {
    if condition { Ok(()) } else { Err(Malformed) }
}

/// Something with a binary encoding.
pub trait Codec: Sized {
    /// Appends it.
    fn encode(&self, out: &mut Vec<u8>);

    /// Takes it from the front of `input`.
    fn decode(input: &mut &[u8]) -> Result<Self, Malformed>;

    /// Its encoding.
    fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.encode(&mut out);
        out
    }

    /// Decodes bytes that hold nothing else.
    fn from_bytes(mut bytes: &[u8]) -> Result<Self, Malformed> {
        let decoded = Self::decode(&mut bytes)?;
        require(bytes.is_empty()).map(|()| decoded)
    }
}

/// Takes bytes that follow their length.
#[inline]
pub fn bytes<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], Malformed> {
    varint::read_bytes(input).ok_or(Malformed)
}

/// Most numbers are tags and counts of one byte.
#[inline(always)]
fn number(input: &mut &[u8]) -> Result<u64, Malformed> {
    if let [byte @ ..0x80, rest @ ..] = *input {
        *input = rest;
        return Ok((*byte).into());
    }
    varint::read(input).ok_or(Malformed)
}

macro_rules! unsigned {
    ($($int:ty),*) => {$(
        impl Codec for $int {
            #[inline]
            fn encode(&self, out: &mut Vec<u8>) {
                varint::write(out, *self as u64);
            }

            #[inline]
            fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
                number(input)?.try_into().map_err(|_| Malformed)
            }
        }
    )*};
}

unsigned!(u8, u16, u32, u64, usize);

impl Codec for bool {
    #[inline]
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }

    #[inline]
    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        u8::decode(input).and_then(|number| require(number < 2).map(|()| number == 1))
    }
}

/// Its bytes from the least significant on, without the zeros at the end.
impl Codec for u128 {
    #[inline]
    fn encode(&self, out: &mut Vec<u8>) {
        varint::write_bytes(out, &self.to_le_bytes()[..16 - self.leading_zeros() as usize / 8]);
    }

    #[inline]
    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        let (bytes, mut all) = (bytes(input)?, [0; 16]);
        all.get_mut(..bytes.len()).ok_or(Malformed)?.copy_from_slice(bytes);
        Ok(u128::from_le_bytes(all))
    }
}

/// The sign is the lowest bit, so small numbers of either sign are short.
impl Codec for i128 {
    #[inline]
    fn encode(&self, out: &mut Vec<u8>) {
        (self << 1 ^ self >> 127).cast_unsigned().encode(out);
    }

    #[inline]
    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        u128::decode(input).map(|bits| (bits >> 1).cast_signed() ^ -(bits & 1).cast_signed())
    }
}

impl Codec for i64 {
    #[inline]
    fn encode(&self, out: &mut Vec<u8>) {
        i128::from(*self).encode(out);
    }

    #[inline]
    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        i128::decode(input)?.try_into().map_err(|_| Malformed)
    }
}

impl Codec for String {
    #[inline]
    fn encode(&self, out: &mut Vec<u8>) {
        varint::write_bytes(out, self.as_bytes());
    }

    #[inline]
    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        std::str::from_utf8(bytes(input)?).map(str::to_owned).map_err(|_| Malformed)
    }
}

impl<T: Codec> Codec for Option<T> {
    #[inline]
    fn encode(&self, out: &mut Vec<u8>) {
        self.is_some().encode(out);
        self.iter().for_each(|value| value.encode(out));
    }

    #[inline]
    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        bool::decode(input)?.then(|| T::decode(input)).transpose()
    }
}

/// An optional end of a message. It takes no bytes when it is absent.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Tail<T>(pub Option<T>);

impl<T: Codec> Codec for Tail<T> {
    #[inline]
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.iter().for_each(|value| value.encode(out));
    }

    #[inline]
    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        (!input.is_empty()).then(|| T::decode(input)).transpose().map(Tail)
    }
}

impl<T: Codec> Codec for Vec<T> {
    #[inline]
    fn encode(&self, out: &mut Vec<u8>) {
        self.len().encode(out);
        self.iter().for_each(|item| item.encode(out));
    }

    #[inline]
    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        match usize::decode(input)? {
            0 => Ok(Vec::new()),
            len => (0..len).map(|_| T::decode(input)).collect(),
        }
    }
}

impl<A: Codec, B: Codec> Codec for (A, B) {
    #[inline]
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
        self.1.encode(out);
    }

    #[inline]
    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        Ok((A::decode(input)?, B::decode(input)?))
    }
}

impl Codec for Stamp {
    #[inline]
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0.to_le_bytes()[..STAMP_BYTES]);
    }

    #[inline]
    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        let mut all = [0; 8];
        all[..STAMP_BYTES].copy_from_slice(input.split_off(..STAMP_BYTES).ok_or(Malformed)?);
        Ok(Stamp(u64::from_le_bytes(all)))
    }
}

impl Codec for Writer {
    #[inline]
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0.to_le_bytes());
    }

    #[inline]
    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        let (bytes, rest) = input.split_first_chunk().ok_or(Malformed)?;
        *input = rest;
        Ok(Writer(u32::from_le_bytes(*bytes)))
    }
}

/// Implements [`Codec`] for a struct: the named fields, in this order.
macro_rules! codec_of {
    ($name:ident { $($field:ident),+ }) => {
        impl $crate::crdt::codec::Codec for $name {
            #[inline]
            fn encode(&self, out: &mut Vec<u8>) {
                $($crate::crdt::codec::Codec::encode(&self.$field, out);)+
            }

            #[inline]
            fn decode(input: &mut &[u8]) -> Result<Self, $crate::crdt::Malformed> {
                Ok($name { $($field: $crate::crdt::codec::Codec::decode(input)?),+ })
            }
        }
    };
}
pub(crate) use codec_of;

codec_of!(Dot { born, writer });
