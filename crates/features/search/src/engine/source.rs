//! Reads fields from hashes and JSON documents, for replies and expressions.

use json::read::{self, Path, Ref, View};
use resp::Error;
use value::{Hash, Value};

use crate::engine::datum::Datum;
use crate::engine::error;

#[derive(Clone, Copy)]
pub enum Source<'a> {
    Hash(&'a Hash),
    Json(Ref<'a>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JsonFormat {
    /// The first match, as text.
    Text,
    /// The first match; a number stays a number.
    Typed,
    /// All matches as a JSON array, as from dialect 3 on.
    Array { max_bytes: usize },
    /// The same in the reply, and the first match in steps.
    TypedArray { max_bytes: usize },
}

impl<'a> Source<'a> {
    pub fn of(value: &'a Value) -> Option<Source<'a>> {
        match value {
            Value::Hash(hash) => Some(Source::Hash(hash)),
            other => read::root(other).map(Source::Json),
        }
    }

    /// A hash field, or what a JSONPath selects. Null if there is none.
    pub(crate) fn get(self, path: &[u8], format: JsonFormat, now_ms: i64) -> Result<Datum, Error> {
        let root = match self {
            Source::Hash(hash) => {
                return Ok(hash.alive(now_ms).get(path).map_or(Datum::Null, |value| Datum::text(&value.text())));
            }
            Source::Json(root) => root,
        };
        let Ok(path) = Path::parse(path) else { return Ok(Datum::Null) };
        let matches = read::select(&path, root)?;
        let Some(&first) = matches.first() else { return Ok(Datum::Null) };
        let single = |is_typed| match first.view() {
            View::Null => Datum::Null,
            View::Bool(truth) => truth.into(),
            View::String(text) => Datum::text(&text.bytes()),
            View::Number(number) if is_typed => Datum::Number(number.to_f64()),
            _ => {
                let text = read::compact(first);
                Datum::text(text.strip_suffix(b".0").unwrap_or(&text))
            }
        };
        Ok(match format {
            JsonFormat::Text => single(false),
            JsonFormat::Typed => single(true),
            JsonFormat::Array { max_bytes } => Datum::text(&json_array(&matches, max_bytes)?),
            JsonFormat::TypedArray { max_bytes } => {
                Datum::Matches((single(true), json_array(&matches, max_bytes)?.into()).into())
            }
        })
    }

    /// The group key of a JSON field that is not one string or number: its whole value as text.
    pub(crate) fn whole(self, path: &[u8]) -> Result<Datum, Error> {
        let (Source::Json(root), path) = (self, Path::parse(path)?) else { return Ok(Datum::Null) };
        Ok(read::select(&path, root)?.first().map_or(Datum::Null, |value| Datum::text(&read::compact(*value))))
    }

    /// The sort key of a text field: its first string, also within an array.
    pub(crate) fn first_text(self, path: &[u8], now_ms: i64) -> Result<Datum, Error> {
        let Source::Json(root) = self else { return self.get(path, JsonFormat::Text, now_ms) };
        let text =
            |value: Ref<'_>| if let View::String(it) = value.view() { Some(Datum::text(&it.bytes())) } else { None };
        let first =
            |value: Ref<'_>| text(value).or_else(|| value.children()?.entries().find_map(|entry| text(entry.1)));
        let path = Path::parse(path)?;
        Ok(read::select(&path, root)?.into_iter().find_map(first).unwrap_or_default())
    }

    /// The whole document, as a list of alternating names and values.
    pub(crate) fn all(self, format: JsonFormat, now_ms: i64) -> Result<Datum, Error> {
        // No step reads it.
        let format =
            if let JsonFormat::TypedArray { max_bytes } = format { JsonFormat::Array { max_bytes } } else { format };
        Ok(match self {
            Source::Hash(hash) => {
                let items = hash.alive(now_ms).iter().flat_map(|view| [view.field, view.value]);
                items.map(|item| Datum::text(&item.text())).collect()
            }
            Source::Json(_) => Datum::from_iter([Datum::text(b"$"), self.get(b"$", format, now_ms)?]),
        })
    }
}

fn json_array(values: &[Ref<'_>], max_bytes: usize) -> Result<Vec<u8>, Error> {
    let mut text = Vec::new();
    for value in values {
        text.push(if text.is_empty() { b'[' } else { b',' });
        text.extend(read::compact(*value));
        if text.len() > max_bytes {
            return Err(error::TOO_LARGE);
        }
    }
    text.push(b']');
    Ok(text)
}
