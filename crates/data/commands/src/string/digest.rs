//! DIGEST: the XXH3 of a string, by which SET and DELEX can ask for it without sending it.
//!
//! The number is told by 16 hexadecimal digits, the highest first, and taken in either case. Clients compute the same.

use command::context::{Context, Done};
use resp::error::{self, Error};
use value::StringRef;
use xxhash_rust::xxh3::xxh3_64;

/// Hexadecimal digits of a digest.
const DIGITS: usize = 16;

pub(super) fn digest(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    match ctx.space.read_string(&key)?.map(of) {
        Some(digest) => ctx.reply.bulk(digest.as_bytes()),
        None => ctx.reply.null(),
    }
    Ok(())
}

/// The digest of a string.
fn of(value: StringRef<'_>) -> String {
    format!("{:016x}", value.with_bytes(xxh3_64))
}

/// Whether a client has told the digest of this string.
pub(super) fn matches(told: &[u8], value: StringRef<'_>) -> Result<bool, Error> {
    if told.len() != DIGITS {
        return Err(error::string::NOT_DIGEST);
    }
    Ok(told.eq_ignore_ascii_case(of(value).as_bytes()))
}
