//! The cells of a stream. The stream exists while one of them is live.
//!
//! | Element | A write holds | Shown |
//! |---|---|---|
//! | `e` ID | the fields and values of an entry, each after its length | the latest |
//! | `g` name | when a consumer group was created, and the ID after which it reads | the least ID |
//! | `l` | the last ID, for when its entry is deleted | the greatest |
//!
//! An acknowledgement is an attribute of the entry's cell, so it cannot arrive before the entry or outlive it. It names a write
//! of the group's cell, so it lapses when the group is destroyed or moved by `XGROUP SETID`.

use crate::crdt::codec::{self, Codec, Malformed, require};
use crate::crdt::{Cell, Dot, Kind, Stamp};

/// The ID of an entry: its milliseconds in the upper half, and its sequence number in the lower.
pub type Id = u128;

/// What a cell of a stream stands for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Element<'a> {
    /// An entry.
    Entry(Id),
    /// A consumer group.
    Group(&'a [u8]),
    /// The last ID. It also keeps an empty stream in existence.
    LastId,
}

impl<'a> Element<'a> {
    /// Reads what follows the kind in the name of a cell.
    pub fn parse(element: &'a [u8]) -> Option<Self> {
        match element {
            [b'e', id @ ..] => Some(Id::from_be_bytes(id.try_into().ok()?)).filter(|id| *id > 0).map(Element::Entry),
            [b'g', name @ ..] => Some(Element::Group(name)),
            b"l" => Some(Element::LastId),
            _ => None,
        }
    }

    /// The name of its cell. Entries sort by their IDs.
    pub fn cell_name(self) -> Vec<u8> {
        let name = |tag: u8, rest: &[u8]| [&[Kind::Stream as u8, tag], rest].concat();
        match self {
            Element::Entry(id) => name(b'e', &id.to_be_bytes()),
            Element::Group(group) => name(b'g', group),
            Element::LastId => name(b'l', b""),
        }
    }

    /// Fails if it cannot have this cell.
    pub(crate) fn check(self, cell: &Cell) -> Result<(), Malformed> {
        require(matches!(self, Element::Entry(_)) || !cell.has_attributes())?;
        cell.values().try_for_each(|mut value| match self {
            Element::Entry(_) => loop {
                codec::bytes(&mut value)?;
                codec::bytes(&mut value)?;
                if value.is_empty() {
                    return Ok(());
                }
            },
            Element::Group(_) => <(Stamp, Id)>::from_bytes(value).map(drop),
            Element::LastId => Id::from_bytes(value).map(drop),
        })
    }
}

/// Whether the value of the cell with this name is only in the shadow, and not in the key.
pub fn is_metadata(name: &[u8]) -> bool {
    let Some((Kind::Stream, element)) = Kind::split_name(name) else { return false };
    matches!(Element::parse(element), Some(Element::Group(_) | Element::LastId))
}

/// What the cell of [`Element::LastId`] shows.
pub fn last_id(cell: &Cell) -> Option<Id> {
    cell.values().filter_map(|value| Id::from_bytes(value).ok()).max()
}

/// What the cell of a consumer group shows. Groups of one name that were created concurrently are one group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Group {
    /// It reads the entries after this ID.
    pub start: Id,
    /// The live writes, each with the stamp of the creation that it descends from. There is at least one.
    writes: Vec<(Dot, Stamp)>,
}

impl Group {
    /// `None` if the group does not exist.
    pub fn of(cell: &Cell) -> Option<Group> {
        let live = cell.writes.live().filter_map(|it| Some((it.dot, <(Stamp, Id)>::from_bytes(&it.content).ok()?)));
        let start = live.clone().map(|(_, (_, start))| start).min()?;
        Some(Group { start, writes: live.map(|(dot, (created, _))| (dot, created)).collect() })
    }

    /// `XGROUP CREATE` or `XGROUP SETID`. No other group of the stream may be written with the same dot.
    pub fn write(cell: &mut Cell, dot: Dot, start: Id) {
        let created = Group::of(cell).map_or(dot.born, |group| group.writes[0].1);
        cell.write(dot, (created, start).to_bytes());
    }

    /// Whether an acknowledgement is one of this group.
    pub fn owns(&self, ack: Dot) -> bool {
        self.writes.iter().any(|(dot, _)| *dot == ack)
    }

    /// Whether it has acknowledged an entry.
    pub fn has_acknowledged(&self, entry: &Cell) -> bool {
        entry.acks().any(|ack| self.owns(ack))
    }

    /// It acknowledges an entry.
    pub fn acknowledge(&self, entry: &mut Cell) {
        entry.add_ack(self.writes[0].0);
    }

    /// Whether it was destroyed and created again since it was `earlier`.
    pub fn is_recreated_since(&self, earlier: &Group) -> bool {
        !self.writes.iter().any(|(_, created)| earlier.writes.iter().any(|(_, then)| then == created))
    }

    /// Whether it was given a new position since it was `earlier`.
    pub fn is_moved_since(&self, earlier: &Group) -> bool {
        !self.writes.iter().any(|(dot, _)| earlier.owns(*dot))
    }
}
