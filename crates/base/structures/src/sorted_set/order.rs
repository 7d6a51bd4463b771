//! The order of a sorted set: scores as numbers of rows, and places between elements.

use std::ops::{Bound, Range};

use crate::item::Item;
use crate::leaf::Leaf;

const ZERO: u64 = 1 << 63;
/// The key of -0. That of -inf is then 0.
const NEGATIVE_ZERO: u64 = ZERO - (1 << 52);

/// A number that has the order and the trailing zero bits of a score, so that a leaf stores integers and times in few bytes.
#[inline]
pub(super) fn key_of(score: f64) -> u64 {
    assert!(!score.is_nan(), "a score is a number");
    let magnitude = score.abs().to_bits();
    if score.is_sign_negative() { NEGATIVE_ZERO - magnitude } else { ZERO + magnitude }
}

#[inline]
pub(super) fn score_of(key: u64) -> f64 {
    if key < ZERO { -f64::from_bits(NEGATIVE_ZERO - key) } else { f64::from_bits(key - ZERO) }
}

/// A place in the order. Keys below `low` come before it, and keys from `low` to `high` if their member does.
pub(super) struct Cut<'a> {
    low: u64,
    high: u64,
    member: &'a [u8],
    after: bool,
}

impl<'a> Cut<'a> {
    /// Before or after an element.
    #[inline]
    pub(super) fn element(score: f64, member: &'a [u8], after: bool) -> Self {
        let (low, high) = if score == 0.0 { (NEGATIVE_ZERO, ZERO) } else { (key_of(score), key_of(score)) };
        Cut { low, high, member, after }
    }

    /// Before or after all elements with a score.
    #[inline]
    fn score(score: f64, after: bool) -> Self {
        let Cut { low, high, .. } = Cut::element(score, &[], false);
        Cut { low: if after { high + 1 } else { low }, high: 0, member: &[], after: false }
    }

    /// How many of `len` elements come before it. Members are compared only if their scores are equal to its own.
    #[inline(always)]
    pub(super) fn count(
        &self,
        len: usize,
        keys_below: impl Fn(u64) -> usize,
        key: impl Fn(usize) -> u64,
        follows_member: impl FnMut(usize) -> bool,
    ) -> usize {
        let first = keys_below(self.low);
        if first == len || key(first) > self.high {
            return first;
        }
        let end = if key(len - 1) <= self.high { len } else { keys_below(self.high + 1) };
        partition_point(first..end, follows_member)
    }

    #[inline]
    pub(super) fn follows_member(&self, member: &[u8]) -> bool {
        if self.after { member <= self.member } else { member < self.member }
    }

    /// How many of `len` members come before its own, by a binary search that ignores scores.
    pub(super) fn count_members<'m>(&self, len: usize, member: impl Fn(usize) -> Item<'m>) -> usize {
        partition_point(0..len, |rank| member(rank).with_bytes(|text| self.follows_member(text)))
    }

    /// Whether an element comes before it.
    #[inline]
    pub(super) fn follows(&self, member: Item<'_>, score: f64) -> bool {
        let key = key_of(score);
        key < self.low || key <= self.high && member.with_bytes(|member| self.follows_member(member))
    }

    /// The rows that come before it.
    pub(super) fn position(&self, leaf: &Leaf) -> usize {
        let numbers = leaf.numbers();
        let follows = |row| leaf.row(row).key().with_bytes(|member| self.follows_member(member));
        self.count(leaf.len(), |key| numbers.count_below(key), |row| numbers.get(row), follows)
    }
}

/// The first of `range` for which `before` is false.
#[inline]
fn partition_point(Range { mut start, mut end }: Range<usize>, mut before: impl FnMut(usize) -> bool) -> usize {
    while start < end {
        let middle = start.midpoint(end);
        if before(middle) { start = middle + 1 } else { end = middle }
    }
    start
}

/// The ranks between two bounds. `count` gives the elements before a value, or up to and including it.
#[inline]
pub(super) fn ranks<T>(len: usize, min: Bound<T>, max: Bound<T>, count: impl Fn(T, bool) -> usize) -> Range<usize> {
    let start = match min {
        Bound::Unbounded => 0,
        Bound::Included(value) => count(value, false),
        Bound::Excluded(value) => count(value, true),
    };
    let end = match max {
        Bound::Unbounded => len,
        Bound::Included(value) => count(value, true),
        Bound::Excluded(value) => count(value, false),
    };
    start..end.max(start)
}

#[inline]
pub(super) fn ranks_by_score(
    len: usize,
    min: Bound<f64>,
    max: Bound<f64>,
    count_before: impl Fn(&Cut<'_>) -> usize,
) -> Range<usize> {
    ranks(len, min, max, |score, after| match (score, after) {
        (f64::NEG_INFINITY, false) => 0,
        (f64::INFINITY, true) => len,
        _ => count_before(&Cut::score(score, after)),
    })
}
