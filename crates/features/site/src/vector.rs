//! The version vector of a node: for each writer and slot, the stamp before which it has seen all of that writer's entries.
//!
//! **An entry that the vector covers is in a shadow of this node, or was deleted.** So a covered entry that arrives and is unknown
//! is cancelled, however long ago its tombstone was collected. Forgetting a part of the vector is always safe.

use crate::crdt::codec::{Codec, require};
use crate::crdt::{Dot, Malformed, Stamp, Writer};

use crate::BySlot;

/// How many writers are remembered. Those that have been silent for longest are forgotten.
const WRITERS: usize = 256;

/// Sorted by writer.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct VersionVector(Vec<(Writer, BySlot<Stamp>)>);

impl VersionVector {
    pub fn of(&self, writer: Writer) -> Option<&BySlot<Stamp>> {
        self.0.binary_search_by_key(&writer, |(writer, _)| *writer).ok().map(|at| &self.0[at].1)
    }

    pub fn covers(&self, key: &[u8], dot: Dot) -> bool {
        self.of(dot.writer).is_some_and(|stamps| dot.born < stamps.of_key(key))
    }

    /// The writers that it covers up to `stamp` or further, in any slot.
    pub fn heard_since(&self, stamp: Stamp) -> impl Iterator<Item = Writer> {
        self.0.iter().filter(move |(_, stamps)| stamps.any(|it| it >= stamp)).map(|(writer, _)| *writer)
    }

    /// Without the writers that add nothing to `known` in these slots, except `kept`.
    pub fn beyond(mut self, known: &VersionVector, slots: &BySlot<bool>, kept: Writer) -> Self {
        self.0.retain(|(writer, stamps)| {
            let adds = |known| stamps.and(known).and(slots).any(|((stamp, known), applies)| applies && stamp > known);
            *writer == kept || known.of(*writer).is_none_or(adds)
        });
        self
    }

    /// In these slots, all of a writer's entries before `dot` have arrived.
    pub fn advance(&mut self, dot: Dot, slots: &BySlot<bool>) {
        self.raise(dot.writer, &BySlot::all(dot.born), slots);
    }

    /// In these slots, all that the node with the `other` vector had has arrived.
    pub fn merge(&mut self, other: &VersionVector, slots: &BySlot<bool>) {
        other.0.iter().for_each(|(writer, stamps)| self.raise(*writer, stamps, slots));
    }

    fn raise(&mut self, writer: Writer, stamps: &BySlot<Stamp>, slots: &BySlot<bool>) {
        let stamps = stamps.zip(slots, |stamp, applies| if applies { stamp } else { Stamp::NEVER });
        match self.0.binary_search_by_key(&writer, |(writer, _)| *writer) {
            Ok(at) => self.0[at].1 = self.0[at].1.zip(&stamps, Stamp::max),
            Err(at) if stamps.any(|stamp| stamp != Stamp::NEVER) => self.0.insert(at, (writer, stamps)),
            Err(_) => {}
        }
        if self.0.len() > WRITERS
            && let Some(oldest) = (0..self.0.len()).min_by_key(|at| self.0[*at].1.values().max())
        {
            self.0.remove(oldest);
        }
    }

    pub fn forget(&mut self, slots: &BySlot<bool>) {
        let (old, others) = (std::mem::take(self), slots.map(|is_forgotten| !is_forgotten));
        self.merge(&old, &others);
    }
}

impl Codec for VersionVector {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        let writers = Vec::<(Writer, BySlot<Stamp>)>::decode(input)?;
        require(writers.len() <= WRITERS && writers.is_sorted_by(|one, next| one.0 < next.0))?;
        Ok(VersionVector(writers))
    }
}

#[cfg(test)]
mod tests {
    use newtypes::Slot;

    use super::*;

    #[test]
    fn a_heartbeat_leaves_out_what_the_receiver_has_accepted() {
        let (all, only) = (BySlot::all(true), BySlot::only(Slot::of(b"a")));
        let (mut vector, dot) = (VersionVector::default(), |born, id| Dot { born: Stamp(born), writer: Writer(id) });
        (1..=3).for_each(|writer| vector.advance(dot(10, writer), &all));
        let mut known = VersionVector::default();
        known.merge(&vector, &only);
        [dot(11, 3), dot(11, 4)].into_iter().for_each(|dot| vector.advance(dot, &all));
        let sent = |slots| Vec::from_iter(vector.clone().beyond(&known, slots, Writer(1)).0.iter().map(|it| it.0.0));
        assert_eq!([sent(&only), sent(&all)], [vec![1, 3, 4], vec![1, 2, 3, 4]]);
    }

    #[test]
    fn it_covers_only_what_it_was_told_and_stays_bounded() {
        let (mut vector, dot) =
            (VersionVector::default(), |born, writer| Dot { born: Stamp(born), writer: Writer(writer) });
        (1..=WRITERS as u32 + 1)
            .for_each(|writer| vector.advance(dot(10 + u64::from(writer), writer), &BySlot::all(true)));
        assert_eq!([dot(5, 1), dot(11, 2), dot(12, 2)].map(|dot| vector.covers(b"a", dot)), [false, true, false]);
        vector.forget(&BySlot::only(Slot::of(b"a")));
        assert_eq!([b"a", b"b"].map(|key| vector.covers(key, dot(11, 2))), [false, true]);
    }
}
