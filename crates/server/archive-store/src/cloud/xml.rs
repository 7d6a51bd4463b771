//! The parts of the stores' XML replies that `object_store` does not handle.

use chrono::DateTime;
use object_store::path::Path;
use serde::Deserialize;

/// The text of the first element with this name, which may be embedded in an error message.
pub fn element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0)
}

/// Removes the entries of a listing whose keys `object_store` rejects, such as `a//b`. One of them would fail the whole listing, and
/// none belongs to an archive.
pub fn without_invalid_keys(mut listing: &str, entry: &str, key: &str) -> String {
    let (open, close) = (format!("<{entry}>"), format!("</{entry}>"));
    let is_valid = |key| quick_xml::escape::unescape(key).is_ok_and(|key| Path::parse(key).is_ok());
    let mut kept = String::with_capacity(listing.len());
    while let Some((before, rest)) = listing.split_once(&open)
        && let Some((inside, after)) = rest.split_once(&close)
    {
        kept.push_str(before);
        if element(inside, key).is_none_or(is_valid) {
            kept.extend([&*open, inside, &*close]);
        }
        listing = after;
    }
    kept + listing
}

/// The reply to `ListMultipartUploads`.
#[derive(Deserialize)]
pub struct Uploads {
    #[serde(default, rename = "Upload")]
    pub uploads: Vec<Upload>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Upload {
    pub key: String,
    pub upload_id: String,
    initiated: Option<String>,
}

impl Upload {
    /// Not every store reports it.
    pub fn began(&self) -> Option<i64> {
        Some(DateTime::parse_from_rfc3339(self.initiated.as_ref()?).ok()?.timestamp_millis())
    }
}

#[cfg(test)]
mod tests {
    proptest::proptest! {
        #[test]
        fn a_malformed_listing_with_valid_keys_is_unchanged(text in "(<E>|</E>|<K>k|</K>|é|<|>){0,20}") {
            assert_eq!(super::without_invalid_keys(&text, "E", "K"), text);
        }
    }
}
