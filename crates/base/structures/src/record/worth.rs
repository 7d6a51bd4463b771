//! Decides from the names alone whether a hash may get a list of names.
//!
//! A hash that is used as a map, such as a cart, has names that no other hash has. A list would make it larger, and
//! each new field would lock the table. It keeps its names.

use super::items::Texts;

/// What a list takes beyond its names: its header, and its slot in the table.
pub(super) const LIST_OVERHEAD: usize = 27;

/// Whether these encoded names look like those of an object, and sharing them saves more than an unshared list
/// would waste.
pub(super) fn deserves_list(names: &[u8]) -> bool {
    let (count, ids) = Texts(names).fold((0, 0), |(count, ids), name| (count + 1, ids + usize::from(is_id(name))));
    // An item of a listpack takes one byte more than here, and its header three bytes less.
    let saved = (names.len() + 2 * count).saturating_sub(3);
    let wasted = (LIST_OVERHEAD + names.len()).saturating_sub(saved);
    saved > wasted && 2 * ids < count
}

/// Numbers from 100 on, and names such as `sku:10442`, dates, IP addresses and UUIDs.
fn is_id(name: &[u8]) -> bool {
    let digits = name.iter().filter(|byte| byte.is_ascii_digit()).count();
    digits >= if digits == name.len() { 3 } else { 5 }
}
