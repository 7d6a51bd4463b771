//! `CMS.MERGE`.

use command::context::{Context, Done};
use resp::args::Args;
use resp::error::Error;
use structures::number;

use super::sketch::CountMin;
use crate::call::{self, integer_in, is};
use crate::error::cms as error;

pub fn merge(ctx: &mut Context<'_, '_>) -> Done {
    let weights = weights(ctx.args)?;
    let destination = ctx.key(1);
    let grid = call::find::<CountMin>(ctx, &destination)?.ok_or(error::NO_KEY)?.grid;
    let mut sources = Vec::new();
    for (at, weight) in (3..).zip(weights) {
        let key = ctx.key(at);
        let source = ctx.space.read::<CountMin>(&key)?.ok_or(error::NO_KEY)?;
        if source.grid != grid {
            return Err(error::DIMENSIONS.into());
        }
        sources.push((source.clone(), weight));
    }
    let sum = CountMin::sum(grid, &sources).ok_or(error::MERGE_OVERFLOW)?;
    call::store(ctx, &destination, sum);
    Ok(())
}

/// One weight for each source.
fn weights(args: Args<'_>) -> Result<Vec<i64>, Error> {
    let count: usize = integer_in(args.at(2), 1..).ok_or(error::NUMKEYS)?;
    if count > args.len() - 3 {
        return Err(error::KEY_COUNT);
    }
    let rest = args.from(3 + count);
    match rest.get(0) {
        None => Ok(vec![1; count]),
        Some(word) if is(word, "WEIGHTS") && rest.len() == 1 + count => {
            rest.iter().skip(1).map(|weight| number::parse_i64(weight).ok_or(error::WEIGHT)).collect()
        }
        Some(_) if args.from(3).iter().any(|word| is(word, "WEIGHTS")) => Err(error::WEIGHT_COUNT),
        Some(_) => Err(error::KEY_COUNT),
    }
}
