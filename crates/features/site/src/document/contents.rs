//! Reads cells with the contents that are [folded](crate::crdt::json) into the document.

use std::collections::BTreeMap;

use json::write::Node;
use keyspace::{Key, Space};
use value::Limits;

use super::cells::{self, ensure_index, index, names_below, read_sorted, visible};
use super::target::Target;
use crate::crdt::json::{self as crdt, BASE, Edit, Step, find, shown_base, split, steps};
use crate::crdt::{Cell, Dot};
use crate::{shadow, whole};

/// Cells, sorted by name.
pub(super) type Tree = Vec<(Vec<u8>, Cell)>;

/// A cell and the live ones below it, as they are stored.
pub(super) fn tree(space: &mut Space<'_>, key: &Key<'_>, name: &[u8], limits: &Limits) -> Tree {
    let mut names = names_below(space, key, name, limits);
    names.push(name.to_vec());
    read_sorted(space, key, names)
}

/// Gives the cells of a tree their contents. `shown` is what the document has at the first.
pub(super) fn unfold(tree: &mut Tree, shown: Node, name: &[u8]) {
    if name != BASE {
        crdt::unfold(name, shown, tree);
    } else if let Some((dot, [])) = shown_base(&tree[0].1) {
        let content = crdt::unfold(&Step::Top.after(&Step::Write(dot).after(BASE)), shown, tree);
        tree[0].1.writes.set_content(dot, whole::encode(&json::write::value(content)).unwrap_or_default());
    }
}

/// What the document has at a cell; for a suffix, its string. `None` if the cell is out of sight.
pub(super) fn shown(space: &mut Space<'_>, key: &Key<'_>, name: &[u8], limits: &Limits) -> Option<Node> {
    let root = visible(space, key)?;
    if name == BASE {
        return Some(root.cloned());
    }
    Edit::of(&shadow::preview(space, key, name)).filter(|edit| edit.form.is_value())?;
    ensure_index(space, key, limits);
    Target::of(space, key, name)?.value(space).map(|value| value.cloned())
}

/// The cells that must be in one message with this one, unfolded. The first is that cell.
///
/// A content can have `null` where an edit hides it, so no site may get it without those edits. A folded suffix is found
/// from the end of its string, so the later ones come at no cost.
pub(crate) fn outgoing(space: &mut Space<'_>, key: &Key<'_>, name: &[u8], limits: &Limits) -> Tree {
    let cell = shadow::read::<Cell>(space, key, name).state;
    if name != BASE && !Edit::all(&cell).any(|edit| edit.is_folded() || edit.is_container()) {
        return vec![(name.to_vec(), cell)];
    }
    let shown = shown(space, key, name, limits);
    let mut tree = match split(name).filter(|_| shown.is_some()) {
        Some((parent, Step::Suffix(_))) => read_sorted(space, key, index(space, key).suffixes_from(parent, name)),
        _ => tree(space, key, name, limits),
    };
    shown.into_iter().for_each(|shown| unfold(&mut tree, shown, name));
    // What the document lacks was removed outside of the site.
    tree.iter_mut().filter(|(name, cell)| crdt::is_folded(name, cell)).for_each(|(_, cell)| cell.cancel());
    if name == BASE {
        cells::free_idle_index(space, key);
    }
    tree
}

/// The ranks of removed members that their cells do not have yet, by index in the tree. They are read from the contents
/// that the tree has.
pub(super) fn missing_ranks(tree: &Tree, limits: &Limits) -> Vec<(usize, Option<u32>)> {
    let content = |name: &[u8], dot: Dot| {
        let cell = &tree[find(tree, name)?].1;
        if name != BASE {
            return Edit::of(cell).filter(|edit| edit.dot == dot)?.value();
        }
        let (_, payload) = shown_base(cell).filter(|(shown, _)| *shown == dot)?;
        json::read::root(&whole::decode(payload, limits)?).map(|root| root.cloned())
    };
    let (mut contents, mut ranks) = (BTreeMap::new(), Vec::new());
    for (at, (name, cell)) in tree.iter().enumerate().filter(|(_, (name, cell))| crdt::vacates(name, cell)) {
        let enclosing = steps(name).filter(|(_, step)| matches!(step, Step::Write(_))).last();
        if let Some((owner, write @ Step::Write(dot))) = enclosing
            && let Some(content) = contents.entry((owner, dot)).or_insert_with(|| content(owner, dot))
        {
            let rank = crdt::rank_in(content.get(), &name[write.after(owner).len()..]);
            ranks.extend((rank != cell.rank).then_some((at, rank)));
        }
    }
    ranks
}
