//! What the user types into a search or filter: a pattern as `SCAN` takes it, or a part of a name.
//!
//! A part is literal text. The page prints some bytes as `\n` or `\x00`, so a part whose backslashes all begin such escapes has a
//! second reading, and matches either way. No glob means exactly that: the server gets a wider one, and the console filters its replies.
//!
//! In a pattern, a backslash before a letter or digit is literal too, as in `App\Models\User:*`. `SCAN` would ignore it.

use structures::glob;

use crate::json;

#[derive(Default)]
pub struct Pattern {
    /// For `MATCH`. Empty if nothing was typed.
    pub glob: Vec<u8>,
    literal: Vec<u8>,
    unescaped: Option<Vec<u8>>,
    /// The page doubles backslashes only in a name that has other escapes.
    is_for_escaped_names: bool,
}

impl Pattern {
    pub fn new(typed: &str) -> Pattern {
        let is_glob = typed.contains(['*', '?', '[']);
        let (mut wide, mut unescaped, mut rest) = (Vec::new(), Vec::new(), typed.as_bytes());
        let (mut has_lone_backslash, mut has_byte) = (false, false);
        while let Some((&byte, after)) = rest.split_first() {
            let hex = |pair: &[u8]| json::unhex(std::str::from_utf8(pair).ok()?)?.pop();
            let escape = match (byte, after) {
                (b'\\', [b'x', high, low, ..]) if let Some(byte) = hex(&[*high, *low]) => Some((byte, 3)),
                (b'\\', [b'\\', ..]) => Some((b'\\', 1)),
                (b'\\', [letter, ..]) if !is_glob => {
                    b"nrt".iter().position(|it| it == letter).map(|at| (b"\n\r\t"[at], 1))
                }
                (b'\\', [next, ..]) if is_glob && (next.is_ascii_alphanumeric() || !next.is_ascii()) => {
                    Some((b'\\', 0))
                }
                _ => None,
            };
            rest = &after[escape.map_or(0, |(_, len)| len)..];
            has_lone_backslash |= byte == b'\\' && escape.is_none();
            has_byte |= escape.is_some_and(|it| it != (b'\\', 1));
            unescaped.extend(escape.map_or(vec![byte], |(byte, _)| vec![b'\\', byte]));
            wide.push(if escape.is_some() { b'*' } else { byte });
        }
        if is_glob || typed.is_empty() {
            return Pattern { glob: unescaped.clone(), literal: unescaped, ..Pattern::default() };
        }
        let part = |glob: &[u8]| [b"*", glob, b"*"].concat();
        let literal = part(typed.replace('\\', r"\\").as_bytes());
        let unescaped = (typed.contains('\\') && !has_lone_backslash).then(|| part(&unescaped));
        let glob = if unescaped.is_some() { part(&wide) } else { literal.clone() };
        Pattern { glob, literal, unescaped, is_for_escaped_names: !has_byte }
    }

    pub fn is_empty(&self) -> bool {
        self.glob.is_empty()
    }

    pub fn matches(&self, name: &[u8]) -> bool {
        self.matches_by(glob::matches, name)
    }

    /// Whether a name that the server has matched with `glob` is a match.
    pub fn keeps(&self, name: &[u8]) -> bool {
        self.unescaped.is_none() || self.matches(name)
    }

    pub fn matches_by(&self, matches: fn(&[u8], &[u8]) -> bool, name: &[u8]) -> bool {
        let applies = || !self.is_for_escaped_names || !std::str::from_utf8(name).is_ok_and(json::is_plain);
        self.is_empty()
            || matches(&self.literal, name)
            || self.unescaped.as_ref().is_some_and(|glob| matches(glob, name) && applies())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_is_literal_or_as_the_page_prints_it() {
        for (typed, found, other) in [
            ("user", &b"a user"[..], &b"use"[..]),
            ("user:*", b"user:1", b"a user:1"),
            (r"\x2a?", b"*a", b"ba"),
            (r"a\*", b"a*", b"ab"),
            (r"App\Models\User", br"c:App\Models\User:1", b"AppModelsUser"),
            (r"App\Models\User:*", br"App\Models\User:1", b"AppModelsUser:17"),
            (r"App\\Models\xray*", br"App\Models\xray", br"App\Modelsxray"),
            (r"a\:*", b"a:1", br"a\:1"),
            (r"App\Models\new", br"App\Models\new", b"App\\Models\new"),
            (r"C:\new\table", br"C:\new\table", b"C:newtable"),
            (r"line\nbreak", b"line\nbreak", b"line break"),
            (r"a\x00b", b"a\x00b", b"a\x01b"),
            (r"a\x00b", br"a\x00b", b"ax00b"),
            (r"\\host", br"\\host", br"\host"),
            (r"a\\b", b"a\\b\xff", b"ab\xff"),
            (r"end\", br"end\", b"end*"),
        ] {
            let pattern = Pattern::new(typed);
            let is_listed = |name| glob::matches(&pattern.glob, name) && pattern.keeps(name);
            assert_eq!([found, other].map(is_listed), [true, false], "{typed}");
            assert_eq!([found, other].map(|name| pattern.matches(name)), [true, false], "{typed}");
        }
    }
}
