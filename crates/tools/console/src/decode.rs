//! Recognises the encodings that applications store, and turns them into text.
//!
//! ```text
//!   bytes ─► gzip or zlib ─► pickle, PHP or MessagePack ─► tree ─► indented text        either step may be absent
//! ```
//!
//! Invariants
//! 1. Decoding runs nothing. A class or function in a pickle or a PHP value is only a name that is printed.
//! 2. A format is recognised only if it accounts for every byte, or reaches a limit first.
//! 3. Input, output, time, nesting and the number of elements are bounded, and the result names the limit that it reached.

mod msgpack;
mod php;
mod pickle;
mod tree;

use std::io::{self, BufReader, Read};
use std::time::{Duration, Instant};

use flate2::bufread::{MultiGzDecoder, ZlibDecoder};

use tree::{Id, Stop, Tree};

/// The most bytes that a decoder reads or produces.
pub const MAX_BYTES: usize = 8 << 20;

/// How long decompression may take. Empty blocks produce no output, but 8 MB of them take half a minute.
const MAX_TIME: Duration = Duration::from_secs(5);

/// Its text is shown on the page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Limit {
    #[error("A value over {} MB is shown as stored, in parts. Download has all of it.", MAX_BYTES >> 20)]
    Input,
    #[error("The decoder reached its limit of {} MB.", MAX_BYTES >> 20)]
    Output,
    #[error("The decoder reached its limit of {} seconds.", MAX_TIME.as_secs())]
    Time,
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
    let mut decoded = inflate(stored, MAX_TIME).unwrap_or_default();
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

/// `None` if the input is not compressed, or is damaged.
fn inflate(input: &[u8], time: Duration) -> Option<Decoded> {
    let mut source = BufReader::with_capacity(64 << 10, Timed { input, until: Instant::now() + time });
    let (format, reader): (_, Box<dyn Read>) = match input {
        [0x1f, 0x8b, ..] => ("gzip", Box::new(MultiGzDecoder::new(&mut source))),
        [method, _, ..] if method & 0x8f == 8 => ("zlib", Box::new(ZlibDecoder::new(&mut source))),
        _ => return None,
    };
    let mut bytes = Vec::new();
    let result = reader.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes);
    let limit = match result {
        Ok(len) if len > MAX_BYTES => Some(Limit::Output),
        Ok(_) if source.buffer().is_empty() && source.get_ref().input.is_empty() => None,
        Err(why) if why.kind() == io::ErrorKind::TimedOut => {
            return Some(Decoded { limit: Some(Limit::Time), ..Decoded::default() });
        }
        _ => return None,
    };
    bytes.truncate(crate::json::boundary(&bytes, MAX_BYTES));
    Some(Decoded { formats: vec![format], bytes: Some(bytes), limit })
}

struct Timed<'a> {
    input: &'a [u8],
    until: Instant,
}

impl Read for Timed<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let is_late = !self.input.is_empty() && Instant::now() >= self.until;
        if is_late { Err(io::ErrorKind::TimedOut.into()) } else { self.input.read(buffer) }
    }
}

#[cfg(test)]
mod tests;
