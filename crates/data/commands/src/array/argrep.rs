//! ARGREP: the indexes of the elements that look a certain way.
//!
//! ```text
//!   ARGREP key start end  EXACT text | MATCH part | GLOB pattern | RE expression …  [AND | OR] [LIMIT n] [WITHVALUES] [NOCASE]
//! ```
//!
//! Options may stand anywhere and hold for all predicates. `-` is the index 0, `+` that of the last element.

use command::context::{Context, Done};
use memchr::memmem::Finder;
use resp::error::{self, Error};
use structures::glob;
use value::Array;

use super::arscan::answer_found;
use super::regex::Regex;
use super::{Span, index, limit};
use crate::options::is;

const MOST_PREDICATES: usize = 250;
const LONGEST_EXPRESSION: usize = 2048;
/// The steps that all expressions of one command may compile to: counted repetitions multiply.
const MOST_STEPS: usize = 1 << 18;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Exact,
    Part,
    Glob,
    Expression,
}

const KINDS: [(&str, Kind); 4] =
    [("EXACT", Kind::Exact), ("MATCH", Kind::Part), ("GLOB", Kind::Glob), ("RE", Kind::Expression)];

type Predicate<'a> = Box<dyn FnMut(&[u8]) -> bool + 'a>;

pub(super) fn argrep(ctx: &mut Context<'_, '_>) -> Done {
    let (key, rest) = (ctx.key(1), ctx.args.from(4));
    let (from, to) = (bound(ctx.args.at(2))?, bound(ctx.args.at(3))?);
    let (mut patterns, mut most) = (Vec::new(), usize::MAX);
    let (mut needs_all, mut with_values, mut any_case) = (false, false, false);
    let mut words = rest.iter();
    while let Some(word) = words.next() {
        if let Some((_, kind)) = KINDS.into_iter().find(|(name, _)| is(word, name)) {
            let pattern = words.next().ok_or(error::common::SYNTAX)?;
            if patterns.len() == MOST_PREDICATES {
                return Err(error::array::MANY_PREDICATES.into());
            }
            if kind == Kind::Expression && pattern.len() > LONGEST_EXPRESSION {
                return Err(error::array::REGEX_LONG.into());
            }
            patterns.push((kind, pattern));
        } else if is(word, "LIMIT") {
            most = limit(words.next().ok_or(error::common::SYNTAX)?)?;
        } else if is(word, "AND") || is(word, "OR") {
            needs_all = is(word, "AND");
        } else if is(word, "WITHVALUES") {
            with_values = true;
        } else if is(word, "NOCASE") {
            any_case = true;
        } else {
            return Err(error::common::SYNTAX.into());
        }
    }
    if patterns.is_empty() {
        return Err(error::common::SYNTAX.into());
    }
    let mut room = MOST_STEPS;
    let predicates = patterns.into_iter().map(|(kind, pattern)| predicate(kind, pattern, any_case, &mut room));
    let mut predicates = predicates.collect::<Result<Vec<_>, _>>()?;

    let array = ctx.space.read::<Array>(&key)?;
    let last = array.map_or(0, Array::end).saturating_sub(1);
    let found = Span { from: from.unwrap_or(last), to: to.unwrap_or(last) }.elements(array).filter(|(_, item)| {
        let (text, mut each) = (item.text(), predicates.iter_mut());
        if needs_all { each.all(|holds| holds(&text)) } else { each.any(|holds| holds(&text)) }
    });
    answer_found(ctx.reply, found.take(most), with_values);
    Ok(())
}

/// An end of the range; `None` is the last element.
fn bound(arg: &[u8]) -> Result<Option<u64>, Error> {
    match arg {
        b"-" => Ok(Some(0)),
        b"+" => Ok(None),
        _ => index(arg).map(Some),
    }
}

fn predicate<'a>(kind: Kind, pattern: &'a [u8], any_case: bool, room: &mut usize) -> Result<Predicate<'a>, Error> {
    Ok(match (kind, any_case) {
        (Kind::Exact, false) => Box::new(move |text| text == pattern),
        (Kind::Exact, true) => Box::new(move |text| text.eq_ignore_ascii_case(pattern)),
        (Kind::Part, false) => {
            let finder = Finder::new(pattern);
            Box::new(move |text| finder.find(text).is_some())
        }
        (Kind::Part, true) => {
            let (finder, mut lower) = (Finder::new(&pattern.to_ascii_lowercase()).into_owned(), Vec::new());
            Box::new(move |text| {
                text.clone_into(&mut lower);
                lower.make_ascii_lowercase();
                finder.find(&lower).is_some()
            })
        }
        (Kind::Glob, false) => Box::new(move |text| glob::matches(pattern, text)),
        (Kind::Glob, true) => Box::new(move |text| glob::matches_nocase(pattern, text)),
        (Kind::Expression, _) if pattern.is_empty() => return Err(error::array::REGEX_EMPTY),
        (Kind::Expression, _) => {
            let mut regex = Regex::new(pattern, any_case, room)?;
            Box::new(move |text| regex.is_in(text))
        }
    })
}
