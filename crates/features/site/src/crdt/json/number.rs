//! JSON numbers as counters.
//!
//! The whole part of a float is added as an integer, so that large sums do not cost small ones their digits. JSON tells
//! `2` from `2.0`, so the top bits of that integer count the increments that have turned an integer into a float.

use json::read::View;
use json::write::{Node, Number};
use structures::extended::Extended;

use super::edit::{Edit, Form};
use crate::crdt::{Amount, Cell, Dot};

const TO_FLOAT: i128 = 1 << 96;

/// How far a sum of floats may be from the command's result, relative to the result or to 1.
const ROUNDING: f64 = 1e-9;

fn amount(number: Number) -> Amount {
    let (int, float) = match number {
        Number::Integer(int) => (int, 0.0),
        Number::Float(float) if float.abs() < i64::MAX as f64 => (float as i128, float.fract()),
        Number::Float(float) => (0, float),
    };
    Amount { int, float: Extended::from(float).to_bits() }
}

/// The value that a cell's write shows with the increments. An integer that they take beyond 64 bits becomes a float.
pub(super) fn with_increments(value: Node, cell: &Cell) -> Node {
    let (View::Number(base), true) = (value.get().view(), cell.is_counter()) else { return value };
    let Amount { int, float } = cell.counter.add_to(amount(base));
    let whole = int.wrapping_add(TO_FLOAT / 2).rem_euclid(TO_FLOAT) - TO_FLOAT / 2;
    let is_integer = matches!(base, Number::Integer(_)) && whole == int && float == 0;
    let integer = is_integer.then(|| Number::Integer(whole).checked_add(Number::Integer(0))).flatten();
    let sum = || Amount { int: whole, float }.sum().to_f64().clamp(f64::MIN, f64::MAX);
    Node::number(integer.unwrap_or_else(|| Number::Float(sum())))
}

/// Records that an increment has changed the number of a cell. Returns whether the cell shows exactly `new`; if it does
/// not, the increments of several writers were rounded in another order.
pub(crate) fn increment(cell: &mut Cell, dot: Dot, old: Number, new: Number) -> bool {
    if Edit::of(cell).is_none() {
        cell.write(dot, Form::Original.with(Some(&Node::number(old))));
    }
    let becomes_float = matches!((old, new), (Number::Integer(_), Number::Float(_)));
    let flag = Amount { int: i128::from(becomes_float) * TO_FLOAT, float: 0 };
    cell.increment(dot, amount(new).plus(amount(old).negated()).plus(flag));
    let shown = Edit::of(cell).and_then(|edit| edit.value()).map(|value| with_increments(value, cell));
    let is_shared = cell.counter.live_dots().any(|run| run.writer != dot.writer);
    match (shown.as_ref().map(|shown| shown.get().view()), new) {
        (Some(View::Number(Number::Integer(sum))), Number::Integer(new)) if sum == new => true,
        (Some(View::Number(Number::Float(sum))), Number::Float(new)) if sum.to_bits() == new.to_bits() => true,
        (Some(View::Number(sum)), Number::Float(new))
            if is_shared && (sum.to_f64() - new).abs() <= ROUNDING * new.abs().max(1.0) =>
        {
            false
        }
        // The number vanishes beside the earlier increments.
        _ => {
            cell.write(dot, Edit::replacing(cell).with(Some(&Node::number(new))));
            true
        }
    }
}
