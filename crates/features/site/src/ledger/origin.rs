//! Where the data of each slot come from, so that a plain copy of them is never merged with them.
//!
//! A node that becomes a site *adopts* its keys: they count as written at that moment. If they are a copy of what a
//! peer has had, merging them rolls values back, revives deleted keys and doubles lists. No later rule can undo that, so
//! two nodes exchange their origins in the greeting, and each refuses these cases:
//!
//! | This node | The peer | Unless |
//! |---|---|---|
//! | descends from an adoption | descends from another | |
//! | had keys and had heard from all its peers before an adopting process started | descends from that adoption | its vector shows that it has received it |
//!
//! Until a node has heard from all its peers, the sites are still being set up, and one of them may bring data.
//!
//! A node takes over the origins of a peer when it accepts a round or a heartbeat. Those are sent only after a commit, so
//! a greeting alone binds nobody to an adoption that may be lost.

use crate::crdt::codec::Codec;
use crate::crdt::{Dot, Malformed, Stamp, Writer};

use super::Ledger;
use crate::BySlot;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Origin {
    /// There are no data, or a peer that has never been heard may still bring some.
    #[default]
    Unknown,
    /// All data were written at sites. At this time there were some, and every peer had been heard.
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
    /// Changes only the slots that the node holds, so that it never passes on an origin that it has not checked.
    fn set_held_origins<T: Copy + PartialEq>(&mut self, with: &BySlot<T>, change: impl Fn(Origin, T) -> Origin) {
        let slots = self.origins.and(with);
        let origins =
            slots.zip(&self.own, |(origin, it), own| if own.role.holds() { change(origin, it) } else { origin });
        self.must_journal |= origins != self.origins;
        self.origins = origins;
    }

    /// This term adopts the keys of its slots. Its process has started at `started`.
    pub fn note_adoption(&mut self, started: Stamp) {
        let adopted = Origin::Adopted(Dot { born: started, writer: self.writer });
        let owned = self.own.map(|own| own.role.owns());
        self.set_held_origins(&owned, |origin, is_owned| if is_owned { adopted } else { origin });
    }

    /// Records when a slot that descends from no adoption first has been heard from all peers while the node has keys.
    pub fn note_keys(&mut self, has_keys: bool, now: Stamp) {
        let is_adopted = self.origins.any(|origin| matches!(origin, Origin::Adopted(_)));
        let heard = self.contacts().fold(BySlot::all(now), |all, it| all.zip(it, |all, it| all.min(it.heard.born)));
        self.set_held_origins(&heard, |origin, heard| match origin {
            Origin::Unknown if has_keys && !is_adopted && heard != Stamp::NEVER => Origin::Written(heard),
            _ => origin.with_keys(has_keys),
        });
    }

    /// Whether the data of this node may be merged with those of a peer. The peer asks the same about ours.
    pub fn admits(&self, theirs: &Origins) -> bool {
        !self.origins.and(theirs).and(&self.own).any(|(both, own)| match both {
            (Origin::Adopted(mine), Origin::Adopted(theirs)) => mine != theirs,
            // The vector has no writers of slots that are elsewhere.
            (Origin::Written(since), Origin::Adopted(it)) if own.role.holds() => {
                since < it.born && self.vector.of(it.writer).is_none()
            }
            _ => false,
        })
    }

    /// Data of a peer that it [admits](Ledger::admits) have arrived.
    pub fn join_origins(&mut self, theirs: &Origins, has_keys: bool) {
        self.set_held_origins(theirs, |mine, theirs| mine.join(theirs.with_keys(has_keys)));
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
    use crate::ledger::Contact;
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

    /// A heartbeat of a peer with this stamp has arrived.
    fn hear(ledger: &mut Ledger, peer: &str, source: &Ledger, stamp: u64) {
        let contact = Contact { heard: Dot { born: Stamp(stamp), writer: source.writer }, ..Contact::default() };
        let contacts = source.stable().map(|is_sent| if is_sent { contact } else { Contact::default() });
        ledger.join_origins(&source.origins, true);
        ledger.peers.insert(peer.into(), contacts);
        ledger.note_keys(true, Stamp(stamp + 100));
    }

    fn filled_from(source: &Ledger, writer: u32) -> Ledger {
        let mut ledger = empty(writer);
        ledger.configure(vec!["us".into()]);
        hear(&mut ledger, "us", source, 900);
        ledger
    }

    /// One of the two shards of a cluster.
    fn shard(writer: u32, is_first: bool) -> Ledger {
        let roles = BySlot::only(Slot::of(b"a")).map(|it| if it == is_first { Role::Stable } else { Role::Elsewhere });
        let mut ledger = Ledger::default();
        ledger.activate(Writer(writer), Layout { roles, ..Layout::standalone() });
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
    fn the_site_with_the_data_may_start_last_but_a_copy_may_not_rejoin() {
        let mut first = empty(1);
        first.configure(vec!["us".into(), "asia".into()]);
        first.note_keys(true, Stamp(10));
        assert!(link(&first, &adopted(3, 50)));
        hear(&mut first, "us", &empty(2), 20);
        assert!(link(&first, &adopted(3, 50)));
        hear(&mut first, "asia", &empty(3), 30);
        assert!(!link(&first, &adopted(4, 50)));
    }

    #[test]
    fn a_shard_neither_refuses_nor_passes_on_the_adoption_of_slots_that_are_elsewhere() {
        let (mut upgraded, mut other_slots) = (shard(1, true), shard(2, false));
        upgraded.origins = BySlot::all(Origin::Written(Stamp::NEVER));
        other_slots.note_adoption(Stamp(20));
        assert!(link(&upgraded, &other_slots));
        upgraded.join_origins(&other_slots.origins, true);
        assert!(link(&upgraded, &written(3, 10)));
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
        let (first, mut upgraded) = (adopted(1, 20), empty(2));
        upgraded.origins = BySlot::all(Origin::Written(Stamp::NEVER));
        upgraded.vector.merge(&first.vector, &BySlot::all(true));
        assert!(link(&first, &upgraded) && !link(&adopted(3, 20), &upgraded));
    }

    #[test]
    fn the_shards_of_a_cluster_become_a_site_one_after_the_other() {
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
