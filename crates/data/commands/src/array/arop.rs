//! AROP: one figure about the elements of a range.
//!
//! SUM, MIN and MAX compute in the 80 bits of INCRBYFLOAT; AND, OR and XOR in integers of 64, without the fraction. Elements that
//! are no such numbers are passed over, and without any the answer is null.

use command::context::{Context, Done};
use resp::error;
use structures::extended::Extended;
use structures::number;
use value::{Array, Item};

use super::{Span, wrong_arity};
use crate::options::is;

#[derive(Clone, Copy)]
enum Operation {
    /// `None` is the result that is no number.
    Numbers(fn(Extended, Extended) -> Option<Extended>),
    Bits(fn(i64, i64) -> i64),
    Match,
    Used,
}

const OPERATIONS: [(&str, Operation); 8] = [
    ("SUM", Operation::Numbers(Extended::plus)),
    ("MIN", Operation::Numbers(|a, b| Some(if a.exceeds(b) { b } else { a }))),
    ("MAX", Operation::Numbers(|a, b| Some(if b.exceeds(a) { b } else { a }))),
    ("AND", Operation::Bits(|a, b| a & b)),
    ("OR", Operation::Bits(|a, b| a | b)),
    ("XOR", Operation::Bits(|a, b| a ^ b)),
    ("MATCH", Operation::Match),
    ("USED", Operation::Used),
];

pub(super) fn arop(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args, span) = (ctx.key(1), ctx.args, Span::parse(ctx, 2)?);
    let (_, operation) =
        OPERATIONS.into_iter().find(|(word, _)| is(args.at(4), word)).ok_or(error::array::OPERATION)?;
    match (operation, args.len()) {
        (Operation::Match, 6) => {}
        (Operation::Match, _) => return Err(error::array::MATCH_VALUE.into()),
        (_, 5) => {}
        _ => return Err(wrong_arity(ctx).into()),
    }
    let array = ctx.space.read::<Array>(&key)?;
    let items = array.into_iter().flat_map(|array| array.range(span.indexes())).map(|(_, item)| item);
    match operation {
        Operation::Numbers(join) => {
            let mut numbers = items.filter_map(number);
            match numbers.next().map(|first| numbers.try_fold(first, join)) {
                Some(Some(result)) => ctx.reply.bulk(&result.to_significant()),
                Some(None) => ctx.reply.bulk(b"nan"),
                None => ctx.reply.null(),
            }
        }
        Operation::Bits(join) => match items.filter_map(|item| number(item)?.truncated()).reduce(join) {
            Some(result) => ctx.reply.integer(result),
            None => ctx.reply.null(),
        },
        Operation::Match => ctx.reply.length(items.filter(|item| *item.text() == *args.at(5)).count()),
        Operation::Used => ctx.reply.length(items.count()),
    }
    Ok(())
}

fn number(item: Item<'_>) -> Option<Extended> {
    match item {
        Item::Int(n) => Some(Extended::of_integer(n)),
        _ => item.with_bytes(|text| as_double(text).map(Extended::from).or_else(|| Extended::parse(text))),
    }
}

/// Redis keeps a decimal fraction as a double if that ends in two zero bits and is printed as the same text, and computes with the
/// double. It shows in the last digits of results.
fn as_double(text: &[u8]) -> Option<f64> {
    let double = number::parse_f64(text).filter(|double| double.to_bits() % 4 == 0)?;
    let is_fraction = text.contains(&b'.') && !text.contains(&b'e');
    (is_fraction && *number::double(double) == *text.trim_suffix(b".0")).then_some(double)
}
