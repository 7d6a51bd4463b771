//! Elements without cells. A hash, set or sorted set that one command creates stores one dot, its *base*.
//!
//! ```text
//!   value     f  g  h  i            an element without a cell has one live write, with the dot of the base
//!   shadow    root, base A5
//!             g: B8                 written since
//!             i: A9                 added since
//!             j: A5, cancelled      removed since
//! ```
//!
//! That is only a form of storage: messages have a cell for each element.
//!
//! Invariants
//! 1. Each write of the base's writer to the key, up to the base, has reached this shadow or is cancelled. So a delete
//!    can always put the base into the [key tombstone](crate::crdt::Cleared) without knowing the names, and a cancelled
//!    base write for an element that never had it does no harm.
//! 2. One change, named [`ALL`], stands for all inherited elements in the change list.
//!
//! A receiver therefore takes over a base only from a message that has all cells of the key.

use crate::crdt::{Base, Kind};
use keyspace::shadow::ROOT;
use keyspace::{Key, Space, View};
use structures::entry::Payload;
use value::Value;

use crate::{Site, visible};

/// The name of the change of a base. It is no cell's name, and sorts after all of them.
pub(crate) const ALL: &[u8] = b"\xff";

/// The most elements that inherit. They are sent in one hold of their shard.
pub(crate) const MOST: usize = 1024;

pub(crate) fn is_kind(kind: Kind) -> bool {
    matches!(kind, Kind::Hash | Kind::Set | Kind::SortedSet)
}

/// The number of elements of a value whose kind can inherit; 0 for any other.
pub(crate) fn len(view: &View<'_>) -> usize {
    match view.payload() {
        Payload::Value(value @ (Value::Hash(_) | Value::Set(_) | Value::Zset(_))) => value.len(),
        _ => 0,
    }
}

/// Whether all elements of a new value can inherit.
pub(crate) fn fits(view: &View<'_>) -> bool {
    let has_deadlines = matches!(view.payload(), Payload::Value(Value::Hash(hash)) if hash.expiring() > 0);
    (1..=MOST).contains(&len(view)) && !has_deadlines
}

pub(crate) fn base(space: &Space<'_>, key: &Key<'_>) -> Base {
    space.shadow(key).and_then(|shadow| Base::take(&mut shadow.get(ROOT)?).ok()).unwrap_or_default()
}

/// Whether the value has the element with this cell name.
pub(crate) fn is_in_value(space: &Space<'_>, key: &Key<'_>, name: &[u8]) -> bool {
    let is_in = |(view, (kind, element))| visible::kind(&view) == Some(kind) && visible::contains(&view, element);
    space.stored(key).zip(Kind::split_name(name)).is_some_and(is_in)
}

/// The cell names of the elements that inherit. `O(elements)` if the key has a base.
pub(crate) fn names(space: &Space<'_>, key: &Key<'_>) -> Vec<Vec<u8>> {
    let view = base(space, key).dot.and_then(|_| space.stored(key)).filter(|view| len(view) > 0);
    let Some((view, shadow)) = view.zip(space.shadow(key)) else { return Vec::new() };
    let mut names = visible::cell_names(&view);
    names.retain(|name| shadow.get(name).is_none());
    names
}

/// The names of the inherited elements of a key whose value is about to go, where they will need cells of their own.
#[derive(Default)]
pub(crate) struct InheritedNames(pub Option<Vec<Vec<u8>>>);

impl InheritedNames {
    /// Only a cell can have an expiry mark.
    pub fn before_expiry(site: &Site, space: &Space<'_>, key: &Key<'_>) -> Self {
        let deadline = || space.stored(key)?.expire().map(|at| at.0);
        InheritedNames(site.may_be_extended(deadline()).then(|| names(space, key)))
    }
}
