//! Normalizes text files and piped input: byte-order marks, line endings, and detection of UTF-16.
//!
//! ```text
//!   EF BB BF  port 7000 CR LF         ──► port 7000 LF          a byte-order mark, and lines as Windows ends them
//!   FF FE     p 0 o 0 r 0 t 0 …       ──► Foreign::Utf16        rejected; the error names the encoding
//!   port 7000 CR dir x                ──► port 7000 LF dir x    without any LF, as old Macs did
//!   port 7000                         ──► itself, without a copy
//! ```
//!
//! Every reader of user-edited text starts here: redis.conf and its includes, sentinel.conf, nodes.conf, ACL files, and
//! commands piped into `redis-cli`.
//!
//! No-break spaces and curly quotes may be intended, in a password or a pattern, so they are left unchanged. A parser that
//! rejects a line points them out with [`lookalike`].
//!
//! [`json::quoted`] escapes untrusted text for JSON output.

#![forbid(unsafe_code)]

pub mod json;

use std::borrow::Cow;
use std::fmt;

const MARK: &[u8] = b"\xef\xbb\xbf";

/// An encoding that is not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Foreign {
    Utf16,
    Utf32,
}

impl fmt::Display for Foreign {
    /// To stand behind the name of the text, or before a full stop.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self {
            Foreign::Utf16 => "UTF-16",
            Foreign::Utf32 => "UTF-32",
        };
        write!(f, "the text is encoded in {name}: save it as UTF-8 and try again")
    }
}

/// The whole text in our form. O(length), and no copy where there is nothing to change.
pub fn decode(text: &[u8]) -> Result<Cow<'_, [u8]>, Foreign> {
    let text = begin(text)?;
    if memchr::memchr(b'\r', text).is_none() {
        return Ok(Cow::Borrowed(text));
    }
    if memchr::memchr(b'\n', text).is_none() {
        // Lines as old Macs ended them. Read as one, all of it might be a comment.
        let ends = |byte: &u8| if *byte == b'\r' { b'\n' } else { *byte };
        return Ok(Cow::Owned(text.iter().map(ends).collect()));
    }
    let mut decoded = Vec::with_capacity(text.len());
    for line in text.split_inclusive(|byte| *byte == b'\n') {
        match line.strip_suffix(b"\r\n") {
            Some(line) => {
                decoded.extend_from_slice(line);
                decoded.push(b'\n');
            }
            None => decoded.extend_from_slice(line),
        }
    }
    // The last line may have lost its LF on the way.
    if decoded.last() == Some(&b'\r') {
        decoded.pop();
    }
    Ok(Cow::Owned(decoded))
}

/// The beginning of a text without its byte-order mark: for readers that do not have the whole at once. Of a line, or of
/// four bytes, the encoding can be told.
pub fn begin(text: &[u8]) -> Result<&[u8], Foreign> {
    match text {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Err(Foreign::Utf32),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Err(Foreign::Utf16),
        // Without a mark: letters, each with a zero byte beside it.
        [1..=0x7f, 0, 1..=0x7f, 0, ..] | [0, 1..=0x7f, 0, 1..=0x7f, ..] => Err(Foreign::Utf16),
        _ => Ok(text.strip_prefix(MARK).unwrap_or(text)),
    }
}

/// What `line` has that looks like a blank or a quote and is none, for the message that refuses the line.
pub fn lookalike(line: &[u8]) -> Option<&'static str> {
    let has = |character: &str| memchr::memmem::find(line, character.as_bytes()).is_some();
    let blanks = ["\u{a0}", "\u{2007}", "\u{202f}", "\u{200b}", "\u{feff}"];
    let quotes = ["\u{201c}", "\u{201d}", "\u{201e}", "\u{2018}", "\u{2019}"];
    if blanks.into_iter().any(has) {
        Some("the line has a no-break or invisible space, which does not separate words: type a plain one")
    } else if quotes.into_iter().any(has) {
        Some("the line has curly quotes, which are letters here: type straight ones")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn what_an_editor_adds_is_taken_off() {
        for (given, expect) in [
            ("", ""),
            ("port 1\n", "port 1\n"),
            ("\u{feff}port 1\r\n\r\ndir x", "port 1\n\ndir x"),
            ("port 1\r\ndir x\r", "port 1\ndir x"),
            ("a\rb\n\r", "a\rb\n"),
            ("\u{feff}", ""),
            ("# mine\rport 1\r", "# mine\nport 1\n"),
        ] {
            assert_eq!(decode(given.as_bytes()).as_deref(), Ok(expect.as_bytes()), "{given:?}");
        }
        assert!(matches!(decode(b"port 1\n"), Ok(Cow::Borrowed(_))));
    }

    #[test]
    fn other_encodings_are_named() {
        let wide = |text: &str, mark: &[u8], swap: bool| {
            let units = text.encode_utf16().flat_map(|unit| if swap { unit.to_be_bytes() } else { unit.to_le_bytes() });
            [mark, &units.collect::<Vec<u8>>()].concat()
        };
        for (mark, swap) in [(&b"\xff\xfe"[..], false), (b"\xfe\xff", true), (b"", false), (b"", true)] {
            assert_eq!(decode(&wide("port 1\r\n", mark, swap)), Err(Foreign::Utf16));
        }
        assert_eq!(decode(b"\xff\xfe\0\0p\0\0\0"), Err(Foreign::Utf32));
        assert!(Foreign::Utf16.to_string().contains("UTF-16"));
        assert!(decode(b"port 1\n\0\0\0\0").is_ok(), "zeroes behind a text are something else");
    }

    #[test]
    fn what_only_looks_like_a_blank_is_told() {
        assert!(lookalike("port\u{a0}7000".as_bytes()).is_some_and(|why| why.contains("space")));
        assert!(lookalike("dir \u{201c}x\u{201d}".as_bytes()).is_some_and(|why| why.contains("quotes")));
        assert_eq!(lookalike("dir /home/jos\u{e9}".as_bytes()), None);
    }

    proptest! {
        #[test]
        fn a_text_is_the_same_however_it_was_saved(lines in proptest::collection::vec("[ -~é]{0,12}", 0..8), ends in any::<bool>()) {
            let mut plain = lines.join("\n");
            if ends && !plain.is_empty() {
                plain.push('\n');
            }
            let saved = format!("\u{feff}{}", plain.replace('\n', "\r\n"));
            prop_assert_eq!(&*decode(saved.as_bytes()).unwrap(), plain.as_bytes());
        }

        #[test]
        fn no_bytes_panic_and_none_are_added(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            if let Ok(text) = decode(&bytes) {
                prop_assert!(text.len() <= bytes.len());
            }
        }
    }
}
