//! Normalizes text files and piped input: byte-order marks and line endings.
//!
//! ```text
//!   EF BB BF  port 7000 CR LF         ──► port 7000 LF
//!   FF FE     p 0 o 0 r 0 t 0 …       ──► Foreign::Utf16
//!   port 7000 CR dir x                ──► Foreign::CrOnly
//! ```
//!
//! Every reader of user-edited text starts here: redis.conf and its includes, sentinel.conf, nodes.conf, ACL files, and
//! commands piped into `redis-cli`.
//!
//! [`json::printable`] makes JSON with untrusted text safe for a terminal.

#![forbid(unsafe_code)]

pub mod json;

use std::borrow::Cow;
use std::fmt;

/// A form of text that is refused. A parser could take either for a file without directives, and so without a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Foreign {
    Utf16,
    CrOnly,
}

impl fmt::Display for Foreign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Foreign::Utf16 => "the text is encoded in UTF-16 or UTF-32: save it as UTF-8 and try again",
            Foreign::CrOnly => {
                "the lines end with a carriage return (CR) only: save the text with LF or CRLF and try again"
            }
        })
    }
}

/// The text without a byte-order mark, and with LF for CRLF. It is copied only if it has a CR.
pub fn decode(text: &[u8]) -> Result<Cow<'_, [u8]>, Foreign> {
    let text = begin(text)?.trim_suffix(b"\r");
    if !text.contains(&b'\r') {
        return Ok(Cow::Borrowed(text));
    }
    text.contains(&b'\n').ok_or(Foreign::CrOnly)?;
    let lines = text.split(|byte| *byte == b'\n').map(|line| line.trim_suffix(b"\r"));
    Ok(Cow::Owned(Vec::from_iter(lines).join(&b'\n')))
}

/// The first bytes of a text without its byte-order mark, for readers that do not have the whole text at once.
pub fn begin(text: &[u8]) -> Result<&[u8], Foreign> {
    match text {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, 0, 0xfe, 0xff, ..] => Err(Foreign::Utf16),
        // Without a mark. As in Redis, a zero byte ends a configuration line, so the lines would count as empty.
        [1..=0x7f, 0, 1..=0x7f, 0, ..] | [0, 1..=0x7f, 0, 1..=0x7f, ..] => Err(Foreign::Utf16),
        _ => Ok(text.trim_prefix(b"\xef\xbb\xbf")),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use proptest::prelude::*;

    #[test]
    fn what_an_editor_adds_is_taken_off() {
        for (given, expect) in [
            ("", ""),
            ("port 1\n", "port 1\n"),
            ("port 1\r", "port 1"),
            ("\u{feff}port 1\r\n\r\ndir x", "port 1\n\ndir x"),
            ("port 1\r\ndir x\r", "port 1\ndir x"),
            ("a\rb\n\r", "a\rb\n"),
            ("\u{feff}", ""),
        ] {
            assert_eq!(decode(given.as_bytes()).as_deref(), Ok(expect.as_bytes()), "{given:?}");
        }
        assert_matches!(decode(b"port 1\n"), Ok(Cow::Borrowed(_)));
    }

    #[test]
    fn utf_16_is_refused() {
        let wide = |text: &str, mark: &[u8], swap: bool| {
            let units = text.encode_utf16().flat_map(|unit| if swap { unit.to_be_bytes() } else { unit.to_le_bytes() });
            [mark, &units.collect::<Vec<u8>>()].concat()
        };
        for (mark, swap) in [(&b"\xff\xfe"[..], false), (b"\xfe\xff", true), (b"", false), (b"", true)] {
            assert_eq!(decode(&wide("port 1\r\n", mark, swap)), Err(Foreign::Utf16));
        }
        assert_eq!(decode(b"\0\0\xfe\xff\0\0\0p"), Err(Foreign::Utf16), "UTF-32");
        assert!(Foreign::Utf16.to_string().contains("UTF-16"));
        assert!(decode(b"port 1\n\0\0\0\0").is_ok(), "zeroes behind a text are something else");
    }

    #[test]
    fn lines_that_end_with_cr_only_are_refused() {
        assert_eq!(decode(b"# mine\rrequirepass x\r"), Err(Foreign::CrOnly));
        assert!(Foreign::CrOnly.to_string().contains("carriage return"));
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
