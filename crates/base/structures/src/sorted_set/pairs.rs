//! A sorted set as a listpack: member, score, member, score …

use super::order::Cut;
use crate::item::Item;
use crate::listpack::{Iter, Listpack, Pos, Writer};
use crate::number;

/// The score that an item is, if any.
#[inline]
pub fn parse_score(item: Item<'_>) -> Option<f64> {
    match item {
        Item::Int(value) => Some(value as f64),
        text => text.with_bytes(number::parse_f64),
    }
}

#[inline]
fn score_of(item: Item<'_>) -> f64 {
    parse_score(item).expect("a load checks the scores")
}

/// Lends `f` the item that a score is stored as.
#[inline]
fn with_item<R>(score: f64, f: impl FnOnce(Item<'_>) -> R) -> R {
    match number::whole(score).filter(|whole| *whole != 0 || score.is_sign_positive()) {
        Some(whole) => f(Item::Int(whole)),
        None => f(Item::Bytes(&number::double(score))),
    }
}

/// The bytes that a score takes.
#[inline]
pub(super) fn score_size(score: f64) -> usize {
    with_item(score, |item| Listpack::cost(item))
}

/// A lower bound of [`score_size`] that formats nothing.
#[inline]
pub(super) fn min_score_size(score: f64) -> usize {
    // The shortest texts, such as `0.5` and `inf`, have three bytes, and an entry adds two.
    number::whole(score).map_or(5, |whole| Listpack::cost(Item::Int(whole)))
}

/// The listpack of elements that are in order.
pub fn listpack_of<'a>(elements: impl Iterator<Item = (Item<'a>, f64)>) -> Listpack {
    // Most pairs take less, so the buffer seldom grows.
    let mut writer = Writer::with_capacity(48 * elements.size_hint().0);
    elements.for_each(|(member, score)| {
        writer.push(member);
        with_item(score, |item| writer.push(item));
    });
    writer.into_listpack()
}

/// The place and the score of a member.
pub(super) fn find(pack: &Listpack, member: &[u8]) -> Option<(Pos, f64)> {
    let pos = pack.find(pack.first()?, member, 1)?;
    Some((pos, score_of(pack.get(pack.next(pos)?))))
}

/// Inserts a member that it does not have.
pub(super) fn insert(pack: &mut Listpack, member: &[u8], score: f64) {
    let (cut, mut pairs) = (Cut::element(score, member, true), Pairs(pack.iter()));
    let next = std::iter::from_fn(|| pairs.0.pos().zip(pairs.next())).find(|&(_, (it, score))| !cut.follows(it, score));
    match next.map(|(pos, _)| pos) {
        Some(pos) => {
            with_item(score, |item| pack.insert_before(pos, item));
            pack.insert_before(pos, member);
        }
        None => {
            pack.push_back(member);
            with_item(score, |item| pack.push_back(item));
        }
    }
}

/// Members with their scores, from either end.
#[derive(Clone)]
pub(super) struct Pairs<'a>(pub Iter<'a>);

impl<'a> Iterator for Pairs<'a> {
    type Item = (Item<'a>, f64);

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        Some((self.0.next()?, score_of(self.0.next()?)))
    }
}

impl DoubleEndedIterator for Pairs<'_> {
    #[inline(always)]
    fn next_back(&mut self) -> Option<Self::Item> {
        let score = score_of(self.0.next_back()?);
        Some((self.0.next_back()?, score))
    }
}

#[cfg(test)]
mod tests {
    use super::{min_score_size, score_size};

    #[test]
    fn the_lower_bound_of_a_score_size_holds() {
        for score in [0.0, 7.0, -5000.0, 1.8e12, 0.5, f64::INFINITY] {
            assert_eq!(min_score_size(score), score_size(score), "{score}");
        }
        for score in [-0.0, -0.5, 1.0 / 3.0, 1e-7, 5e18, 1e300, f64::NEG_INFINITY] {
            assert!(min_score_size(score) <= score_size(score), "{score}");
        }
    }
}
