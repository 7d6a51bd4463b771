//! Conversions between the two forms of a set or hash with the encoding `listpack`. Both keep the order of insertion.
//!
//! A listpack becomes a leaf if it has IDs, and is smaller that way. This is tried when it is made or loaded, and when its length
//! has doubled. A leaf becomes a listpack again if that is smaller when the leaf changes its size class, or if the leaf is full,
//! which takes raised limits or 512 long fields.
//!
//! A leaf also stores wide integers in fewer bytes, and so may stay one without IDs. So a load tries it for those too.

use structures::codec::is_id;
use structures::footprint::Footprint;
use structures::leaf::Leaf;
use structures::listpack::{Listpack, Writer};
use structures::pages::leaf_of;
use structures::record::Arrival;

use crate::Item;

/// A leaf stays far below the size limit of a listpack, so that its listpack can always be built and loaded again.
const MOST_FOOTPRINT: usize = 128 * 1024;

/// Whether a leaf can take a row with so many bytes of text.
#[inline]
pub(crate) fn has_room(leaf: &Leaf, bytes: usize) -> bool {
    leaf.has_room() && leaf.footprint() + bytes <= MOST_FOOTPRINT
}

/// The items of a listpack, `N` at a time.
#[inline]
pub(crate) fn rows<const N: usize>(pack: &Listpack) -> impl Iterator<Item = [Item<'_>; N]> {
    let mut items = pack.iter();
    std::iter::from_fn(move || {
        let mut row = [Item::Int(0); N];
        for item in &mut row {
            *item = items.next()?;
        }
        Some(row)
    })
}

fn has_id(item: Item<'_>) -> bool {
    matches!(item, Item::Bytes(text) if is_id(text))
}

/// Whether it is an integer whose packed form saves more than one byte of its entry in a listpack.
fn is_wide(item: Item<'_>) -> bool {
    matches!(item, Item::Int(value) if matches!(i64::BITS - value.max(!value).leading_zeros(), 16 | 24 | 32..))
}

/// Whether to try [`leaf`] after a row of `N` items was appended.
#[inline]
pub(crate) fn is_time_to_pack<const N: usize>(pack: &Listpack) -> bool {
    (pack.len() / N).is_power_of_two() && pack.iter().rev().take(N).any(has_id)
}

/// The leaf with the rows of a listpack, if it is smaller.
pub(crate) fn leaf<const N: usize>(pack: &Listpack, arrival: Arrival) -> Option<Leaf> {
    let may_shrink = |item| has_id(item) || arrival == Arrival::Loaded && is_wide(item);
    let leaf = (pack.byte_len() <= MOST_FOOTPRINT && pack.iter().any(may_shrink))
        .then(|| leaf_of(rows::<N>(pack), false))??;
    leaf.is_smaller_than(pack).then_some(leaf)
}

/// Whether a change has left a `listpack` in a leaf with another than its former `footprint`, and a real listpack would take less.
#[inline]
pub(crate) fn is_time_to_unpack(leaf: &Leaf, footprint: usize) -> bool {
    leaf.footprint() != footprint
        && !leaf.flag()
        && Listpack::takes_less(leaf.iter().map(|row| row.items().map(Listpack::cost).sum()), leaf.footprint())
}

/// The listpack of these items.
pub(crate) fn listpack<'a>(items: impl Iterator<Item = Item<'a>>) -> Listpack {
    let mut writer = Writer::default();
    items.for_each(|item| writer.push(item));
    writer.into_listpack()
}

#[cfg(test)]
mod tests;
