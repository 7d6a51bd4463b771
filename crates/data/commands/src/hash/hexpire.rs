//! HEXPIRE, HPEXPIRE, HEXPIREAT, HPEXPIREAT, HPERSIST: set or remove the TTL of hash fields. Conditions are those of EXPIRE.

use command::context::{Context, Done};
use value::Hash;

use super::fields;
use crate::element_ttl;
use crate::keys::expire::Conditions;
use crate::options::{Time, TimeUnit};

pub(super) fn hexpire(ctx: &mut Context<'_, '_>) -> Done {
    set(ctx, TimeUnit::Ex)
}

pub(super) fn hpexpire(ctx: &mut Context<'_, '_>) -> Done {
    set(ctx, TimeUnit::Px)
}

pub(super) fn hexpireat(ctx: &mut Context<'_, '_>) -> Done {
    set(ctx, TimeUnit::ExAt)
}

pub(super) fn hpexpireat(ctx: &mut Context<'_, '_>) -> Done {
    set(ctx, TimeUnit::PxAt)
}

fn set(ctx: &mut Context<'_, '_>, unit: TimeUnit) -> Done {
    let reordered = fields::reordered(&ctx.args, 3, 1);
    let args = reordered.as_ref().map_or(ctx.args, |owned| owned.as_args());
    let place = fields::find(&args, 3)?;
    let conditions = Conditions::parse(args.from(3).iter().take(place - 3))?;
    let named = fields::named(&args, place, 1)?;
    let at = Time { unit, amount: ctx.args.at(2) }.from(0, ctx)?;
    element_ttl::expire::<Hash>(ctx, named, at, conditions)
}

pub(super) fn hpersist(ctx: &mut Context<'_, '_>) -> Done {
    element_ttl::persist::<Hash>(ctx, fields::named(&ctx.args, 2, 1)?)
}
