//! What other nodes send wrongly is said in the log, and not again for a while: packets come all the time.

use crate::codec::Kind;
use crate::id::NodeId;
use crate::node::Key;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// How long the same is not said again.
const SILENCE_MS: i64 = 600_000;
/// Beyond this many nothing new is said: somebody makes them up.
const MOST: usize = 256;

/// One thing that can be wrong.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Complaint {
    /// A type of packet that this version does not know.
    Unknown(u16),
    NotLight(Kind),
    Malformed(Kind),
    /// Gossip about nodes whose names are none.
    BadNames(Option<Key>),
    /// A node that is known asks to be taken in: it does not hear us.
    Meets(Key),
    /// This other node answers at the address of a known one.
    Stranger(Key, NodeId),
    /// Bytes that are no packet.
    BadStream(Option<IpAddr>),
    /// A peer that may not use the bus.
    Refused(IpAddr),
}

/// What was said when, in ms.
#[derive(Default, Debug)]
pub(crate) struct Complaints(BTreeMap<Complaint, i64>);

impl Complaints {
    /// Whether this is to be said now; then it counts as said.
    pub fn may_say(&mut self, now: i64, what: Complaint) -> bool {
        if self.0.get(&what).is_some_and(|at| now - at < SILENCE_MS) {
            return false;
        }
        if self.0.len() >= MOST {
            self.0.retain(|_, at| now - *at < SILENCE_MS);
        }
        let has_room = self.0.len() < MOST;
        if has_room {
            self.0.insert(what, now);
        }
        has_room
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_thing_is_said_once_in_a_while() {
        let mut complaints = Complaints::default();
        let mut say = |now, number| complaints.may_say(now, Complaint::Unknown(number));
        assert_eq!(
            [(0, 40), (1, 40), (1, 41), (SILENCE_MS - 1, 40)].map(|(t, n)| say(t, n)),
            [true, false, true, false]
        );
        assert!(say(SILENCE_MS, 40));
        let said = (0..10_000).filter(|n| say(SILENCE_MS, *n)).count();
        assert!(said <= MOST, "{said}");
    }
}
