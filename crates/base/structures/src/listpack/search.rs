//! Every place of an element in a listpack, from either end.
//!
//! A walk must read each entry to know where the next one begins. But a text that stands nowhere in the bytes is no element, and
//! that is seen many bytes at a time: of a long list, only the listpacks that may hold the text are walked.

use std::ops::ControlFlow;

use super::{Listpack, Pos};
use crate::item::Item;

/// What stands so near the end where the walk begins is found before a look at the bytes would have begun.
const NEAR: usize = 8;

impl Listpack {
    /// Shows each element that equals `needle`: how many the walk has passed before it, and its place. O(n).
    pub fn search(
        &self,
        needle: &[u8],
        reverse: bool,
        mut found: impl FnMut(usize, Pos) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let needle = Item::Bytes(needle).canonical();
        let mut rest = self.iter();
        for passed in 0.. {
            let front = rest.front;
            let Some(item) = (if reverse { rest.next_back() } else { rest.next() }) else { break };
            if item == needle {
                found(passed, Pos::at(if reverse { rest.back } else { front }))?;
            }
            if passed == NEAR && !may_hold(&rest.bytes[rest.front..rest.back], needle) {
                break;
            }
        }
        ControlFlow::Continue(())
    }

    /// The places of the first `most` elements that equal `needle`, or of the last ones if `reverse`; ascending. `most` is not 0.
    pub fn places_of(&self, needle: &[u8], most: usize, reverse: bool) -> Vec<Pos> {
        let mut places = Vec::new();
        let _ = self.search(needle, reverse, |_, pos| {
            places.push(pos);
            if places.len() == most { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        if reverse {
            places.reverse();
        }
        places
    }
}

/// Of an integer nothing is known: a foreign listpack may hold it in any width, or as text.
fn may_hold(entries: &[u8], needle: Item<'_>) -> bool {
    match needle {
        Item::Int(_) | Item::Packed(_) => true,
        Item::Bytes(text) => text.len() < entries.len() && memchr::memmem::find(entries, text).is_some(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_finds_what_a_walk_finds(texts in proptest::collection::vec("[ab7]{0,3}", 0..40), needle in "[ab7]{0,3}", reverse: bool) {
            let pack: Listpack = texts.iter().map(String::as_bytes).collect();
            let mut wanted: Vec<_> = (0..texts.len()).filter(|at| texts[*at] == needle).collect();
            if reverse {
                wanted.reverse();
            }
            let mut seen = Vec::new();
            let _ = pack.search(needle.as_bytes(), reverse, |passed, pos| {
                let at = if reverse { texts.len() - 1 - passed } else { passed };
                assert_eq!(pack.seek(at as isize), Some(pos));
                seen.push(at);
                ControlFlow::Continue(())
            });
            prop_assert_eq!(seen, wanted);
        }
    }
}
