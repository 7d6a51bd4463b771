//! One string, element or JSON document in full: decoded for the page, or as stored for a download.

use client::Value;
use serde_json::{Value as Json, json};

use crate::decode::{self, Decoded, Limit, MAX_BYTES};
use crate::document;
use crate::error::Error;
use crate::json;
use crate::link::Link;
use crate::value::{self, Part};

/// Bytes per response of a value that is binary or too large to decode.
const WINDOW: usize = 64 * 1024;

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
    if size as usize <= MAX_BYTES && (from == 0 || size == 0) {
        return Ok(show(&bytes(link, source)?, from, is_raw));
    }
    let [first, last] = [from, from.saturating_add(WINDOW)].map(|offset| offset.to_string());
    let rest = bulk(link.ask(&[b"GETRANGE", source.key, first.as_bytes(), last.as_bytes()])?)?;
    Ok(window(&rest, from, size as usize, None))
}

/// Text and decoded values are sent whole, so that the page can indent and copy them.
pub fn show(stored: &[u8], from: usize, is_raw: bool) -> Json {
    let is_whole = from == 0 && stored.len() <= MAX_BYTES;
    let Decoded { formats, bytes, limit } =
        if is_whole && !is_raw { decode::decode(stored) } else { Decoded::default() };
    match bytes.as_deref().or((is_whole && std::str::from_utf8(stored).is_ok_and(json::is_plain)).then_some(stored)) {
        Some(text) => {
            let (text, limit) = (json::bytes(text, usize::MAX), limit.map(|limit| limit.to_string()));
            json!({ "size": stored.len(), "text": text, "formats": formats, "limit": limit, "next": null })
        }
        None => window(stored.get(from..).unwrap_or_default(), from, stored.len(), limit),
    }
}

/// `rest` begins at the offset `from` of a value of `size` bytes.
fn window(rest: &[u8], from: usize, size: usize, limit: Option<Limit>) -> Json {
    let len = json::boundary(rest, WINDOW);
    let (text, next) = (json::bytes(&rest[..len], WINDOW), (len < rest.len()).then(|| from + len));
    let limit = if size > MAX_BYTES { Some(Limit::Input) } else { limit }.map(|limit| limit.to_string());
    json!({ "size": size, "text": text, "formats": [], "limit": limit, "next": next })
}

fn bulk(reply: Value) -> Result<Vec<u8>, Error> {
    if let Value::Bulk(bytes) = reply { Ok(bytes) } else { Err(Error::KeyGone) }
}
