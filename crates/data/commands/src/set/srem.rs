//! SREM: members out of a set.

use command::context::{Context, Done};
use value::Set;

use super::{Removal, expired};

pub(super) fn srem(ctx: &mut Context<'_, '_>) -> Done {
    let (key, members, moment) = (ctx.key(1), ctx.args.from(2), ctx.space.moment());
    let Some(set) = ctx.space.edit::<Set>(&key)? else {
        ctx.reply.integer(0);
        return Ok(());
    };
    let had_ttls = set.expiring() > 0;
    if had_ttls && expired::is_any(set, moment, members) {
        return expired::remove_and_retry(ctx, 2, srem);
    }
    let count = members.iter().filter(|member| set.remove(member)).count();
    if count > 0 {
        Removal::of(set, had_ttls).report(ctx, &key, "srem", count);
    }
    ctx.reply.length(count);
    Ok(())
}
