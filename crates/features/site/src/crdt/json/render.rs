//! The value that cells show. This defines the document; a merge only finds a shorter way to it.
//!
//! Cells come sorted by name. One that fits nothing in the content of its write is ignored.

use json::read::View;
use json::write::{Kind, Node};

use super::edit::{Edit, Form};
use super::name::{BASE, Step};
use super::number::with_increments;
use crate::crdt::{Cell, Dot};

pub(super) type Cells<'c> = &'c [(Vec<u8>, Cell)];

/// The document that a write of the base shows with the edits.
pub(crate) fn render_base(dot: Dot, content: Node, edits: Cells<'_>) -> Node {
    let top = Step::Top.after(&Step::Write(dot).after(BASE));
    render(&top, Some(content.clone()), edits).map_or(content, |(_, value)| value)
}

/// The form and the value that the cell `name` shows, given what the content of the enclosing write has there.
pub(crate) fn render(name: &[u8], original: Option<Node>, cells: Cells<'_>) -> Option<(Form, Node)> {
    let cells = within(cells, name);
    let cell = cells.first().filter(|(first, _)| first == name).map(|(_, cell)| cell);
    let Some((cell, edit)) = cell.zip(cell.and_then(Edit::of)) else {
        return Some((Form::InPlace, apply_edits(name, original?, cells)));
    };
    let value = with_increments(edit.value()?, cell);
    Some((edit.form, apply_edits(&Step::Write(edit.dot).after(name), value, cells)))
}

/// The index of a cell.
pub(crate) fn find(cells: Cells<'_>, name: &[u8]) -> Option<usize> {
    cells.binary_search_by(|(other, _)| other[..].cmp(name)).ok()
}

fn within<'c>(cells: Cells<'c>, prefix: &[u8]) -> Cells<'c> {
    let cells = &cells[cells.partition_point(|(name, _)| **name < *prefix)..];
    &cells[..cells.partition_point(|(name, _)| name.starts_with(prefix))]
}

/// The distinct steps that follow `parent` in the names, each with the name up to its end.
pub(super) fn children<'c>(parent: &[u8], cells: Cells<'c>) -> Vec<(&'c [u8], Step<'c>)> {
    let child = |(name, _): &'c (Vec<u8>, Cell)| {
        let mut rest = &name[parent.len()..];
        Step::take(&mut rest).map(|step| (&name[..name.len() - rest.len()], step))
    };
    let mut children: Vec<_> = within(cells, parent).iter().filter_map(child).collect();
    children.dedup();
    children
}

fn apply_edits(parent: &[u8], mut value: Node, cells: Cells<'_>) -> Node {
    let (kind, len, mut children) = (value.get().kind(), value.get().length(), children(parent, cells));
    if kind == Kind::Array {
        // From the end, so that each index is still that of the content.
        children.reverse();
    }
    let mut added = Vec::new();
    for (name, step) in children {
        let all = value.get().children();
        let found = match (kind, step) {
            (Kind::Object, Step::Member(member)) => all.and_then(|all| all.member(member)),
            (Kind::Array, Step::Original(at)) if (at as usize) < len => {
                all.and_then(|all| Some((at as usize, all.get(at as usize)?)))
            }
            (Kind::Array, Step::Inserted(at, _)) if at as usize <= len => None,
            (Kind::String, Step::Suffix(_)) => None,
            _ => continue,
        };
        let (at, original) = found.map(|(at, original)| (at, original.cloned())).unzip();
        let shown = render(name, original, cells);
        if let Some(at) = at.filter(|_| shown.as_ref().is_none_or(|(form, _)| form.order().is_some())) {
            value.remove(at..at + 1);
        }
        let Some((form, child)) = shown else { continue };
        match (step, form.order(), child.get().view()) {
            (Step::Inserted(at, _), ..) => value.insert(at as usize, child),
            (Step::Suffix(_), _, View::String(text)) => value.append(&text.bytes()),
            (Step::Member(member), Some(order), _) => added.push((order, member, child)),
            _ => at.into_iter().for_each(|at| value.update(&[at], |old| *old = child.clone())),
        }
    }
    // The sort is stable, so the names of the cells decide between equals.
    added.sort_by_key(|(order, ..)| *order);
    added.into_iter().for_each(|(_, member, child)| value.push(member, child));
    value
}
