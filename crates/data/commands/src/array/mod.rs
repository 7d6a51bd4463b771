//! Arrays: strings at indexes, with any number of empty ones between them, as Redis 8.8 has them.
//!
//! | file | |
//! |---|---|
//! | `arset`, `ardel` | changes by index |
//! | `arinsert`, `arring` | changes at the cursor, and the latest of them |
//! | `arget`, `arscan` | elements by index, with and without the empty ones |
//! | `argrep` with `regex`, `arop` | searches and sums |
//! | `arinfo` | the array |
//!
//! A range includes both ends, and is walked backwards if it begins with the greater one. What changes an array is journalled as
//! it was said.

use std::ops::RangeInclusive;

use command::binding::{Binding, keys};
use command::context::Context;
use resp::error::{self, Error};
use resp::reply::Reply;
use structures::number;
use value::{Array, Item};

use crate::options::integer;

mod ardel;
mod arget;
mod argrep;
mod arinfo;
mod arinsert;
mod arop;
mod arring;
mod arscan;
mod arset;
mod regex;

pub(crate) const TABLE: &[Binding] = &[
    keys("arcount", arinfo::arcount),
    keys("ardel", ardel::ardel),
    keys("ardelrange", ardel::ardelrange),
    keys("arget", arget::arget),
    keys("argetrange", arget::argetrange),
    keys("argrep", argrep::argrep),
    keys("arinfo", arinfo::arinfo),
    keys("arinsert", arinsert::arinsert),
    keys("arlastitems", arring::arlastitems),
    keys("arlen", arinfo::arlen),
    keys("armget", arget::armget),
    keys("armset", arset::armset),
    keys("arnext", arinsert::arnext),
    keys("arop", arop::arop),
    keys("arring", arring::arring),
    keys("arscan", arscan::arscan),
    keys("arseek", arinsert::arseek),
    keys("arset", arset::arset),
];

/// An index, or the number behind the last one. Blanks, a sign and zeros may stand in front.
fn position(arg: &[u8]) -> Result<u64, Error> {
    let read = match arg.trim_ascii_start() {
        [b'-', digits @ ..] => number::parse_u64(digits).filter(|n| *n == 0),
        [b'+', digits @ ..] | digits => number::parse_u64(digits),
    };
    read.ok_or(error::array::INDEX)
}

fn index(arg: &[u8]) -> Result<u64, Error> {
    Some(position(arg)?).filter(|index| *index <= Array::LAST).ok_or(error::array::INDEX)
}

/// What stands behind LIMIT.
fn limit(arg: &[u8]) -> Result<usize, Error> {
    usize::try_from(integer(arg)?).ok().filter(|limit| *limit > 0).ok_or(error::array::LIMIT)
}

fn wrong_arity(ctx: &Context<'_, '_>) -> Error {
    error::common::wrong_arity(ctx.row.fullname)
}

/// A range with its direction.
#[derive(Clone, Copy)]
struct Span {
    from: u64,
    to: u64,
}

impl Span {
    /// That of two arguments from `at` on.
    fn parse(ctx: &Context<'_, '_>, at: usize) -> Result<Self, Error> {
        Ok(Self { from: index(ctx.args.at(at))?, to: index(ctx.args.at(at + 1))? })
    }

    fn indexes(self) -> RangeInclusive<u64> {
        self.from.min(self.to)..=self.from.max(self.to)
    }

    /// What comes in the order of the indexes, in the direction of this range.
    fn along<I: DoubleEndedIterator>(self, mut items: I) -> impl Iterator<Item = I::Item> {
        std::iter::from_fn(move || if self.from <= self.to { items.next() } else { items.next_back() })
    }

    fn elements(self, array: Option<&Array>) -> impl Iterator<Item = (u64, Item<'_>)> {
        array.into_iter().flat_map(move |array| self.along(array.range(self.indexes())))
    }
}

/// Answers a number that may be too large for an integer of the protocol.
fn answer_index(reply: &mut Reply, index: u64) {
    match i64::try_from(index) {
        Ok(index) => reply.integer(index),
        Err(_) => reply.big_number(&number::unsigned(index)),
    }
}

fn answer_element(reply: &mut Reply, element: Option<Item<'_>>) {
    match element {
        Some(item) => reply.bulk(&item.text()),
        None => reply.null(),
    }
}

/// Answers `count` elements, with null for those that are not there.
fn answer_elements<'a>(reply: &mut Reply, count: usize, elements: impl Iterator<Item = Option<Item<'a>>>) {
    reply.array(count);
    for element in elements {
        if reply.overflows() {
            break;
        }
        answer_element(reply, element);
    }
}
