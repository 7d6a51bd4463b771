//! Names of users in their order, as a value that is cheap to copy.
//!
//! ```text
//!   [alice bob carol …]  [joe kim …]  [mia …]        shelves of up to 128 names, shared by all copies
//! ```
//!
//! Every change of a user makes a new value of all of them. Were it a plain map, ten thousand ACL SETUSER would copy a hundred
//! million names.

use std::sync::Arc;

use crate::users::UserId;

/// A shelf that has grown beyond this is cut in two.
const MOST: usize = 128;

type Shelf = Vec<(Arc<[u8]>, UserId)>;

/// See the head of this file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names {
    /// None is empty.
    shelves: Vec<Arc<Shelf>>,
    len: usize,
}

impl Names {
    /// The shelf on which a name stands, or would.
    fn shelf(&self, name: &[u8]) -> usize {
        self.shelves.partition_point(|shelf| &*shelf[0].0 <= name).saturating_sub(1)
    }

    pub(crate) fn get(&self, name: &[u8]) -> Option<UserId> {
        let shelf = self.shelves.get(self.shelf(name))?;
        let at = shelf.binary_search_by(|(known, _)| (**known).cmp(name)).ok()?;
        Some(shelf[at].1)
    }

    /// Adds a name that is not there. O(√names) or so.
    pub(crate) fn insert(&mut self, name: &[u8], id: UserId) {
        self.len += 1;
        let at = self.shelf(name);
        let Some(shelf) = self.shelves.get_mut(at).map(Arc::make_mut) else {
            self.shelves.push(Arc::new(vec![(name.into(), id)]));
            return;
        };
        let place = shelf.partition_point(|(known, _)| &**known < name);
        shelf.insert(place, (name.into(), id));
        if shelf.len() > MOST {
            let upper = shelf.split_off(MOST / 2);
            self.shelves.insert(at + 1, Arc::new(upper));
        }
    }

    pub(crate) fn remove(&mut self, name: &[u8]) {
        let at = self.shelf(name);
        let Some(shelf) = self.shelves.get_mut(at).map(Arc::make_mut) else { return };
        let before = shelf.len();
        shelf.retain(|(known, _)| &**known != name);
        self.len -= before - shelf.len();
        if shelf.is_empty() {
            self.shelves.remove(at);
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// All of them, in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u8], UserId)> {
        self.shelves.iter().flat_map(|shelf| shelf.iter()).map(|(name, id)| (&**name, *id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        #[test]
        fn names_are_a_map(steps in proptest::collection::vec((0u32..600, any::<bool>()), 0..1200)) {
            let (mut names, mut model) = (Names::default(), BTreeMap::new());
            for (number, stays) in steps {
                let name = number.to_string().into_bytes();
                let copy = names.clone();
                prop_assert_eq!(names.get(&name), model.get(&name).copied());
                if !stays {
                    names.remove(&name);
                    model.remove(&name);
                } else if names.get(&name).is_none() {
                    names.insert(&name, UserId(number));
                    model.insert(name, UserId(number));
                }
                prop_assert!(copy.len().abs_diff(names.len()) <= 1);
            }
            prop_assert_eq!(names.len(), model.len());
            prop_assert!(names.iter().eq(model.iter().map(|(name, id)| (&name[..], *id))));
        }
    }
}
