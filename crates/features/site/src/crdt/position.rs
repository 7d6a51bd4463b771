//! The names of list elements. Their byte order is the order of the list.
//!
//! ```text
//!   LPUSH   (−stamp, writer)
//!   RPUSH   (+stamp, writer)
//!   LINSERT (…the predecessor…) (−stamp, writer)
//! ```
//!
//! So concurrent pushes stand in the order of their times. A position has one step more than the two neighbours have in common
//! plus one, at most. Inserting again and again before or after the same pivot does not make it longer.

use crate::crdt::Dot;

/// A signed number, with its sign bit flipped, and a writer; both big-endian.
pub(crate) const STEP: usize = 12;

/// Numbers stay far from an overflow.
const LIMIT: u64 = 1 << 60;

fn number(step: &[u8]) -> Option<i64> {
    step.first_chunk().map(|bytes| i64::from_be_bytes(*bytes) ^ i64::MIN)
}

/// Whether these bytes are a position.
pub(crate) fn is_valid(position: &[u8]) -> bool {
    let is_step = |step: &[u8]| step.len() == STEP && number(step).is_some_and(|it| it.unsigned_abs() < LIMIT);
    !position.is_empty() && position.chunks(STEP).all(is_step)
}

/// A new position after `left` and before `right`. With neither, it is that of an `RPUSH`.
pub fn between(left: Option<&[u8]>, right: Option<&[u8]>, dot: Dot) -> Vec<u8> {
    let stamp = dot.born.0.cast_signed();
    let after = |steps: &[u8]| number(steps).map_or(stamp, |it| stamp.max(it + 1));
    let before = |steps: &[u8]| number(steps).map_or(-stamp, |it| (-stamp).min(it - 1));
    let (prefix, number) = match (left, right) {
        (left, None) => (&[][..], after(left.unwrap_or_default())),
        (None, Some(right)) => (&[][..], before(right)),
        (Some(left), Some(right)) => {
            let common = left.chunks(STEP).zip(right.chunks(STEP)).take_while(|(a, b)| a == b).count() * STEP;
            match left.split_at_checked(common + STEP) {
                None => (left, before(&right[common..])),
                Some((_, [])) => (left, -stamp),
                Some((prefix, rest)) => (prefix, after(rest)),
            }
        }
    };
    [prefix, &(number ^ i64::MIN).to_be_bytes(), &dot.writer.0.to_be_bytes()].concat()
}

/// A new position after `left`, the last one. What one writer adds in a row stays together.
pub(crate) fn in_run(left: Option<&[u8]>, dot: Dot) -> Vec<u8> {
    let is_own = left.is_some_and(|left| left.get(8..STEP) == Some(&dot.writer.0.to_be_bytes()[..]));
    between(left, is_own.then_some(&[]), dot)
}

/// The position of an `LPUSH` to an empty list.
pub fn first(dot: Dot) -> Vec<u8> {
    between(None, Some(&[]), dot)
}
