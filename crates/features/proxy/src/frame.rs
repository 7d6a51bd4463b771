//! Finds where each reply ends, without decoding it.
//!
//! ```text
//!   *2\r\n $3\r\n abc\r\n :5\r\n  -ERR no\r\n
//!   └ lacks 2 ──► lacks 1 ──► 0: one frame    └ the next frame
//! ```
//!
//! The state is three counters, whatever the nesting depth. Headers are read once, and bulk strings are skipped by length.
//! An attribute belongs to the frame of the value that follows it.

use resp::{Decoder, Value, integer};

/// No header with a length is longer.
const LONGEST_HEADER: usize = 24;
/// No server sends a longer bulk string, or more elements.
const LARGEST: usize = u32::MAX as usize;

/// The bytes are not RESP. The connection cannot be used any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

/// The position within an incomplete reply.
#[derive(Debug, Default)]
pub struct Framer {
    /// The offset of the next header.
    at: usize,
    /// How many values must follow the one at `at`.
    lacking: usize,
    /// No line ends between `at` and this offset.
    searched: usize,
}

impl Framer {
    /// The length of the reply at the start of `buf`. After `None`, call again with the same bytes and more.
    #[inline]
    pub fn next(&mut self, buf: &[u8]) -> Result<Option<usize>, Malformed> {
        loop {
            let Some(&kind) = buf.get(self.at) else { return Ok(None) };
            let (end, values) = match kind {
                b'+' | b'-' | b':' | b',' | b'#' | b'_' | b'(' => {
                    let Some(end) = self.line(buf)? else { return Ok(None) };
                    (end, 0)
                }
                b'$' | b'=' | b'!' => match length(buf, self.at)? {
                    None => return Ok(None),
                    Some((end, None)) => (end, 0),
                    Some((start, Some(len))) => match buf.get(start + len..start + len + 2) {
                        None => return Ok(None),
                        Some(b"\r\n") => (start + len + 2, 0),
                        Some(_) => return Err(Malformed),
                    },
                },
                b'*' | b'~' | b'>' | b'%' | b'|' => {
                    let Some((end, count)) = length(buf, self.at)? else { return Ok(None) };
                    let count = count.unwrap_or(0);
                    match kind {
                        b'%' => (end, count * 2),
                        b'|' => (end, count * 2 + 1),
                        _ => (end, count),
                    }
                }
                _ => return Err(Malformed),
            };
            let Some(lacking) = self.lacking.checked_add(values).ok_or(Malformed)?.checked_sub(1) else {
                *self = Framer::default();
                return Ok(Some(end));
            };
            (self.at, self.lacking) = (end, lacking);
        }
    }

    /// The offset after the line at `at`.
    #[inline]
    fn line(&mut self, buf: &[u8]) -> Result<Option<usize>, Malformed> {
        let from = self.searched.max(self.at);
        match memchr::memchr(b'\n', &buf[from..]) {
            Some(found) if buf[from + found - 1] == b'\r' => Ok(Some(from + found + 1)),
            Some(_) => Err(Malformed),
            None => {
                self.searched = buf.len();
                Ok(None)
            }
        }
    }
}

/// The offset after the header at `at`, and the length in it, which is `None` for -1.
#[inline]
fn length(buf: &[u8], at: usize) -> Result<Option<(usize, Option<usize>)>, Malformed> {
    let text = &buf[at + 1..];
    let mut n = 0;
    for (i, &byte) in text.iter().enumerate() {
        match byte {
            b'0'..=b'9' if n <= LARGEST && i < LONGEST_HEADER => n = n * 10 + usize::from(byte - b'0'),
            b'\r' if i > 0 && n <= LARGEST => {
                return match text.get(i + 1) {
                    None => Ok(None),
                    Some(b'\n') => Ok(Some((at + i + 3, Some(n)))),
                    Some(_) => Err(Malformed),
                };
            }
            b'-' if text.starts_with(b"-1\r\n") => return Ok(Some((at + 5, None))),
            b'-' if b"-1\r\n".starts_with(text) => return Ok(None),
            _ => return Err(Malformed),
        }
    }
    Ok(None)
}

/// The frames within an aggregate, in order.
#[derive(Clone)]
pub(crate) struct Elements<'a>(&'a [u8]);

impl<'a> Iterator for Elements<'a> {
    type Item = &'a [u8];

    #[inline]
    fn next(&mut self) -> Option<&'a [u8]> {
        let (element, rest) = self.0.split_at(Framer::default().next(self.0).ok()??);
        self.0 = rest;
        Some(element)
    }
}

/// The frames that follow each other in `bytes`.
pub(crate) fn sequence(bytes: &[u8]) -> Elements<'_> {
    Elements(bytes)
}

/// The elements of an array, a set or a push, or the names and values of a map.
pub(crate) fn elements(frame: &[u8]) -> Option<Elements<'_>> {
    if !matches!(frame.first()?, b'*' | b'~' | b'>' | b'%') {
        return None;
    }
    let (start, count) = length(frame, 0).ok()??;
    count.map(|_| Elements(&frame[start..]))
}

/// The contents of a bulk string.
pub(crate) fn bulk(frame: &[u8]) -> Option<&[u8]> {
    let (start, len) = frame.starts_with(b"$").then(|| length(frame, 0).ok()?)??;
    frame.get(start..start + len?)
}

/// The arguments of a request.
pub(crate) fn words(request: &[u8]) -> impl Iterator<Item = &[u8]> {
    elements(request).into_iter().flatten().filter_map(bulk)
}

pub(crate) fn int(frame: &[u8]) -> Option<i64> {
    integer::parse(frame.strip_circumfix(b":", b"\r\n")?)
}

/// The text of an error reply.
#[inline]
pub(crate) fn error(frame: &[u8]) -> Option<&[u8]> {
    frame.strip_prefix(b"-")?.strip_suffix(b"\r\n")
}

/// The first word of an error reply.
pub(crate) fn error_code(frame: &[u8]) -> Option<&[u8]> {
    error(frame)?.split(|&byte| byte == b' ').next()
}

pub(crate) fn is_null(frame: &[u8]) -> bool {
    matches!(frame, b"_\r\n" | b"$-1\r\n" | b"*-1\r\n")
}

/// Decodes a frame that the proxy has to understand. One that exceeds the decoder's limits is null.
pub(crate) fn decode(frame: &[u8]) -> Value {
    Decoder::default().decode(frame).ok().and_then(|(_, value)| value).unwrap_or(Value::Null)
}

/// Appends an error reply.
pub(crate) fn put_error(out: &mut Vec<u8>, text: &[u8]) {
    out.push(b'-');
    out.extend(text.iter().map(|&byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { byte }));
    out.extend_from_slice(b"\r\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_ends_at_its_last_byte_however_it_arrives() {
        for reply in [
            "+OK\r\n",
            "-ERR no\r\n",
            "_\r\n",
            "$-1\r\n",
            "*-1\r\n",
            "*0\r\n",
            "$0\r\n\r\n",
            "$4\r\n\r\n\r\n\r\n",
            "=7\r\ntxt:abc\r\n",
            "*3\r\n:1\r\n*2\r\n$1\r\na\r\n*0\r\n,1.5\r\n",
            "%1\r\n+k\r\n~1\r\n#t\r\n",
            "|1\r\n+a\r\n:1\r\n(5\r\n",
            ">2\r\n$10\r\ninvalidate\r\n_\r\n",
        ] {
            let stream = [reply.as_bytes(), b"+next\r\n"].concat();
            assert_eq!(Framer::default().next(&stream), Ok(Some(reply.len())), "{reply:?}");
            let mut framer = Framer::default();
            for len in 0..reply.len() {
                assert_eq!(framer.next(&stream[..len]), Ok(None), "{reply:?} cut at {len}");
            }
            assert_eq!(framer.next(&stream), Ok(Some(reply.len())), "{reply:?}");
        }
    }

    #[test]
    fn other_protocols_are_rejected() {
        let zeros = format!("${}", "0".repeat(100));
        for bytes in
            ["HTTP/1.1 400", "+OK\n", "$\r\n", "$-2\r\n", "$1\r\nab\r\n", "*1x", "$99999999999\r\n", "*?\r\n", &zeros]
        {
            assert_eq!(Framer::default().next(bytes.as_bytes()), Err(Malformed), "{bytes:?}");
        }
    }
}
