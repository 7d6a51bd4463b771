//! The templates that the rows of a leaf share: up to 16, in up to 255 bytes. An item refers to one by its position.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use smallvec::SmallVec;

use super::{Leaf, TEMPLATES_SIZE, storage};
use crate::codec::{self, LAST_SHARED, MAX_TEXT, OUTSIDE_SIZE, Parts, SHARED};
use crate::item::Item;
use crate::packed::size_class;

const MOST: usize = (LAST_SHARED - SHARED) as usize + 1;

/// The most bytes of an integer. Each row keeps room for one at its end.
const INTEGER_SIZE: usize = 9;

/// What the other item of a row takes if there will be none.
pub(super) const ALONE: usize = 0;

/// The longest text of a wide row. A change of a leaf moves a dozen of them.
const MOST_WIDE: usize = 640;

/// Templates, one after the other.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Templates<'a>(pub &'a [u8]);

impl<'a> Iterator for Templates<'a> {
    type Item = &'a [u8];

    #[inline]
    fn next(&mut self) -> Option<&'a [u8]> {
        self.0.first()?;
        let template;
        (template, self.0) = codec::split_template(self.0);
        Some(template)
    }
}

impl Templates<'_> {
    /// Appends an item to `body`, and a new template to `added`, which continues these. Returns the bytes that it has allocated.
    /// A template that finds no room is shown to `refused`.
    ///
    /// The other item of the row may need `taken` bytes. For a first item that is [`OUTSIDE_SIZE`], so that any value can follow.
    #[inline]
    pub(super) fn pack<const N: usize>(
        self,
        item: Item<'_>,
        taken: usize,
        verbatim: bool,
        added: &mut SmallVec<u8, 256>,
        body: &mut SmallVec<u8, N>,
        refused: impl FnOnce(&Parts<'_>),
    ) -> usize {
        if is_long(item, taken) {
            let (reference, allocated) = item.with_bytes(storage::allocate_long);
            body.extend_from_slice_copy(&reference);
            return allocated;
        }
        let parts = if verbatim && matches!(item, Item::Bytes(_)) { None } else { Parts::of(item) };
        if let Some(parts) = parts.as_ref().filter(|parts| parts.template_size() > 0)
            && let Some(position) = self.position(parts, added)
        {
            body.push(SHARED + position as u8);
            body.extend_from_slice_copy(parts.id());
        } else {
            if let Some(parts) = parts.as_ref().filter(|parts| parts.template_size() > 0) {
                refused(parts);
            }
            codec::encode_parts(item, parts.as_ref(), body);
        }
        0
    }

    #[inline(always)]
    fn position(self, parts: &Parts<'_>, added: &mut SmallVec<u8, 256>) -> Option<usize> {
        let mut position = 0;
        for templates in [self, Templates(added)] {
            for template in templates {
                if parts.has_template(template) {
                    return Some(position);
                }
                position += 1;
            }
        }
        let fits = position < MOST && self.0.len() + added.len() + parts.template_size() <= usize::from(u8::MAX);
        fits.then(|| parts.write_template(added)).map(|()| position)
    }
}

/// The most bytes that an item takes in a row, even if a merge leaves no room for its template.
#[inline(always)]
pub(super) fn most_bytes(item: Item<'_>, is_long: bool) -> usize {
    match item {
        Item::Int(_) => INTEGER_SIZE,
        _ if is_long => OUTSIDE_SIZE,
        text => text.len() + 3,
    }
}

/// Whether an item gets its own allocation. If that wastes little, it is smaller than the item's share of a leaf's size class.
#[inline(always)]
fn is_long(item: Item<'_>, taken: usize) -> bool {
    let room = if taken == ALONE { MOST_WIDE + 3 } else { usize::from(u8::MAX) - INTEGER_SIZE };
    taken + most_bytes(item, false) > room && !matches!(item, Item::Int(_))
        || matches!(item, Item::Bytes(text) if text.len() > MAX_TEXT && size_class(text.len()) <= text.len() * 17 / 16)
}

/// The templates that save the most in a leaf, whatever the order of its rows.
pub(super) fn best(leaf: &Leaf) -> SmallVec<u8, 256> {
    let mut uses = BTreeMap::<SmallVec<u8, 32>, usize>::new();
    for parts in leaf.iter().flat_map(|row| row.items()).filter_map(Parts::of).filter(|parts| parts.template_size() > 0)
    {
        let mut template = SmallVec::new();
        parts.write_template(&mut template);
        *uses.entry(template).or_default() += 1;
    }
    let mut shared = Vec::from_iter(uses.into_iter().filter(|(_, uses)| *uses > 1));
    shared.sort_by_key(|(template, uses)| Reverse(template.len() * (uses - 1)));
    let mut best = SmallVec::new();
    for (template, _) in shared.iter().take(MOST) {
        if best.len() + template.len() <= usize::from(u8::MAX) {
            best.extend_from_slice_copy(template);
        }
    }
    best
}

/// The bit of the template that an item uses, if any.
#[inline]
pub(super) fn bit(item: &[u8]) -> u16 {
    if (SHARED..=LAST_SHARED).contains(&item[0]) { 1 << (item[0] - SHARED) } else { 0 }
}

impl Leaf {
    /// Drops those of the `suspects` that no row uses. The first rows usually show that all are in use.
    #[inline]
    pub(super) fn drop_unused(&mut self, mut suspects: u16) {
        let mut rest = &self.0.bytes()[self.all_bodies()];
        while !rest.is_empty() {
            suspects &= !bit(rest);
            if suspects == 0 {
                return;
            }
            rest = codec::skip(rest);
        }
        self.drop_templates(suspects);
    }

    fn drop_templates(&mut self, unused: u16) {
        let mut kept = SmallVec::<u8, 256>::new();
        for (_, template) in self.templates().enumerate().filter(|(position, _)| unused >> position & 1 == 0) {
            kept.push(template.len() as u8);
            kept.extend_from_slice_copy(template);
        }
        let layout = self.layout();
        self.0.splice(layout.templates..layout.items, &kept);
        self.0.bytes_mut()[TEMPLATES_SIZE] = kept.len() as u8;
        self.for_each_item(self.all_bodies(), |item| {
            item[0] -= (unused & bit(item).saturating_sub(1)).count_ones() as u8;
        });
    }
}
