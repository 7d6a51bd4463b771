//! The arguments `MEMBERS nummembers member …` and the times of `SADDEX` and the `SEXPIRE` family, with the errors of Redis.

use command::context::Context;
use keyspace::{Key, UnixMillis};
use resp::args::Args;
use resp::error::{self, Error};
use structures::number;

use crate::element_ttl::journal;
use crate::options::{Time, integer, is};

/// Redis accepts no later expiry time for a member.
const LATEST: i64 = (1 << 46) - 1;

/// The members among options in any order. `members` gets the arguments after `MEMBERS`, and returns their number. `option` gets
/// those from an option on, and returns how many it takes, or 0 if it is none.
pub(super) fn among_options<'a>(
    mut rest: Args<'a>,
    members: impl Fn(Args<'a>) -> Result<usize, Error>,
    mut option: impl FnMut(Args<'a>) -> Result<usize, Error>,
) -> Result<Args<'a>, Error> {
    let mut found = None;
    while let Some(word) = rest.get(0) {
        let taken = if is(word, "MEMBERS") {
            found.is_none().ok_or(error::set::MEMBERS_TWICE)?;
            let count = members(rest.from(1))?;
            found = Some(rest.from(2).first(count).ok_or(error::set::TOO_FEW_MEMBERS)?);
            2 + count
        } else {
            option(rest)?
        };
        (taken > 0).ok_or_else(|| error::set::unknown_argument(word))?;
        rest = rest.from(taken);
    }
    found.ok_or(error::set::NO_MEMBERS)
}

/// A number of members among options.
pub(super) fn count(word: &[u8]) -> Option<usize> {
    number::parse_i64(word).filter(|count| (1..=i32::MAX.into()).contains(count)).map(|count| count as usize)
}

/// The expiry time that an argument means.
pub(super) fn expiry_time(ctx: &Context<'_, '_>, time: Time<'_>) -> Result<UnixMillis, Error> {
    (integer(time.amount)? >= 0).ok_or(error::set::NEGATIVE_TIME)?;
    let at = time.from(0, ctx)?;
    (at.0 <= LATEST || ctx.env.obey).then_some(at).ok_or_else(|| error::common::invalid_expire(ctx.row.fullname))
}

/// Propagates that these members exist with this expiry time.
pub(super) fn propagate_with_time(ctx: &mut Context<'_, '_>, key: &Key<'_>, members: &[&[u8]], at: UnixMillis) {
    let (at, count) = (number::int(at.0), number::int(members.len() as i64));
    journal(ctx, &[b"SADDEX", key.bytes, b"PXAT", &at, b"MEMBERS", &count], members);
}
