//! Streams in the making.
//!
//! ```text
//!   nodes, each an ID (16 bytes) and a listpack
//!   length   last ID   [v2: first ID, greatest deleted ID, entries ever added]
//!   groups:  name   last ID   [v2: entries read]
//!            pending:   ID (16 bytes)   delivery time (8 bytes)   delivery count
//!            consumers: name   seen time   [v3: active time]   their pending IDs (16 bytes each)
//!            [v5: the pending IDs that were given back, in that order (16 bytes each)]
//!   [v4: duration   most   producers: name   messages: name   ID
//!        messages ever added   duplicates]
//! ```
//!
//! What would not hold in a stream that commands have made is damage: IDs out of order, counts that are wrong, a delivery
//! without an owner or with two.

use structures::listpack::{self, Listpack};
use value::stream::{Group, Log, Owner, Pair, Producers};
use value::{Item, Stream, StreamId, Value};

use super::Done;
use crate::read::{Reader, Step};
use crate::{Damage, Kind, StreamDamage};

/// An entry in a listpack was deleted.
const DELETED: i64 = 1;
/// It has the fields that the listpack begins with.
const SAME_FIELDS: i64 = 2;

/// A stream of which a part was read.
#[derive(Debug)]
pub(crate) struct StreamBuild {
    kind: Kind,
    at: Place,
    stream: Stream,
    /// The group that is being read.
    group: (Box<[u8]>, Group),
    /// The producer that is being read.
    producer: Vec<u8>,
}

/// What comes next, and how much of it.
#[derive(Clone, Copy, Debug)]
enum Place {
    Nodes(u64),
    About,
    Groups(u64),
    Pending { groups: u64, left: u64 },
    Consumers { groups: u64, left: u64 },
    Owned { groups: u64, consumers: u64, owner: Owner, left: u64 },
    GivenBack { groups: u64, left: u64 },
    Producers(u64),
    Messages { producers: u64, left: u64 },
    End,
}

impl StreamBuild {
    pub(super) fn new(kind: Kind, nodes: u64) -> Self {
        Self { kind, at: Place::Nodes(nodes), stream: Stream::new(), group: Default::default(), producer: Vec::new() }
    }

    /// Reads up to `most` parts; the stream, when there are no more.
    pub(super) fn advance(&mut self, reader: &mut Reader<'_>, most: usize) -> Step<Option<Done>> {
        for _ in 0..most {
            if let Place::End = self.at {
                return Ok(Some(Done::Value(Value::Stream(std::mem::take(&mut self.stream)))));
            }
            let start = reader.at();
            match self.part(reader) {
                Ok(next) => self.at = next,
                Err(halt) => {
                    reader.rewind(start);
                    return Err(halt);
                }
            }
        }
        Ok(None)
    }

    /// Reads one part and answers where that leads. Nothing changes before the part has come whole.
    fn part(&mut self, reader: &mut Reader<'_>) -> Step<Place> {
        let (is_first, has_active) = (self.kind == Kind::STREAM, self.kind >= Kind::STREAM_3);
        let check = |good: bool, damage| good.ok_or(Damage::Stream(damage));
        Ok(match self.at {
            Place::Nodes(0) => Place::About,
            Place::Nodes(left) => {
                let (mut base, mut pack) = (Vec::new(), Vec::new());
                let (id, text) = (reader.text()?, reader.text()?);
                let id =
                    <[u8; 16]>::try_from(id.bytes(&mut base)?).map_err(|_| Damage::Stream(StreamDamage::NodeId))?;
                let pack =
                    Listpack::from_bytes(text.bytes(&mut pack)?).map_err(|_| Damage::Stream(StreamDamage::Node))?;
                check(node(&mut self.stream.log, StreamId::from_bytes(id), pack.iter()).is_some(), StreamDamage::Node)?;
                Place::Nodes(left - 1)
            }
            Place::About => {
                let (len, last_id) = (reader.length()?, id(reader)?);
                let (max_deleted, added) = if is_first {
                    (StreamId::MIN, len)
                } else {
                    // The first ID is that of the first entry.
                    id(reader)?;
                    (id(reader)?, reader.length()?)
                };
                let groups = reader.length()?;
                let log = &mut self.stream.log;
                check(log.len() as u64 == len && last_id >= log.top_id(), StreamDamage::Length)?;
                (log.last_id, log.max_deleted, log.added) = (last_id, max_deleted, added);
                log.seal();
                Place::Groups(groups)
            }
            Place::Groups(0) if self.kind < Kind::STREAM_4 => Place::End,
            Place::Groups(0) => {
                let (duration, most, producers) = (reader.length()?, reader.length()?, reader.length()?);
                check((1..=86_400).contains(&duration) && (1..=10_000).contains(&most), StreamDamage::Producers)?;
                self.stream.producers_mut().limit(duration as u32, most as u32);
                Place::Producers(producers)
            }
            Place::Groups(left) => {
                let (name, last_id) = (reader.text()?, id(reader)?);
                let read = match is_first {
                    true => self.stream.log.count_up_to(last_id),
                    false => Some(reader.length()?).filter(|read| i64::try_from(*read).is_ok()),
                };
                let pending = reader.length()?;
                let mut bytes = Vec::new();
                name.append_to(&mut bytes)?;
                check(!self.stream.groups.contains_key(&*bytes), StreamDamage::Group)?;
                self.group = (bytes.into(), Group::new(last_id, read));
                Place::Pending { groups: left - 1, left: pending }
            }
            Place::Pending { groups, left: 0 } => Place::Consumers { groups, left: reader.length()? },
            Place::Pending { groups, left } => {
                let (id, time, count) = (raw_id(reader)?, reader.i64_le()?, reader.length()?);
                check(self.group.1.add_unowned(id, time, count), StreamDamage::Pending)?;
                Place::Pending { groups, left: left - 1 }
            }
            Place::Consumers { groups, left: 0 } => {
                Place::GivenBack { groups, left: if self.kind >= Kind::STREAM_5 { reader.length()? } else { 0 } }
            }
            Place::GivenBack { groups, left: left @ 1.. } => {
                check(self.group.1.give_back(raw_id(reader)?), StreamDamage::GivenBack)?;
                Place::GivenBack { groups, left: left - 1 }
            }
            Place::GivenBack { groups, left: 0 } => {
                let (name, group) = std::mem::take(&mut self.group);
                check(group.is_owned(), StreamDamage::Unowned)?;
                self.stream.groups.insert(name, group);
                Place::Groups(groups)
            }
            Place::Consumers { groups, left } => {
                let (name, seen) = (reader.text()?, reader.i64_le()?);
                let active = if has_active { reader.i64_le()? } else { seen };
                let owned = reader.length()?;
                let (mut bytes, group) = (Vec::new(), &mut self.group.1);
                let name = name.bytes(&mut bytes)?;
                check(group.find(name).is_none(), StreamDamage::Consumer)?;
                let owner = group.add_consumer(name, seen);
                group.consumer_mut(owner).active = active;
                Place::Owned { groups, consumers: left - 1, owner, left: owned }
            }
            Place::Owned { groups, consumers, left: 0, .. } => Place::Consumers { groups, left: consumers },
            Place::Owned { groups, consumers, owner, left } => {
                let id = raw_id(reader)?;
                let group = &mut self.group.1;
                let wrong = match group.pending(id) {
                    None => StreamDamage::NotPending,
                    Some(pending) if pending.owner == owner => StreamDamage::Twice,
                    Some(_) => StreamDamage::Shared,
                };
                check(group.give(id, owner), wrong)?;
                Place::Owned { groups, consumers, owner, left: left - 1 }
            }
            Place::Producers(0) => {
                let (counts, producers) = ((reader.length()?, reader.length()?), self.stream.producers_mut());
                (producers.added, producers.duplicates) = counts;
                // Redis writes all this for every stream. One that has never used it stays one that older servers can read.
                let usual = Producers::default();
                if producers.is_empty()
                    && counts == (0, 0)
                    && (producers.duration, producers.most) == (usual.duration, usual.most)
                {
                    self.stream.producers = None;
                }
                Place::End
            }
            Place::Producers(left) => {
                let (name, messages) = (reader.text()?, reader.length()?);
                self.producer.clear();
                name.append_to(&mut self.producer)?;
                Place::Messages { producers: left - 1, left: messages }
            }
            Place::Messages { producers, left: 0 } => Place::Producers(producers),
            Place::Messages { producers, left } => {
                let (name, id) = (reader.text()?, id(reader)?);
                // All are remembered: whose time is over goes with the next message.
                self.stream.producers_mut().note(&self.producer, name.bytes(&mut Vec::new())?, id, 0);
                Place::Messages { producers, left: left - 1 }
            }
            Place::End => Place::End,
        })
    }
}

/// An ID as two lengths.
fn id(reader: &mut Reader<'_>) -> Step<StreamId> {
    Ok(StreamId::new(reader.length()?, reader.length()?))
}

/// An ID as 16 bytes.
fn raw_id(reader: &mut Reader<'_>) -> Step<StreamId> {
    let mut id = [0; 16];
    id.copy_from_slice(reader.take(16)?);
    Ok(StreamId::from_bytes(id))
}

/// Adds the entries of a listpack; `None` if it does not hold what it promises.
///
/// ```text
///   entries   deleted   count of fields   names …   0
///   flags   ms - ms of the node   number - number of the node   [count, names and] values …   count of elements
/// ```
fn node(log: &mut Log, base: StreamId, mut items: listpack::Iter<'_>) -> Option<()> {
    let (mut live, mut deleted) = (count(&mut items)?, count(&mut items)?);
    let fields = count(&mut items)?;
    let mut names = Vec::new();
    for _ in 0..fields {
        names.push(items.next()?);
    }
    if items.next()?.int()? != 0 {
        return None;
    }
    let (had, mut pairs, mut loader) = (deleted, Vec::<Pair<'_>>::new(), log.load_node(base, &names));
    while live + deleted > 0 {
        let flags = items.next()?.int()?;
        let (ms, seq) = (items.next()?.int()?, items.next()?.int()?);
        let id = StreamId::new(base.ms.wrapping_add_signed(ms), base.seq.wrapping_add_signed(seq));
        pairs.clear();
        let elements = if flags & SAME_FIELDS != 0 {
            for name in &names {
                pairs.push((*name, items.next()?));
            }
            3 + fields
        } else {
            let own = count(&mut items)?;
            for _ in 0..own {
                pairs.push((items.next()?, items.next()?));
            }
            4 + 2 * own
        };
        if count(&mut items)? != elements {
            return None;
        }
        if flags & DELETED != 0 {
            deleted = deleted.checked_sub(1)?;
            continue;
        }
        live = live.checked_sub(1)?;
        if !loader.push(id, &pairs, flags & SAME_FIELDS != 0) {
            return None;
        }
    }
    loader.finish(had as usize);
    items.next().is_none().then_some(())
}

/// A count, which is below that of a listpack's elements.
fn count(items: &mut listpack::Iter<'_>) -> Option<u64> {
    let value: Item<'_> = items.next()?;
    value.int().and_then(|value| u64::try_from(value).ok()).filter(|value| *value <= u64::from(u32::MAX))
}
