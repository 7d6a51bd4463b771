//! Reading arguments: keywords, timestamps and numbers.

use std::iter::Peekable;
use std::ops::RangeInclusive;

use command::context::Context;
use resp::Error;
use structures::number::{parse_f64, parse_i64};

use crate::aggregate::Aggregator;
use crate::error;
use crate::sample::MAX_TIME;

/// How many aggregators a query may have, as in Redis.
const MAX_AGGREGATORS: usize = 16;

/// The arguments that have not been read.
pub type Words<'a> = Peekable<resp::args::Iter<'a>>;

pub fn from<'a>(ctx: &Context<'a, '_>, index: usize) -> Words<'a> {
    ctx.args.from(index).iter().peekable()
}

pub fn is(word: &[u8], keyword: &str) -> bool {
    word.eq_ignore_ascii_case(keyword.as_bytes())
}

/// Which of the keywords a word is.
pub fn keyword(word: &[u8], keywords: &[&'static str]) -> Option<&'static str> {
    keywords.iter().copied().find(|keyword| is(word, keyword))
}

/// An integer that is not negative.
pub fn natural(word: &[u8]) -> Option<u64> {
    u64::try_from(parse_i64(word)?).ok()
}

/// The timestamp of a new sample; `*` is the time of the operation.
pub fn timestamp(ctx: &Context<'_, '_>, word: &[u8]) -> Result<u64, Error> {
    let time = if word == b"*" { ctx.now().0 } else { parse_i64(word).ok_or(error::TIMESTAMP)? };
    u64::try_from(time).map_err(|_| error::NEGATIVE_TIMESTAMP)
}

pub fn time_range(from: &[u8], to: &[u8]) -> Result<RangeInclusive<u64>, Error> {
    let from = if from == b"-" { 0 } else { natural(from).ok_or(error::FROM)? };
    Ok(from..=if to == b"+" { MAX_TIME } else { natural(to).ok_or(error::TO)? })
}

/// NaN in any case. C libraries print some with a sign.
pub fn is_nan(word: &[u8]) -> bool {
    is(word.strip_prefix(b"-").or(word.strip_prefix(b"+")).unwrap_or(word), "nan")
}

/// The value of a sample: a finite number in JSON's syntax, or NaN.
pub fn value(word: &[u8]) -> Result<f64, Error> {
    if is_nan(word) {
        return Ok(f64::NAN);
    }
    let digits = word.trim_prefix(b"-");
    let is_json = match digits.split_at(digits.iter().take_while(|byte| byte.is_ascii_digit()).count()) {
        ([] | [b'0', _, ..], _) => false,
        (_, [b'.', fraction @ ..]) => fraction.first().is_some_and(u8::is_ascii_digit),
        _ => true,
    };
    // `parse_f64` refuses a number that rounds to zero.
    let number = parse_f64(word).or_else(|| std::str::from_utf8(word).ok()?.parse().ok());
    number.filter(|number| is_json && number.is_finite()).ok_or(error::VALUE)
}

/// The aggregators, separated by commas, and the bucket duration after `AGGREGATION`.
pub fn aggregation(words: &mut Words<'_>) -> Result<(Vec<Aggregator>, u64), Error> {
    let (names, duration) = words.next().zip(words.next().and_then(parse_i64)).ok_or(error::AGGREGATION)?;
    let aggregator = |(at, name): (usize, &[u8])| match name {
        [] => Err(error::EMPTY_AGGREGATOR),
        _ if at == MAX_AGGREGATORS => Err(error::TOO_MANY_AGGREGATORS),
        _ => Aggregator::named(name).ok_or(error::AGGREGATOR),
    };
    let aggregators = names.split(|byte| *byte == b',').enumerate().map(aggregator).collect::<Result<_, _>>()?;
    if duration > 0 { Ok((aggregators, duration as u64)) } else { Err(error::DURATION) }
}
