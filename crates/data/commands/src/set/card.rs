//! SINTERCARD, SUNIONCARD, SDIFFCARD: how many members the result of an algebra would have.
//!
//! With LIMIT counting stops there. APPROX counts a union as PFCOUNT would: in 16 kB, however large it is, and within about 1 %.

use command::context::{Context, Done};
use resp::error::{self, Error};
use structures::hyperloglog;
use structures::number;
use value::Set;

use super::{gather, sdiff, sinter};
use crate::options::is;

/// The arguments behind the command's name.
struct Options {
    numkeys: usize,
    /// 0 is no limit.
    limit: usize,
    approximate: bool,
}

impl Options {
    fn parse(ctx: &Context<'_, '_>, has_approx: bool) -> Result<Self, Error> {
        let args = ctx.args;
        let at_least = |arg: &[u8], least: i64, e: Error| {
            number::parse_i64(arg).filter(|&n| n >= least).and_then(|n| usize::try_from(n).ok()).ok_or(e)
        };
        let numkeys = at_least(args.at(1), 1, error::set::NUMKEYS_NOT_POSITIVE)?;
        if numkeys > args.len() - 2 {
            return Err(error::set::NUMKEYS_TOO_BIG);
        }
        let mut options = Options { numkeys, limit: 0, approximate: false };
        let mut at = 2 + numkeys;
        while let Some(word) = args.get(at) {
            match args.get(at + 1) {
                _ if has_approx && is(word, "APPROX") => options.approximate = true,
                Some(arg) if is(word, "LIMIT") => {
                    options.limit = at_least(arg, 0, error::set::LIMIT_NEGATIVE)?;
                    at += 1;
                }
                _ => return Err(error::common::SYNTAX),
            }
            at += 1;
        }
        Ok(options)
    }
}

pub(super) fn sintercard(ctx: &mut Context<'_, '_>) -> Done {
    let options = Options::parse(ctx, false)?;
    let sets = gather(ctx.space, ctx.args.from(2).iter().take(options.numkeys))?;
    let mut count = 0;
    sinter::intersect(&sets, |_| {
        count += 1;
        count != options.limit
    });
    ctx.reply.length(count);
    Ok(())
}

pub(super) fn sdiffcard(ctx: &mut Context<'_, '_>) -> Done {
    let options = Options::parse(ctx, false)?;
    let sets = gather(ctx.space, ctx.args.from(2).iter().take(options.numkeys))?;
    let mut count = 0;
    sdiff::look_up(&sets, |_| {
        count += 1;
        count != options.limit
    });
    ctx.reply.length(count);
    Ok(())
}

pub(super) fn sunioncard(ctx: &mut Context<'_, '_>) -> Done {
    let options = Options::parse(ctx, true)?;
    let sets = gather(ctx.space, ctx.args.from(2).iter().take(options.numkeys))?;
    let most = if options.limit == 0 { usize::MAX } else { options.limit };
    let members = sets.iter().flatten().flat_map(|set| set.iter());
    let count = if options.approximate {
        let mut seen = hyperloglog::empty();
        // A fresh one is whole, and so is what was added to.
        let _ = hyperloglog::make_dense(&mut seen);
        members.for_each(|member| {
            hyperloglog::add_dense(&mut seen, &member.text());
        });
        hyperloglog::count(&seen).map_or(0, |count| usize::try_from(count).unwrap_or(usize::MAX)).min(most)
    } else {
        let mut seen = Set::new();
        seen.prepare(b"", usize::MAX, &ctx.env.limits);
        let mut members = members;
        while seen.len() < most
            && let Some(member) = members.next()
        {
            seen.add(&member.text(), &ctx.env.limits);
        }
        seen.len()
    };
    ctx.reply.length(count);
    Ok(())
}
