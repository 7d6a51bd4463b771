//! Recognises the encodings that applications store, and turns them into text.
//!
//! ```text
//!   bytes ─► gzip or zlib ─► pickle, PHP or MessagePack ─► tree ─► indented text        either step may be absent
//! ```
//!
//! Invariants
//! 1. Decoding runs nothing. A class or function in a pickle or a PHP value is only a name that is printed.
//! 2. A format is recognised only if it accounts for every byte, or reaches a limit first.
//! 3. Input, output, nesting and the number of elements are bounded, and the result names the limit that it reached.

mod msgpack;
mod php;
mod pickle;
mod tree;

use std::io::Read;

use flate2::bufread::{MultiGzDecoder, ZlibDecoder};

use tree::{Id, Stop, Tree};

/// The most bytes that a decoder reads or produces.
pub const MAX_BYTES: usize = 8 << 20;

/// Its text is shown on the page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Limit {
    #[error("A value over {} MB is shown as stored, in parts. Download has all of it.", MAX_BYTES >> 20)]
    Input,
    #[error("The decoder reached its limit of {} MB.", MAX_BYTES >> 20)]
    Output,
    #[error("The decoder reached its limit of {} nested levels.", tree::MAX_DEPTH)]
    Depth,
    #[error("The decoder reached its limit of {} elements.", tree::MAX_NODES)]
    Elements,
}

#[derive(Debug, Default)]
pub struct Decoded {
    /// The encodings that were removed, outermost first.
    pub formats: Vec<&'static str>,
    /// `None` if there was none.
    pub bytes: Option<Vec<u8>>,
    pub limit: Option<Limit>,
}

type Parser = for<'a> fn(&mut Tree<'a>, &'a [u8]) -> Result<Id, Stop>;

const PARSERS: [(&str, Parser); 4] =
    [("pickle", pickle::parse), ("PHP", php::parse), ("PHP session", php::session), ("MessagePack", msgpack::parse)];

/// Decodes a value of at most [`MAX_BYTES`].
pub fn decode(stored: &[u8]) -> Decoded {
    let mut decoded = Decoded::default();
    if let Some((format, mut bytes)) = inflate(stored) {
        decoded.formats.push(format);
        decoded.limit = (bytes.len() > MAX_BYTES).then_some(Limit::Output);
        bytes.truncate(crate::json::boundary(&bytes, MAX_BYTES));
        decoded.bytes = Some(bytes);
    }
    for (format, parse) in PARSERS {
        if decoded.limit.is_some() {
            break;
        }
        let mut tree = Tree::default();
        match parse(&mut tree, decoded.bytes.as_deref().unwrap_or(stored)).map(|root| tree.print(root)) {
            Ok((text, limit)) => {
                decoded.formats.push(format);
                return Decoded { bytes: Some(text.into_bytes()), limit, ..decoded };
            }
            Err(Stop::Limit(limit)) => decoded.limit = Some(limit),
            Err(Stop::Invalid) => (),
        }
    }
    decoded
}

/// Decompresses up to one byte more than [`MAX_BYTES`].
fn inflate(mut input: &[u8]) -> Option<(&'static str, Vec<u8>)> {
    let (format, reader): (_, Box<dyn Read>) = match input {
        [0x1f, 0x8b, ..] => ("gzip", Box::new(MultiGzDecoder::new(&mut input))),
        [method, _, ..] if method & 0x8f == 8 => ("zlib", Box::new(ZlibDecoder::new(&mut input))),
        _ => return None,
    };
    let mut bytes = Vec::new();
    reader.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes).ok()?;
    (input.is_empty() || bytes.len() > MAX_BYTES).then_some((format, bytes))
}

#[cfg(test)]
mod tests;
