//! VEMB: an element's vector, as far as it was kept.
//!
//! Vectors are brought to a length of one, and their components to one byte or one bit unless that was declined. What comes back
//! resembles what was given; `RAW` has what is kept.

use command::context::{Context, Done};
use resp::error;
use value::VectorSet;
use value::vectors::Quant;

use super::count_args;
use crate::options::is;

/// What the quantisation of a set is called.
pub(super) fn quant_name(quant: Quant) -> &'static str {
    match quant {
        Quant::Floats => "f32",
        Quant::Bytes => "int8",
        Quant::Bits => "bin",
    }
}

pub(super) fn vemb(ctx: &mut Context<'_, '_>) -> Done {
    count_args(ctx, 3..=usize::MAX)?;
    let args = ctx.args;
    let raw = match (args.get(3), args.len()) {
        (None, _) => false,
        (Some(word), 4) if is(word, "RAW") => true,
        _ => return Err(error::vector_set::OPTION.into()),
    };
    let key = ctx.key(1);
    let set = ctx.space.read::<VectorSet>(&key)?;
    let Some((set, at)) = set.and_then(|set| Some((set, set.find(args.at(2))?))) else {
        ctx.reply.null();
        return Ok(());
    };
    let reply = &mut *ctx.reply;
    if !raw {
        let components = set.components(at);
        reply.array(components.len());
        components.iter().for_each(|part| reply.double(f64::from(*part)));
        return Ok(());
    }
    let has_range = set.quant() == Quant::Bytes;
    reply.array(if has_range { 4 } else { 3 });
    reply.status(quant_name(set.quant()));
    let mut bytes = Vec::new();
    set.raw(at, &mut bytes);
    reply.bulk(&bytes);
    reply.double(f64::from(set.norm(at)));
    if has_range {
        reply.double(f64::from(set.range(at)));
    }
    Ok(())
}
