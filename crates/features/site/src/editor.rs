//! Changes the shadow of one key. Each change goes to three places: the shadow, the change list, and a note for the journal.

mod clear;

use std::cell::OnceCell;
use std::collections::BTreeSet;

use crate::crdt::codec::Codec;
use crate::crdt::json::{beaten, is_edit};
use crate::crdt::{Base, Cell, Dot, FOLDED, Kind, Root, Stamp, Stored, Writer, position};
use command::context::Context;
use keyspace::shadow::{NoteWriter, ROOT, Shadow};
use keyspace::{DbIndex, Key, Space};
use value::Limits;

use crate::changes::{Change, Garbage, Name};
use crate::inherit::InheritedNames;
use crate::pages::{self, PageName};
use crate::scratch::Scratch;
use crate::{Site, live, shadow, splice, visible};

/// Notes for the journal, each with its database.
pub type Notes = Vec<(DbIndex, Vec<u8>)>;

/// What is to happen to the root when the editor finishes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RootState {
    Unchanged,
    /// It is stored, but the peers need not know.
    Local,
    /// It is listed, with this origin.
    Changed(Writer),
}

/// How a field is journaled.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Whole,
    /// As a [`splice`], if that is shorter.
    Spliced,
}

impl Form {
    fn of(cell: &Cell) -> Form {
        if cell.counter.has_many_runs() { Form::Spliced } else { Form::Whole }
    }
}

/// One operation on the shadow of a key in the selected database. It ends with [`Editor::finish`].
pub(crate) struct Editor<'e> {
    pub site: &'e Site,
    pub key: Key<'e>,
    /// Its name, for the change list.
    listed_key: OnceCell<Name>,
    pub limits: &'e Limits,
    /// The operation.
    pub dot: Dot,
    /// See [`Change::is_direct`].
    pub is_direct: bool,
    /// Without them, removing the key puts its base into the key tombstone.
    pub inherited: InheritedNames,
    root: Stored<Root>,
    base: Base,
    root_state: RootState,
    is_root_listed: bool,
    /// False if nothing reads the journal, so that notes are not needed.
    is_logged: bool,
    is_stored: bool,
    note: Option<NoteWriter>,
    /// The changed pages, which are journaled once.
    pages: Option<BTreeSet<PageName>>,
    buffer: Scratch,
}

impl<'e> Editor<'e> {
    #[inline]
    pub fn open(site: &'e Site, space: &Space<'_>, key: Key<'e>, limits: &'e Limits) -> Self {
        let (root, base) = shadow::root_and_base(space, &key);
        Editor {
            site,
            key,
            listed_key: OnceCell::new(),
            limits,
            dot: Dot { born: site.clock.tick(), writer: site.writer() },
            is_direct: false,
            inherited: InheritedNames::default(),
            root,
            base,
            root_state: RootState::Unchanged,
            is_root_listed: false,
            is_logged: true,
            is_stored: false,
            note: None,
            pages: None,
            buffer: Scratch::take(),
        }
    }

    /// The same within a command.
    #[inline]
    pub fn in_command(site: &'e Site, ctx: &Context<'e, '_>, key: Key<'e>) -> Self {
        let mut editor = Editor::open(site, ctx.space, key, &ctx.env.limits);
        editor.is_logged = ctx.effects.is_logged();
        editor
    }

    pub fn root(&self) -> &Stored<Root> {
        &self.root
    }

    pub fn base(&self) -> Base {
        self.base
    }

    /// The cell that an element had before the command. The value no longer says whether the element `existed`. In
    /// doubt it did, if its cell is then cancelled or overwritten: see [`crate::inherit`].
    pub fn cell(&self, space: &Space<'_>, name: &[u8], existed: bool) -> Stored<Cell> {
        shadow::cell_if(space, &self.key, self.base, name, || existed)
    }

    /// The root, for a change that the peers must get.
    pub fn edit_root(&mut self) -> &mut Root {
        self.edit_root_from(Writer::NONE)
    }

    /// The same for a state that `origin` has sent.
    pub fn edit_root_from(&mut self, origin: Writer) -> &mut Root {
        self.root_state = RootState::Changed(origin);
        &mut self.root.state
    }

    /// The root, for dropping what has settled. One that is left without a head is removed.
    pub fn collect_root(&mut self) -> &mut Root {
        if self.base.dot.is_none() {
            self.base = Base::default();
        }
        self.store_root();
        &mut self.root.state
    }

    fn store_root(&mut self) {
        if self.root_state == RootState::Unchanged {
            self.root_state = RootState::Local;
        }
    }

    /// Stores the cell of an element, and lists it in place of its last change.
    pub fn change_cell(&mut self, space: &mut Space<'_>, name: &[u8], mut cell: Stored<Cell>, origin: Writer) {
        // An edit moves to a page when it settles.
        let least = if is_edit(name) { Garbage::Entries } else { Garbage::None };
        cell.listed = self.list(space, name, cell.listed, origin, garbage_of_cell(name, &cell.state).max(least));
        self.store_cell(space, name, &cell);
    }

    /// Stores the cell of an element without listing it. An empty one is removed.
    pub fn store_cell(&mut self, space: &mut Space<'_>, name: &[u8], cell: &Stored<Cell>) {
        if is_edit(name) && !self.has_field(space, name) {
            self.write_pages(space, |shadow| pages::remove(shadow, name));
        }
        self.buffer.0.clear();
        cell.encode_as(name, &mut self.buffer.0);
        self.store_buffer(space, name, Some(&cell.state).filter(|it| !it.is_empty()).map(Form::of));
        live::follow(space, &self.key, name, &cell.state, self.limits);
    }

    /// Stores edits that were live already in their pages, without listing them.
    pub fn page_cells(&mut self, space: &mut Space<'_>, cells: Vec<(Vec<u8>, Stored<Cell>)>) {
        let mut records = Vec::new();
        for (name, cell) in cells {
            if self.has_field(space, &name) {
                self.store_buffer(space, &name, None);
            }
            let mut bytes = Vec::new();
            cell.encode_as(&name, &mut bytes);
            records.push((name, bytes));
        }
        self.write_pages(space, |shadow| pages::insert(shadow, records));
    }

    fn has_field(&self, space: &Space<'_>, name: &[u8]) -> bool {
        space.shadow(&self.key).is_some_and(|shadow| shadow.get(name).is_some())
    }

    fn write_pages(&mut self, space: &mut Space<'_>, writes: impl FnOnce(Shadow<'_>) -> pages::Writes) {
        for (page, bytes) in space.shadow(&self.key).map(writes).unwrap_or_default() {
            space.set_shadow_field(&self.key, &page, bytes.as_deref(), self.limits);
            self.pages.get_or_insert_default().insert(page);
            self.is_stored = true;
        }
    }

    /// Whether the stored root must begin with [`FOLDED`]. If that changes, the root is stored.
    fn update_format(&mut self, space: &Space<'_>) -> bool {
        let root = space.shadow(&self.key).and_then(|shadow| shadow.get(ROOT));
        let was_folded = root.is_some_and(|root| root.starts_with(&[FOLDED]));
        let is_folded = self.site.folds() && shadow::needs_format_7(space, &self.key);
        if was_folded != is_folded {
            self.store_root();
        }
        is_folded
    }

    /// Without a form, the field is removed.
    fn store_buffer(&mut self, space: &mut Space<'_>, name: &[u8], form: Option<Form>) {
        let value = form.map(|_| &self.buffer.0[..]);
        if self.is_logged {
            let note = self.note.get_or_insert_with(|| NoteWriter::new(self.key.bytes));
            let new = value.filter(|_| form == Some(Form::Spliced));
            match new.and_then(|new| splice::between(space.shadow(&self.key)?.get(name)?, new)) {
                Some(splice) => note.add_splice(self.key.bytes, name, &splice),
                None => note.add(name, value),
            }
        }
        space.set_shadow_field(&self.key, name, value, self.limits);
        self.is_stored = true;
    }

    fn list(&self, space: &Space<'_>, name: &[u8], previous: Stamp, origin: Writer, garbage: Garbage) -> Stamp {
        let is_continuation = self.listed_key.get().is_some();
        let key = self.listed_key.get_or_init(|| Name::new(self.key.bytes)).clone();
        let mut change = Change::new(self.dot.born, space.db, key, name, origin, garbage.max(Garbage::least(space)));
        change.is_continuation = is_continuation;
        change.is_direct = self.is_direct && origin != Writer::NONE;
        self.site.list(space.map().of(self.key.hash), change, previous)
    }

    /// An element was written. The key has its value.
    pub fn write_element(&mut self, space: &mut Space<'_>, name: &[u8]) {
        self.write_over(space, name, self.cell(space, name, true));
    }

    /// The same for a caller that has read its cell.
    pub fn write_over(&mut self, space: &mut Space<'_>, name: &[u8], mut cell: Stored<Cell>) {
        cell.state.write(self.dot, Vec::new());
        self.change_cell(space, name, cell, Writer::NONE);
    }

    /// A hash field was written. The command has stated the deadline that it has now, or has kept it.
    pub fn write_field(&mut self, space: &mut Space<'_>, name: &[u8], mut cell: Stored<Cell>, keeps_deadline: bool) {
        cell.state.write(self.dot, Vec::new());
        match visible::field_deadline(space, &self.key, &name[1..]) {
            Some(at) if keeps_deadline => cell.state.write_keeping(self.dot, Vec::new(), at),
            Some(at) => cell.state.set_deadline(self.dot, Some(at)),
            None => {}
        }
        self.change_cell(space, name, cell, Writer::NONE);
    }

    /// Gives the writes that follow an identity of their own.
    pub fn renew_dot(&mut self) {
        self.dot.born = self.site.clock.tick();
    }

    /// An element was removed.
    pub fn cancel_element(&mut self, space: &mut Space<'_>, name: &[u8]) {
        self.cancel_cell(space, name, self.cell(space, name, true));
    }

    /// The same for a caller that has read its cell.
    pub fn cancel_cell(&mut self, space: &mut Space<'_>, name: &[u8], mut cell: Stored<Cell>) {
        if cell.state.is_cancellable() {
            cell.state.cancel();
            self.change_cell(space, name, cell, Writer::NONE);
        }
    }

    /// The key was deleted. Its elements are cancelled separately.
    pub fn cancel_root(&mut self) {
        let Root { head, string, .. } = &self.root.state;
        if head.is_live() || string.is_cancellable() {
            let (dot, root) = (self.dot, self.edit_root());
            root.head.delete(dot);
            root.string.cancel();
        }
    }

    /// The key was removed after its deadline. That is final only if no peer can have extended it.
    pub fn expire_key(&mut self, space: &mut Space<'_>) {
        self.store_inherited(space);
        let head = &self.root.state.head;
        // A base is left only if the deadline was final when the value went.
        let is_provisional = self.base.dot.is_none() && self.site.may_be_extended(head.deadline());
        let Some(mark) = head.expiry_mark().filter(|_| is_provisional) else {
            self.cancel_elements(space);
            return self.cancel_root();
        };
        // The edits of a document go when the expiry of its base is final. Without them, an extension would bring back
        // what they have deleted or overwritten.
        for name in live::names(space, &self.key).into_iter().filter(|name| !is_edit(name)) {
            let mut cell = shadow::read::<Cell>(space, &self.key, &name);
            if cell.state.is_live() {
                cell.state.expire(mark);
                self.change_cell(space, &name, cell, Writer::NONE);
            }
        }
        space.remove_index(&self.key);
        self.edit_root().expire(mark);
    }

    /// The same for the cell of a hash field, which the caller stores.
    pub fn expire_field(&self, cell: &mut Cell) {
        if self.site.may_be_extended(cell.deadline()) { cell.expire_field() } else { cell.cancel() }
    }

    /// The key was created or overwritten with all that it holds now. Its former elements are cancelled already.
    pub fn write_key(&mut self, space: &mut Space<'_>) {
        let Some((kind, view)) = space.stored(&self.key).and_then(|view| Some((visible::kind(&view)?, view))) else {
            return self.cancel_root();
        };
        let dot = self.dot;
        let root = self.edit_root();
        root.head.create(dot, kind, view.expire().map(|at| at.0));
        match kind {
            Kind::String => root.string.write(dot, Vec::new()),
            _ => root.string.cancel(),
        }
        if kind == Kind::String || self.create_base(space) {
            return;
        }
        for name in &visible::cell_names(&view) {
            let cell = self.cell(space, name, false);
            match kind {
                Kind::Hash => self.write_field(space, name, cell, false),
                _ => self.write_over(space, name, cell),
            }
        }
        if kind == Kind::Stream {
            crate::stream::record::write_metadata(self, space);
        }
        if kind == Kind::List {
            let len = visible::list(space, &self.key).map_or(0, |list| list.len());
            (0..len).for_each(|at| self.insert_position(space, at, false));
        }
    }

    /// An element was inserted into a list at this index; by `LPUSH` if `is_lpush`.
    pub fn insert_position(&mut self, space: &mut Space<'_>, at: usize, is_lpush: bool) {
        let (dot, limits) = (self.dot, self.limits);
        let name = space.edit_index(&self.key, |index| {
            let position = |at: usize| (at < index.len()).then(|| index.range(at..at + 1).next()).flatten();
            let position = |at| position(at).map(|(name, _)| name.text()[1..].to_vec());
            let name = Kind::List.cell_name(&match (at.checked_sub(1).and_then(position), position(at)) {
                (None, None) if is_lpush => position::first(dot),
                (left, right) => position::between(left.as_deref(), right.as_deref(), dot),
            });
            index.insert(&name, 0.0, limits);
            name
        });
        self.write_element(space, &name);
    }

    /// Gives a key a shadow if it has none, or one that does not fit. Its value counts as written now.
    pub fn adopt(&mut self, space: &mut Space<'_>) {
        let Some(kind) = space.stored(&self.key).and_then(|view| visible::kind(&view)) else { return };
        let len = visible::list(space, &self.key).map(|list| list.len());
        let fits = shadow::describes(&self.root.state, kind)
            && len.is_none_or(|len| len == shadow::ensure_index(space, &self.key, self.limits));
        if !fits {
            self.cancel_elements(space);
            self.write_key(space);
        }
    }

    /// Stores the root, and adds the notes of all changes. Returns whether there were any.
    pub fn finish(mut self, space: &mut Space<'_>, notes: &mut Notes) -> bool {
        if self.base.dot.is_some() && space.stored(&self.key).is_none() {
            self.drop_base();
        }
        if let RootState::Changed(origin) = self.root_state {
            let garbage = garbage_of_root(&self.root.state, space.stored(&self.key).is_some());
            self.root.listed = self.list(space, ROOT, self.root.listed, origin, garbage);
        }
        for page in self.pages.iter().filter(|_| self.is_logged).flatten() {
            let bytes = space.shadow(&self.key).and_then(|shadow| shadow.get(page));
            self.note.get_or_insert_with(|| NoteWriter::new(self.key.bytes)).add(page, bytes);
        }
        let is_folded = self.root.state.head.kind() == Some(Kind::Whole) && self.update_format(space);
        if self.root_state != RootState::Unchanged {
            self.buffer.0.clear();
            self.buffer.0.extend(is_folded.then_some(FOLDED));
            self.base.put(&mut self.buffer.0);
            self.root.encode(&mut self.buffer.0);
            self.store_buffer(space, ROOT, self.root.state.head.kind().map(|_| Form::of(&self.root.state.string)));
        }
        if let Some(note) = self.note {
            notes.extend(note.finish().map(|note| (space.db, note)));
        }
        self.is_stored
    }
}

pub(crate) fn garbage_of_cell(name: &[u8], cell: &Cell) -> Garbage {
    garbage(cell.is_live(), cell.has_cancelled() || cell.writes.all().len() > 1 && !beaten(name, cell).is_empty())
}

pub(crate) fn garbage_of_root(root: &Root, key_exists: bool) -> Garbage {
    garbage(key_exists, root.has_cancelled())
}

fn garbage(is_live: bool, has_cancelled: bool) -> Garbage {
    match (is_live, has_cancelled) {
        (false, _) => Garbage::Tombstone,
        (true, true) => Garbage::Entries,
        (true, false) => Garbage::None,
    }
}
