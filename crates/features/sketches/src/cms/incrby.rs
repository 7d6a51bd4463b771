//! `CMS.INCRBY` and `CMS.QUERY`.

use command::context::{Context, Done};
use resp::error::Error;
use smallvec::SmallVec;
use structures::number;

use super::sketch::CountMin;
use crate::call;
use crate::error::cms as error;

pub fn incrby(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args) = (ctx.key(1), ctx.args);
    if !args.len().is_multiple_of(2) {
        return Err(call::wrong_arity(ctx));
    }
    let sketch = ctx.space.edit::<CountMin>(&key)?.ok_or(error::NO_KEY)?;
    let increments: SmallVec<u64, 8> = args.from(3).iter().step_by(2).map(increment).collect::<Result<_, _>>()?;
    ctx.reply.array(increments.len());
    for (item, by) in args.from(2).iter().step_by(2).zip(increments) {
        match sketch.increment(item, by) {
            u32::MAX => ctx.reply.error(&error::INCRBY_OVERFLOW),
            count => ctx.reply.integer(count.into()),
        }
    }
    call::changed(ctx, &key);
    Ok(())
}

fn increment(argument: &[u8]) -> Result<u64, Error> {
    number::parse_i64(argument).ok_or(error::BAD_NUMBER)?.try_into().map_err(|_| error::NEGATIVE)
}

pub fn query(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let sketch = ctx.space.read::<CountMin>(&key)?.ok_or(error::NO_KEY)?;
    ctx.reply.array(ctx.args.len() - 2);
    for item in ctx.args.from(2) {
        ctx.reply.integer(sketch.estimate(item).into());
    }
    Ok(())
}
