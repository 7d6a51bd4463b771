//! `CMS.INITBYDIM`, `CMS.INITBYPROB` and `CMS.INFO`.

use command::context::{Context, Done};
use resp::args::Args;
use resp::error::Error;
use resp::error::keys::VALUE_TOO_LARGE;

use super::sketch::CountMin;
use crate::call::{self, fraction, integer_in};
use crate::error::cms as error;
use crate::grid::Grid;
use crate::limit;

pub fn initbydim(ctx: &mut Context<'_, '_>) -> Done {
    init(ctx, |args| {
        Ok((integer_in(args.at(2), 1..).ok_or(error::WIDTH)?, integer_in(args.at(3), 1..).ok_or(error::DEPTH)?))
    })
}

pub fn initbyprob(ctx: &mut Context<'_, '_>) -> Done {
    init(ctx, |args| {
        let overestimation = fraction(args.at(2)).ok_or(error::OVERESTIMATION)?;
        let probability = fraction(args.at(3)).ok_or(error::PROBABILITY)?;
        // Each row halves the probability of a larger error.
        let chances = std::iter::successors(Some(1.0), |chance| Some(chance / 2.0));
        let depth = chances.take_while(|chance: &f64| *chance > probability).count();
        Ok(((2.0 / overestimation).ceil() as u64, depth as u64))
    })
}

fn init(ctx: &mut Context<'_, '_>, dimensions: fn(Args<'_>) -> Result<(u64, u64), Error>) -> Done {
    let key = ctx.key(1);
    if ctx.space.exists(&key) {
        return Err(error::EXISTS.into());
    }
    let (width, depth) = dimensions(ctx.args)?;
    let grid = Grid::new(width, depth).ok_or(VALUE_TOO_LARGE)?;
    limit::check_new(ctx, CountMin::size(grid))?;
    call::store(ctx, &key, CountMin::new(grid));
    Ok(())
}

pub fn info(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    let CountMin { grid, total, .. } = ctx.space.read::<CountMin>(&key)?.ok_or(error::NO_KEY)?;
    call::fields(ctx.reply, &[("width", grid.width.into()), ("depth", grid.depth.into()), ("count", *total)]);
    Ok(())
}
