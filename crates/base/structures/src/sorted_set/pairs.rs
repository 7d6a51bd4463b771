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

/// The listpack of elements that are in order.
pub(super) fn listpack<'a>(elements: impl Iterator<Item = (Item<'a>, f64)>) -> Listpack {
    let mut writer = Writer::default();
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

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        Some((self.0.next()?, score_of(self.0.next()?)))
    }
}

impl DoubleEndedIterator for Pairs<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        let score = score_of(self.0.next_back()?);
        Some((self.0.next_back()?, score))
    }
}
