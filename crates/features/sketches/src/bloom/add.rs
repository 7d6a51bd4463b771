//! `BF.RESERVE`, `BF.ADD`, `BF.MADD` and `BF.INSERT`.

use command::context::{Context, Done};
use resp::error::Error;
use resp::reply::Reply;
use structures::number;

use super::chain::{Chain, Options};
use crate::call::{self, fraction, integer_in, is};
use crate::error::{self, bloom};
use crate::filter::{self, Filter, Insertion, New};

const HIGHEST_EXPANSION: u32 = 32768;

pub fn reserve(ctx: &mut Context<'_, '_>) -> Done {
    let (error_rate, capacity) = (ctx.args.at(2), ctx.args.at(3));
    number::parse_f64(error_rate).ok_or(bloom::BAD_ERROR_RATE)?;
    let error_rate = fraction(error_rate).ok_or(bloom::ERROR_RATE_RANGE)?;
    number::parse_i64(capacity).ok_or(bloom::BAD_CAPACITY)?;
    let capacity = integer_in(capacity, 1..).ok_or(bloom::CAPACITY_RANGE)?;
    let (mut options, mut expands) = (Options { capacity, error_rate, ..Options::of(ctx.env.defaults.filters) }, false);
    let mut words = ctx.args.from(4).iter();
    while let Some(word) = words.next() {
        if is(word, "NONSCALING") {
            options.scales = false;
        } else if is(word, "EXPANSION") {
            options.expansion = expansion(words.next().ok_or(bloom::NO_EXPANSION)?)?;
            expands = options.expansion > 0;
        }
    }
    if expands && !options.scales {
        return Err(bloom::CANNOT_EXPAND.into());
    }
    filter::reserve(ctx, chain(options))
}

pub fn add(ctx: &mut Context<'_, '_>) -> Done {
    let key = filter::open(ctx, |defaults| Ok(chain(Options::of(defaults))))?;
    match filter::add_one::<Chain>(ctx, &key, Filter::add)? {
        Insertion::Full => return Err(bloom::FULL.into()),
        insertion => reply(ctx.reply, insertion),
    }
    Ok(())
}

pub fn madd(ctx: &mut Context<'_, '_>) -> Done {
    let key = filter::open(ctx, |defaults| Ok(chain(Options::of(defaults))))?;
    filter::add_many::<Chain>(ctx, &key, 2, Filter::add, reply);
    Ok(())
}

pub fn insert(ctx: &mut Context<'_, '_>) -> Done {
    let (mut options, mut creates) = (Options::of(ctx.env.defaults.filters), true);
    let mut words = ctx.args.from(2).iter();
    let mut next = || words.next().ok_or_else(|| call::wrong_arity(ctx));
    loop {
        match next()? {
            word if is(word, "ITEMS") => break,
            word if is(word, "NOCREATE") => creates = false,
            word if is(word, "NONSCALING") => options.scales = false,
            word if is(word, "EXPANSION") => options.expansion = expansion(next()?)?,
            word if is(word, "ERROR") => options.error_rate = fraction(next()?).ok_or(bloom::BAD_ARGUMENT)?,
            word if is(word, "CAPACITY") => {
                options.capacity = integer_in(next()?, 1..).ok_or(error::filter::BAD_CAPACITY)?;
            }
            _ => return Err(error::filter::UNKNOWN_ARGUMENT.into()),
        }
    }
    let first = ctx.args.len() - words.count();
    if first == ctx.args.len() {
        return Err(call::wrong_arity(ctx));
    }
    let key = filter::open(ctx, |_| creates.then(|| chain(options)).ok_or(error::filter::NOT_FOUND))?;
    filter::add_many::<Chain>(ctx, &key, first, Filter::add, reply);
    Ok(())
}

fn chain(options: Options) -> New<Chain> {
    let Options { capacity, error_rate, expansion, scales } = options;
    let growth = if scales { format!("EXPANSION {expansion}") } else { "NONSCALING".into() };
    New { shape: Chain::new(options), command: "BF.RESERVE", options: format!("{error_rate:?} {capacity} {growth}") }
}

fn expansion(argument: &[u8]) -> Result<u32, Error> {
    integer_in(argument, ..=HIGHEST_EXPANSION).ok_or(bloom::BAD_EXPANSION)
}

fn reply(reply: &mut Reply, insertion: Insertion) {
    match insertion {
        Insertion::Full => reply.error(&bloom::FULL),
        _ => reply.bool(insertion == Insertion::Added),
    }
}
