//! The size limit of one sketch: `proto-max-bulk-len`, and what `maxmemory` leaves.
//!
//! Sizes are computed with saturating arithmetic from unchecked parameters, and mean something only once they have passed here.

use command::context::Context;
use resp::error::Error;
use resp::error::keys::VALUE_TOO_LARGE;

/// The limit that also holds for a primary's commands and the AOF.
const MOST_BYTES: usize = 1 << 40;

/// Whether a sketch of `size` bytes may be created.
pub fn check_new(ctx: &Context<'_, '_>, size: usize) -> Result<(), Error> {
    check_growth(ctx, 0, size)
}

/// Whether a sketch may grow from one size to another.
pub fn check_growth(ctx: &Context<'_, '_>, from: usize, to: usize) -> Result<(), Error> {
    if to > MOST_BYTES || (to > ctx.env.max_string && !ctx.env.obey) {
        return Err(VALUE_TOO_LARGE);
    }
    ctx.check_allocation(to - from)
}
