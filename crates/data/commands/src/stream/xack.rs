//! XACK: entries are done with; their group need not remember to whom it has delivered them.
//!
//! From a primary or a file it may tell of producers instead, under the name of a group that nobody has ([`value::stream::Told`]).
//! It may also insert an entry that way ([`INSERTION`]).

use command::context::{Context, Done};
use command::effects::class;
use value::stream::{INSERTION, decode_pairs};
use value::{Stream, StreamId};

use super::id;
use super::xcfgset::heard;

pub(super) fn xack(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args, now) = (ctx.key(1), ctx.args, ctx.now().0);
    let mut count = 0;
    if ctx.env.obey
        && args.at(2).first() == Some(&0)
        && let Some(stream) = ctx.space.edit::<Stream>(&key)?
        && heard(stream, args.at(2), id(args.at(3), 0)?, now)
    {
        ctx.space.note_features(&key, keyspace::RdbFeatures::PRODUCERS);
        // Whoever follows us has to hear it, too.
        ctx.changed_quietly(&key, 1);
    }
    if ctx.env.obey
        && let Some(pairs) = args.at(2).strip_prefix(INSERTION).and_then(decode_pairs)
        && let Some(stream) = ctx.space.edit::<Stream>(&key)?.filter(|it| !it.groups.contains_key(args.at(2)))
        && let Some(id) = StreamId::parse(args.at(3), 0).filter(|id| *id != StreamId::MIN)
    {
        stream.insert(id, &pairs, &ctx.env.limits);
        ctx.changed(&key, class::STREAM, "xadd", 1);
    }
    if let Some(group) = ctx.space.edit::<Stream>(&key)?.and_then(|stream| stream.groups.get_mut(args.at(2))) {
        let ids: Vec<StreamId> = args.from(3).iter().map(|arg| id(arg, 0)).collect::<Result<_, _>>()?;
        count = ids.into_iter().filter(|id| group.forget(*id)).count();
        ctx.changed_quietly(&key, count as u64);
    }
    ctx.reply.length(count);
    Ok(())
}
