//! The reads of a t-digest: quantiles, ranks, extremes and `TDIGEST.INFO`.

use command::context::{Context, Done};
use resp::error::Error;
use resp::reply::Reply;
use structures::number;
use value::extension::DataType;

use super::digest::TDigest;
use super::estimate::Distribution;
use crate::call;
use crate::error::tdigest as error;

pub fn quantile(ctx: &mut Context<'_, '_>) -> Done {
    let parse = |argument: &[u8]| match number::parse_f64(argument).ok_or(error::BAD_QUANTILE)? {
        quantile @ 0.0..=1.0 => Ok(quantile),
        _ => Err(error::QUANTILE_RANGE),
    };
    doubles(ctx, parse, |all, quantile| all.value_at(quantile * all.total))
}

pub fn cdf(ctx: &mut Context<'_, '_>) -> Done {
    doubles(ctx, |value| number::parse_f64(value).ok_or(error::BAD_CDF), |all, value| all.rank_of(value) / all.total)
}

pub fn byrank(ctx: &mut Context<'_, '_>) -> Done {
    doubles(ctx, parse_rank, |all, rank| if rank < all.total { all.value_at(rank) } else { f64::INFINITY })
}

pub fn byrevrank(ctx: &mut Context<'_, '_>) -> Done {
    doubles(
        ctx,
        parse_rank,
        |all, rank| {
            if rank < all.total { all.value_at(all.total - 1.0 - rank) } else { f64::NEG_INFINITY }
        },
    )
}

pub fn rank(ctx: &mut Context<'_, '_>) -> Done {
    ranks(ctx, |all, value| if value < all.min { -1.0 } else { all.rank_of(value) })
}

pub fn revrank(ctx: &mut Context<'_, '_>) -> Done {
    ranks(ctx, |all, value| if value > all.max { -1.0 } else { all.total - all.rank_of(value) })
}

pub fn trimmed_mean(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let digest = ctx.space.read::<TDigest>(&key)?.ok_or(error::NO_KEY)?;
    let low = number::parse_f64(ctx.args.at(2)).ok_or(error::BAD_LOW_CUT)?;
    let high = number::parse_f64(ctx.args.at(3)).ok_or(error::BAD_HIGH_CUT)?;
    if ![low, high].iter().all(|cut| (0.0..=1.0).contains(cut)) {
        return Err(error::CUT_RANGE.into());
    }
    if low >= high {
        return Err(error::CUT_ORDER.into());
    }
    ctx.reply.double(Distribution::of(digest).map_or(f64::NAN, |all| all.trimmed_mean(low, high)));
    Ok(())
}

pub fn min(ctx: &mut Context<'_, '_>) -> Done {
    extreme(ctx, |digest| digest.min)
}

pub fn max(ctx: &mut Context<'_, '_>) -> Done {
    extreme(ctx, |digest| digest.max)
}

pub fn info(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let digest = ctx.space.read::<TDigest>(&key)?.ok_or(error::NO_KEY)?;
    let (all, merged) = (digest.all, digest.merged);
    let fields = [
        ("Compression", digest.compression.into()),
        ("Capacity", digest.capacity() as u64),
        ("Merged nodes", merged.nodes as u64),
        ("Unmerged nodes", (all.nodes - merged.nodes) as u64),
        ("Merged weight", merged.weight),
        ("Unmerged weight", all.weight - merged.weight),
        ("Observations", all.weight),
        ("Total compressions", digest.compressions),
        ("Memory usage", (size_of::<TDigest>() + digest.memory()) as u64),
    ];
    call::fields(ctx.reply, &fields);
    Ok(())
}

fn extreme(ctx: &mut Context<'_, '_>, pick: fn(&TDigest) -> f64) -> Done {
    let key = ctx.key(1);
    let digest = ctx.space.read::<TDigest>(&key)?.ok_or(error::NO_KEY)?;
    ctx.reply.double(if digest.all.nodes == 0 { f64::NAN } else { pick(digest) });
    Ok(())
}

type Parse = fn(&[u8]) -> Result<f64, Error>;
type Estimate = fn(&Distribution<'_>, f64) -> f64;

fn doubles(ctx: &mut Context<'_, '_>, parse: Parse, estimate: Estimate) -> Done {
    estimates(ctx, parse, estimate, |reply, value| reply.double(value.unwrap_or(f64::NAN)))
}

/// Halves are rounded down, so that the rank of a single observation is the number of those before it.
fn ranks(ctx: &mut Context<'_, '_>, estimate: Estimate) -> Done {
    let parse = |value: &[u8]| number::parse_f64(value).ok_or(error::BAD_VALUE);
    estimates(ctx, parse, estimate, |reply, rank| reply.integer(rank.map_or(-2, |rank| (rank - 0.5).ceil() as i64)))
}

/// Replies with an estimate for each argument; `write` gets `None` if the digest is empty.
fn estimates(ctx: &mut Context<'_, '_>, parse: Parse, estimate: Estimate, write: fn(&mut Reply, Option<f64>)) -> Done {
    let key = ctx.key(1);
    let digest = ctx.space.read::<TDigest>(&key)?.ok_or(error::NO_KEY)?;
    let arguments: Vec<f64> = ctx.args.from(2).iter().map(parse).collect::<Result<_, _>>()?;
    let distribution = Distribution::of(digest);
    ctx.reply.array(arguments.len());
    for argument in arguments {
        write(ctx.reply, distribution.as_ref().map(|all| estimate(all, argument)));
    }
    Ok(())
}

fn parse_rank(argument: &[u8]) -> Result<f64, Error> {
    match number::parse_i64(argument).ok_or(error::BAD_RANK)? {
        ..0 => Err(error::NEGATIVE_RANK),
        rank => Ok(rank as f64),
    }
}
