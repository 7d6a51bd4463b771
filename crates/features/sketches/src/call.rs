//! What the handlers of all five types share: key specifications, arguments, access to the key and parts of replies.

use std::ops::RangeBounds;

use command::context::{Context, Stop};
use command::effects::class;
use command::keyspec::{KeyFlags as K, KeySpec};
use keyspace::{Expiry, Key};
use resp::error::{Error, common};
use resp::reply::Reply;
use structures::number;
use value::Value;
use value::extension::DataType;

pub const READS: &[KeySpec] = &[KeySpec::at(1).flags(&[K::RO, K::ACCESS])];
pub const CREATES: &[KeySpec] = &[KeySpec::at(1).flags(&[K::RW, K::INSERT])];
pub const UPDATES: &[KeySpec] = &[KeySpec::at(1).flags(&[K::RW, K::UPDATE])];
/// For a write whose reply shows some of the content.
pub const UPDATES_AND_READS: &[KeySpec] = &[KeySpec::at(1).flags(&[K::RW, K::ACCESS, K::UPDATE])];
/// `destination numkeys source...`
pub const MERGES: &[KeySpec] =
    &[KeySpec::at(1).flags(&[K::RW, K::UPDATE]), KeySpec::at(2).keynum(0, 1, 1).flags(&[K::RO, K::ACCESS])];

/// An integer argument, if it is within a range.
pub fn integer_in<T: TryFrom<i64> + PartialOrd>(argument: &[u8], range: impl RangeBounds<T>) -> Option<T> {
    T::try_from(number::parse_i64(argument)?).ok().filter(|number| range.contains(number))
}

/// A number strictly between 0 and 1.
pub fn fraction(argument: &[u8]) -> Option<f64> {
    number::parse_f64(argument).filter(|number| *number > 0.0 && *number < 1.0)
}

/// Whether an argument is this keyword, in any case.
pub fn is(argument: &[u8], keyword: &str) -> bool {
    argument.eq_ignore_ascii_case(keyword.as_bytes())
}

/// For an argument count that the row's arity cannot express.
pub fn wrong_arity(ctx: &Context<'_, '_>) -> Stop {
    common::wrong_arity(ctx.row.fullname).into()
}

/// The value of a key that the command may change, if it exists.
pub fn find<'c, T: DataType>(ctx: &'c mut Context<'_, '_>, key: &Key<'_>) -> Result<Option<&'c T>, Error> {
    ctx.space.find_to_write(key).map(|view| view.collection()).transpose()
}

/// Records a change of the key, with an event that has the command's name.
pub fn changed(ctx: &mut Context<'_, '_>, key: &Key<'_>) {
    ctx.changed(key, class::MODULE, ctx.row.fullname, 1);
}

/// Stores a value as the command's result and replies `OK`. A key that exists keeps its expiry.
pub fn store<T: DataType>(ctx: &mut Context<'_, '_>, key: &Key<'_>, value: T) {
    ctx.space.insert_value(key, Value::extension(value), Expiry::Keep);
    changed(ctx, key);
    ctx.reply.ok();
}

/// A stored counter as an integer of the protocol.
pub fn signed(count: u64) -> i64 {
    count.try_into().unwrap_or(i64::MAX)
}

/// Writes one entry of an `INFO` map.
pub fn field(reply: &mut Reply, name: &str, count: u64) {
    reply.status(name);
    reply.integer(signed(count));
}

/// Writes a map of counters.
pub fn fields(reply: &mut Reply, fields: &[(&str, u64)]) {
    reply.map(fields.len());
    fields.iter().for_each(|(name, count)| field(reply, name, *count));
}
