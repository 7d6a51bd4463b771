//! Leaves out of cells what the document shows, and takes it back from there: the inverse of `render.rs`.
//!
//! ```text
//!   written     {"id":7,"token":"x","tags":["a"]}
//!   edits       .token removed, at rank 1        .tags [1, position] "b"
//!   document    {"id":7,"tags":["a","b"]}
//!   unfolded    {"id":7,"token":null,"tags":["a"]}
//! ```
//!
//! A *folded* write has no text. Unfolding gives it a content that differs from the written one only where an edit hides
//! it, and there it has `null`. Names, dots and counters do not change, so each later edit means what it would have meant.
//!
//! Two facts are not in the document, and stay in the cells: the length of a suffix, and the *rank* of a removed member
//! among those of the content. A concurrent write brings the member back at that place.

use json::read::{Ref, View};
use json::write::{Kind, Node};

use super::edit::{Edit, Form};
use super::name::{BASE, Step, split};
use super::render::{Cells, children, find};
use crate::crdt::{Cell, Dot};

/// Drops the text of the write that a cell shows, which must be in the document. A number stays, for its increments.
pub(crate) fn fold(name: &[u8], cell: &mut Cell) {
    if name == BASE {
        let dot = cell.live_dots().max();
        dot.into_iter().for_each(|dot| cell.writes.set_content(dot, Vec::new()));
    } else if let Some(edit) = Edit::of(cell).filter(Edit::is_foldable) {
        let suffix = matches!(split(name), Some((_, Step::Suffix(_)))).then(|| edit.value()).flatten();
        let (dot, content) = (edit.dot, edit.form.folded(suffix.map(|text| text.get().length())));
        cell.writes.set_content(dot, content);
    }
}

/// Whether a cell takes a member of the content from its place.
pub(crate) fn vacates(name: &[u8], cell: &Cell) -> bool {
    Edit::of(cell).is_some_and(|edit| matches!(edit.form, Form::Removed | Form::AddedAgain(_)))
        && matches!(split(name), Some((_, Step::Member(_))))
}

/// The rank of the member that `steps` lead to in a content.
pub(crate) fn rank_in(content: Ref<'_>, mut steps: &[u8]) -> Option<u32> {
    let (mut rank, mut value) = (0, content);
    while let Some(step) = Step::take(&mut steps) {
        (rank, value) = match (step, value.view()) {
            (Step::Top, _) => continue,
            (Step::Member(member), View::Object(members)) => members.member(member)?,
            (Step::Original(at), View::Array(all)) if (at as usize) < all.len() => (0, all.get(at as usize)?),
            _ => return None,
        };
    }
    rank.try_into().ok()
}

/// Unfolds the sorted cells at and below `name`, where the document shows this value. For a suffix, that is the whole
/// string. Returns what the enclosing content has there.
pub(crate) fn unfold(name: &[u8], shown: Node, cells: &mut [(Vec<u8>, Cell)]) -> Node {
    let mut unfolder = Unfolder { cells, contents: Vec::new() };
    let original = match split(name) {
        Some((parent, Step::Suffix(_))) => unfolder.undo_edits(parent, shown),
        _ => unfolder.original(name, shown),
    };
    for (at, dot, content) in unfolder.contents {
        cells[at].1.writes.set_content(dot, content);
    }
    original
}

struct Unfolder<'c> {
    cells: Cells<'c>,
    /// Of folded writes, each after the index of its cell.
    contents: Vec<(usize, Dot, Vec<u8>)>,
}

impl<'c> Unfolder<'c> {
    fn edit(&self, name: &[u8]) -> Option<(usize, Edit<'c>)> {
        let (at, cells) = (find(self.cells, name)?, self.cells);
        Some((at, Edit::of(&cells[at].1)?))
    }

    fn original(&mut self, name: &[u8], shown: Node) -> Node {
        let Some((at, edit)) = self.edit(name) else { return self.undo_edits(name, shown) };
        let content = self.undo_edits(&Step::Write(edit.dot).after(name), shown);
        if edit.is_folded() {
            self.contents.push((at, edit.dot, edit.form.with(Some(&content))));
        }
        (edit.form == Form::Original).then(|| edit.value()).flatten().unwrap_or_else(Node::null)
    }

    fn undo_edits(&mut self, parent: &[u8], value: Node) -> Node {
        let children = children(parent, self.cells);
        match value.get().kind() {
            _ if children.is_empty() => value,
            Kind::Array => self.array(&children, value),
            Kind::Object => self.object(&children, value),
            Kind::String => self.string(&children, value),
            _ => value,
        }
    }

    fn undo_child(&mut self, name: &[u8], container: &mut Node, at: usize) {
        container.update(&[at], |child| *child = self.original(name, std::mem::replace(child, Node::null())));
    }

    /// From the front, so that the elements before each step have the indexes of the content again.
    fn array(&mut self, children: &[(&[u8], Step<'_>)], mut array: Node) -> Node {
        for &(name, step) in children {
            let (Step::Original(at) | Step::Inserted(at, _)) = step else { continue };
            let (at, len) = (at as usize, array.get().length());
            match (step, self.edit(name).map(|(_, edit)| edit.form)) {
                (_, Some(Form::Removed)) if at <= len => array.insert(at, Node::null()),
                _ if at >= len => {}
                (Step::Original(_), _) => self.undo_child(name, &mut array, at),
                (_, None) => {}
                (_, Some(_)) => {
                    self.undo_child(name, &mut array, at);
                    array.remove(at..at + 1);
                }
            }
        }
        array
    }

    fn object(&mut self, children: &[(&[u8], Step<'_>)], mut object: Node) -> Node {
        let mut vacated = Vec::new();
        for &(name, step) in children {
            let Step::Member(member) = step else { continue };
            let edit = self.edit(name);
            let cell = edit.map(|(at, _)| &self.cells[at].1).filter(|cell| vacates(name, cell));
            let rank = cell.and_then(|cell| cell.rank);
            if let Some(at) = object.get().children().and_then(|all| Some(all.member(member)?.0)) {
                self.undo_child(name, &mut object, at);
                if rank.is_some() || edit.is_some_and(|(_, edit)| edit.form.order().is_some()) {
                    object.remove(at..at + 1);
                }
            }
            vacated.extend(rank.map(|rank| (rank as usize, member)));
        }
        vacated.sort_unstable();
        let Some(&(first, _)) = vacated.first() else { return object };
        // A member can only be added at the end.
        let (kept, len) = (object.clone(), object.get().length());
        let mut later = kept.get().children().into_iter().flat_map(|all| all.entries()).skip(first);
        if first < len {
            object.remove(first..len);
        }
        for (rank, member) in vacated {
            let before = later.by_ref().take(rank.saturating_sub(object.get().length()));
            before.for_each(|(name, value)| object.push(name, value.cloned()));
            object.push(member, Node::null());
        }
        later.for_each(|(name, value)| object.push(name, value.cloned()));
        object
    }

    fn string(&mut self, children: &[(&[u8], Step<'_>)], string: Node) -> Node {
        let View::String(text) = string.get().view() else { return string };
        let bytes = text.bytes();
        let mut rest = std::str::from_utf8(&bytes).unwrap_or_default();
        for (name, _) in children.iter().rev().filter(|(_, step)| matches!(step, Step::Suffix(_))) {
            let start = self.edit(name).and_then(|(_, edit)| rest.len().checked_sub(edit.suffix_len()?));
            if let Some((before, suffix)) = start.and_then(|start| rest.split_at_checked(start)) {
                self.original(name, Node::string(suffix.as_bytes()));
                rest = before;
            }
        }
        Node::string(rest.as_bytes())
    }
}
