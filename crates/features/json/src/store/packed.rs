//! The byte form of small values. It exists only in memory, so decoding trusts it.
//!
//! ```text
//!   1lllllll BYTES                  a string of up to 127 bytes
//!   01nnnnnn                        an integer from 0 to 63
//!   NULL   FALSE   TRUE
//!   POSITIVE varint                 an integer n
//!   NEGATIVE varint                 the integer -1 - n
//!   FLOAT32 4 bytes                 a float that loses nothing in 32 bits
//!   FLOAT64 8 bytes
//!   STRING varint BYTES
//!   ARRAY  count:u8 size:u16 BODY   BODY = value…
//!   OBJECT count:u8 size:u16 BODY   BODY = (varint NAME value)…
//!   LINK                            only in a page: stands for the page's next large value
//! ```

use structures::varint;

use super::number::Number;

/// The longest string, and the longest body of a container, that is packed.
pub const MAX_BYTES: usize = 1024;
const MAX_ELEMENTS: usize = 128;
/// Few, because a member is found by comparing names.
const MAX_MEMBERS: usize = 32;

/// The bytes before a container's body.
pub const HEADER: usize = 4;

pub const NULL: u8 = 0;
const FALSE: u8 = 1;
const TRUE: u8 = 2;
const POSITIVE: u8 = 3;
const NEGATIVE: u8 = 4;
const FLOAT32: u8 = 5;
const FLOAT64: u8 = 6;
const STRING: u8 = 7;
const ARRAY: u8 = 8;
const OBJECT: u8 = 9;
pub const LINK: u8 = 10;
const SMALL_INTEGER: u8 = 0x40;
const SHORT_STRING: u8 = 0x80;

/// The two kinds of container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    Array,
    Object,
}

impl Shape {
    /// Whether so many entries in so many bytes are few enough to be packed.
    pub fn fits(self, count: usize, bytes: usize) -> bool {
        bytes <= MAX_BYTES && count <= if self == Shape::Array { MAX_ELEMENTS } else { MAX_MEMBERS }
    }

    /// The header of a container that [fits](Shape::fits).
    pub fn header(self, count: usize, bytes: usize) -> [u8; HEADER] {
        debug_assert!(self.fits(count, bytes));
        let [low, high] = (bytes as u16).to_le_bytes();
        [if self == Shape::Array { ARRAY } else { OBJECT }, count as u8, low, high]
    }
}

/// The outermost level of a packed value.
pub enum Decoded<'a> {
    Null,
    Bool(bool),
    Number(Number),
    String(&'a [u8]),
    Container { shape: Shape, count: usize, body: &'a [u8] },
}

/// The form of a boolean.
pub fn boolean(value: bool) -> u8 {
    if value { TRUE } else { FALSE }
}

#[inline]
pub fn write_number(out: &mut Vec<u8>, number: Number) {
    match number {
        Number::Integer(small @ 0..64) => out.push(SMALL_INTEGER | small as u8),
        Number::Integer(integer) => {
            out.push(if integer < 0 { NEGATIVE } else { POSITIVE });
            varint::write(out, if integer < 0 { !integer } else { integer } as u64);
        }
        Number::Float(float) if f64::from(float as f32) == float => {
            out.push(FLOAT32);
            out.extend_from_slice(&(float as f32).to_le_bytes());
        }
        Number::Float(float) => {
            out.push(FLOAT64);
            out.extend_from_slice(&float.to_le_bytes());
        }
    }
}

#[inline]
pub fn write_string(out: &mut Vec<u8>, text: &[u8]) {
    if text.len() < usize::from(SHORT_STRING) {
        out.push(SHORT_STRING | text.len() as u8);
        out.extend_from_slice(text);
    } else {
        out.push(STRING);
        varint::write_bytes(out, text);
    }
}

/// The length of the value at the front of `bytes`.
#[inline]
pub fn size(bytes: &[u8]) -> usize {
    let mut rest = &bytes[1..];
    match bytes[0] {
        tag @ SHORT_STRING.. => 1 + usize::from(tag & !SHORT_STRING),
        POSITIVE | NEGATIVE => {
            read_varint(&mut rest);
            bytes.len() - rest.len()
        }
        FLOAT32 => 5,
        FLOAT64 => 9,
        STRING => {
            let len = read_varint(&mut rest) as usize;
            bytes.len() - rest.len() + len
        }
        ARRAY | OBJECT => HEADER + usize::from(u16::from_le_bytes([bytes[2], bytes[3]])),
        _ => 1,
    }
}

/// Decodes exactly one value, which is no [`LINK`].
#[inline]
pub fn decode(bytes: &[u8]) -> Decoded<'_> {
    let mut rest = &bytes[1..];
    let container = |shape| Decoded::Container { shape, count: bytes[1].into(), body: &bytes[HEADER..] };
    match bytes[0] {
        SHORT_STRING.. => Decoded::String(rest),
        tag @ SMALL_INTEGER.. => Decoded::Number(Number::Integer((tag & !SMALL_INTEGER).into())),
        NULL => Decoded::Null,
        FALSE => Decoded::Bool(false),
        TRUE => Decoded::Bool(true),
        POSITIVE => Decoded::Number(Number::Integer(read_varint(&mut rest).into())),
        NEGATIVE => Decoded::Number(Number::Integer(!i128::from(read_varint(&mut rest)))),
        FLOAT32 => Decoded::Number(Number::Float(f32::from_le_bytes(rest.try_into().expect("4 bytes")).into())),
        FLOAT64 => Decoded::Number(Number::Float(f64::from_le_bytes(rest.try_into().expect("8 bytes")))),
        STRING => {
            read_varint(&mut rest);
            Decoded::String(rest)
        }
        ARRAY => container(Shape::Array),
        OBJECT => container(Shape::Object),
        tag => unreachable!("no packed value starts with {tag}"),
    }
}

#[inline]
fn read_varint(input: &mut &[u8]) -> u64 {
    varint::read(input).expect("a packed value is complete")
}
