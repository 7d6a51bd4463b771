//! `BF.CARD`, `BF.INFO` and `BF.DEBUG`.

use command::context::{Context, Done};

use super::chain::{Chain, Layer};
use crate::call::{self, is, signed};
use crate::error;
use crate::filter::{Filter, Shape};

pub fn card(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let items = ctx.space.read::<Filter<Chain>>(&key)?.map_or(0, |filter| filter.shape.items);
    ctx.reply.integer(signed(items));
    Ok(())
}

pub fn info(ctx: &mut Context<'_, '_>) -> Done {
    if ctx.args.len() > 3 {
        return Err(call::wrong_arity(ctx));
    }
    let key = ctx.key(1);
    let chain = &ctx.space.read::<Filter<Chain>>(&key)?.ok_or(error::filter::NOT_FOUND)?.shape;
    let all = [
        ("CAPACITY", "Capacity", Some(chain.capacity())),
        ("SIZE", "Size", Some(chain.size() as u64)),
        ("FILTERS", "Number of filters", Some(chain.layers.len() as u64)),
        ("ITEMS", "Number of items inserted", Some(chain.items)),
        ("EXPANSION", "Expansion rate", chain.scales.then_some(chain.expansion.into())),
    ];
    let fields = match ctx.args.get(2) {
        Some(word) => std::slice::from_ref(all.iter().find(|field| is(word, field.0)).ok_or(error::bloom::INFO_FIELD)?),
        None => &all[..],
    };
    // In RESP2, a single field comes without its name.
    let has_names = fields.len() > 1 || ctx.reply.is_resp3();
    if has_names {
        ctx.reply.map(fields.len());
    } else {
        ctx.reply.array(1);
    }
    for (_, name, count) in fields {
        if has_names {
            ctx.reply.status(name);
        }
        match count {
            Some(count) => ctx.reply.integer(signed(*count)),
            None => ctx.reply.null(),
        }
    }
    Ok(())
}

pub fn debug(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let chain = &ctx.space.read::<Filter<Chain>>(&key)?.ok_or(error::filter::NOT_FOUND)?.shape;
    ctx.reply.array(1 + chain.layers.len());
    ctx.reply.bulk(format!("size:{}", chain.items).as_bytes());
    for Layer { bytes, bits, hashes, capacity, items, error_rate, .. } in &chain.layers {
        let sizes = format!("bytes:{bytes} bits:{bits} hashes:{hashes} hashwidth:64 capacity:{capacity} size:{items}");
        ctx.reply.bulk(format!("{sizes} ratio:{error_rate:?}").as_bytes());
    }
    Ok(())
}
