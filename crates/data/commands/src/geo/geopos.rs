//! GEOPOS, GEOHASH, GEODIST: where members are, and how far apart.

use command::context::{Context, Done};
use resp::error;
use value::Zset;

use super::cell::Cell;
use super::{degrees, distance_text, place_of, shape, unit};

pub(super) fn geopos(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let zset = ctx.space.read::<Zset>(&key)?;
    let members = ctx.args.from(2);
    ctx.reply.array(members.len());
    for member in members {
        let Some(score) = zset.and_then(|zset| zset.score(member)) else {
            ctx.reply.null_array();
            continue;
        };
        let place = place_of(score);
        ctx.reply.array(2);
        ctx.reply.double_text(degrees(place.longitude).as_bytes());
        ctx.reply.double_text(degrees(place.latitude).as_bytes());
    }
    Ok(())
}

pub(super) fn geohash(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let zset = ctx.space.read::<Zset>(&key)?;
    let members = ctx.args.from(2);
    ctx.reply.array(members.len());
    for member in members {
        match zset.and_then(|zset| zset.score(member)) {
            Some(score) => ctx.reply.bulk(&Cell::letters(place_of(score))),
            None => ctx.reply.null(),
        }
    }
    Ok(())
}

pub(super) fn geodist(ctx: &mut Context<'_, '_>) -> Done {
    let metres = match ctx.args.len() {
        4 => 1.0,
        5 => unit(ctx.args.at(4))?,
        _ => return Err(error::common::SYNTAX.into()),
    };
    let key = ctx.key(1);
    let zset = ctx.space.read::<Zset>(&key)?;
    let place = |at: usize| zset?.score(ctx.args.at(at)).map(place_of);
    match place(2).zip(place(3)) {
        Some((from, to)) => ctx.reply.bulk(distance_text(shape::distance(from, to) / metres).as_bytes()),
        None => ctx.reply.null(),
    }
    Ok(())
}
