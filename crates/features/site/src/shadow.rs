//! Reads roots and cells from shadows.
//!
//! | Field of a shadow | Holds |
//! |---|---|
//! | the root field | a [`Base`], if there is one, and a [`Stored<Root>`] |
//! | a kind, then a field, member or list position | a [`Stored<Cell>`], unless it [inherits](crate::inherit) |
//! | a [page](crate::pages) | the settled edits of a JSON document |
//!
//! A list also has an index: the names of its live cells in order, which turns them into list indexes and back. It is built when
//! the list is first used on a primary.

use std::borrow::Cow;

use crate::crdt::codec::Codec;
use crate::crdt::json::{BASE, HEADER_BYTES, is_edit, is_folded};
use crate::crdt::{Base, Cell, Kind, Root, Stamp, Stored, page};
use keyspace::shadow::{Note, NoteWriter, ROOT, Shadow};
use keyspace::{Key, Space};
use value::{Limits, Zset};

use crate::inherit::{self, ALL};
use crate::{pages, visible};

/// The stored form of a root or a cell.
#[inline]
fn field<'s>(space: &'s Space<'_>, key: &Key<'_>, name: &[u8]) -> Option<Cow<'s, [u8]>> {
    let shadow = space.shadow(key)?;
    match shadow.get(name) {
        None if is_edit(name) => pages::get(shadow, name).map(Cow::Owned),
        bytes => bytes.map(Cow::Borrowed),
    }
}

/// The names and stored forms of all cells.
fn fields<'s>(space: &'s Space<'_>, key: &Key<'_>) -> impl Iterator<Item = (Cow<'s, [u8]>, Cow<'s, [u8]>)> + use<'s> {
    space.shadow(key).into_iter().flat_map(Shadow::elements).flat_map(|(name, bytes)| {
        let own = (!pages::is_page(name)).then_some((Cow::Borrowed(name), Cow::Borrowed(bytes)));
        let paged = if own.is_none() { page::decode(bytes) } else { Vec::new() };
        let paged = paged.into_iter().filter(|(name, _)| is_edit(name));
        own.into_iter().chain(paged.map(|(name, bytes)| (Cow::Owned(name), Cow::Owned(bytes))))
    })
}

/// A root or a cell, without the value that the key has. It is empty if the shadow lacks it. For an element that may
/// inherit, see [`cell`].
pub(crate) fn read<T: Default>(space: &Space<'_>, key: &Key<'_>, name: &[u8]) -> Stored<T>
where
    Stored<T>: Codec,
{
    field(space, key, name).and_then(|bytes| Stored::from_bytes(&bytes).ok()).unwrap_or_default()
}

/// A cell of a JSON document with only the first bytes of its values, which cost nothing to copy.
pub(crate) fn preview(space: &Space<'_>, key: &Key<'_>, name: &[u8]) -> Cell {
    stored_preview(space, key, name).state
}

/// When a cell last entered the change list.
pub(crate) fn listed(space: &Space<'_>, key: &Key<'_>, name: &[u8]) -> Stamp {
    stored_preview(space, key, name).listed
}

fn stored_preview(space: &Space<'_>, key: &Key<'_>, name: &[u8]) -> Stored<Cell> {
    field(space, key, name).and_then(|it| Stored::decode_with(&mut &it[..], HEADER_BYTES).ok()).unwrap_or_default()
}

/// Whether the key's JSON document takes the place of the payload of its base.
pub(crate) fn has_folded_base(space: &Space<'_>, key: &Key<'_>) -> bool {
    is_folded(BASE, &preview(space, key, BASE))
}

/// In format 6, only a base that has neither edits nor rivals is folded.
pub(crate) fn needs_format_7(space: &Space<'_>, key: &Key<'_>) -> bool {
    let base = preview(space, key, BASE);
    is_folded(BASE, &base) && (cell_count(space, key) > 1 || !base.is_plain())
}

/// The names of the edits that have a field of their own.
pub(crate) fn unpaged_edits<'s>(space: &'s Space<'_>, key: &Key<'_>) -> impl Iterator<Item = &'s [u8]> + use<'s> {
    let names = space.shadow(key).into_iter().flat_map(Shadow::elements).map(|(name, _)| name);
    names.filter(|name| is_edit(name) && !pages::is_page(name))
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
    match field(space, key, name) {
        Some(bytes) => Stored::from_bytes(&bytes).unwrap_or_default(),
        None => base.cell().filter(|_| inherit::is_kind(kind) && exists()).unwrap_or_default(),
    }
}

/// How many cells are stored, with each page as one. `O(1)`.
pub(crate) fn cell_count(space: &Space<'_>, key: &Key<'_>) -> usize {
    space.shadow(key).map_or(0, Shadow::element_count)
}

/// Begins an update that removes a shadow with all its cells. A [`Note::Remove`] would mean that the key has left this node.
pub(crate) fn removal(key: &[u8]) -> NoteWriter {
    let mut update = NoteWriter::new(key);
    update.add(ROOT, None);
    update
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
) -> impl Iterator<Item = (Cow<'s, [u8]>, Stored<Cell>)> + use<'s> {
    fields(space, key).filter_map(|(name, bytes)| Some((name, Stored::from_bytes(&bytes).ok()?)))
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
    names.sort_unstable_by(|one, other| one.0.cmp(&other.0));
    let (len, built) = (names.len(), Zset::from_ordered(&names, limits));
    drop(names);
    space.edit_index(key, |index| *index = built);
    len
}

/// Whether a root can be that of a key of this kind.
pub(crate) fn describes(root: &Root, kind: Kind) -> bool {
    root.head.kind() == Some(kind) && root.string.is_live() == (kind == Kind::String)
}

/// The sorted names that send all of a key: [`ROOT`], its elements, and [`ALL`] if the receiver can take over its base.
pub(crate) fn names(space: &Space<'_>, key: &Key<'_>) -> Vec<Box<[u8]>> {
    let has_base = inherit::base(space, key).dot.is_some() && cell_count(space, key) <= inherit::MOST;
    with_inherited(space, key, fields(space, key).map(|(name, _)| name).chain(has_base.then_some(Cow::Borrowed(ALL))))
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
    with_inherited(space, key, with_base.map(|(name, _)| name).chain(changed.map(Cow::Borrowed)))
}

fn with_inherited<'n>(space: &Space<'_>, key: &Key<'_>, others: impl Iterator<Item = Cow<'n, [u8]>>) -> Vec<Box<[u8]>> {
    let mut names: Vec<Box<[u8]>> = others.chain([Cow::Borrowed(ROOT)]).map(Box::from).collect();
    names.extend(inherit::names(space, key).into_iter().map(Vec::into_boxed_slice));
    names.sort_unstable();
    names.dedup();
    names
}

/// Whether these are all [`names`] of a key that has a base. There are at most about twice [`inherit::MOST`].
pub(crate) fn is_whole(names: &[impl AsRef<[u8]>]) -> bool {
    matches!(names, [first, .., last] if first.as_ref() == ROOT && last.as_ref() == ALL)
}
