//! One string, element or JSON document in full: decoded for the page, or as stored for a download.

use client::Value;
use serde_json::{Value as Json, json};

use crate::decode::{self, Decoded, Limit, MAX_BYTES};
use crate::document;
use crate::error::Error;
use crate::json;
use crate::link::Link;
use crate::value::{self, Part};

/// Bytes per response of a value that is binary or too large to decode, and of decoded text.
const WINDOW: usize = 64 * 1024;
const TEXT_WINDOW: usize = 256 * 1024;

/// Where a value is stored.
pub struct Source<'a> {
    pub key: &'a [u8],
    pub kind: &'a str,
    /// For an element: the page that lists it, and the digest of its cell.
    pub part: Part<'a>,
    pub digest: &'a str,
}

/// All bytes of a value.
pub fn bytes(link: &mut Link, source: &Source<'_>) -> Result<Vec<u8>, Error> {
    match source.kind {
        "string" => bulk(link.ask(&[b"GET", source.key])?),
        document::TYPE => bulk(link.ask(&[b"JSON.GET", source.key])?),
        kind => value::element(link, source.key, kind, &source.part, source.digest),
    }
}

/// Reads a value and shows it from the offset `from`. Of a large string, only the window is read.
pub fn read(link: &mut Link, source: &Source<'_>, from: usize, is_raw: bool) -> Result<Json, Error> {
    let size = if source.kind == "string" { link.ask(&[b"STRLEN", source.key])?.as_int().unwrap_or(0) } else { 0 };
    if size as usize <= MAX_BYTES && (from == 0 || size == 0 || !is_raw) {
        return Ok(show(&bytes(link, source)?, from, is_raw));
    }
    let [first, last] = [from, from.saturating_add(WINDOW)].map(|offset| offset.to_string());
    let rest = bulk(link.ask(&[b"GETRANGE", source.key, first.as_bytes(), last.as_bytes()])?)?;
    Ok(window(&rest, WINDOW, from, size as usize, &Decoded::default()))
}

/// Stored text is sent whole. In a decoded value, which can be a thousand times as large, `from` counts the decoded bytes.
pub fn show(stored: &[u8], from: usize, is_raw: bool) -> Json {
    let decoded = if stored.len() <= MAX_BYTES && !is_raw { decode::decode(stored) } else { Decoded::default() };
    let bytes = decoded.bytes.as_deref().unwrap_or(stored);
    let most = match bytes.len() <= MAX_BYTES && std::str::from_utf8(bytes).is_ok_and(json::is_plain) {
        true if decoded.bytes.is_some() => TEXT_WINDOW,
        true if from == 0 => MAX_BYTES,
        _ => WINDOW,
    };
    let mut reply = window(bytes.get(from..).unwrap_or_default(), most, from, stored.len(), &decoded);
    // The page must not join the windows of two values.
    reply["digest"] = decoded.bytes.is_some().then(|| json::digest(stored)).into();
    reply
}

/// At most `most` bytes of `rest`, which begins at the offset `from`. The stored value has `size` bytes.
fn window(rest: &[u8], most: usize, from: usize, size: usize, decoded: &Decoded) -> Json {
    let Decoded { formats, limit, undecoded, .. } = decoded;
    let len = json::boundary(rest, most);
    let (text, next) = (json::bytes(&rest[..len], most), (len < rest.len()).then(|| from + len));
    let limit = if size > MAX_BYTES { Some(Limit::Input) } else { *limit }.map(|limit| limit.to_string());
    json!({ "size": size, "text": text, "formats": formats, "undecoded": undecoded, "limit": limit, "next": next })
}

fn bulk(reply: Value) -> Result<Vec<u8>, Error> {
    if let Value::Bulk(bytes) = reply { Ok(bytes) } else { Err(Error::KeyGone) }
}
