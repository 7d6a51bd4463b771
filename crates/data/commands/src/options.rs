//! Readings of arguments that many commands share: integers, floats, times, counts.

use command::context::Context;
use keyspace::UnixMillis;
use resp::args::Args;
use resp::error::{self, Error};
use structures::extended::Extended;
use structures::number;

/// An integer, or the error that every Redis user knows.
pub(crate) fn integer(arg: &[u8]) -> Result<i64, Error> {
    number::parse_i64(arg).ok_or(error::common::NOT_INTEGER)
}

/// An integer of 32 bits, such as the number of a database.
pub(crate) fn int32(arg: &[u8]) -> Result<i32, Error> {
    let wide = integer(arg)?;
    i32::try_from(wide).map_err(|_| error::common::out_of_range_between(i32::MIN.into(), i32::MAX.into()))
}

/// Whether an argument is this word, in any case.
pub(crate) fn is(arg: &[u8], word: &str) -> bool {
    arg.eq_ignore_ascii_case(word.as_bytes())
}

/// Whether a command ends with `word`, which is the only argument that may stand at index `at` or later.
#[inline]
pub(crate) fn trailing(args: &Args<'_>, at: usize, word: &str) -> Result<bool, Error> {
    match args.get(at) {
        None => Ok(false),
        Some(last) if is(last, word) && args.len() == at + 1 => Ok(true),
        Some(_) => Err(error::common::SYNTAX),
    }
}

/// The arguments of `LMPOP` and `ZMPOP`, and of their blocking forms, from the number of keys on.
pub(crate) struct MultiPop<End> {
    pub keys: std::ops::Range<usize>,
    pub end: End,
    pub count: usize,
}

impl<End> MultiPop<End> {
    /// `at` is the index of the number of keys, and `end` parses the word after the keys.
    pub fn parse(args: &Args<'_>, at: usize, end: fn(&[u8]) -> Result<End, Error>) -> Result<Self, Error> {
        let positive =
            |arg, e: Error| number::parse_i64(arg).and_then(|n| usize::try_from(n).ok()).filter(|&n| n > 0).ok_or(e);
        let numkeys = positive(args.at(at), error::common::NUMKEYS_NOT_POSITIVE)?;
        let place = numkeys.saturating_add(at + 1);
        let end = end(args.get(place).ok_or(error::common::SYNTAX)?)?;
        let count = match (args.get(place + 1), args.get(place + 2)) {
            (None, _) => 1,
            (Some(word), Some(count)) if is(word, "COUNT") => positive(count, error::common::COUNT_NOT_POSITIVE)?,
            _ => return Err(error::common::SYNTAX),
        };
        if args.len() > place + 3 {
            return Err(error::common::SYNTAX);
        }
        Ok(MultiPop { keys: at + 1..place, end, count })
    }
}

/// In which unit, and from when, the time of an option is counted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TimeUnit {
    /// `EX`: seconds from now.
    Ex,
    /// `PX`: milliseconds from now.
    Px,
    /// `EXAT`: seconds of Unix time.
    ExAt,
    /// `PXAT`: milliseconds of Unix time.
    PxAt,
}

impl TimeUnit {
    /// The unit that an option names.
    pub(crate) fn read(word: &[u8]) -> Option<TimeUnit> {
        let all = [("EX", TimeUnit::Ex), ("PX", TimeUnit::Px), ("EXAT", TimeUnit::ExAt), ("PXAT", TimeUnit::PxAt)];
        all.into_iter().find(|(name, _)| is(word, name)).map(|(_, unit)| unit)
    }

    /// Whether the time is counted from now.
    pub(crate) fn is_relative(self) -> bool {
        matches!(self, TimeUnit::Ex | TimeUnit::Px)
    }
}

/// The time of an option, unread: a wrong one is an error only after the syntax of all options is known to be right.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Time<'a> {
    pub(crate) unit: TimeUnit,
    pub(crate) amount: &'a [u8],
}

impl Time<'_> {
    /// The moment that is meant. Times must be positive and fit 64 bits of milliseconds.
    pub(crate) fn at(self, ctx: &Context<'_, '_>) -> Result<UnixMillis, Error> {
        self.from(1, ctx)
    }

    /// The moment that is meant, where the time must be at least `least`.
    pub(crate) fn from(self, least: i64, ctx: &Context<'_, '_>) -> Result<UnixMillis, Error> {
        let amount = integer(self.amount)?;
        let invalid = || error::common::invalid_expire(ctx.row.fullname);
        let factor = if matches!(self.unit, TimeUnit::Ex | TimeUnit::ExAt) { 1000 } else { 1 };
        let base = if self.unit.is_relative() { ctx.now().0 } else { 0 };
        let millis = Some(amount).filter(|&n| n >= least).and_then(|n| n.checked_mul(factor)?.checked_add(base));
        millis.map(UnixMillis).ok_or_else(invalid)
    }
}

/// Whether a key that is to expire at `at` can be deleted at once instead. A replica, a loader and a server that imports
/// never decide that themselves: the deletion comes to them as a command.
pub(crate) fn expired_already(ctx: &Context<'_, '_>, at: UnixMillis) -> bool {
    at <= ctx.now() && !ctx.env.obey && ctx.space.ends_keys
}

/// The deadline of a blocking command from its timeout in seconds: `None` for 0, which waits for ever.
pub(crate) fn deadline(ctx: &Context<'_, '_>, arg: &[u8]) -> Result<Option<UnixMillis>, Error> {
    // The number may be beyond the range of a double.
    let seconds = number::parse_f64(arg).or_else(|| Extended::parse(arg).map(Extended::to_f64));
    let seconds = seconds.ok_or(error::common::TIMEOUT_NOT_FLOAT)?;
    let millis = (seconds * 1000.0).ceil();
    if millis > i64::MAX as f64 {
        return Err(error::common::TIMEOUT_OUT_OF_RANGE);
    }
    if millis < 0.0 {
        return Err(error::common::TIMEOUT_NEGATIVE);
    }
    let millis = millis as i64;
    if millis == 0 {
        return Ok(None);
    }
    let now = ctx.now().0;
    now.checked_add(millis).map(|at| Some(UnixMillis(at))).ok_or(error::common::TIMEOUT_OUT_OF_RANGE)
}
