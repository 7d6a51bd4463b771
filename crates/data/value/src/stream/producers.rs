//! What was produced lately, so that an entry that is sent again is not added again.
//!
//! ```text
//!   producer ─► name of a message ─► ID of its entry       at most `most` names each, the oldest go first
//! ```
//!
//! A name is forgotten `duration` seconds after its entry was made. When that was, the entry's ID tells, so no other time is kept,
//! and replicas remember what their primary does.
//!
//! Servers that remember nothing of the kind must be able to read what is journalled for it. So it is journalled as acknowledgements in a
//! group that nobody has ([`Told`]): everywhere else they acknowledge nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use structures::footprint::arc_size;
use structures::undo::{LogSlot, Meter, Record};

use super::{StreamId, map_memory};

/// The first nodes of a producer's two trees, and its place among the oldest.
const PRODUCER_OVERHEAD: usize = 768;

/// The places of a message in those trees.
const MESSAGE_OVERHEAD: usize = 112;

/// What the name of a group that nobody has says of producers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Told<'a> {
    /// The "entry" is the duration and the count of names.
    Limits,
    /// The entry was sent by this producer under this name.
    Message(&'a [u8], &'a [u8]),
}

const LIMITS: &[u8] = b"\0idmp";
const MESSAGE: &[u8] = b"\0idmp:";

impl<'a> Told<'a> {
    /// The name of the group.
    pub fn text(self) -> Vec<u8> {
        match self {
            Told::Limits => LIMITS.to_vec(),
            Told::Message(producer, name) => {
                [MESSAGE, producer.len().to_string().as_bytes(), b":", producer, name].concat()
            }
        }
    }

    /// What such a name says; `None` of every other group.
    pub fn read(group: &'a [u8]) -> Option<Self> {
        if group == LIMITS {
            return Some(Told::Limits);
        }
        let rest = group.strip_prefix(MESSAGE)?;
        let colon = rest.iter().take(20).position(|byte| *byte == b':')?;
        let len = std::str::from_utf8(&rest[..colon]).ok()?.parse().ok()?;
        let (producer, name) = rest[colon + 1..].split_at_checked(len)?;
        Some(Told::Message(producer, name))
    }
}

/// A name that a client gave to itself, or to a message.
type Name = Arc<[u8]>;

/// The messages of one producer.
#[derive(Clone, Debug, Default)]
struct Messages {
    ids: BTreeMap<Name, StreamId>,
    order: BTreeSet<(StreamId, Name)>,
}

/// The producers of a stream; see the module's page.
#[derive(Clone, Debug)]
pub struct Producers {
    /// For how many seconds a name is remembered.
    pub duration: u32,
    /// How many names of one producer are.
    pub most: u32,
    /// How many entries were ever added under a name.
    pub added: u64,
    /// How many were not, because they were there.
    pub duplicates: u64,
    known: BTreeMap<Name, Messages>,
    /// Each producer by the oldest entry that is remembered of it.
    oldest: BTreeSet<(StreamId, Name)>,
    /// The memory of the messages and of the producers' names.
    message_bytes: usize,
    undo: LogSlot<Undo>,
}

#[derive(Debug)]
struct Undo {
    /// `duration`, `most`, `added` and `duplicates` when the log started.
    before: (u32, u32, u64, u64),
    steps: Vec<Step>,
    meter: Meter,
}

#[derive(Debug)]
enum Step {
    /// This message of this producer stood for this entry, or for none.
    Message(Name, Name, Option<StreamId>),
    /// `known` and `oldest` before they were emptied.
    Cleared(BTreeMap<Name, Messages>, BTreeSet<(StreamId, Name)>, usize),
}

impl Record for Producers {
    fn record(&mut self, meter: &Meter) {
        let before = (self.duration, self.most, self.added, self.duplicates);
        self.undo.start(|| Undo { before, steps: Vec::new(), meter: meter.clone() });
    }

    fn is_recording(&self) -> bool {
        self.undo.is_some()
    }

    fn rollback(&mut self) {
        let Some(undo) = self.undo.take() else { return };
        (self.duration, self.most, self.added, self.duplicates) = undo.before;
        for step in undo.steps.into_iter().rev() {
            match step {
                Step::Message(producer, name, id) => drop(self.set(&producer, name, id)),
                Step::Cleared(known, oldest, bytes) => {
                    (self.known, self.oldest, self.message_bytes) = (known, oldest, bytes)
                }
            }
        }
    }

    fn commit(&mut self) {
        *self.undo = None;
    }
}

impl Default for Producers {
    fn default() -> Self {
        Self {
            duration: 100,
            most: 100,
            added: 0,
            duplicates: 0,
            known: BTreeMap::new(),
            oldest: BTreeSet::new(),
            message_bytes: 0,
            undo: LogSlot::default(),
        }
    }
}

impl Producers {
    /// How many producers are remembered.
    pub fn len(&self) -> usize {
        self.known.len()
    }

    /// Whether none is.
    pub fn is_empty(&self) -> bool {
        self.known.is_empty()
    }

    /// How many names of messages are.
    pub fn messages(&self) -> usize {
        self.known.values().map(|messages| messages.ids.len()).sum()
    }

    /// The producers with their messages, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], impl ExactSizeIterator<Item = (&[u8], StreamId)>)> {
        self.known
            .iter()
            .map(|(producer, messages)| (&**producer, messages.order.iter().map(|(id, name)| (&**name, *id))))
    }

    /// The bytes allocated. O(1).
    #[inline]
    pub fn memory(&self) -> usize {
        arc_size(size_of::<Self>())
            + map_memory(&self.known)
            + self.known.len() * PRODUCER_OVERHEAD
            + self.message_bytes
    }

    /// The entry that a producer has made under this name.
    pub fn find(&self, producer: &[u8], name: &[u8], now: i64) -> Option<StreamId> {
        self.known.get(producer)?.ids.get(name).copied().filter(|id| !self.is_over(*id, now))
    }

    fn is_over(&self, id: StreamId, now: i64) -> bool {
        id.ms.saturating_add(u64::from(self.duration) * 1000) <= now.max(0).cast_unsigned()
    }

    /// Remembers an entry, and forgets what need not be remembered any more.
    pub fn note(&mut self, producer: &[u8], name: &[u8], id: StreamId, now: i64) {
        while let Some((oldest, producer)) = self.oldest.first().cloned()
            && self.is_over(oldest, now)
        {
            self.forget_oldest(&producer);
        }
        let producer: Name = producer.into();
        let len = self.set(&producer, name.into(), Some(id));
        for _ in self.most as usize..len {
            self.forget_oldest(&producer);
        }
    }

    /// Says how much is remembered. When that is something new, all messages are forgotten.
    pub fn limit(&mut self, duration: u32, most: u32) {
        if (duration, most) != (self.duration, self.most) {
            (self.duration, self.most) = (duration, most);
            let step = Step::Cleared(
                std::mem::take(&mut self.known),
                std::mem::take(&mut self.oldest),
                std::mem::take(&mut self.message_bytes),
            );
            self.save(step, 0);
        }
    }

    fn save(&mut self, step: Step, bytes: usize) {
        if let Some(undo) = self.undo.as_mut() {
            undo.meter.add(size_of::<Step>() + bytes);
            undo.steps.push(step);
        }
    }

    /// Lets a message stand for an entry, or forgets it. Returns how many messages the producer has now.
    fn set(&mut self, producer: &Name, name: Name, id: Option<StreamId>) -> usize {
        let messages = self.known.entry(producer.clone()).or_default();
        let first = messages.order.first().map(|(id, _)| *id);
        let former = match id {
            Some(id) => messages.ids.insert(name.clone(), id),
            None => messages.ids.remove(&name),
        };
        if let Some(former) = former {
            messages.order.remove(&(former, name.clone()));
        }
        messages.order.extend(id.map(|id| (id, name.clone())));
        let (len, bytes) = (messages.ids.len(), name.len());
        let memory = |has_message: bool, has_producer: bool| {
            usize::from(has_message) * (arc_size(bytes) + MESSAGE_OVERHEAD)
                + usize::from(has_producer) * arc_size(producer.len())
        };
        self.message_bytes =
            self.message_bytes + memory(id.is_some(), len > 0) - memory(former.is_some(), first.is_some());
        self.reorder(producer, first);
        self.save(Step::Message(producer.clone(), name, former), bytes);
        len
    }

    fn forget_oldest(&mut self, producer: &Name) {
        if let Some((_, name)) = self.known.get(producer).and_then(|messages| messages.order.first()) {
            self.set(producer, name.clone(), None);
        }
    }

    /// A producer's oldest message was another one before.
    fn reorder(&mut self, producer: &Name, former: Option<StreamId>) {
        if let Some(former) = former {
            self.oldest.remove(&(former, producer.clone()));
        }
        match self.known.get(producer).and_then(|messages| messages.order.first()) {
            Some((id, _)) => {
                self.oldest.insert((*id, producer.clone()));
            }
            None => {
                self.known.remove(producer);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_that_nobody_has_tells_of_messages() {
        for told in
            [Told::Limits, Told::Message(b"", b""), Told::Message(b"p:\0", b"name"), Told::Message(&[b'p'; 300], b":")]
        {
            assert_eq!(Told::read(&told.text()), Some(told));
        }
        for group in [&b"g"[..], b"", b"\0idmp:", b"\0idmp:1:", b"\0idmp:x:y", b"\0idmp:99999999999999999999:y"] {
            assert_eq!(Told::read(group), None);
        }
    }

    #[test]
    fn names_are_remembered_for_a_while_and_up_to_a_number() {
        let mut producers = Producers { duration: 10, most: 3, ..Producers::default() };
        for i in 0..5u64 {
            producers.note(b"p", &[i as u8], StreamId::new(1000 * i, 0), 1000 * i as i64);
        }
        assert_eq!((producers.len(), producers.messages()), (1, 3));
        assert_eq!(producers.find(b"p", &[1], 4000), None, "there were three since");
        assert_eq!(producers.find(b"p", &[2], 4000), Some(StreamId::new(2000, 0)));
        assert_eq!(producers.find(b"q", &[2], 4000), None, "it was another producer");
        assert_eq!(producers.find(b"p", &[2], 12_000), None, "its time is over");
        // Whoever writes pays for what others have left.
        producers.note(b"q", b"x", StreamId::new(13_500, 0), 13_500);
        assert_eq!((producers.len(), producers.messages()), (2, 2));
        producers.note(b"q", b"x", StreamId::new(99_000, 0), 99_000);
        assert_eq!((producers.len(), producers.messages()), (1, 1));
        assert_eq!(producers.oldest.len(), 1);
    }
}
