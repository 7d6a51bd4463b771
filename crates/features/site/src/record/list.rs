//! Records changes of lists. The index of a list still has the positions from before the command.

use keyspace::Space;
use resp::value::Value;
use value::{End, Zset};

use crate::editor::Editor;
use crate::{shadow, visible};

/// What a command does to a list. The change of its length says how many elements are pushed or popped.
pub(super) enum ListEdit {
    Push(End),
    Pop(End),
    /// The elements in the reply move from one end to an end of the same list.
    Rotate(End, End),
    /// So many elements are removed from the front, and the others from the back.
    Trim(usize),
    Set(usize),
    Insert(usize),
    Remove(Vec<usize>),
}

impl ListEdit {
    pub fn record(self, editor: &mut Editor<'_>, space: &mut Space<'_>, existed: bool, reply: &Value) {
        let before = if existed { shadow::ensure_index(space, &editor.key, editor.limits) } else { 0 };
        let after = visible::list(space, &editor.key).map_or(0, |list| list.len());
        match self {
            ListEdit::Push(end) => push(editor, space, end, after),
            ListEdit::Pop(end) => pop(editor, space, end, after),
            ListEdit::Rotate(from, to) => {
                pop(editor, space, from, before.saturating_sub(reply.as_array().map_or(1, <[Value]>::len)));
                push(editor, space, to, after);
            }
            ListEdit::Trim(front) => {
                pop(editor, space, End::Front, before.saturating_sub(front));
                pop(editor, space, End::Back, after);
            }
            ListEdit::Set(at) => {
                if let Some(name) = name_at(editor, space, at) {
                    editor.write_element(space, &name);
                }
            }
            ListEdit::Insert(at) => editor.insert_position(space, at.min(before), true),
            ListEdit::Remove(mut indexes) => {
                indexes.sort_unstable();
                indexes.into_iter().rev().for_each(|at| remove(editor, space, at));
            }
        }
        // The list was changed outside of the site.
        if len(editor, space) != after {
            editor.cancel_elements(space);
            editor.write_key(space);
        }
    }
}

fn len(editor: &Editor<'_>, space: &Space<'_>) -> usize {
    space.index(&editor.key).map_or(0, Zset::len)
}

fn name_at(editor: &Editor<'_>, space: &Space<'_>, at: usize) -> Option<Vec<u8>> {
    let index = space.index(&editor.key).filter(|index| at < index.len())?;
    index.range(at..at + 1).next().map(|(name, _)| name.to_vec())
}

fn remove(editor: &mut Editor<'_>, space: &mut Space<'_>, at: usize) {
    if let Some(name) = name_at(editor, space, at) {
        space.edit_index(&editor.key, |index| index.remove(&name));
        editor.cancel_element(space, &name);
    }
}

/// Adds positions at an end until there are `target`.
fn push(editor: &mut Editor<'_>, space: &mut Space<'_>, end: End, target: usize) {
    for len in len(editor, space)..target {
        editor.insert_position(space, if end == End::Front { 0 } else { len }, end == End::Front);
    }
}

/// Removes positions from an end until there are `target`.
fn pop(editor: &mut Editor<'_>, space: &mut Space<'_>, end: End, target: usize) {
    for last in (target..len(editor, space)).rev() {
        remove(editor, space, if end == End::Front { 0 } else { last });
    }
}
