//! `TDIGEST.CREATE`, `TDIGEST.ADD`, `TDIGEST.RESET` and `TDIGEST.MERGE`.

use command::context::{Context, Done};
use resp::error::Error;
use resp::error::keys::VALUE_TOO_LARGE;
use smallvec::SmallVec;
use structures::number;

use super::digest::TDigest;
use crate::call::{self, integer_in, is};
use crate::error::tdigest as error;
use crate::limit;

const DEFAULT_COMPRESSION: u32 = 100;

pub fn create(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args) = (ctx.key(1), ctx.args);
    if !matches!(args.len(), 2 | 4) {
        return Err(call::wrong_arity(ctx));
    }
    if call::find::<TDigest>(ctx, &key)?.is_some() {
        return Err(error::EXISTS.into());
    }
    let digest = TDigest::new(match args.get(2) {
        None => DEFAULT_COMPRESSION,
        Some(word) if is(word, "COMPRESSION") => compression(args.at(3))?,
        Some(_) => return Err(error::KEYWORD.into()),
    });
    limit::check_new(ctx, digest.full_size())?;
    call::store(ctx, &key, digest);
    Ok(())
}

pub fn add(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let digest = ctx.space.edit::<TDigest>(&key)?.ok_or(error::NO_KEY)?;
    let observations: SmallVec<f64, 8> = ctx.args.from(2).iter().map(observation).collect::<Result<_, _>>()?;
    if !digest.has_room_for(observations.len() as u64) {
        return Err(error::OVERFLOW.into());
    }
    observations.into_iter().for_each(|observation| digest.add(observation));
    call::changed(ctx, &key);
    ctx.reply.ok();
    Ok(())
}

pub fn reset(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let compression = call::find::<TDigest>(ctx, &key)?.ok_or(error::NO_KEY)?.compression;
    call::store(ctx, &key, TDigest::new(compression));
    Ok(())
}

pub fn merge(ctx: &mut Context<'_, '_>) -> Done {
    let args = ctx.args;
    number::parse_i64(args.at(2)).ok_or(error::BAD_NUMKEYS)?;
    let count: usize = integer_in(args.at(2), 1..).ok_or(error::NUMKEYS_RANGE)?;
    if count > args.len() - 3 {
        return Err(call::wrong_arity(ctx));
    }
    let (mut given, mut overrides) = (None, false);
    let mut words = args.from(3 + count).iter();
    while let Some(word) = words.next() {
        if is(word, "OVERRIDE") {
            overrides = true;
        } else if is(word, "COMPRESSION") {
            given = Some(compression(words.next().ok_or_else(|| call::wrong_arity(ctx))?)?);
        } else {
            return Err(error::KEYWORD.into());
        }
    }

    let destination = ctx.key(1);
    let kept = call::find::<TDigest>(ctx, &destination)?.filter(|_| !overrides).cloned();
    let mut sources = Vec::new();
    for at in 3..3 + count {
        let key = ctx.key(at);
        sources.push(ctx.space.read::<TDigest>(&key)?.ok_or(error::NO_KEY)?.clone());
    }
    let highest = sources.iter().fold(1, |highest, source| source.compression.max(highest));
    let mut merged = TDigest::new(given.or(kept.as_ref().map(|kept| kept.compression)).unwrap_or(highest));
    limit::check_new(ctx, merged.full_size())?;
    for source in kept.iter().chain(&sources) {
        if !merged.has_room_for(source.all.weight) {
            return Err(error::OVERFLOW.into());
        }
        merged.absorb(source);
    }
    call::store(ctx, &destination, merged);
    Ok(())
}

fn compression(argument: &[u8]) -> Result<u32, Error> {
    match number::parse_i64(argument).ok_or(error::BAD_COMPRESSION)? {
        ..=0 => Err(error::COMPRESSION_RANGE),
        compression => compression.try_into().map_err(|_| VALUE_TOO_LARGE),
    }
}

fn observation(argument: &[u8]) -> Result<f64, Error> {
    let observation = number::parse_f64(argument).ok_or(error::BAD_OBSERVATION)?;
    if observation.is_finite() { Ok(observation) } else { Err(error::INFINITE) }
}
