//! `CF.RESERVE`, `CF.ADD`, `CF.ADDNX`, `CF.INSERT` and `CF.INSERTNX`.

use std::ops::RangeBounds;

use command::context::{Context, Done, Stop};
use keyspace::Key;
use resp::error::Error;
use resp::reply::Reply;
use structures::number;

use super::table::{Options, Table};
use crate::call::{self, integer_in, is};
use crate::error::{self, cuckoo};
use crate::filter::{self, Filter, Insertion, New};

pub fn reserve(ctx: &mut Context<'_, '_>) -> Done {
    let args = ctx.args;
    if args.len().is_multiple_of(2) {
        return Err(call::wrong_arity(ctx));
    }
    let mut options = Options { capacity: capacity(args.at(2))?, ..Options::of(ctx.env.defaults.filters) };
    for at in (3..args.len()).step_by(2) {
        let (word, value) = (args.at(at), args.at(at + 1));
        if is(word, "BUCKETSIZE") {
            options.bucket_size = option(value, 1.., cuckoo::BAD_BUCKET_SIZE, cuckoo::BUCKET_SIZE_RANGE)?;
        } else if is(word, "MAXITERATIONS") {
            options.max_iterations = option(value, 1.., cuckoo::BAD_ITERATIONS, cuckoo::ITERATIONS_RANGE)?;
        } else if is(word, "EXPANSION") {
            options.expansion = option(value, ..=32768, cuckoo::BAD_EXPANSION, cuckoo::EXPANSION_RANGE)?;
        }
    }
    filter::reserve(ctx, table(options)?)
}

pub fn add(ctx: &mut Context<'_, '_>) -> Done {
    add_one(ctx, Filter::add)
}

pub fn addnx(ctx: &mut Context<'_, '_>) -> Done {
    add_one(ctx, add_if_absent)
}

pub fn insert(ctx: &mut Context<'_, '_>) -> Done {
    let (key, first) = open_for_insert(ctx)?;
    filter::add_many::<Table>(ctx, &key, first, Filter::add, |reply, insertion| {
        if reply.is_resp3() { reply.bool(insertion == Insertion::Added) } else { as_integer(reply, insertion) }
    });
    Ok(())
}

pub fn insertnx(ctx: &mut Context<'_, '_>) -> Done {
    let (key, first) = open_for_insert(ctx)?;
    filter::add_many(ctx, &key, first, add_if_absent, as_integer);
    Ok(())
}

fn add_one(ctx: &mut Context<'_, '_>, add: fn(&mut Filter<Table>, &[u8]) -> Insertion) -> Done {
    let key = filter::open(ctx, |defaults| table(Options::of(defaults)))?;
    match filter::add_one(ctx, &key, add)? {
        Insertion::Full => return Err(cuckoo::FULL.into()),
        insertion => ctx.reply.bool(insertion == Insertion::Added),
    }
    Ok(())
}

fn add_if_absent(filter: &mut Filter<Table>, item: &[u8]) -> Insertion {
    if filter.contains(item) { Insertion::Present } else { filter.add(item) }
}

/// Parses the options of `CF.INSERT`. Returns its key and the index of its first item.
fn open_for_insert<'a>(ctx: &mut Context<'a, '_>) -> Result<(Key<'a>, usize), Stop> {
    let (mut options, mut creates) = (Options::of(ctx.env.defaults.filters), true);
    let mut words = ctx.args.from(2).iter();
    let mut next = || words.next().ok_or_else(|| call::wrong_arity(ctx));
    loop {
        match next()? {
            word if is(word, "ITEMS") => break,
            word if is(word, "NOCREATE") => creates = false,
            word if is(word, "CAPACITY") => options.capacity = capacity(next()?)?,
            _ => return Err(error::filter::UNKNOWN_ARGUMENT.into()),
        }
    }
    let first = ctx.args.len() - words.count();
    if first == ctx.args.len() {
        return Err(call::wrong_arity(ctx));
    }
    Ok((filter::open(ctx, |_| if creates { table(options) } else { Err(error::filter::NOT_FOUND) })?, first))
}

fn capacity(argument: &[u8]) -> Result<u64, Error> {
    option(argument, .., error::filter::BAD_CAPACITY, cuckoo::CAPACITY_RANGE)
}

fn option<T: TryFrom<i64> + PartialOrd>(
    argument: &[u8],
    range: impl RangeBounds<T>,
    no_integer: Error,
    out_of_range: Error,
) -> Result<T, Error> {
    number::parse_i64(argument).ok_or(no_integer)?;
    integer_in(argument, range).ok_or(out_of_range)
}

fn table(options: Options) -> Result<New<Table>, Error> {
    let Options { capacity, bucket_size, max_iterations, expansion } = options;
    if capacity < 2 * u64::from(bucket_size) {
        return Err(cuckoo::CAPACITY_RANGE);
    }
    let words = format!("{capacity} BUCKETSIZE {bucket_size} MAXITERATIONS {max_iterations} EXPANSION {expansion}");
    Ok(New { shape: Table::new(options), command: "CF.RESERVE", options: words })
}

fn as_integer(reply: &mut Reply, insertion: Insertion) {
    reply.integer(match insertion {
        Insertion::Added => 1,
        Insertion::Present => 0,
        Insertion::Full => -1,
    });
}
