//! The fuzz target for the messages of a cluster-wide query.

use cluster::SlotSet;
use structures::frames;

use crate::fanout::{Coverage, Scope};

/// The request for a part, and its reply. A scope survives its encoding.
pub fn messages(bytes: &[u8]) {
    // A set of slots takes 2 kB, which random changes would rarely get right.
    let (slots, none) = (SlotSet::full(), SlotSet::default());
    for request in [bytes, &frames::join([&slots.as_bytes()[..], none.as_bytes(), bytes])] {
        if let Ok(encoded) = Scope::decode(request).map(|scope| scope.encode()) {
            assert_eq!(Scope::decode(&encoded).map(|scope| scope.encode()), Ok(encoded));
        }
    }
    for reply in [bytes, &frames::join([&slots.as_bytes()[..], bytes, b"part"])] {
        if let Some((coverage, part)) = Coverage::decode(reply) {
            assert_eq!(Coverage::decode(&coverage.encode(part)).map(|(_, part)| part), Some(part));
        }
    }
}
