//! The options of SET, GETEX, MSETEX, HSETEX and HGETEX: conditions, and when the value shall expire.
//!
//! The commands share one grammar and differ in what of it they allow. Options that exclude each other are a
//! syntax error; one that is said twice counts once, and of a time said twice the last one counts.

use std::ops::Range;

use command::context::Context;
use resp::args::Args;
use resp::error::{self, Error};
use value::StringRef;

use super::digest;
use crate::options::{Time, TimeUnit, is};

/// Whose options are read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verb {
    Set,
    Getex,
    Msetex,
    Hsetex,
    Hgetex,
}

/// What must hold for a value to be written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Condition<'a> {
    Always,
    /// NX: there is no such key.
    Absent,
    /// XX: there is one.
    Present,
    /// IFEQ, IFNE, IFDEQ, IFDNE: what is there is this string, or another one.
    Compared(Comparison<'a>),
}

/// A question about the string under a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Comparison<'a> {
    with: With<'a>,
    /// Whether it is to be the same.
    equal: bool,
}

/// What a string is compared with.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum With<'a> {
    Value(&'a [u8]),
    Digest(&'a [u8]),
}

impl<'a> Comparison<'a> {
    /// The comparison that a word asks for, if it does.
    pub(crate) fn parse(word: &[u8], arg: &'a [u8]) -> Option<Self> {
        let words = [("IFEQ", false, true), ("IFNE", false, false), ("IFDEQ", true, true), ("IFDNE", true, false)];
        let (_, by_digest, equal) = words.into_iter().find(|(name, ..)| is(word, name))?;
        let with = if by_digest { With::Digest(arg) } else { With::Value(arg) };
        Some(Self { with, equal })
    }

    /// Whether it holds for what is there. No string is equal to one that is absent.
    pub(crate) fn holds(self, present: Option<StringRef<'_>>) -> Result<bool, Error> {
        let same = match (present, self.with) {
            (None, _) => false,
            (Some(present), With::Value(wanted)) => present == StringRef::Bytes(wanted),
            (Some(present), With::Digest(wanted)) => digest::matches(wanted, present)?,
        };
        Ok(same == self.equal)
    }
}

/// What becomes of the key's expiry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Lifetime<'a> {
    /// Nothing was said.
    Unsaid,
    /// KEEPTTL.
    Keep,
    /// PERSIST.
    Persist,
    /// EX, PX, EXAT or PXAT, found at this index of the arguments.
    Until(Time<'a>, usize),
}

/// The options of one command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options<'a> {
    pub(crate) condition: Condition<'a>,
    /// FNX and FXX: the same of the fields of a hash.
    pub(crate) fields: Condition<'a>,
    pub(crate) lifetime: Lifetime<'a>,
    /// GET: answer the former value.
    pub(crate) get: bool,
}

impl<'a> Options<'a> {
    /// Those of a command without any.
    pub(crate) const NONE: Self =
        Options { condition: Condition::Always, fields: Condition::Always, lifetime: Lifetime::Unsaid, get: false };

    /// Reads the arguments from `first` on.
    #[inline]
    pub(crate) fn parse(args: &Args<'a>, first: usize, verb: Verb) -> Result<Self, Error> {
        if first < args.len() { Self::parse_within(args, first..args.len(), verb) } else { Ok(Self::NONE) }
    }

    /// Reads the arguments with these indexes.
    pub(crate) fn parse_within(args: &Args<'a>, within: Range<usize>, verb: Verb) -> Result<Self, Error> {
        let mut options = Self::NONE;
        let writes = !matches!(verb, Verb::Getex | Verb::Hgetex);
        let word_at = |at: usize| args.get(at).filter(|_| at < within.end);
        let mut at = within.start;
        while let Some(word) = word_at(at) {
            let Options { condition, fields, lifetime, .. } = options;
            if let (Some(unit), Some(amount)) = (TimeUnit::read(word), word_at(at + 1)) {
                match lifetime {
                    Lifetime::Unsaid => {}
                    Lifetime::Until(time, _) if time.unit == unit => {}
                    _ => return Err(error::common::SYNTAX),
                }
                options.lifetime = Lifetime::Until(Time { unit, amount }, at);
                at += 1;
            } else if writes && is(word, "NX") && matches!(condition, Condition::Always | Condition::Absent) {
                options.condition = Condition::Absent;
            } else if writes && is(word, "XX") && matches!(condition, Condition::Always | Condition::Present) {
                options.condition = Condition::Present;
            } else if verb == Verb::Hsetex && is(word, "FNX") && fields != Condition::Present {
                options.fields = Condition::Absent;
            } else if verb == Verb::Hsetex && is(word, "FXX") && fields != Condition::Absent {
                options.fields = Condition::Present;
            } else if verb == Verb::Set && is(word, "GET") {
                options.get = true;
            } else if writes && is(word, "KEEPTTL") && matches!(lifetime, Lifetime::Unsaid | Lifetime::Keep) {
                options.lifetime = Lifetime::Keep;
            } else if !writes && is(word, "PERSIST") && matches!(lifetime, Lifetime::Unsaid | Lifetime::Persist) {
                options.lifetime = Lifetime::Persist;
            } else {
                let comparison = match word_at(at + 1) {
                    Some(arg) if verb == Verb::Set && condition == Condition::Always => Comparison::parse(word, arg),
                    _ => None,
                };
                options.condition = Condition::Compared(comparison.ok_or(error::common::SYNTAX)?);
                at += 1;
            }
            at += 1;
        }
        Ok(options)
    }

    /// The time at which the value shall expire, if one was said.
    pub(crate) fn expire_at(&self, ctx: &Context<'_, '_>) -> Result<Option<keyspace::UnixMillis>, Error> {
        match self.lifetime {
            Lifetime::Until(time, _) => time.at(ctx).map(Some),
            _ => Ok(None),
        }
    }
}
