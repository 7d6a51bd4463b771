//! HGETDEL: fields answered and removed; the key goes with the last one.
//!
//! A field that is named twice is there the first time only. In the journal stands HDEL, which every server knows.

use command::context::{Context, Done};
use command::effects::class;
use value::Hash;

use super::answer_or_null;
use super::fields::{self, Names, Times};

pub(super) fn hgetdel(ctx: &mut Context<'_, '_>) -> Done {
    let named = fields::named(&ctx.args, 2, 1)?;
    let (key, moment) = (ctx.key(1), ctx.space.moment());
    let Some(hash) = ctx.space.edit::<Hash>(&key)? else {
        ctx.reply.array(named.len());
        named.iter().for_each(|_| ctx.reply.null());
        return Ok(());
    };
    let times = Times::of(hash);
    let mut removed = Names::new();
    ctx.reply.array(named.len());
    for field in named {
        let value = hash.alive(moment).get(field);
        let there = value.is_some();
        answer_or_null(ctx.reply, value);
        if there && hash.remove(field) {
            removed.push(field);
        }
    }
    let (emptied, left) = (hash.is_empty(), hash.expiring());
    if !removed.is_empty() {
        times.tell(ctx, &key, left);
        ctx.changed(&key, class::HASH, "hdel", removed.len() as u64);
        ctx.name_fields(&removed);
        fields::journal(ctx, &[b"HDEL", key.bytes], &removed);
    }
    if emptied {
        ctx.delete_if_empty::<Hash>(&key);
    }
    Ok(())
}
