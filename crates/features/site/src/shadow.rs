//! Reads roots and cells from shadows.
//!
//! | Field of a shadow | Holds |
//! |---|---|
//! | the root field | a [`Base`], if there is one, and a [`Stored<Root>`] |
//! | a kind, then a field, member or list position | a [`Stored<Cell>`], unless it [inherits](crate::inherit) |
//!
//! A list also has an index: the names of its live cells in order, which turns them into list indexes and back. It is built when
//! the list is first used on a primary.

use crate::crdt::codec::Codec;
use crate::crdt::json::{HEADER_BYTES, is_edit};
use crate::crdt::{Base, Cell, Cleared, DeltaWriter, Dot, Header, Kind, Root, Stamp, Stored};
use keyspace::shadow::{Note, ROOT, Shadow};
use keyspace::{Key, Space};
use value::{Limits, Zset};

use crate::inherit::{self, ALL};
use crate::patches::Patcher;
use crate::visible;

/// A root or a cell, without the value that the key has. It is empty if the shadow lacks it. For an element that may
/// inherit, see [`cell`].
pub(crate) fn read<T: Default>(space: &Space<'_>, key: &Key<'_>, name: &[u8]) -> Stored<T>
where
    Stored<T>: Codec,
{
    space.shadow(key).and_then(|shadow| Stored::from_bytes(shadow.get(name)?).ok()).unwrap_or_default()
}

/// A cell of a JSON document with only the first bytes of its values, which cost nothing to copy.
pub(crate) fn preview(space: &Space<'_>, key: &Key<'_>, name: &[u8]) -> Cell {
    let decode = |mut bytes: &[u8]| Stored::<Cell>::decode_with(&mut bytes, HEADER_BYTES).ok();
    space.shadow(key).and_then(|shadow| decode(shadow.get(name)?)).unwrap_or_default().state
}

pub(crate) fn root_and_base(space: &Space<'_>, key: &Key<'_>) -> (Stored<Root>, Base) {
    let decode = |mut bytes| Base::take(&mut bytes).and_then(|base| Ok((Stored::from_bytes(bytes)?, base))).ok();
    space.shadow(key).and_then(|shadow| decode(shadow.get(ROOT)?)).unwrap_or_default()
}

/// The cell of an element, stored or inherited, while the value is what the shadow shows.
pub(crate) fn cell(space: &Space<'_>, key: &Key<'_>, base: Base, name: &[u8]) -> Stored<Cell> {
    cell_if(space, key, base, name, || inherit::is_in_value(space, key, name))
}

/// The same for a caller that knows whether the element `exists`.
pub(crate) fn cell_if(
    space: &Space<'_>,
    key: &Key<'_>,
    base: Base,
    name: &[u8],
    exists: impl FnOnce() -> bool,
) -> Stored<Cell> {
    let Some((kind, _)) = Kind::split_name(name) else { return Stored::default() };
    match space.shadow(key).and_then(|shadow| shadow.get(name)) {
        Some(bytes) => Stored::from_bytes(bytes).unwrap_or_default(),
        None => base.cell().filter(|_| inherit::is_kind(kind) && exists()).unwrap_or_default(),
    }
}

/// How many cells are stored. `O(1)`.
pub(crate) fn cell_count(space: &Space<'_>, key: &Key<'_>) -> usize {
    space.shadow(key).map_or(0, Shadow::element_count)
}

/// The notes that remove a shadow with all its cells, while its key stays on this node.
///
/// Release 0.5.0 needs the second, because the first removes only the root there. A former primary follows an upgraded
/// one until it is restarted, and would keep the cells. The first tells later releases that the key has not migrated.
pub(crate) fn removal_notes(key: &[u8]) -> impl Iterator<Item = Vec<u8>> + use<> {
    let mut update = keyspace::shadow::NoteWriter::new(key);
    update.add(ROOT, None);
    update.finish().chain([Note::removal(key)])
}

/// Applies a note from a journal. An update that begins by removing the root removes all cells too.
pub(crate) fn apply_note(space: &mut Space<'_>, note: &Note<'_>, limits: &Limits) {
    if let Note::Update(key, fields) = note
        && fields.clone().next() == Some((ROOT, None))
    {
        space.apply_note(&Note::Remove(key), limits);
    }
    space.apply_note(note, limits);
}

/// The names and cells of the elements that do not inherit.
pub(crate) fn cells<'s>(
    space: &'s Space<'_>,
    key: &Key<'_>,
) -> impl Iterator<Item = (&'s [u8], Stored<Cell>)> + use<'s> {
    let fields = space.shadow(key).into_iter().flat_map(|shadow| shadow.elements());
    fields.filter_map(|(name, bytes)| Some((name, Stored::from_bytes(bytes).ok()?)))
}

/// Gives a plain cell its value. If the key lacks the value, it was removed outside of the site, and the cell is cancelled.
pub(crate) fn fill(space: &Space<'_>, key: &Key<'_>, name: &[u8], cell: &mut Cell) {
    if !cell.is_plain() || cell.keeps_value(name) {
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

/// The sorted names that send all of a key: [`ROOT`], its elements, and [`ALL`] if the receiver can take over its base.
pub(crate) fn names(space: &Space<'_>, key: &Key<'_>) -> Vec<Box<[u8]>> {
    let fields = space.shadow(key).into_iter().flat_map(|shadow| shadow.elements());
    let has_base = inherit::base(space, key).dot.is_some() && cell_count(space, key) <= inherit::MOST;
    with_inherited(space, key, fields.map(|(name, _)| name).chain(has_base.then_some(ALL)))
}

/// The sorted names that send changes among which is that of the base.
pub(crate) fn names_for_base(space: &Space<'_>, key: &Key<'_>, changed: &[&[u8]]) -> Vec<Box<[u8]>> {
    let base = inherit::base(space, key).dot;
    if base.is_some() && cell_count(space, key) <= inherit::MOST {
        return names(space, key);
    }
    // The change of a cell may be left to a third site, but a cut says that the base write in it has arrived.
    let has_base = |cell: &Cell| cell.writes.all().iter().any(|write| Some(write.dot) == base && !write.is_final);
    let with_base = base.into_iter().flat_map(|_| cells(space, key)).filter(|(_, cell)| has_base(&cell.state));
    let changed = changed.iter().copied().filter(|name| ![ROOT, ALL].contains(name));
    with_inherited(space, key, with_base.map(|(name, _)| name).chain(changed))
}

fn with_inherited<'n>(space: &Space<'_>, key: &Key<'_>, others: impl Iterator<Item = &'n [u8]>) -> Vec<Box<[u8]>> {
    let mut names: Vec<Box<[u8]>> = others.chain([ROOT]).map(Box::from).collect();
    names.extend(inherit::names(space, key).into_iter().map(Vec::into_boxed_slice));
    names.sort_unstable();
    names.dedup();
    names
}

/// Whether these are all [`names`] of a key that has a base. There are at most about twice [`inherit::MOST`].
pub(crate) fn is_whole(names: &[impl AsRef<[u8]>]) -> bool {
    matches!(names, [first, .., last] if first.as_ref() == ROOT && last.as_ref() == ALL)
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

/// Whether protocol 2 has no encoding for this root. Such a state is not written while
/// [`Site::has_old_peer`](crate::Site::has_old_peer), but a peer can join late or be downgraded.
fn needs_protocol_3(root: &Root) -> bool {
    !root.cleared.is_empty()
}

/// Encodes messages about keys.
pub(crate) struct Exporter<'e> {
    pub header: Header,
    /// That of the receiver.
    pub protocol: u8,
    /// The receiver has the changes before this.
    pub acknowledged: Stamp,
    /// Set if a long string may be sent as a patch.
    pub patcher: Option<Patcher<'e>>,
    /// A message takes no further element when it has this size.
    pub max_bytes: usize,
    pub limits: &'e Limits,
}

impl Exporter<'_> {
    /// Replaces `out` by a message with the root and the first of the ascending `names`. Returns how many of them it covers, or
    /// `None` if the key has no shadow.
    ///
    /// The key tombstone is sent if `names` has [`ROOT`] or the receiver may lack it, so that it arrives before what
    /// was written after it. Otherwise a peer that has collected it would get it back, and scan its cells again.
    pub fn encode(
        &self,
        space: &mut Space<'_>,
        key: &Key<'_>,
        names: &[impl AsRef<[u8]>],
        out: &mut Vec<u8>,
    ) -> Result<Option<usize>, NeedsUpgrade> {
        let is_whole = self.protocol >= 3 && is_whole(names);
        match self.encode_as(space, key, names, is_whole, out)? {
            Some(sent) if is_whole && sent < names.len() => self.encode_as(space, key, names, false, out),
            sent => Ok(sent),
        }
    }

    fn encode_as(
        &self,
        space: &mut Space<'_>,
        key: &Key<'_>,
        names: &[impl AsRef<[u8]>],
        is_whole: bool,
        out: &mut Vec<u8>,
    ) -> Result<Option<usize>, NeedsUpgrade> {
        let (Stored { state: mut root, listed }, base) = root_and_base(space, key);
        let Some(kind) = root.head.kind() else { return Ok(None) };
        if self.protocol < 3 && needs_protocol_3(&root) {
            return Err(NeedsUpgrade);
        }
        if listed < self.acknowledged && names.first().is_none_or(|name| name.as_ref() != ROOT) {
            root.cleared = Cleared::default();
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
            let Stored { state: mut cell, listed } = cell(space, key, base, name);
            (name, limit_horizon(of_root, listed, |visit| cell.cancel_unknown(&Cell::default(), visit)), cell)
        });
        let first = cells.next();
        let horizon = first.as_ref().map_or(of_root, |(_, horizon, _)| *horizon);
        out.clear();
        let header = Header { patch, horizon, base: base.dot.filter(|_| is_whole), ..self.header };
        let mut writer = DeltaWriter::new(out, &header, &root);
        for (at, (name, of_cell, mut cell)) in first.into_iter().chain(cells).enumerate() {
            // A message has one horizon.
            if of_cell != horizon {
                return Ok(Some(at));
            }
            if self.protocol < 3 && is_edit(name) {
                // A peer of that protocol has never had the edit, so it needs no tombstone.
                if cell.is_live() {
                    return Err(NeedsUpgrade);
                }
                continue;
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
        let exporter = Exporter {
            header,
            protocol: 3,
            acknowledged: Stamp::NEVER,
            patcher: None,
            max_bytes: usize::MAX,
            limits: &limits,
        };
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
