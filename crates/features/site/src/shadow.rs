//! Reads roots and cells from shadows.
//!
//! | Field of a shadow | Holds |
//! |---|---|
//! | the root field | a [`Stored<Root>`] |
//! | a kind, then a field, member or list position | a [`Stored<Cell>`] |
//!
//! A list also has an index: the names of its live cells in order, which turns them into list indexes and back. It is built when
//! the list is first used on a primary.

use crate::crdt::codec::Codec;
use crate::crdt::{Cell, DeltaWriter, Dot, Header, Kind, Root, Stamp, Stored};
use keyspace::shadow::ROOT;
use keyspace::{Key, Space};
use value::{Limits, Zset};

use crate::patches::Patcher;
use crate::visible;

/// A root or a cell, without the value that the key has. It is empty if the shadow lacks it.
pub(crate) fn read<T: Default>(space: &Space<'_>, key: &Key<'_>, name: &[u8]) -> Stored<T>
where
    Stored<T>: Codec,
{
    space.shadow(key).and_then(|shadow| Stored::from_bytes(shadow.get(name)?).ok()).unwrap_or_default()
}

/// The names and cells of all elements.
pub(crate) fn cells<'s>(
    space: &'s Space<'_>,
    key: &Key<'_>,
) -> impl Iterator<Item = (&'s [u8], Stored<Cell>)> + use<'s> {
    let fields = space.shadow(key).into_iter().flat_map(|shadow| shadow.elements());
    fields.filter_map(|(name, bytes)| Some((name, Stored::from_bytes(bytes).ok()?)))
}

/// Gives a plain cell its value. If the key lacks the value, it was removed outside of the site, and the cell is cancelled.
pub(crate) fn fill(space: &Space<'_>, key: &Key<'_>, name: &[u8], cell: &mut Cell) {
    if !cell.is_plain() || crate::crdt::stream::is_metadata(name) {
        return;
    }
    let value = || match Kind::split_name(name).unwrap_or((Kind::String, ROOT)) {
        (Kind::List, _) => visible::list(space, key)?.get(space.index(key)?.rank(name)?, |item| item.to_vec()),
        (kind, element) => visible::value(&space.stored(key)?, kind, element),
    };
    match value() {
        Some(value) => cell.fill(value),
        None => cell.cancel(),
    }
}

/// Builds the index of a list unless it exists, and returns its length.
pub(crate) fn ensure_index(space: &mut Space<'_>, key: &Key<'_>, limits: &Limits) -> usize {
    if let Some(index) = space.index(key) {
        return index.len();
    }
    let live = cells(space, key).filter(|(name, cell)| name[0] == Kind::List as u8 && cell.state.is_live());
    let mut names: Vec<_> = live.map(|(name, _)| (name, 0.0)).collect();
    names.sort_unstable_by_key(|(name, _)| *name);
    let (len, built) = (names.len(), Zset::from_ordered(&names, limits));
    space.edit_index(key, |index| *index = built);
    len
}

/// Whether a root can be that of a key of this kind.
pub(crate) fn describes(root: &Root, kind: Kind) -> bool {
    root.head.kind() == Some(kind) && root.string.is_live() == (kind == Kind::String)
}

/// The sorted names of all elements.
pub(crate) fn names(space: &Space<'_>, key: &Key<'_>) -> Vec<Box<[u8]>> {
    let fields = space.shadow(key).into_iter().flat_map(|shadow| shadow.elements());
    let mut names: Vec<Box<[u8]>> = fields.map(|(name, _)| name.into()).collect();
    names.sort_unstable();
    names
}

/// The horizon that is safe for a root or cell. Only what was listed before the horizon is known to have reached the receiver. A cell
/// that was listed later may have an older entry that arrived late, such as the last write of a server that crashed. `entries` visits
/// those that a horizon could cancel.
fn limit_horizon(horizon: Option<Stamp>, listed: Stamp, entries: impl FnOnce(&dyn Fn(Dot) -> bool)) -> Option<Stamp> {
    let limit = std::cell::Cell::new(horizon?);
    if listed >= limit.get() {
        entries(&|dot| {
            limit.set(limit.get().min(dot.born));
            false
        });
    }
    Some(limit.get())
}

/// A key has a state that the receiver's protocol cannot carry. The link goes down, and delivers nothing after it.
#[derive(Debug)]
pub(crate) struct NeedsUpgrade;

/// Whether protocol 2 has no encoding for a message with this root and these elements. Such a state is not written
/// while [`Site::has_old_peer`](crate::Site::has_old_peer), but a peer can join late or be downgraded.
fn needs_protocol_3(_root: &Root, _names: &[impl AsRef<[u8]>]) -> bool {
    false
}

/// Encodes messages about keys.
pub(crate) struct Exporter<'e> {
    pub header: Header,
    /// That of the receiver.
    pub protocol: u8,
    /// Set if a long string may be sent as a patch.
    pub patcher: Option<Patcher<'e>>,
    /// A message takes no further element when it has this size.
    pub max_bytes: usize,
    pub limits: &'e Limits,
}

impl Exporter<'_> {
    /// Replaces `out` by a message with the root and the first of the ascending `names`. Returns how many of them it covers, or
    /// `None` if the key has no shadow.
    pub fn encode(
        &self,
        space: &mut Space<'_>,
        key: &Key<'_>,
        names: &[impl AsRef<[u8]>],
        out: &mut Vec<u8>,
    ) -> Result<Option<usize>, NeedsUpgrade> {
        let Stored { state: mut root, listed } = read::<Root>(space, key, ROOT);
        let Some(kind) = root.head.kind() else { return Ok(None) };
        if self.protocol < 3 && needs_protocol_3(&root, names) {
            return Err(NeedsUpgrade);
        }
        if kind == Kind::List && visible::list(space, key).is_some() {
            ensure_index(space, key, self.limits);
        }
        let patch = self.patcher.as_ref().and_then(|patcher| patcher.patch(space, key, &root.string));
        if patch.is_none() {
            fill(space, key, ROOT, &mut root.string);
        }
        if self.protocol < 3 {
            root.string.finalize();
        }
        let of_root = limit_horizon(self.header.horizon, listed, |visit| root.cancel_unknown(&Root::default(), visit));
        let mut cells = names.iter().map(AsRef::as_ref).map(|name| {
            let Stored { state: mut cell, listed } = read::<Cell>(space, key, name);
            (name, limit_horizon(of_root, listed, |visit| cell.cancel_unknown(&Cell::default(), visit)), cell)
        });
        let first = cells.next();
        let horizon = first.as_ref().map_or(of_root, |(_, horizon, _)| *horizon);
        out.clear();
        let mut writer = DeltaWriter::new(out, &Header { patch, horizon, ..self.header }, &root);
        for (at, (name, of_cell, mut cell)) in first.into_iter().chain(cells).enumerate() {
            // A message has one horizon.
            if of_cell != horizon {
                return Ok(Some(at));
            }
            fill(space, key, name, &mut cell);
            if self.protocol < 3 {
                cell.finalize();
            }
            if !cell.is_empty() && writer.add(name, &cell) >= self.max_bytes {
                return Ok(Some(at + 1));
            }
        }
        Ok(Some(names.len()))
    }
}

#[cfg(test)]
mod tests {
    use crate::crdt::{Delta, Writer};
    use keyspace::{DbIndex, Shard, ShardId, ShardMap, UnixMillis};
    use smallvec::smallvec;

    use super::*;

    /// The horizon and the number of cells of each message about a hash. The head and the fields are given as (born, listed).
    fn messages(head: (u64, u64), fields: &[(u64, u64)]) -> Vec<(u64, usize)> {
        let (map, limits) = (ShardMap::new(1), Limits::default());
        let mut shard = Shard::new(1, map);
        let space = &mut Space::new(map, smallvec![(ShardId(0), &mut shard)], DbIndex(0), UnixMillis(1));
        let (key, dot) = (space.key(b"h"), |born| Dot { born: Stamp(born), writer: Writer(7) });
        let mut root = Stored { state: Root::default(), listed: Stamp(head.1) };
        root.state.head.create(dot(head.0), Kind::Hash, None);
        space.set_shadow_field(&key, ROOT, Some(&root.to_bytes()), &limits);
        for (at, (born, listed)) in fields.iter().enumerate() {
            let mut cell = Stored { state: Cell::default(), listed: Stamp(*listed) };
            cell.state.write(dot(*born), Vec::new());
            space.set_shadow_field(&key, &Kind::Hash.cell_name(&[at as u8]), Some(&cell.to_bytes()), &limits);
        }
        let header = Header { horizon: Some(Stamp(100)), ..Header::default() };
        let exporter = Exporter { header, protocol: 3, patcher: None, max_bytes: usize::MAX, limits: &limits };
        let (names, mut sent, mut messages, mut out) = (names(space, &key), 0, Vec::new(), Vec::new());
        while sent < names.len() {
            sent += exporter.encode(space, &key, &names[sent..], &mut out).unwrap().unwrap();
            let delta = Delta::parse(&out).unwrap();
            messages.push((delta.header.horizon.unwrap().0, delta.elements.len()));
        }
        messages
    }

    #[test]
    fn a_horizon_spares_an_entry_that_arrived_after_it() {
        assert_eq!(messages((10, 10), &[(20, 20), (30, 99), (120, 120)]), [(100, 3)]);
        assert_eq!(messages((10, 10), &[(20, 20), (30, 100), (40, 40), (50, 50)]), [(100, 1), (30, 1), (100, 2)]);
        assert_eq!(messages((10, 150), &[(10, 150)]), [(10, 1)]);
    }
}
