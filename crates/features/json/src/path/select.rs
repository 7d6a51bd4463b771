//! Finds the values that a path matches, in the order of RFC 9535.
//!
//! Recursive segments, repeated selectors and nested filters multiply the work, so a short path could run for hours. A [`Budget`]
//! allows work in proportion to the document, which is all that a path needs unless it returns to the same values over and over.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use regex::{Regex, RegexBuilder};
use resp::error::Error;
use smallvec::SmallVec;

use super::syntax::{Operand, Operator, Path, Query, Segment, Selector, Test};
use crate::error;
use crate::store::{Container, MAX_DEPTH, Numbers, Ref, View};

/// The steps and matches that any document allows.
const BASE_STEPS: usize = 4 << 20;
const BASE_MATCHES: usize = 1 << 20;
/// A filter may start again at the root, so the walk can nest deeper than the document.
const MAX_NESTING: usize = 4 * MAX_DEPTH;

const REGEX_BYTES: usize = 1 << 20;
const REGEX_STEPS: usize = 2000;
const CACHED_REGEXES: usize = 16;

/// The positions of a value and its ancestors among their siblings, from the root down.
pub type Location = SmallVec<usize, 4>;

pub struct Match<'a> {
    pub value: Ref<'a>,
    pub location: Location,
}

/// The work that is left for the paths of one command in one document.
pub struct Budget {
    steps: usize,
    matches: usize,
    /// Whether an invalid regular expression in the path is an error. Otherwise it matches nothing.
    is_strict: bool,
}

impl Budget {
    /// For paths of `path_bytes` in all.
    pub fn new(root: Ref<'_>, path_bytes: usize) -> Self {
        // Every value takes at least a byte.
        let values = root.memory();
        Budget {
            steps: BASE_STEPS + values * (16 + path_bytes.min(240)),
            matches: BASE_MATCHES + values,
            is_strict: true,
        }
    }

    /// For a command that has succeeded before, on the primary or before a restart.
    pub fn unlimited() -> Self {
        Budget { steps: usize::MAX, matches: usize::MAX, is_strict: false }
    }
}

impl<'a> Path<'a> {
    /// What a read returns: all matches of a JSONPath, or the first of a legacy path.
    pub fn values(&'a self, root: Ref<'a>, budget: &mut Budget) -> Result<SmallVec<Ref<'a>, 1>, Error> {
        let mut values = SmallVec::new();
        Walk::run(&self.segments, root, budget, &mut |walk, value| {
            walk.count_match()?;
            values.push(value);
            if self.is_legacy { Err(Halt::Enough) } else { Ok(()) }
        })?;
        Ok(values)
    }

    /// What a write changes: all matches.
    pub fn matches(&'a self, root: Ref<'a>, budget: &mut Budget) -> Result<Vec<Match<'a>>, Error> {
        locate(&self.segments, root, budget)
    }

    /// The matches of the path without its last segment.
    pub fn parents(&'a self, root: Ref<'a>, budget: &mut Budget) -> Result<Vec<Match<'a>>, Error> {
        self.segments.split_last().map_or(Ok(Vec::new()), |(_, parent)| locate(parent, root, budget))
    }
}

fn locate<'a>(segments: &'a [Segment<'a>], root: Ref<'a>, budget: &mut Budget) -> Result<Vec<Match<'a>>, Error> {
    let mut matches = Vec::new();
    Walk::run(segments, root, budget, &mut |walk, value| {
        walk.count_match()?;
        walk.spend(walk.location.len())?;
        matches.push(Match { value, location: Location::from(&walk.location[..]) });
        Ok(())
    })?;
    Ok(matches)
}

/// Why a walk ends early.
enum Halt {
    Enough,
    TooCostly,
    Regex(Box<regex::Error>),
}

type Found<'f, 'a> = dyn FnMut(&mut Walk<'a, '_>, Ref<'a>) -> Result<(), Halt> + 'f;

/// Tests one value of an operand, or `None` if the operand has no value.
type Check<'f, 'a> = dyn FnMut(&mut Walk<'a, '_>, Option<Ref<'a>>) -> Result<bool, Halt> + 'f;

struct Walk<'a, 'b> {
    root: Ref<'a>,
    budget: &'b mut Budget,
    location: Location,
    nesting: usize,
    regexes: BTreeMap<Vec<u8>, Result<Regex, regex::Error>>,
}

impl<'a> Walk<'a, '_> {
    fn run(
        segments: &'a [Segment<'a>],
        root: Ref<'a>,
        budget: &mut Budget,
        found: &mut Found<'_, 'a>,
    ) -> Result<(), Error> {
        let mut walk = Walk { root, budget, location: Location::new(), nesting: 0, regexes: BTreeMap::new() };
        match walk.follow(segments, root, found) {
            Ok(()) | Err(Halt::Enough) => Ok(()),
            Err(Halt::TooCostly) => Err(error::TOO_COSTLY),
            Err(Halt::Regex(reason)) => Err(error::malformed_regex(&reason)),
        }
    }

    fn spend(&mut self, steps: usize) -> Result<(), Halt> {
        self.budget.steps = self.budget.steps.checked_sub(steps).ok_or(Halt::TooCostly)?;
        Ok(())
    }

    fn count_match(&mut self) -> Result<(), Halt> {
        self.budget.matches = self.budget.matches.checked_sub(1).ok_or(Halt::TooCostly)?;
        Ok(())
    }

    /// Runs `inner` one level deeper in the recursion.
    fn nested<R>(&mut self, inner: impl FnOnce(&mut Self) -> Result<R, Halt>) -> Result<R, Halt> {
        self.spend(1)?;
        if self.nesting == MAX_NESTING {
            return Err(Halt::TooCostly);
        }
        self.nesting += 1;
        let result = inner(self);
        self.nesting -= 1;
        result
    }

    fn follow(&mut self, segments: &'a [Segment<'a>], value: Ref<'a>, found: &mut Found<'_, 'a>) -> Result<(), Halt> {
        let Some((segment, rest)) = segments.split_first() else { return found(self, value) };
        let (View::Array(children) | View::Object(children)) = value.view() else { return Ok(()) };
        let is_array = matches!(value.view(), View::Array(_));
        for selector in &segment.selectors {
            self.spend(1)?;
            match selector {
                Selector::Name(name) if !is_array => {
                    self.spend(name.len() / 64)?;
                    self.enter_each(children.member(name).into_iter(), rest, found)?;
                }
                Selector::Index(index) if is_array => {
                    let at = usize::try_from(if *index < 0 { index + children.len() as i64 } else { *index }).ok();
                    self.enter_each(at.and_then(|at| Some((at, children.get(at)?))).into_iter(), rest, found)?;
                }
                Selector::Slice { start, end, step } if is_array => {
                    self.enter_each(slice(children, *start, *end, *step), rest, found)?;
                }
                Selector::Wildcard => self.enter_each(positioned(children), rest, found)?,
                Selector::Filter(test) => {
                    for (at, child) in positioned(children) {
                        if self.holds(test, child)? {
                            self.enter_each(std::iter::once((at, child)), rest, found)?;
                        }
                    }
                }
                Selector::Name(_) | Selector::Index(_) | Selector::Slice { .. } => {}
            }
        }
        if segment.is_recursive { self.enter_each(positioned(children), segments, found) } else { Ok(()) }
    }

    fn enter_each(
        &mut self,
        children: impl Iterator<Item = (usize, Ref<'a>)>,
        segments: &'a [Segment<'a>],
        found: &mut Found<'_, 'a>,
    ) -> Result<(), Halt> {
        for (at, child) in children {
            self.location.push(at);
            let result = self.nested(|walk| walk.follow(segments, child, found));
            self.location.pop();
            result?;
        }
        Ok(())
    }

    fn holds(&mut self, test: &'a Test<'a>, current: Ref<'a>) -> Result<bool, Halt> {
        self.nested(|walk| match test {
            Test::Any(parts) => walk.has_part(parts, true, current),
            Test::All(parts) => Ok(!walk.has_part(parts, false, current)?),
            Test::Not(inner) => Ok(!walk.holds(inner, current)?),
            Test::Exists(query) => walk.any_match(query, current, &mut |_, value| Ok(value.is_some())),
            Test::Compare(left, operator, right) => {
                let is_literal = matches!(right, Operand::Literal(_));
                walk.any_value(left, current, &mut |walk, left| {
                    walk.any_value(right, current, &mut |walk, right| match (left, right) {
                        (Some(text), Some(pattern)) if *operator == Operator::Matches => {
                            walk.is_match(text, pattern, is_literal)
                        }
                        _ => walk.compare(left, *operator, right),
                    })
                })
            }
        })
    }

    /// Whether one of the tests has this outcome.
    fn has_part(&mut self, parts: &'a [Test<'a>], outcome: bool, current: Ref<'a>) -> Result<bool, Halt> {
        for part in parts {
            if self.holds(part, current)? == outcome {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether any value of an operand passes the check.
    fn any_value(
        &mut self,
        operand: &'a Operand<'a>,
        current: Ref<'a>,
        check: &mut Check<'_, 'a>,
    ) -> Result<bool, Halt> {
        match operand {
            Operand::Literal(value) => check(self, Some(value.get())),
            Operand::Query(query) => self.any_match(query, current, check),
        }
    }

    fn any_match(&mut self, query: &'a Query<'a>, current: Ref<'a>, check: &mut Check<'_, 'a>) -> Result<bool, Halt> {
        let (start, mut is_empty) = (if query.is_from_root { self.root } else { current }, true);
        let outcome = self.follow(&query.segments, start, &mut |walk, value| {
            is_empty = false;
            if check(walk, Some(value))? { Err(Halt::Enough) } else { Ok(()) }
        });
        match outcome {
            Ok(()) => Ok(is_empty && check(self, None)?),
            Err(Halt::Enough) => Ok(true),
            Err(halt) => Err(halt),
        }
    }

    fn compare(&mut self, left: Option<Ref<'a>>, operator: Operator, right: Option<Ref<'a>>) -> Result<bool, Halt> {
        let order = match (left, right) {
            (Some(left), Some(right)) => {
                self.spend(left.memory().min(right.memory()) / 8)?;
                match (left.view(), right.view()) {
                    (View::Number(a), View::Number(b)) => Some(a.compare(b)),
                    (View::String(a), View::String(b)) => {
                        self.spend(left.length().max(right.length()) / 256)?;
                        Some(a.bytes().cmp(&b.bytes()))
                    }
                    _ => left.equals(right, Numbers::ByValue).then_some(Ordering::Equal),
                }
            }
            (None, None) => Some(Ordering::Equal),
            _ => None,
        };
        Ok(match operator {
            Operator::Equal => order.is_some_and(Ordering::is_eq),
            Operator::NotEqual => !order.is_some_and(Ordering::is_eq),
            Operator::Less => order.is_some_and(Ordering::is_lt),
            Operator::LessOrEqual => order.is_some_and(Ordering::is_le),
            Operator::Greater => order.is_some_and(Ordering::is_gt),
            Operator::GreaterOrEqual => order.is_some_and(Ordering::is_ge),
            Operator::Matches => false,
        })
    }

    /// An invalid pattern that is not a literal of the path is data, and matches nothing.
    fn is_match(&mut self, text: Ref<'a>, pattern: Ref<'a>, is_literal: bool) -> Result<bool, Halt> {
        self.spend(text.length() + pattern.length() / 8)?;
        let (View::String(text), View::String(pattern)) = (text.view(), pattern.view()) else { return Ok(false) };
        let pattern = pattern.bytes();
        if !self.regexes.contains_key(&*pattern) {
            self.spend(REGEX_STEPS + 64 * pattern.len())?;
            if self.regexes.len() == CACHED_REGEXES {
                self.regexes.pop_last();
            }
            let regex = RegexBuilder::new(&String::from_utf8_lossy(&pattern)).size_limit(REGEX_BYTES).build();
            self.regexes.insert(pattern.to_vec(), regex);
        }
        match &self.regexes[&*pattern] {
            Ok(regex) => Ok(regex.is_match(&String::from_utf8_lossy(&text.bytes()))),
            Err(regex::Error::Syntax(_)) if !is_literal || !self.budget.is_strict => Ok(false),
            Err(reason) => Err(Halt::Regex(Box::new(reason.clone()))),
        }
    }
}

fn positioned(children: Container<'_>) -> impl Iterator<Item = (usize, Ref<'_>)> {
    children.entries().map(|(_, child)| child).enumerate()
}

fn slice(
    elements: Container<'_>,
    start: Option<i64>,
    end: Option<i64>,
    step: i64,
) -> impl Iterator<Item = (usize, Ref<'_>)> {
    let len = elements.len() as i64;
    // Going backwards, -1 is the end before the first element.
    let (low, high) = if step < 0 { (-1, len - 1) } else { (0, len) };
    let bound = |index: i64| (if index < 0 { index + len } else { index }).clamp(low, high);
    let (start, end) = if step < 0 {
        (start.map_or(high, bound), end.map_or(low, bound))
    } else {
        (start.map_or(low, bound), end.map_or(high, bound))
    };
    let positions = std::iter::successors(Some(start), move |at| at.checked_add(step));
    let mut consecutive = elements.entries_from(start.max(0) as usize);
    positions.take_while(move |at| step != 0 && end.cmp(at) == step.cmp(&0)).map_while(move |at| {
        let element = if step == 1 { consecutive.next()?.1 } else { elements.get(at as usize)? };
        Some((at as usize, element))
    })
}
