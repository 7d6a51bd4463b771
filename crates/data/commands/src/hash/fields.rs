//! What the commands on several named fields share: the words `FIELDS numfields field …`, and what it means when fields
//! end.

use command::context::Context;
use command::effects::class;
use keyspace::Key;
use resp::args::{Args, OwnedArgs};
use resp::error::{self, Error};
use structures::number;
use value::{Hash, Met};

use crate::element_ttl::{ListErrors, listed};
pub(super) use crate::element_ttl::{Names, journal};
use crate::options::is;

pub(super) const ERRORS: ListErrors = ListErrors {
    keyword: error::common::SYNTAX,
    not_integer: error::common::NOT_INTEGER,
    not_positive: error::hash::NUMFIELDS,
    mismatch: error::hash::NUMFIELDS,
};

/// Where FIELDS stands behind optional words, which begin at `first`.
pub(super) fn find(args: &Args<'_>, first: usize) -> Result<usize, Error> {
    let places = first..args.len() - 1;
    places.into_iter().find(|at| is(args.at(*at), "FIELDS")).ok_or(error::hash::NUMFIELDS)
}

/// The fields behind the word FIELDS at this place, if there are as many as their number says, each `width` words long.
pub(super) fn named<'a>(args: &Args<'a>, at: usize, width: usize) -> Result<Args<'a>, Error> {
    listed::<Hash>(args, at, width, ERRORS)
}

/// The arguments with all options in front of FIELDS, if some stand behind the fields. Redis 8.6 takes them there, and journals them so.
pub(super) fn reordered(args: &Args<'_>, first: usize, width: usize) -> Option<OwnedArgs> {
    const OPTIONS: [&str; 12] =
        ["EX", "PX", "EXAT", "PXAT", "KEEPTTL", "PERSIST", "FNX", "FXX", "NX", "XX", "GT", "LT"];
    let place = find(args, first).ok()?;
    let count = usize::try_from(number::parse_i64(args.at(place + 1))?).ok()?;
    let end = count.checked_mul(width)?.checked_add(place + 2)?;
    args.get(end).filter(|word| OPTIONS.iter().any(|option| is(word, option)))?;
    let mut words: Vec<&[u8]> = args.iter().collect();
    words[place..].rotate_left(end - place);
    Some(OwnedArgs::from_slices(&words))
}

/// What a command that writes a hash finds out about the times of its fields, to be told when it is done with it.
pub(super) struct Times {
    /// Fields had a time before.
    pub(super) were: bool,
    /// Fields that were overwritten after their time had come.
    over: Vec<Vec<u8>>,
    /// The hash was small and had its own names, as a new one has. One that shares its field names already goes on doing so by itself.
    had_own_names: bool,
    was_empty: bool,
    has_new_names: bool,
}

impl Times {
    pub(super) fn of(hash: &Hash) -> Self {
        Times {
            were: hash.expiring() > 0,
            over: Vec::new(),
            had_own_names: hash.has_own_names(),
            was_empty: hash.is_empty(),
            has_new_names: false,
        }
    }

    /// Counts what a write has met; answers whether the field is new.
    #[inline]
    pub(super) fn count(&mut self, field: &[u8], met: Met) -> bool {
        if met == Met::Due {
            self.over.push(field.to_vec());
        }
        self.has_new_names |= met != Met::Field;
        met != Met::Field
    }

    /// Tells that the command is done with the hash, of which `left` fields have a time now. To be called before the
    /// command's own events.
    #[inline]
    pub(super) fn tell(self, ctx: &mut Context<'_, '_>, key: &Key<'_>, left: usize) {
        if self.had_own_names && self.has_new_names && left == 0 {
            ctx.space.share_names(key, self.was_empty);
        }
        if self.were {
            self.settle(ctx, key, left);
        }
    }

    fn settle(self, ctx: &mut Context<'_, '_>, key: &Key<'_>, left: usize) {
        if left == 0 {
            ctx.space.untimed(key);
        }
        if !self.over.is_empty() {
            ctx.space.stats.expired_fields += self.over.len() as u64;
            ctx.notify(key, class::HASH, "hexpired");
            ctx.name_fields(self.over);
        }
    }
}

/// Journals what a field of a hash in which fields have times is now: replicas cannot be asked to work it out, since
/// they may see a field otherwise whose time is about to come.
pub(super) fn journal_result(ctx: &mut Context<'_, '_>, key: &Key<'_>, field: &[u8], value: &[u8], at: Option<i64>) {
    match at {
        None => journal(ctx, &[b"HSET", key.bytes], &[field, value]),
        Some(at) => {
            journal(ctx, &[b"HSETEX", key.bytes, b"PXAT", &number::int(at), b"FIELDS", b"1"], &[field, value]);
        }
    }
}
