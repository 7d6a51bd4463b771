//! Reads roots and cells from shadows.
//!
//! | Field of a shadow | Holds |
//! |---|---|
//! | the root field | a [`Stored<Root>`] |
//! | a kind, then a field, member or list position | a [`Stored<Cell>`] |
//!
//! A list also has an index: the names of its live cells in order, which turns them into list indexes and back. It is built when
//! the list is first used on a primary.

use crdt::codec::Codec;
use crdt::{Cell, DeltaWriter, Header, Kind, Root, Stored};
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
    if !cell.is_plain() || crdt::stream::is_metadata(name) {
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

/// Encodes messages about keys.
pub(crate) struct Exporter<'e> {
    pub header: Header,
    /// The receiver speaks protocol 1. Streams and field deadlines keep its link down, but what is left of deleted ones must not.
    pub is_old: bool,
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
    ) -> Option<usize> {
        let mut root = read::<Root>(space, key, ROOT).state;
        if root.head.kind()? == Kind::List && visible::list(space, key).is_some() {
            ensure_index(space, key, self.limits);
        }
        let patch = self.patcher.as_ref().and_then(|patcher| patcher.patch(space, key, root.string.plain_dot()?));
        if patch.is_none() {
            fill(space, key, ROOT, &mut root.string);
        }
        if self.is_old {
            root.head.hide_deleted_streams();
        }
        out.clear();
        let mut writer = DeltaWriter::new(out, &Header { patch, ..self.header }, &root);
        for (at, name) in names.iter().map(AsRef::as_ref).enumerate() {
            let mut cell = read::<Cell>(space, key, name).state;
            fill(space, key, name, &mut cell);
            if self.is_old {
                cell.hide_removed_deadline();
                if !cell.is_live() && name.first() == Some(&(Kind::Stream as u8)) {
                    continue;
                }
            }
            if !cell.is_empty() && writer.add(name, &cell) >= self.max_bytes {
                return Some(at + 1);
            }
        }
        Some(names.len())
    }
}
