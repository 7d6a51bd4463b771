//! The values of Redis modules: a type ID, tagged fields, and an end mark.
//!
//! ```text
//!   ID:    nine characters of six bits, then the encoding version in ten bits
//!   tags:  1 and 2 an integer, 3 a float, 4 a double, 5 a string, 0 the end
//! ```
//!
//! Which fields a value has is up to its type (`value::extension`).

pub(crate) const END: u64 = 0;
pub(crate) const UNSIGNED: u64 = 2;
pub(crate) const DOUBLE: u64 = 4;
pub(crate) const STRING: u64 = 5;

const CHARACTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// The ID of a type's name and encoding version.
pub(crate) fn id(name: &str, version: u16) -> u64 {
    let code = |byte| CHARACTERS.iter().position(|known| *known == byte).expect("a character of module names") as u64;
    name.bytes().fold(0, |id, byte| id << 6 | code(byte)) << 10 | u64::from(version)
}

/// The type's name in an ID.
pub(crate) fn name(id: u64) -> Box<str> {
    (0..9).rev().map(|i| char::from(CHARACTERS[(id >> (10 + 6 * i)) as usize & 63])).collect()
}

/// The encoding version in an ID.
pub(crate) fn version(id: u64) -> u16 {
    (id & 1023) as u16
}
