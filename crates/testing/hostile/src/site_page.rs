//! A page of the settled edits of a JSON document, as a site loads it from a file.

use site::crdt::codec::Codec;
use site::crdt::{Cell, Stored, page};

/// The records that a page yields survive being encoded again, and each is found if they are sorted.
pub fn site_page(bytes: &[u8]) {
    let records = page::decode(bytes);
    assert_eq!(page::decode(&page::encode(&records)), records);
    let is_sorted = records.is_sorted_by(|one, next| one.0 < next.0);
    for (name, value) in records.iter().filter(|(name, _)| !name.is_empty()).take(64) {
        assert!(page::find(bytes, name).as_ref() == Some(value) || !is_sorted);
        _ = Stored::<Cell>::from_bytes(value);
    }
}
