//! The derived index of a document: an entry for each live edit, in a sorted set whose scores are equal.
//!
//! ```text
//!   parent's name   0   class   order or rank, if it has one   last step
//! ```
//!
//! All entries below a value begin with its name, and the children of one class are adjacent. Their ranks give an
//! array index in `O(log n)`, and the name at an index in `O(log² n)`.

use std::ops::Range;

use value::{LexBound, Zset};

use crate::crdt::Cell;
use crate::crdt::json::{Edit, Form, Step, split, steps, vacates};

/// What an edit does to the children of its parent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    /// An inserted element, or a suffix of a string.
    Inserted,
    /// An element that is removed from the content.
    Removed,
    AddedMember,
    Other,
    /// The second entry of a member that has left its place in the content.
    Vacated,
}

fn prefix(parent: &[u8], class: Class) -> Vec<u8> {
    [parent, &[0, class as u8]].concat()
}

/// The entry of a cell, if it has one.
pub(super) fn entry(name: &[u8], cell: &Cell) -> Option<Vec<u8>> {
    let (parent, step) = split(name).filter(|_| cell.is_live())?;
    Some(step.after(&match (step, Edit::of(cell).map(|edit| edit.form)) {
        (Step::Inserted(..) | Step::Suffix(_), Some(_)) => prefix(parent, Class::Inserted),
        (Step::Original(_), Some(Form::Removed)) => prefix(parent, Class::Removed),
        (_, Some(Form::Added(order) | Form::AddedAgain(order))) => {
            [&prefix(parent, Class::AddedMember)[..], &order.to_be_bytes()].concat()
        }
        _ => prefix(parent, Class::Other),
    }))
}

/// All entries of a cell.
pub(super) fn entries(name: &[u8], cell: &Cell) -> [Option<Vec<u8>>; 2] {
    let vacated = cell.rank.filter(|_| vacates(name, cell)).and_then(|rank| {
        let (parent, step) = split(name)?;
        Some(step.after(&vacated_prefix(parent, rank as usize)))
    });
    [entry(name, cell), vacated]
}

fn vacated_prefix(parent: &[u8], rank: usize) -> Vec<u8> {
    [&prefix(parent, Class::Vacated)[..], &(rank as u64).to_be_bytes()].concat()
}

fn name_of(entry: &[u8]) -> Vec<u8> {
    let parent = steps(entry).last().map_or(Vec::new(), |(before, step)| step.after(before));
    let is_ordered =
        [Class::AddedMember, Class::Vacated].iter().any(|it| entry.get(parent.len() + 1) == Some(&(*it as u8)));
    [&parent[..], entry.get(parent.len() + if is_ordered { 10 } else { 2 }..).unwrap_or_default()].concat()
}

#[derive(Clone, Copy)]
pub(super) struct Index<'z>(pub &'z Zset);

impl<'z> Index<'z> {
    /// How many entries precede these bytes.
    pub fn rank(self, bytes: &[u8]) -> usize {
        self.0.ranks_by_lex(LexBound::NegInf, LexBound::Excluded(bytes)).len()
    }

    /// The ranks of the entries that begin with `prefix`. For the name of a cell, they are those of the cells below it.
    pub fn within(self, prefix: &[u8]) -> Range<usize> {
        let Some(last) = prefix.iter().rposition(|byte| *byte != u8::MAX) else { return 0..0 };
        self.rank(prefix)..self.rank(&[&prefix[..last], &[prefix[last] + 1]].concat())
    }

    pub fn children(self, parent: &[u8], class: Class) -> Range<usize> {
        self.within(&prefix(parent, class))
    }

    /// A name can occur twice.
    pub fn names(self, ranks: Range<usize>) -> impl Iterator<Item = Vec<u8>> + use<'z> {
        let entries = (!ranks.is_empty()).then(|| self.0.range(ranks));
        entries.into_iter().flatten().map(|(entry, _)| name_of(&entry.text()))
    }

    pub fn name(self, rank: usize) -> Vec<u8> {
        self.names(rank..rank + 1).next().unwrap_or_default()
    }

    /// The name of the last child of a class.
    pub fn last(self, parent: &[u8], class: Class) -> Option<Vec<u8>> {
        self.children(parent, class).next_back().map(|rank| self.name(rank))
    }

    /// The names of a suffix and of the later ones.
    pub fn suffixes_from(self, parent: &[u8], name: &[u8]) -> Vec<Vec<u8>> {
        let first = self.rank(&[&prefix(parent, Class::Inserted)[..], &name[parent.len()..]].concat());
        self.names(first..self.children(parent, Class::Inserted).end).collect()
    }

    /// The rank in the content of the member that the object shows at a position.
    pub fn member_rank(self, parent: &[u8], at: usize) -> u32 {
        let vacated = self.children(parent, Class::Vacated);
        let precedes = |nth| self.rank(&vacated_prefix(parent, at + nth + 1)) > vacated.start + nth;
        (at + partition_point(vacated.len(), precedes)) as u32
    }

    pub fn array(self, parent: &'z [u8]) -> Array<'z> {
        let (inserted, removed) = (self.children(parent, Class::Inserted), self.children(parent, Class::Removed));
        Array { index: self, parent, inserted, removed }
    }
}

/// The edits of one array.
pub(super) struct Array<'z> {
    index: Index<'z>,
    parent: &'z [u8],
    inserted: Range<usize>,
    removed: Range<usize>,
}

impl Array<'_> {
    fn count_before(&self, class: Class, all: &Range<usize>, step: Step<'_>) -> usize {
        if all.is_empty() { 0 } else { self.index.rank(&step.after(&prefix(self.parent, class))) - all.start }
    }

    /// How many elements precede one, whether or not that exists.
    pub fn index_of(&self, step: Step<'_>) -> usize {
        let (Step::Original(at) | Step::Inserted(at, _)) = step else { return usize::MAX };
        at as usize - self.count_before(Class::Removed, &self.removed, Step::Original(at))
            + self.count_before(Class::Inserted, &self.inserted, step)
    }

    /// The name of the element at an index. After the last one, the original indexes continue.
    pub fn name_at(&self, at: usize) -> Vec<u8> {
        let index_of_inserted = |nth: usize| {
            split(&self.index.name(self.inserted.start + nth)).map_or(usize::MAX, |(_, step)| self.index_of(step))
        };
        let inserted = partition_point(self.inserted.len(), |nth| index_of_inserted(nth) <= at);
        if inserted > 0 && index_of_inserted(inserted - 1) == at {
            return self.index.name(self.inserted.start + inserted - 1);
        }
        let kept = at - inserted;
        let removed = partition_point(self.removed.len(), |nth| {
            let name = self.index.name(self.removed.start + nth);
            matches!(split(&name), Some((_, Step::Original(at))) if at as usize <= kept + nth)
        });
        Step::Original((kept + removed) as u32).after(self.parent)
    }
}

/// How many of the first `len` numbers meet a condition that holds up to some point. Most edits are at the end.
fn partition_point(len: usize, holds: impl Fn(usize) -> bool) -> usize {
    if len == 0 || holds(len - 1) {
        return len;
    }
    let (mut low, mut high) = (0, len - 1);
    while low < high {
        let middle = low.midpoint(high);
        if holds(middle) { low = middle + 1 } else { high = middle }
    }
    low
}
