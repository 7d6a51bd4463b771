//! Recognises the encodings that applications store, and turns them into text.
//!
//! ```text
//!   bytes ─► gzip, zlib, zstd or LZ4 ─► pickle, PHP or MessagePack ─► tree ─► indented text        either step may be absent
//!   base64, alone or as the body of a Celery message ─► the same steps once more
//! ```
//!
//! Invariants
//! 1. Decoding runs nothing. A class or function in a pickle or a PHP value is only a name that is printed.
//! 2. A format is recognised only if it accounts for every byte, or reaches a limit first.
//! 3. Input, output, time, nesting and the number of elements are bounded, and the result names the limit that it reached.

mod msgpack;
mod php;
mod pickle;
mod signature;
mod tree;

use std::io::{self, BufReader, Read};
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine};
use flate2::bufread::{MultiGzDecoder, ZlibDecoder};

use crate::json;
use tree::{Id, Stop, Tree};

/// The most bytes that a decoder reads or produces.
pub const MAX_BYTES: usize = 8 << 20;

/// How long decompression may take. Empty blocks produce no output, but 8 MB of them take half a minute.
const MAX_TIME: Duration = Duration::from_secs(5);

/// Levels up to 19 use a window of at most 8 MB.
const ZSTD_WINDOW_LOG: u32 = 25;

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
    /// The format that the remaining bytes seem to have.
    pub undecoded: Option<&'static str>,
}

type Parser = for<'a> fn(&mut Tree<'a>, &'a [u8]) -> Result<Id, Stop>;

const PARSERS: [(&str, Parser); 4] =
    [("pickle", pickle::parse), ("PHP", php::parse), ("PHP session", php::session), ("MessagePack", msgpack::parse)];

/// Decodes a value of at most [`MAX_BYTES`].
pub fn decode(stored: &[u8]) -> Decoded {
    let until = Instant::now() + MAX_TIME;
    let outer = unpack(stored, until);
    if outer.limit.is_some() {
        return outer;
    }
    let bytes = outer.bytes.as_deref().unwrap_or(stored);
    match std::str::from_utf8(bytes).ok().and_then(|text| celery(text, until).or_else(|| bare_base64(text, until))) {
        Some(inner) => Decoded { formats: [outer.formats, inner.formats].concat(), ..inner },
        None => Decoded { undecoded: signature::name(bytes), ..outer },
    }
}

/// Many words and tokens are valid base64. So it counts only around JSON or a format with a signature, as in the results of RQ.
fn bare_base64(text: &str, until: Instant) -> Option<Decoded> {
    let decoded = base64(text, until)?;
    let is_json = |bytes: &[u8]| matches!(bytes, [b'{', b'"', .., b'}'] | [b'[', .., b']']) && bytes.is_ascii();
    let is_likely = match decoded.formats.get(1) {
        Some(format) => *format != "MessagePack",
        None => decoded.limit == Some(Limit::Time) || text.len() > 8 && decoded.bytes.as_deref().is_some_and(is_json),
    };
    is_likely.then_some(decoded)
}

/// A message with its body decoded in place. The rest is not parsed, so that its numbers stay as they are.
fn celery(text: &str, until: Instant) -> Option<Decoded> {
    let value_of = |name: &str| text.split_once(name)?.1.trim_start().strip_prefix('"');
    value_of(r#""body_encoding":"#).filter(|rest| rest.starts_with("base64\""))?;
    let (body, after) = value_of(r#""body":"#)?.split_once('"')?;
    let before = &text[..text.len() - after.len() - body.len() - 2];
    let Decoded { formats, bytes, limit, .. } = base64(body, until)?;
    let bytes = bytes?;
    let is_printed = PARSERS.iter().any(|(name, _)| formats.contains(name));
    let as_it_is = std::str::from_utf8(&bytes).ok().filter(|it| is_printed || it.starts_with(['[', '{']));
    let body = as_it_is.map_or_else(|| json::quoted(&bytes), str::to_owned);
    let mut message = [before, &body, after].concat().into_bytes();
    let limit = (message.len() > MAX_BYTES).then_some(Limit::Output).or(limit);
    message.truncate(json::boundary(&message, MAX_BYTES));
    Some(Decoded { formats: [vec!["Celery"], formats].concat(), bytes: Some(message), limit, undecoded: None })
}

fn base64(text: &str, until: Instant) -> Option<Decoded> {
    let bytes = BASE64_STANDARD.decode(text).ok()?;
    let inner = unpack(&bytes, until);
    Some(Decoded { formats: [vec!["base64"], inner.formats].concat(), bytes: inner.bytes.or(Some(bytes)), ..inner })
}

/// Decompresses and parses.
fn unpack(stored: &[u8], until: Instant) -> Decoded {
    let mut decoded = inflate(stored, until).or_else(|| lz4_block(stored)).unwrap_or_default();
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
fn inflate(input: &[u8], until: Instant) -> Option<Decoded> {
    let mut source = BufReader::new(Timed { input, until, has_ended: false });
    let (format, reader): (_, Box<dyn Read>) = match input {
        [0x1f, 0x8b, ..] => ("gzip", Box::new(MultiGzDecoder::new(&mut source))),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => {
            let mut decoder = zstd::Decoder::with_buffer(&mut source).ok()?;
            decoder.window_log_max(ZSTD_WINDOW_LOG).ok()?;
            ("zstd", Box::new(decoder))
        }
        [0x04, 0x22, 0x4d, 0x18, ..] => ("LZ4", Box::new(lz4_flex::frame::FrameDecoder::new(&mut source))),
        [method, _, ..] if method & 0x8f == 8 => ("zlib", Box::new(ZlibDecoder::new(&mut source))),
        _ => return None,
    };
    let mut bytes = Vec::new();
    let result = reader.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes);
    let limit = match result {
        Ok(len) if len > MAX_BYTES => Some(Limit::Output),
        // This decoder takes the end of the input for the end of a frame.
        Ok(_) if format == "LZ4" && source.get_ref().has_ended => return None,
        Ok(_) if source.buffer().is_empty() && source.get_ref().input.is_empty() => None,
        Err(why) if why.kind() == io::ErrorKind::TimedOut => {
            return Some(Decoded { limit: Some(Limit::Time), ..Decoded::default() });
        }
        _ => return None,
    };
    bytes.truncate(json::boundary(&bytes, MAX_BYTES));
    Some(Decoded { formats: vec![format], bytes: Some(bytes), limit, undecoded: None })
}

/// An LZ4 block after its length, as the libraries of Python and PHP store it.
fn lz4_block(input: &[u8]) -> Option<Decoded> {
    let (len, block) = lz4_flex::block::uncompressed_size(input).ok()?;
    // No byte of a block stands for more than 255.
    let is_likely = (4..=MAX_BYTES.min(255 * block.len())).contains(&len);
    let bytes = is_likely.then(|| lz4_flex::block::decompress(block, len))?.ok().filter(|bytes| bytes.len() == len)?;
    Some(Decoded { formats: vec!["LZ4"], bytes: Some(bytes), ..Decoded::default() })
}

struct Timed<'a> {
    input: &'a [u8],
    until: Instant,
    has_ended: bool,
}

impl Read for Timed<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.has_ended = self.input.is_empty();
        let is_late = !self.input.is_empty() && Instant::now() >= self.until;
        if is_late { Err(io::ErrorKind::TimedOut.into()) } else { self.input.read(buffer) }
    }
}

#[cfg(test)]
mod tests;
