//! Where the data of each slot come from, so that a plain copy of them is never merged with them.
//!
//! A node that becomes a site *adopts* its keys: they count as written at that moment. If they are a copy of what a
//! peer has had, merging them rolls values back, revives deleted keys and doubles lists. No later rule can undo that, so
//! two nodes exchange their origins in the greeting, and each refuses these cases:
//!
//! | This node | The peer | Unless |
//! |---|---|---|
//! | descends from an adoption | descends from another | |
//! | had keys before the peer's adopting process started | descends from that adoption | its vector shows that it has received it |
//!
//! A node takes over the origins of a peer when it accepts a round or a heartbeat. Those are sent only after a commit, so
//! a greeting alone binds nobody to an adoption that may be lost.

use crate::crdt::codec::Codec;
use crate::crdt::{Dot, Malformed, Stamp, Writer};

use super::Ledger;
use crate::BySlot;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Origin {
    /// There are no data, or nothing is known of them.
    #[default]
    Unknown,
    /// All data were written at sites, the first of them by this time.
    Written(Stamp),
    /// The writer that has adopted them, and when its process started.
    Adopted(Dot),
}

pub(crate) type Origins = BySlot<Origin>;

impl Origin {
    /// That of the merged data.
    fn join(self, other: Origin) -> Origin {
        match (self, other) {
            (Origin::Written(one), Origin::Written(other)) => Origin::Written(one.min(other)),
            (Origin::Adopted(_), _) | (_, Origin::Unknown) => self,
            _ => other,
        }
    }

    /// That of a node that has keys or not. An adoption stays, or its copy would bring deleted keys back.
    fn with_keys(self, has_keys: bool) -> Origin {
        if matches!(self, Origin::Written(_)) && !has_keys { Origin::Unknown } else { self }
    }
}

impl Codec for Origin {
    fn encode(&self, out: &mut Vec<u8>) {
        let dot = match *self {
            Origin::Unknown => None,
            Origin::Written(born) => Some(Dot { born, writer: Writer::NONE }),
            Origin::Adopted(dot) => Some(dot),
        };
        dot.encode(out);
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        Ok(match Option::<Dot>::decode(input)? {
            None => Origin::Unknown,
            Some(Dot { born, writer: Writer::NONE }) => Origin::Written(born),
            Some(dot) => Origin::Adopted(dot),
        })
    }
}

impl Ledger {
    fn set_origins(&mut self, origins: Origins) {
        self.must_journal |= origins != self.origins;
        self.origins = origins;
    }

    /// This term adopts the keys of its slots. Its process has started at `started`.
    pub fn note_adoption(&mut self, started: Stamp) {
        let adopted = Origin::Adopted(Dot { born: started, writer: self.writer });
        self.set_origins(self.origins.zip(&self.own, |origin, own| if own.role.owns() { adopted } else { origin }));
    }

    /// Records when the node has its first keys, unless they have come from a peer.
    pub fn note_keys(&mut self, has_keys: bool, now: Stamp) {
        let slots = self.origins.zip(&self.own, |origin, own| (origin, own.role.holds()));
        let are_first = has_keys && !slots.any(|(origin, is_held)| is_held && origin != Origin::Unknown);
        self.set_origins(slots.map(|(origin, is_held)| match are_first && is_held {
            true => Origin::Written(now),
            false => origin.with_keys(has_keys),
        }));
    }

    /// Whether the data of this node may be merged with those of a peer. The peer asks the same about ours.
    pub fn admits(&self, theirs: &Origins) -> bool {
        !self.origins.and(theirs).any(|both| match both {
            (Origin::Adopted(mine), Origin::Adopted(theirs)) => mine != theirs,
            (Origin::Written(since), Origin::Adopted(it)) => since < it.born && self.vector.of(it.writer).is_none(),
            _ => false,
        })
    }

    /// Data of a peer that it [admits](Ledger::admits) have arrived.
    pub fn join_origins(&mut self, theirs: &Origins, has_keys: bool) {
        self.set_origins(self.origins.zip(theirs, |mine, theirs| mine.join(theirs.with_keys(has_keys))));
    }

    /// Whether a greeting in which these origins were exchanged still holds, after data of third sites have arrived.
    pub fn is_greeting_valid(&self, sent: &Origins, received: &Origins) -> bool {
        let is_news = |(mine, (sent, received))| matches!(mine, Origin::Adopted(_)) && mine != sent && mine != received;
        self.origins == *sent || self.admits(received) && !self.origins.and(&sent.and(received)).any(is_news)
    }
}

#[cfg(test)]
mod tests {
    use newtypes::Slot;

    use super::*;
    use crate::{Layout, Role};

    fn empty(writer: u32) -> Ledger {
        let mut ledger = Ledger::default();
        ledger.activate(Writer(writer), Layout::standalone());
        ledger
    }

    fn adopted(writer: u32, started: u64) -> Ledger {
        let mut ledger = empty(writer);
        ledger.note_adoption(Stamp(started));
        ledger
    }

    fn written(writer: u32, since: u64) -> Ledger {
        let mut ledger = empty(writer);
        ledger.note_keys(true, Stamp(since));
        ledger
    }

    fn filled_from(source: &Ledger, writer: u32) -> Ledger {
        let mut ledger = empty(writer);
        ledger.join_origins(&source.origins, true);
        ledger.note_keys(true, Stamp(900));
        ledger
    }

    fn link(one: &Ledger, other: &Ledger) -> bool {
        one.admits(&other.origins) && other.admits(&one.origins)
    }

    #[test]
    fn a_copy_links_neither_with_the_data_nor_with_a_site_that_has_received_them() {
        let copy = adopted(9, 20);
        for first in [adopted(1, 10), adopted(1, 20), adopted(1, 30), written(1, 10)] {
            let second = filled_from(&first, 2);
            assert!(link(&first, &second) && link(&first, &empty(3)));
            assert!(!link(&first, &copy) && !link(&second, &copy), "{:?}", first.origins);
        }
    }

    #[test]
    fn sites_that_started_empty_link_whatever_they_have_written_since() {
        let (first, mut emptied) = (adopted(1, 20), written(2, 10));
        emptied.note_keys(false, Stamp(15));
        emptied.note_keys(true, Stamp(25));
        assert!(link(&first, &emptied) && link(&first, &written(2, 21)) && link(&written(1, 1), &written(2, 50)));
    }

    #[test]
    fn an_adoption_outlasts_its_keys_and_a_restart() {
        let (mut first, mut restarted) = (adopted(1, 10), Ledger::default());
        first.note_keys(false, Stamp(15));
        restarted.restore(Some(&first.save(Stamp(16))));
        restarted.activate(Writer(2), Layout::standalone());
        assert!(link(&restarted, &filled_from(&first, 3)) && !link(&restarted, &adopted(4, 20)));
    }

    #[test]
    fn a_site_that_has_received_an_adoption_without_its_record_still_links() {
        let (first, mut upgraded) = (adopted(1, 20), written(2, 0));
        upgraded.vector.merge(&first.vector, &BySlot::all(true));
        assert!(link(&first, &upgraded) && !link(&adopted(3, 20), &upgraded));
    }

    #[test]
    fn the_shards_of_a_cluster_become_a_site_one_after_the_other() {
        let shard = |writer: u32, is_first: bool| {
            let slots = BySlot::only(Slot::of(b"a"));
            let roles = slots.map(|it| if it == is_first { Role::Stable } else { Role::Elsewhere });
            let mut ledger = Ledger::default();
            ledger.activate(Writer(writer), Layout { roles, ..Layout::standalone() });
            ledger
        };
        for has_keys in [false, true] {
            let (mut early, mut late) = (shard(1, true), shard(2, false));
            has_keys.then(|| early.note_adoption(Stamp(10)));
            early.note_keys(true, Stamp(15));
            let mut peer = filled_from(&early, 3);
            late.note_adoption(Stamp(1000));
            assert!(link(&late, &peer));
            peer.join_origins(&late.origins, true);
            assert!(link(&early, &peer) && link(&late, &peer));
        }
    }

    #[test]
    fn a_greeting_is_repeated_only_for_what_its_receiver_has_not_checked() {
        let (first, nothing) = (adopted(1, 10), Origins::default());
        let second = filled_from(&first, 2);
        assert!(second.is_greeting_valid(&nothing, &first.origins));
        assert!(!second.is_greeting_valid(&nothing, &nothing));
        assert!(written(3, 5).is_greeting_valid(&nothing, &nothing));
        assert!(!written(3, 5).is_greeting_valid(&nothing, &first.origins));
    }
}
