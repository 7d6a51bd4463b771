//! The consumer groups of a stream by name, with their undo log.
//!
//! A group starts to record when it is first borrowed for a change, so a script pays only for the groups that it uses.

use std::collections::{BTreeMap, btree_map};
use std::ops::Deref;

use structures::defrag::Defrag;
use structures::packed::size_class;
use structures::undo::{LogSlot, Meter, Record};

use super::{Group, map_memory};

type Name = Box<[u8]>;

/// See the module's page. It is read as the map that it is.
#[derive(Clone, Debug, Default)]
pub struct Groups {
    /// Boxed, because the first node of a map has room for eleven.
    map: BTreeMap<Name, Box<Group>>,
    /// The memory of the groups that are not open; see [`structures::footprint`].
    closed_bytes: usize,
    open: Open,
    undo: LogSlot<Undo>,
}

/// The groups that were last lent to be changed.
#[derive(Clone, Debug, Default)]
enum Open {
    #[default]
    None,
    One(Name),
    All,
}

fn memory_of(name: &[u8], group: &Group) -> usize {
    size_class(name.len()) + size_class(size_of::<Group>()) + group.memory()
}

#[derive(Debug)]
struct Undo {
    steps: Vec<(Name, Step)>,
    meter: Meter,
}

#[derive(Debug)]
enum Step {
    /// The group has started to record.
    Opened,
    /// The name belonged to this group, or to none.
    Replaced(Option<Box<Group>>),
}

impl Undo {
    fn push(&mut self, name: &[u8], step: Step) {
        self.meter.add(name.len() + size_of::<(Name, Step)>());
        self.steps.push((name.into(), step));
    }

    fn open(&mut self, name: &[u8], group: &mut Group) {
        if !group.is_recording() {
            group.record(&self.meter);
            self.push(name, Step::Opened);
        }
    }
}

impl Groups {
    /// The bytes allocated. It visits all groups only after an operation that did so too.
    pub(super) fn memory(&self) -> usize {
        map_memory(&self.map) + self.group_bytes()
    }

    fn group_bytes(&self) -> usize {
        match &self.open {
            Open::None => self.closed_bytes,
            Open::One(name) => self.closed_bytes + self.bytes_of(name),
            Open::All => self.map.iter().map(|(name, group)| memory_of(name, group)).sum(),
        }
    }

    fn bytes_of(&self, name: &[u8]) -> usize {
        self.map.get(name).map_or(0, |group| memory_of(name, group))
    }

    fn is_open(&self, name: &[u8]) -> bool {
        matches!(&self.open, Open::One(open) if **open == *name)
    }

    /// The group of this name is about to change, appear or disappear.
    fn open(&mut self, name: &[u8]) {
        if !self.is_open(name) {
            (self.closed_bytes, self.open) = (self.group_bytes() - self.bytes_of(name), Open::One(name.into()));
        }
    }

    /// A group, to be changed.
    pub fn get_mut(&mut self, name: &[u8]) -> Option<&mut Group> {
        if !self.is_open(name) {
            self.map.get(name)?;
            self.open(name);
        }
        let group = self.map.get_mut(name)?;
        if let Some(undo) = self.undo.as_mut() {
            undo.open(name, group);
        }
        Some(group)
    }

    /// All groups, to be changed.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&Name, &mut Group)> {
        self.open = Open::All;
        if let Some(undo) = self.undo.as_mut() {
            self.map.iter_mut().for_each(|(name, group)| undo.open(name, group));
        }
        self.map.iter_mut().map(|(name, group)| (name, &mut **group))
    }

    /// Adds a group, in place of any other of this name.
    pub fn insert(&mut self, name: Name, group: Group) {
        self.open(&name);
        if let Some(undo) = self.undo.as_mut() {
            undo.push(&name, Step::Replaced(self.map.remove(&name)));
        }
        self.map.insert(name, Box::new(group));
    }

    /// Removes a group; false if there is none of this name.
    pub fn remove(&mut self, name: &[u8]) -> bool {
        if self.map.contains_key(name) {
            self.open(name);
        }
        let Some(group) = self.map.remove(name) else { return false };
        if let Some(undo) = self.undo.as_mut() {
            undo.push(name, Step::Replaced(Some(group)));
        }
        true
    }
}

impl Record for Groups {
    fn record(&mut self, meter: &Meter) {
        self.undo.start(|| Undo { steps: Vec::new(), meter: meter.clone() });
    }

    fn is_recording(&self) -> bool {
        self.undo.is_some()
    }

    fn rollback(&mut self) {
        let Some(undo) = self.undo.take() else { return };
        for (name, step) in undo.steps.into_iter().rev() {
            self.open(&name);
            match step {
                Step::Opened => self.map.get_mut(&name).into_iter().for_each(|group| group.rollback()),
                Step::Replaced(Some(group)) => drop(self.map.insert(name, group)),
                Step::Replaced(None) => drop(self.map.remove(&name)),
            }
        }
    }

    fn commit(&mut self) {
        let Some(undo) = self.undo.take() else { return };
        for (name, _) in &undo.steps {
            self.map.get_mut(name).into_iter().for_each(|group| group.commit());
        }
    }
}

impl Deref for Groups {
    type Target = BTreeMap<Name, Box<Group>>;

    fn deref(&self) -> &Self::Target {
        &self.map
    }
}

impl<'a> IntoIterator for &'a Groups {
    type Item = (&'a Name, &'a Box<Group>);
    type IntoIter = btree_map::Iter<'a, Name, Box<Group>>;

    fn into_iter(self) -> Self::IntoIter {
        self.map.iter()
    }
}

impl Groups {
    /// Presents its allocations for defragmentation.
    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.once(|defrag| defrag.small_map(&mut self.map));
        for group in self.map.values_mut() {
            defrag.once(|defrag| defrag.boxed(group));
            group.defrag(defrag);
        }
    }
}
