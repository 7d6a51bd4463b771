//! JSON responses of the console, and legible text for users' bytes.
//!
//! Users' text (keys, values, client names, errors) travels only in JSON strings, and the page puts it into text nodes.

use std::fmt::Write;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use plaintext::json::printable;
use serde_json::{Value as Json, json};

/// Serializes a response. `<` is escaped, so that a response that is opened as a page contains no markup.
pub fn to_string(mut document: Json) -> String {
    round(&mut document);
    printable(&document.to_string()).replace('<', "\\u003c")
}

/// Rounds fractions to the digits that a chart can show.
fn round(value: &mut Json) {
    match value {
        Json::Array(items) => items.iter_mut().for_each(round),
        Json::Object(fields) => fields.values_mut().for_each(round),
        Json::Number(number) if number.is_f64() => {
            let real = number.as_f64().unwrap_or_default();
            let unit = if real.abs() < 1.0 { 1e6 } else { 1e3 };
            *value = ((real * unit).round() / unit).to_string().parse().map_or(Json::Null, Json::Number);
        }
        _ => (),
    }
}

/// Bytes as readable text, and whether it has escapes. If so, unprintable bytes are written as `\x00` and a backslash is doubled.
pub fn legible(bytes: &[u8]) -> (String, bool) {
    match std::str::from_utf8(bytes) {
        Ok(text) if is_plain(text) => (text.to_owned(), false),
        _ => (escaped(bytes, false), true),
    }
}

/// Bytes as the inside of a string literal.
pub fn one_line(bytes: &[u8]) -> String {
    escaped(bytes, std::str::from_utf8(bytes).is_ok_and(is_plain))
}

pub fn quoted(bytes: &[u8]) -> String {
    format!("\"{}\"", one_line(bytes).replace('"', "\\\""))
}

/// Whether a text hides nothing. Persian, Indic scripts and emoji need joiners, but in ASCII text they only disguise a name.
pub fn is_plain(text: &str) -> bool {
    let needs_joiners = !text.is_ascii() && text.chars().any(|letter| !letter.is_ascii() && !is_hidden(letter));
    text.char_indices().all(|(at, letter)| match letter {
        '\n' | '\t' => true,
        '\r' => text[at..].starts_with("\r\n"),
        '\u{ad}' | '\u{200c}'..='\u{200f}' => needs_joiners,
        _ => !is_hidden(letter),
    })
}

fn escaped(bytes: &[u8], keeps_joiners: bool) -> String {
    let mut text = String::with_capacity(bytes.len() * 2);
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '\\' => text.push_str("\\\\"),
                '\n' => text.push_str("\\n"),
                '\r' => text.push_str("\\r"),
                '\t' => text.push_str("\\t"),
                hidden if is_hidden(hidden) && !keeps_joiners => {
                    escape(&mut text, hidden.encode_utf8(&mut [0; 4]).as_bytes());
                }
                shown => text.push(shown),
            }
        }
        escape(&mut text, chunk.invalid());
    }
    text
}

fn escape(text: &mut String, bytes: &[u8]) {
    for byte in bytes {
        let _ = write!(text, "\\x{byte:02x}");
    }
}

/// Letters that nobody sees, or that turn around what stands beside them.
fn is_hidden(letter: char) -> bool {
    letter.is_control()
        || matches!(letter, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

/// A short name by which the page refers to bytes. It is valid only in this process.
pub fn digest(bytes: &[u8]) -> String {
    format!("{:016x}", BuildHasherDefault::<DefaultHasher>::default().hash_one(bytes))
}

/// The length of at most `limit` leading bytes, which does not split a UTF-8 character or a CRLF.
pub fn boundary(bytes: &[u8], limit: usize) -> usize {
    if bytes.len() <= limit {
        return bytes.len();
    }
    let is_start = |at: &usize| bytes[*at] & 0xc0 != 0x80 && !(bytes[*at] == b'\n' && bytes[..*at].ends_with(b"\r"));
    (limit.saturating_sub(3)..=limit).rev().find(is_start).unwrap_or(limit)
}

/// Bytes for the page: their text, whether it has escapes, and their full length if `limit` has cut them.
pub fn bytes(value: &[u8], limit: usize) -> Json {
    let (text, is_escaped) = legible(&value[..boundary(value, limit)]);
    let whole = (value.len() > limit).then_some(value.len());
    json!({ "text": text, "escaped": is_escaped, "whole": whole })
}

/// The name by which the page gives bytes back.
pub fn hex(bytes: &[u8]) -> String {
    base16ct::lower::encode_string(bytes)
}

pub fn unhex(text: &str) -> Option<Vec<u8>> {
    base16ct::mixed::decode_vec(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_users_stay_texts() {
        let nasty = "</script><b>\"\\\n\u{1}";
        assert_eq!(to_string(Json::from(nasty)), r#""\u003c/script>\u003cb>\"\\\n\u0001""#);
        assert_eq!(
            to_string(json!({ "a": 1.23456, "b": f64::NAN, "c": None::<i64>, "d": [2.0, 1e-6] })),
            r#"{"a":1.235,"b":null,"c":null,"d":[2,1e-6]}"#
        );
        assert_eq!(to_string(Json::from_iter([1_i64, 2])), "[1,2]");
    }

    #[test]
    fn bytes_are_legible() {
        assert_eq!(legible("größe\n\\".as_bytes()), ("größe\n\\".to_owned(), false));
        assert_eq!(legible(b"a\\\x00\xffb"), (r"a\\\x00\xffb".to_owned(), true));
        assert_eq!(legible("x\u{202e}y".as_bytes()), (r"x\xe2\x80\xaey".to_owned(), true));
        assert_eq!(to_string(bytes(b"abc", 2)), r#"{"text":"ab","escaped":false,"whole":3}"#);
    }

    #[test]
    fn ordinary_text_is_not_escaped() {
        for text in ["می\u{200c}خواهم", "👩\u{200d}💻", "C:\\dir\r\nnext"] {
            assert_eq!(legible(text.as_bytes()), (text.to_owned(), false));
        }
        for text in ["admin\u{200d}", "a\rb", "é\u{202e}"] {
            assert!(legible(text.as_bytes()).1, "{text:?}");
        }
        assert_eq!(to_string(bytes("aжж".as_bytes(), 4)), r#"{"text":"aж","escaped":false,"whole":5}"#);
        assert_eq!(to_string(bytes(b"a\r\nb", 2)), r#"{"text":"a","escaped":false,"whole":4}"#);
    }

    #[test]
    fn names_of_bytes_lead_back() {
        let all: Vec<u8> = (0..=255).collect();
        assert_eq!(unhex(&hex(&all)), Some(all));
        assert_eq!((unhex("0"), unhex("zz"), unhex("")), (None, None, Some(vec![])));
    }
}
