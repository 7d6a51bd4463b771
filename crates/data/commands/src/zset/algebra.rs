//! Union, intersection and difference of sorted sets and sets; a set's members have the score 1.
//!
//! ```text
//!   union        weight × score of every input that has the member, aggregated; with COUNT the weight alone, summed
//!   intersection the same, for members that all inputs have
//!   difference   the first input's scores, without the members of the others
//! ```
//!
//! Inputs are taken from the smallest to the biggest, which decides how sums of floats are rounded. A product or a sum
//! that is no number (infinities against each other, infinity times 0) is 0.
//!
//! A result is a list first, and is put in order once it is complete: only what is stored becomes a sorted set.
//!
//! Costs, for inputs of n members together and a result of m: union O(n), intersection O(smallest × inputs) lookups,
//! difference O(first × inputs) lookups; the order then takes m log m.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::hash::{Hash, Hasher};

use keyspace::Space;
use resp::error::{self, Error};
use smallvec::SmallVec;
use structures::hash::{State, hash};
use value::{AliveSet, Item, ItemText, Prefetch, Set, Zset};

use crate::set::TOGETHER;

/// How the scores of one member are made one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Aggregate {
    #[default]
    Sum,
    Min,
    Max,
    /// How many inputs have the member: their scores do not matter.
    Count,
}

impl Aggregate {
    /// What an input gives that has a member with this score.
    fn weigh(self, weight: f64, score: f64) -> f64 {
        if self == Aggregate::Count { weight } else { weight * score }
    }

    fn of(self, so_far: f64, score: f64) -> f64 {
        match self {
            Aggregate::Sum | Aggregate::Count => or_zero(so_far + score),
            Aggregate::Min if score < so_far => score,
            Aggregate::Max if score > so_far => score,
            Aggregate::Min | Aggregate::Max => so_far,
        }
    }
}

fn or_zero(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

/// What an input is.
#[derive(Clone, Copy)]
enum Members<'s> {
    Absent,
    Plain(&'s Set),
    /// A set with member TTLs.
    Expiring(AliveSet<'s>),
    Scored(&'s Zset),
}

impl<'s> Members<'s> {
    fn len(self) -> usize {
        match self {
            Members::Absent => 0,
            Members::Plain(set) => set.len(),
            Members::Expiring(set) => set.stored.len(),
            Members::Scored(zset) => zset.len(),
        }
    }

    #[inline]
    fn score(self, hash: u64, member: &[u8]) -> Option<f64> {
        match self {
            Members::Absent => None,
            Members::Plain(set) => set.contains_hashed(hash, member).then_some(1.0),
            Members::Expiring(set) => set.contains(member).then_some(1.0),
            Members::Scored(zset) => zset.score_hashed(hash, member),
        }
    }

    /// Asks for the memory in which members with these hashes will be looked for.
    fn fetch(self, hashes: &[u64]) {
        match self {
            Members::Absent | Members::Expiring(_) => {}
            Members::Plain(set) => set.fetch(hashes),
            Members::Scored(zset) => zset.fetch(hashes),
        }
    }

    /// Shows members to `f` as long as it answers true.
    fn all(self, mut f: impl FnMut(Item<'s>, f64) -> bool) {
        match self {
            Members::Absent => true,
            Members::Plain(set) => set.iter().all(|member| f(member, 1.0)),
            Members::Expiring(set) => set.iter().all(|member| f(member, 1.0)),
            Members::Scored(zset) => zset.iter().all(|(member, score)| f(member, score)),
        };
    }
}

/// Members that are looked for together, with their hashes and scores.
type Few<'s> = SmallVec<(u64, ItemText<'s>, f64), TOGETHER>;

/// Shows members with their hashes to `f` as long as it answers true. They are looked for in the `others` a few at a time, so
/// that memory is waited for once and not for each.
fn sift<'s>(members: Members<'s>, others: &[Input<'s>], mut f: impl FnMut(u64, &ItemText<'s>, f64) -> bool) {
    if others.iter().all(|input| input.members.len() <= structures::table::CACHED) {
        // A build with a profile would call this for each member, which costs ZDIFF a tenth of its time.
        return members.all(
            #[inline(always)]
            |member, score| {
                let text = member.text();
                f(hash(&text), &text, score)
            },
        );
    }
    let mut few: Few<'s> = SmallVec::new();
    let mut show = |few: &mut Few<'s>| {
        let hashes: SmallVec<u64, TOGETHER> = few.iter().map(|(hash, ..)| *hash).collect();
        others.iter().for_each(|input| input.members.fetch(&hashes));
        let goes_on = few.iter().all(|(hash, member, score)| f(*hash, member, *score));
        few.clear();
        goes_on
    };
    let mut goes_on = true;
    members.all(|member, score| {
        let text = member.text();
        few.push((hash(&text), text, score));
        if few.len() == TOGETHER {
            goes_on = show(&mut few);
        }
        goes_on
    });
    if goes_on {
        show(&mut few);
    }
}

/// An input with its weight.
#[derive(Clone, Copy)]
pub(super) struct Input<'s> {
    members: Members<'s>,
    pub(super) weight: f64,
}

/// Whether an input is a set with member TTLs.
pub(super) fn has_ttls(inputs: &Inputs<'_>) -> bool {
    inputs.iter().any(|input| matches!(input.members, Members::Expiring(_)))
}

/// The inputs of one command; most name a few.
pub(super) type Inputs<'s> = SmallVec<Input<'s>, 8>;

#[derive(Clone, Copy)]
enum Kind {
    Absent,
    Plain,
    Scored,
}

/// The sorted sets and sets under these keys, in their order, with weight 1.
pub(super) fn gather<'s, 'k>(
    space: &'s mut Space<'_>,
    names: impl Iterator<Item = &'k [u8]> + Clone,
) -> Result<Inputs<'s>, Error> {
    let mut kinds: SmallVec<Kind, 8> = SmallVec::new();
    for name in names.clone() {
        kinds.push(match space.find(&space.key(name)) {
            None => Kind::Absent,
            Some(view) => match view.type_name() {
                "set" => Kind::Plain,
                "zset" => Kind::Scored,
                _ => return Err(error::common::WRONGTYPE),
            },
        });
    }
    let space = &*space;
    let input = |(name, kind)| {
        let key = space.key(name);
        let members = match kind {
            Kind::Absent => Members::Absent,
            Kind::Plain => match space.read_again::<Set>(&key).map(|set| set.alive(space.moment())) {
                Some(set) if set.stored.earliest_expire().is_some() => Members::Expiring(set),
                set => set.map_or(Members::Absent, |set| Members::Plain(set.stored)),
            },
            Kind::Scored => space.read_again::<Zset>(&key).map_or(Members::Absent, Members::Scored),
        };
        Input { members, weight: 1.0 }
    };
    Ok(names.zip(kinds).map(input).collect())
}

fn sort(inputs: &mut Inputs<'_>) {
    inputs.sort_by_key(|input| input.members.len());
}

/// A member by its bytes. An [`ItemText`] would take twice the memory in a result.
pub(super) enum Name<'s> {
    Stored(&'s [u8]),
    Written(SmallVec<u8, 40>),
}

impl<'s> From<&ItemText<'s>> for Name<'s> {
    #[inline]
    fn from(text: &ItemText<'s>) -> Self {
        match text {
            ItemText::Stored(bytes) => Name::Stored(bytes),
            _ => Name::Written(text[..].into()),
        }
    }
}

impl AsRef<[u8]> for Name<'_> {
    #[inline]
    fn as_ref(&self) -> &[u8] {
        match self {
            Name::Stored(bytes) => bytes,
            Name::Written(bytes) => bytes,
        }
    }
}

impl PartialEq for Name<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.as_ref() == other.as_ref()
    }
}

impl Eq for Name<'_> {}

impl Hash for Name<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write(self.as_ref());
    }
}

/// Members with their scores, in the order of a sorted set.
pub(super) type Ranked<'s> = Vec<(Name<'s>, f64)>;

fn rank(mut members: Ranked<'_>) -> Ranked<'_> {
    members.sort_unstable_by(|(a, x), (b, y)| {
        x.partial_cmp(y).unwrap_or(Ordering::Equal).then_with(|| a.as_ref().cmp(b.as_ref()))
    });
    members
}

pub(super) fn union(mut inputs: Inputs<'_>, aggregate: Aggregate) -> Ranked<'_> {
    sort(&mut inputs);
    let most = inputs.last().map_or(0, |input| input.members.len());
    let mut result: HashMap<Name<'_>, f64, State> = HashMap::with_capacity_and_hasher(most, State);
    for input in &inputs {
        input.members.all(|member, score| {
            let weighted = or_zero(aggregate.weigh(input.weight, score));
            let so_far = result.entry(Name::from(&member.text()));
            so_far.and_modify(|so_far| *so_far = aggregate.of(*so_far, weighted)).or_insert(weighted);
            true
        });
    }
    rank(result.into_iter().collect())
}

pub(super) fn intersection(inputs: Inputs<'_>, aggregate: Aggregate) -> Ranked<'_> {
    let mut result = Vec::new();
    intersect(inputs, aggregate, |member, score| {
        result.push((member.into(), score));
        true
    });
    rank(result)
}

/// Shows the members of the intersection to `f` as long as it answers true.
pub(super) fn intersect<'s>(
    mut inputs: Inputs<'s>,
    aggregate: Aggregate,
    mut f: impl FnMut(&ItemText<'s>, f64) -> bool,
) {
    sort(&mut inputs);
    let Some((smallest, others)) = inputs.split_first() else { return };
    sift(smallest.members, others, |hash, member, score| {
        let mut sum = None;
        let first = || or_zero(aggregate.weigh(smallest.weight, score));
        for input in others {
            let Some(score) = input.members.score(hash, member) else { return true };
            sum = Some(aggregate.of(sum.unwrap_or_else(first), aggregate.weigh(input.weight, score)));
        }
        f(member, sum.unwrap_or_else(first))
    });
}

pub(super) fn difference(inputs: Inputs<'_>) -> Ranked<'_> {
    let mut result = Vec::new();
    if let Some((first, others)) = inputs.split_first() {
        sift(first.members, others, |hash, member, score| {
            if others.iter().all(|input| input.members.score(hash, member).is_none()) {
                result.push((member.into(), score));
            }
            true
        });
    }
    rank(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_no_number_is_zero() {
        let inf = f64::INFINITY;
        assert_eq!(Aggregate::Sum.of(inf, -inf), 0.0);
        assert_eq!(Aggregate::Sum.of(inf, 1.0), inf);
        assert_eq!(Aggregate::Min.of(1.0, f64::NAN), 1.0);
        assert_eq!(Aggregate::Max.of(1.0, 2.0), 2.0);
        assert_eq!(Aggregate::Min.of(1.0, 2.0), 1.0);
        assert_eq!(or_zero(inf * 0.0), 0.0);
    }
}
