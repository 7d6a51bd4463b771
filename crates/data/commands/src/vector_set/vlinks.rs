//! VLINKS: an element's neighbours in the graph, the highest level first.

use command::context::{Context, Done};
use resp::error;
use value::VectorSet;

use super::{count_args, similarity};
use crate::options::is;

pub(super) fn vlinks(ctx: &mut Context<'_, '_>) -> Done {
    count_args(ctx, 3..=4)?;
    let args = ctx.args;
    let scored = match args.get(3) {
        None => false,
        Some(word) if is(word, "WITHSCORES") => true,
        Some(_) => return Err(error::vector_set::wrong_arity(ctx.row.fullname).into()),
    };
    let key = ctx.key(1);
    let set = ctx.space.read::<VectorSet>(&key)?;
    let Some((set, at)) = set.and_then(|set| Some((set, set.find(args.at(2))?))) else {
        ctx.reply.null();
        return Ok(());
    };
    let reply = &mut *ctx.reply;
    let levels = set.level(at);
    reply.array(levels + 1);
    for level in (0..=levels).rev() {
        let neighbours = set.neighbours(at, level);
        match scored {
            true => reply.map(neighbours.len()),
            false => reply.array(neighbours.len()),
        }
        for neighbour in neighbours {
            reply.bulk(set.name(neighbour.at));
            if scored {
                // Rounded as a float, unlike the scores of a search.
                reply.double(f64::from(similarity(neighbour.distance) as f32));
            }
        }
    }
    Ok(())
}
