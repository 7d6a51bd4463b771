//! Changes to all elements of a key at once: their base, and the key tombstone.
//!
//! | The key has | A delete | Cost |
//! |---|---|---|
//! | no cells | puts the base into the key tombstone | `O(1)` |
//! | only writes that a key tombstone may cover | adds those, and replaces the shadow with one note | one scan |
//! | others too | adds what it may, and cancels the others in their cells | a note for each cell |

use crate::crdt::json::{BASE, Step, is_edit, steps};
use crate::crdt::{Cell, Cleared, Dot, Kind, Stamp, Writer};
use keyspace::Space;
use keyspace::shadow::{Note, ROOT};

use super::Editor;
use crate::changes::Garbage;
use crate::{inherit, live, shadow};

/// What a shadow has whose cells hold nothing but writes.
#[derive(Default)]
struct Extent {
    /// The least key tombstone that replaces all of them.
    writes: Cleared,
    is_cancellable: bool,
    /// The latest stamp of a cell in the change list.
    listed: Stamp,
}

impl Editor<'_> {
    /// The key was created with all that it holds now. Returns whether its elements have inherited that write.
    pub fn create_base(&mut self, space: &Space<'_>) -> bool {
        let inherits = space.stored(&self.key).is_some_and(|view| inherit::fits(&view))
            && shadow::cell_count(space, &self.key) == 0
            && self.may_clear(std::iter::once(self.dot));
        if inherits {
            self.set_base(space, self.dot, Writer::NONE);
        }
        inherits
    }

    /// Elements without a cell have this write from now on. See the invariants of [`inherit`].
    pub fn set_base(&mut self, space: &Space<'_>, dot: Dot, origin: Writer) {
        self.base.listed = self.list(space, inherit::ALL, self.base.listed, origin, Garbage::None);
        self.base.dot = Some(dot);
        self.store_root();
    }

    /// No element inherits any more.
    pub fn drop_base(&mut self) {
        if self.base.dot.take().is_some() {
            self.store_root();
        }
    }

    /// All elements were removed.
    pub fn cancel_elements(&mut self, space: &mut Space<'_>) {
        self.store_inherited(space);
        if let Some(base) = self.base.dot.take() {
            self.edit_root().cleared.add(base);
        }
        if shadow::cell_count(space, &self.key) > 0 {
            self.cancel_missing_documents(space);
            match self.extent(space).filter(|it| it.is_cancellable && self.may_clear(it.writes.dots())) {
                Some(extent) => {
                    self.edit_root().cleared.merge(&extent.writes);
                    self.drop_cells(space, extent.listed);
                }
                None => self.cancel_cells(space),
            }
        }
        // The command may write the key again.
        if self.root.state.cleared.covers(self.dot) {
            self.renew_dot();
        }
    }

    /// An edit can arrive before its JSON document. Cancelling only the edit would show what it has deleted.
    fn cancel_missing_documents(&mut self, space: &mut Space<'_>) {
        if self.root.state.head.kind() != Some(Kind::Whole) {
            return;
        }
        let mut known = shadow::preview(space, &self.key, BASE);
        for name in live::names(space, &self.key).iter().filter(|name| is_edit(name)) {
            if let Some((_, Step::Write(dot))) = steps(name).next()
                && !known.writes.knows(dot)
            {
                let mut base = shadow::read::<Cell>(space, &self.key, BASE);
                base.state.write(dot, Vec::new());
                base.state.cancel();
                known = base.state.clone();
                self.change_cell(space, BASE, base, Writer::NONE);
            }
        }
    }

    fn cancel_cells(&mut self, space: &mut Space<'_>) {
        let names = live::names(space, &self.key);
        space.remove_live_set(&self.key);
        for name in &names {
            let cell = shadow::read::<Cell>(space, &self.key, name);
            if cell.state.only_writes().is_some_and(|dots| self.may_clear(dots)) {
                cell.state.only_writes().into_iter().flatten().for_each(|dot| self.edit_root().cleared.add(dot));
                self.drop_cell(space, name, cell.listed);
            } else {
                self.cancel_element(space, name);
            }
        }
        space.remove_index(&self.key);
        live::begin(space, &self.key, &[], self.limits);
    }

    /// Drops the base and all cells if a peer's key tombstone replaces them. Returns whether it has.
    pub fn drop_cleared(&mut self, space: &mut Space<'_>, cleared: &Cleared) -> bool {
        if self.base.dot.is_some_and(|base| !cleared.covers(base)) {
            return false;
        }
        if shadow::cell_count(space, &self.key) > 0 {
            let Some(extent) = self.extent(space).filter(|it| cleared.includes(&it.writes)) else { return false };
            self.drop_cells(space, extent.listed);
        }
        self.drop_base();
        true
    }

    /// Gives cells to the elements that were named before the value went. The caller cancels or expires them.
    pub(super) fn store_inherited(&mut self, space: &mut Space<'_>) {
        if let Some((names, cell)) = self.inherited.0.take().zip(self.base.cell()) {
            names.iter().for_each(|name| self.store_cell(space, name, &cell));
            self.drop_base();
        }
    }

    /// Whether these writes may be put into the key tombstone.
    fn may_clear(&self, mut dots: impl Iterator<Item = Dot>) -> bool {
        let ledger = self.site.ledger.lock();
        dots.all(|dot| ledger.has_all_up_to(self.key.bytes, dot))
    }

    /// `None` if a cell has other entries than writes, or if most cells are tombstones, which must not be scanned.
    fn extent(&self, space: &Space<'_>) -> Option<Extent> {
        if space.live_set(&self.key).is_some() {
            return None;
        }
        let mut extent = Extent::default();
        for (_, cell) in shadow::cells(space, &self.key) {
            cell.state.only_writes()?.for_each(|dot| extent.writes.add(dot));
            extent.is_cancellable |= cell.state.is_cancellable();
            extent.listed = extent.listed.max(cell.listed);
        }
        Some(extent)
    }

    /// Removes a cell that the key tombstone replaces.
    pub fn drop_cell(&mut self, space: &mut Space<'_>, name: &[u8], listed: Stamp) {
        self.list_root_early(space);
        self.unlist(space, std::iter::once((name, listed)));
        self.store_cell(space, name, &Default::default());
    }

    /// The same for all cells, of which none was listed after `listed`. The shadow is freed lazily.
    fn drop_cells(&mut self, space: &mut Space<'_>, listed: Stamp) {
        let oldest = self.site.lists[space.map().of(self.key.hash).index()].lock().first_after(Stamp::NEVER);
        if oldest.is_some_and(|oldest| oldest <= listed) {
            self.list_root_early(space);
            self.unlist(space, shadow::cells(space, &self.key).map(|(name, cell)| (name, cell.listed)));
        }
        space.apply_note(&Note::Remove(self.key.bytes), self.limits);
        self.note = self.is_logged.then(|| shadow::removal(self.key.bytes));
        self.store_root();
    }

    /// The root takes the place of dropped cells in the change list. It must be there before they leave, because links
    /// read the list without the shard's lock, and it must not be left to another site to deliver.
    fn list_root_early(&mut self, space: &Space<'_>) {
        if !std::mem::replace(&mut self.is_root_listed, true) {
            self.root.listed = self.list(space, ROOT, self.root.listed, Writer::NONE, Garbage::Entries);
            self.store_root();
        }
    }

    fn unlist(&self, space: &Space<'_>, cells: impl Iterator<Item = (impl AsRef<[u8]>, Stamp)>) {
        // A rollback would bring the cells back without their changes.
        if space.undo.is_none() {
            self.site.edit_list(space.map().of(self.key.hash), |list| {
                cells.for_each(|(name, listed)| _ = list.remove(listed, (space.db, self.key.bytes, name.as_ref())));
            });
        }
    }
}
