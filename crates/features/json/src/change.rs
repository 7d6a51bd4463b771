//! The concrete changes that a write command makes, for active-active sites.
//!
//! Handlers edit a document only through a [`Place`], so a [`Log`] misses nothing. A plain server has no log, and pays
//! a branch for each edit.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;

use crate::store::packed::Shape;
use crate::store::{Kind, Node, Number, Ref};

/// A site stores a path for each value that changes, so a long name above many values would multiply. A command whose
/// paths exceed the first size by more than the second in total counts as a write of the whole document.
const LONG_PATH_BYTES: usize = 1 << 10;
const MAX_EXCESS_BYTES: usize = 4 << 20;

/// A child of an object or an array.
#[derive(Clone, Debug)]
pub enum Child {
    /// With its position.
    Member(Box<[u8]>, usize),
    Element(usize),
}

/// What happens to a value.
#[derive(Debug)]
pub enum Action {
    /// It is replaced.
    Set(Node),
    /// Something is added to a number.
    Increment { old: Number, new: Number },
    /// A string gets a suffix.
    Append(Node),
    /// An object gets a last member, whose name is new.
    Add(Box<[u8]>, Node),
    /// An array gets an element at this index.
    Insert(usize, Node),
    /// A container loses these children, one after the other.
    Remove(Vec<Child>),
}

/// One change. Its path is valid after the changes before it.
#[derive(Debug)]
pub struct Change {
    pub path: Vec<Child>,
    pub action: Action,
}

/// What a command has done to one key.
#[derive(Debug)]
pub struct Changes {
    /// The document that they apply to; `None` if it was created or replaced.
    pub before: Option<Node>,
    pub list: Vec<Change>,
    excess_bytes: usize,
}

impl Changes {
    pub(crate) fn new(before: Option<Node>) -> Self {
        Changes { before, list: Vec::new(), excess_bytes: 0 }
    }

    fn push(&mut self, change: Change) {
        let names = change.path.iter().map(|child| if let Child::Member(name, _) = child { name.len() } else { 0 });
        let values = if let Action::Remove(children) = &change.action { children.len() } else { 1 };
        self.excess_bytes += values * names.sum::<usize>().saturating_sub(LONG_PATH_BYTES);
        self.list.push(change);
        if self.excess_bytes > MAX_EXCESS_BYTES {
            *self = Changes::new(None);
        }
    }
}

/// The changes of one command, by key.
#[derive(Default)]
pub struct Log(RefCell<BTreeMap<Box<[u8]>, Changes>>);

impl Log {
    pub(crate) fn add(&self, key: &[u8], changes: Changes) {
        self.0.borrow_mut().insert(key.into(), changes);
    }

    /// Removes the changes of a key; `None` if it was not written.
    pub fn take(&self, key: &[u8]) -> Option<Changes> {
        self.0.borrow_mut().remove(key)
    }
}

/// A value that is being edited.
pub(crate) struct Place<'p> {
    value: &'p mut Node,
    /// If changes are logged: the path of the value, and the changes so far.
    trail: Option<(Vec<Child>, &'p mut Changes)>,
}

impl<'p> Place<'p> {
    pub fn new(value: &'p mut Node, changes: Option<&'p mut Changes>) -> Self {
        Place { value, trail: changes.map(|changes| (Vec::new(), changes)) }
    }

    pub fn get(&self) -> Ref<'_> {
        self.value.get()
    }

    /// Edits the value that is reached through these positions.
    pub fn update<R>(&mut self, location: &[usize], edit: impl FnOnce(&mut Place<'_>) -> R) -> R {
        let trail = self.trail.as_mut().filter(|(_, changes)| changes.before.is_some()).map(|(path, changes)| {
            let (mut path, mut value) = (path.clone(), self.value.get());
            for at in location {
                path.extend(children(value, *at..at + 1));
                value = value.children().and_then(|children| children.get(*at)).expect("the location exists");
            }
            (path, &mut **changes)
        });
        self.value.update(location, |value| edit(&mut Place { value, trail }))
    }

    pub fn set(&mut self, new: Node) {
        self.log(|_| Action::Set(new.clone()));
        *self.value = new;
    }

    pub fn increment(&mut self, old: Number, new: Number) {
        self.log(|_| Action::Increment { old, new });
        *self.value = Node::number(new);
    }

    pub fn append(&mut self, suffix: &[u8]) {
        self.log(|_| Action::Append(Node::string(suffix)));
        self.value.append(suffix);
    }

    pub fn push(&mut self, name: &[u8], new: Node) {
        self.log(|_| Action::Add(name.into(), new.clone()));
        self.value.push(name, new);
    }

    pub fn insert(&mut self, at: usize, new: Node) {
        self.log(|_| Action::Insert(at, new.clone()));
        self.value.insert(at, new);
    }

    pub fn remove(&mut self, range: Range<usize>) {
        if !range.is_empty() {
            self.log(|value| Action::Remove(children(value, range.clone())));
            self.value.remove(range);
        }
    }

    /// Empties a container, or sets a number to 0.
    pub fn clear(&mut self) {
        let shape = match self.get().kind() {
            Kind::Array => Shape::Array,
            Kind::Object => Shape::Object,
            _ => return self.set(Node::number(Number::Integer(0))),
        };
        self.log(|value| Action::Remove(children(value, 0..value.length())));
        *self.value = Node::empty(shape);
    }

    fn log(&mut self, action: impl FnOnce(Ref<'_>) -> Action) {
        if let Some((path, changes)) = self.trail.as_mut().filter(|(_, changes)| changes.before.is_some()) {
            changes.push(Change { path: path.clone(), action: action(self.value.get()) });
        }
    }
}

/// Some children of a container, in an order in which they can be removed.
fn children(container: Ref<'_>, range: Range<usize>) -> Vec<Child> {
    match container.children().filter(|_| container.kind() == Kind::Object) {
        Some(all) => {
            all.entries_from(range.start).take(range.len()).map(|it| Child::Member(it.0.into(), range.start)).collect()
        }
        None => range.rev().map(Child::Element).collect(),
    }
}
