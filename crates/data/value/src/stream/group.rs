//! A consumer group: who reads a stream together, how far they are, and what was delivered and not acknowledged.
//!
//! ```text
//!   pending    id ─► owner, time, count of deliveries      in the order of the IDs; a million of them is nothing special
//!   consumer   name, times, the IDs that it owns           each ID is owned by one consumer
//!   ages       time ─► id                                  only once somebody has asked for the oldest
//! ```
//!
//! All sides of a delivery change together: through [`Group::assign`] and [`Group::forget`] alone.
//!
//! What a consumer gives back belongs to *nobody*: a consumer without a name that was never seen, whose deliveries have the time 0.
//! So files and replicas of servers that do not know of giving back hold it as well.

use std::collections::BTreeMap;
use std::sync::Arc;

use structures::defrag::Defrag;
use structures::footprint::arc_size;
use structures::runs::{Keyed, Runs};
use structures::undo::{LogSlot, Meter, Record};

use super::{Log, StreamId, map_memory};

/// Deliveries of one run.
const RUN: usize = 128;

/// The fixed memory of a consumer's list of pending entries.
const OWNED_OVERHEAD: usize = 136;

/// A consumer's place in its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Owner(u32);

/// Of a delivery while a file is read.
const UNOWNED: Owner = Owner(u32::MAX);

const DELETED: &str = "a consumer is deleted with all its deliveries";

/// A delivery that was not acknowledged.
#[derive(Clone, Copy, Debug)]
pub struct Pending {
    /// The entry, which may have been deleted since.
    pub id: StreamId,
    /// When it was delivered last, in milliseconds of Unix time.
    pub time: i64,
    /// How often it was delivered.
    pub count: u64,
    /// To whom.
    pub owner: Owner,
    /// Tells deliveries of one moment apart: the later one has the greater number.
    turn: u32,
}

impl Pending {
    /// A delivery.
    pub fn new(id: StreamId, time: i64, count: u64, owner: Owner) -> Self {
        Self { id, time, count, owner, turn: 0 }
    }

    fn age(&self) -> Age {
        Age { time: self.time, turn: self.turn, id: self.id }
    }
}

/// A delivery in the order of time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Age {
    time: i64,
    turn: u32,
    id: StreamId,
}

impl Keyed for Age {
    type Key = (i64, u32, StreamId);

    fn key(&self) -> Self::Key {
        (self.time, self.turn, self.id)
    }
}

impl Keyed for Pending {
    type Key = StreamId;

    fn key(&self) -> StreamId {
        self.id
    }
}

impl Keyed for StreamId {
    type Key = StreamId;

    fn key(&self) -> StreamId {
        *self
    }
}

/// A consumer.
#[derive(Clone, Debug)]
pub struct Consumer {
    name: Arc<[u8]>,
    /// When it was heard of last, in milliseconds of Unix time.
    pub seen: i64,
    /// When it got something last; -1 if never.
    pub active: i64,
    owned: Runs<StreamId, RUN>,
}

impl Consumer {
    /// Its name.
    pub fn name(&self) -> &[u8] {
        &self.name
    }

    /// Whether it stands for nobody: for what was given back.
    pub fn is_nobody(&self) -> bool {
        self.name.is_empty() && self.seen == 0
    }

    /// How many deliveries it has not acknowledged.
    pub fn pending(&self) -> usize {
        self.owned.len()
    }

    /// The IDs of these from one on.
    pub fn owned_from(&self, id: StreamId) -> impl Iterator<Item = StreamId> + '_ {
        self.owned.range(id..=StreamId::MAX).copied()
    }
}

/// A consumer, or the hole that a deleted one has left. A hole has the place of the next hole.
#[derive(Clone, Debug)]
enum Place {
    Taken(Consumer),
    Hole(u32),
}

/// A consumer group; see the module's page.
#[derive(Clone, Debug, Default)]
pub struct Group {
    /// The ID of the entry that was delivered last.
    pub last_id: StreamId,
    /// How many entries of the stream were read up to there, if that is known.
    pub entries_read: Option<u64>,
    pending: Runs<Pending, RUN>,
    ages: Option<Runs<Age, RUN>>,
    turns: u32,
    consumers: Vec<Place>,
    /// The start of the list of holes, which ends with the place after the last.
    first_hole: u32,
    names: BTreeMap<Arc<[u8]>, Owner>,
    /// The memory of the consumers' names.
    name_bytes: usize,
    undo: LogSlot<Undo>,
}

/// The undo log of a group.
#[derive(Debug)]
struct Undo {
    /// `last_id`, `entries_read` and `turns` when the log started.
    before: (StreamId, Option<u64>, u32),
    steps: Vec<Step>,
    meter: Meter,
}

#[derive(Debug)]
enum Step {
    /// The entry had this delivery, or none.
    Delivery(StreamId, Option<Pending>),
    /// The consumer had these times: seen and active.
    Times(Owner, i64, i64),
    Added(Owner),
    /// The consumer, without its deliveries: they are steps of their own. A rollback finds its place as the first hole.
    Removed(Box<Consumer>),
}

impl Record for Group {
    fn record(&mut self, meter: &Meter) {
        let before = (self.last_id, self.entries_read, self.turns);
        self.undo.start(|| Undo { before, steps: Vec::new(), meter: meter.clone() });
    }

    fn is_recording(&self) -> bool {
        self.undo.is_some()
    }

    fn rollback(&mut self) {
        let Some(undo) = self.undo.take() else { return };
        (self.last_id, self.entries_read, self.turns) = undo.before;
        for step in undo.steps.into_iter().rev() {
            match step {
                Step::Delivery(_, Some(pending)) => self.place(pending),
                Step::Delivery(id, None) => drop(self.forget(id)),
                Step::Times(owner, seen, active) => {
                    let consumer = self.consumer_at(owner);
                    (consumer.seen, consumer.active) = (seen, active);
                }
                Step::Added(owner) => drop(self.take_consumer(owner)),
                Step::Removed(consumer) => _ = self.put_consumer(*consumer),
            }
        }
    }

    fn commit(&mut self) {
        *self.undo = None;
    }
}

impl Group {
    /// A group that goes on behind `last_id`.
    pub fn new(last_id: StreamId, entries_read: Option<u64>) -> Self {
        Self { last_id, entries_read, ..Self::default() }
    }

    /// Moves on to the next entry, which has this ID.
    #[inline]
    pub fn advance(&mut self, log: &Log, id: StreamId) {
        let counts = self.last_id >= log.first_id() && !log.has_gap_from(self.last_id);
        match self.entries_read {
            Some(read) if counts => self.entries_read = Some(read.wrapping_add(1)),
            _ if log.added > 0 => self.entries_read = log.count_up_to(id),
            _ => {}
        }
        self.last_id = id;
    }

    /// The bytes allocated. O(1).
    #[inline]
    pub fn memory(&self) -> usize {
        let (ages, pending) = (self.ages.as_ref().map_or(0, Runs::memory), self.pending.len());
        let owned = pending * size_of::<StreamId>() + pending.min(self.names.len()) * OWNED_OVERHEAD;
        let consumers = match self.consumers.len() {
            0 => 0,
            len => len.next_power_of_two().max(4) * size_of::<Place>(),
        };
        self.pending.memory() + ages + owned + consumers + map_memory(&self.names) + self.name_bytes
    }

    #[inline]
    fn save(&mut self, step: impl FnOnce() -> Step) {
        if let Some(undo) = self.undo.as_mut() {
            undo.meter.add(size_of::<Step>());
            undo.steps.push(step());
        }
    }

    // --- consumers

    /// The consumers by name.
    pub fn consumers(&self) -> impl Iterator<Item = (Owner, &Consumer)> {
        self.names.values().map(|owner| (*owner, self.consumer(*owner)))
    }

    /// Those who are somebody.
    pub fn members(&self) -> impl Iterator<Item = &Consumer> {
        self.consumers().map(|(_, consumer)| consumer).filter(|consumer| !consumer.is_nobody())
    }

    /// The number of [`Group::members`].
    pub fn member_count(&self) -> usize {
        self.names.len() - usize::from(self.find_nobody().is_some())
    }

    /// Who owns what was given back.
    pub fn nobody(&mut self) -> Owner {
        self.find(b"").unwrap_or_else(|| self.add_consumer(b"", 0))
    }

    /// How many there are.
    pub fn consumer_count(&self) -> usize {
        self.names.len()
    }

    /// The consumer with this name.
    pub fn find(&self, name: &[u8]) -> Option<Owner> {
        self.names.get(name).copied()
    }

    /// A consumer that is there.
    pub fn consumer(&self, owner: Owner) -> &Consumer {
        let Place::Taken(consumer) = &self.consumers[owner.0 as usize] else { unreachable!("{DELETED}") };
        consumer
    }

    /// The same, to be changed.
    pub fn consumer_mut(&mut self, owner: Owner) -> &mut Consumer {
        let Consumer { seen, active, .. } = *self.consumer(owner);
        self.save(|| Step::Times(owner, seen, active));
        self.consumer_at(owner)
    }

    fn consumer_at(&mut self, owner: Owner) -> &mut Consumer {
        let Place::Taken(consumer) = &mut self.consumers[owner.0 as usize] else { unreachable!("{DELETED}") };
        consumer
    }

    /// Adds a consumer, whose name is not taken.
    pub fn add_consumer(&mut self, name: &[u8], seen: i64) -> Owner {
        let owner = self.put_consumer(Consumer { name: name.into(), seen, active: -1, owned: Runs::new() });
        self.save(|| Step::Added(owner));
        owner
    }

    fn put_consumer(&mut self, consumer: Consumer) -> Owner {
        let owner = Owner(self.first_hole);
        self.name_bytes += arc_size(consumer.name.len());
        self.names.insert(consumer.name.clone(), owner);
        if let Some(&Place::Hole(next)) = self.consumers.get(owner.0 as usize) {
            (self.consumers[owner.0 as usize], self.first_hole) = (Place::Taken(consumer), next);
        } else {
            self.consumers.push(Place::Taken(consumer));
            self.first_hole += 1;
        }
        owner
    }

    fn take_consumer(&mut self, owner: Owner) -> Consumer {
        let hole = Place::Hole(std::mem::replace(&mut self.first_hole, owner.0));
        let Place::Taken(consumer) = std::mem::replace(&mut self.consumers[owner.0 as usize], hole) else {
            unreachable!("{DELETED}")
        };
        self.name_bytes -= arc_size(consumer.name.len());
        self.names.remove(&consumer.name);
        consumer
    }

    /// Removes a consumer with all that it owns; answers how much that was.
    pub fn remove_consumer(&mut self, name: &[u8]) -> Option<usize> {
        let owner = self.find(name)?;
        let consumer = self.take_consumer(owner);
        if self.is_recording() {
            for id in consumer.owned.iter() {
                let pending = self.pending.get(*id).copied();
                self.save(|| Step::Delivery(*id, pending));
            }
            self.save(|| {
                Step::Removed(Box::new(Consumer { name: consumer.name.clone(), owned: Runs::new(), ..consumer }))
            });
        }
        if consumer.owned.len() > self.pending.len() / 16 {
            self.pending.retain(|pending| pending.owner != owner);
            self.ages = None;
        } else {
            for id in consumer.owned.iter() {
                if let (Some(pending), Some(ages)) = (self.pending.remove(*id), &mut self.ages) {
                    ages.remove(pending.age().key());
                }
            }
        }
        Some(consumer.owned.len())
    }

    // --- deliveries

    /// How many deliveries are not acknowledged.
    pub fn pending_count(&self) -> usize {
        self.pending.len()
    }

    /// That of one entry.
    pub fn pending(&self, id: StreamId) -> Option<&Pending> {
        self.pending.get(id)
    }

    /// Those from one ID on, in order.
    pub fn pending_from(&self, id: StreamId) -> impl Iterator<Item = &Pending> {
        self.pending.range(id..=StreamId::MAX)
    }

    /// The first and the last of them.
    pub fn pending_ends(&self) -> Option<(StreamId, StreamId)> {
        Some((self.pending.first()?.id, self.pending.last()?.id))
    }

    /// When the oldest delivery was made.
    pub fn oldest(&mut self) -> Option<i64> {
        self.ages().first().map(|age| age.time)
    }

    /// Up to `most` deliveries that were made at this time or before, the oldest first.
    pub fn made_until(&mut self, time: i64, most: usize) -> Vec<StreamId> {
        let until = (time, u32::MAX, StreamId::MAX);
        self.ages().range((i64::MIN, 0, StreamId::MIN)..=until).take(most).map(|age| age.id).collect()
    }

    /// The deliveries in the order of time. The first to ask pays for the order; from then on it is kept.
    fn ages(&mut self) -> &Runs<Age, RUN> {
        let pending = &self.pending;
        self.ages.get_or_insert_with(|| {
            let mut sorted: Vec<Age> = pending.iter().map(Pending::age).collect();
            sorted.sort_unstable_by_key(Age::key);
            let mut ages = Runs::new();
            sorted.into_iter().for_each(|age| {
                ages.insert(age);
            });
            ages
        })
    }

    /// Makes an entry pending with a consumer, whoever had it before.
    pub fn assign(&mut self, new: Pending) {
        self.turns = self.turns.wrapping_add(1);
        self.place(Pending { turn: self.turns, ..new });
    }

    fn place(&mut self, new: Pending) {
        let former = match self.pending.get_mut(new.id) {
            Some(old) => Some(std::mem::replace(old, new)),
            None => {
                self.pending.insert(new);
                None
            }
        };
        self.save(|| Step::Delivery(new.id, former));
        if let Some(ages) = &mut self.ages {
            if let Some(former) = &former {
                ages.remove(former.age().key());
            }
            ages.insert(new.age());
        }
        if let Some(former) = former {
            if former.owner == new.owner {
                return;
            }
            self.consumer_at(former.owner).owned.remove(new.id);
        }
        self.consumer_at(new.owner).owned.insert(new.id);
    }

    /// An entry was acknowledged, or is gone; false if it was not pending.
    pub fn forget(&mut self, id: StreamId) -> bool {
        let Some(pending) = self.pending.remove(id) else { return false };
        self.save(|| Step::Delivery(id, Some(pending)));
        if let Some(ages) = &mut self.ages {
            ages.remove(pending.age().key());
        }
        self.consumer_at(pending.owner).owned.remove(id);
        true
    }

    // --- as files have them: first all deliveries, then who owns them

    /// Adds a delivery whose owner comes later; false if the entry is pending already.
    pub fn add_unowned(&mut self, id: StreamId, time: i64, count: u64) -> bool {
        self.pending.insert(Pending::new(id, time, count, UNOWNED))
    }

    /// Gives such a delivery its owner; false if there is none without one.
    pub fn give(&mut self, id: StreamId, owner: Owner) -> bool {
        match self.pending.get_mut(id) {
            Some(pending) if pending.owner == UNOWNED => pending.owner = owner,
            _ => return false,
        }
        self.consumer_at(owner).owned.insert(id)
    }

    /// Makes such a delivery the latest that was given back; false if there is none without an owner.
    pub fn give_back(&mut self, id: StreamId) -> bool {
        let Some(&Pending { count, owner: UNOWNED, .. }) = self.pending(id) else { return false };
        let nobody = self.nobody();
        self.give(id, nobody);
        self.assign(Pending::new(id, 0, count, nobody));
        true
    }

    /// Who owns what was given back, if anything ever was.
    pub fn find_nobody(&self) -> Option<&Consumer> {
        self.find(b"").map(|owner| self.consumer(owner)).filter(|consumer| consumer.is_nobody())
    }

    /// What was given back, in the order in which it is delivered again.
    pub fn given_back_in_order(&self) -> Vec<&Pending> {
        let ids = self.find_nobody().into_iter().flat_map(|nobody| nobody.owned.iter());
        let mut all: Vec<&Pending> = ids.filter_map(|id| self.pending(*id)).collect();
        all.sort_by_key(|pending| pending.turn);
        all
    }

    /// Whether each delivery has got its owner.
    pub fn is_owned(&self) -> bool {
        self.pending.len() == self.consumers().map(|(_, consumer)| consumer.pending()).sum()
    }
}

impl Group {
    /// Presents its allocations for defragmentation.
    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.once(|defrag| {
            defrag.vec(&mut self.consumers);
            defrag.small_map(&mut self.names);
        });
        self.pending.defrag(defrag, |_, _| ());
        if let Some(ages) = &mut self.ages {
            ages.defrag(defrag, |_, _| ());
        }
        defrag.many::<1>(self.consumers.len(), |defrag, index| {
            if let Place::Taken(consumer) = &mut self.consumers[index] {
                consumer.owned.defrag(defrag, |_, _| ());
            }
        });
    }
}
