//! ARDEL, ARDELRANGE: indexes become empty. The other elements stay where they are; the key goes with the last one.

use command::context::{Context, Done};
use command::effects::class;
use value::Array;

use super::{Span, index, wrong_arity};

pub(super) fn ardel(ctx: &mut Context<'_, '_>) -> Done {
    let spans = ctx
        .args
        .from(2)
        .iter()
        .map(|arg| index(arg).map(|at| Span { from: at, to: at }))
        .collect::<Result<Vec<_>, _>>()?;
    remove(ctx, "ardel", &spans)
}

pub(super) fn ardelrange(ctx: &mut Context<'_, '_>) -> Done {
    if !ctx.args.len().is_multiple_of(2) {
        return Err(wrong_arity(ctx).into());
    }
    let spans = (2..ctx.args.len()).step_by(2).map(|at| Span::parse(ctx, at)).collect::<Result<Vec<_>, _>>()?;
    remove(ctx, "ardelrange", &spans)
}

fn remove(ctx: &mut Context<'_, '_>, event: &'static str, spans: &[Span]) -> Done {
    let key = ctx.key(1);
    let array = ctx.space.edit::<Array>(&key)?;
    let removed: usize = array.map_or(0, |array| spans.iter().map(|span| array.remove(span.indexes())).sum());
    if removed > 0 {
        ctx.changed(&key, class::ARRAY, event, removed as u64);
        ctx.delete_if_empty::<Array>(&key);
    }
    ctx.reply.length(removed);
    Ok(())
}
