//! Explores every order of moves, deliveries and requests for one slot with one key in three shards, with the real transitions.
//!
//! Each entry counts as committed at once, and can then reach any shard at any time, any number of times. `tests/ownership.rs` and the
//! simulator cover commits, failovers and recording. An `ASKING` that outlives its generation is left out: that hazard is Redis' own.

use std::collections::BTreeSet;

use roster::weaken::{self, Rule};

use super::entry::{Entry, Keys, State};
use crate::id::ShardId;

const SHARDS: [usize; 3] = [0, 1, 2];

fn id(shard: usize) -> ShardId {
    ShardId::parse(&[b'a' + shard as u8; 40]).unwrap()
}

fn index(shard: ShardId) -> usize {
    usize::from(shard.as_bytes()[0] - b'a')
}

/// What may go wrong once. Both lose writes, so only the number of holders is checked.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Disaster {
    None,
    /// A forced recovery takes a shard back to an earlier state.
    Force,
    Saved(usize, Option<Entry>),
    /// A shard records the slot as if its holder were lost.
    Record,
    Over,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    log: [Option<Entry>; 3],
    value: [Option<u8>; 3],
    announced: BTreeSet<Entry>,
    truth: Option<u8>,
    /// The generation whose atomic move has paused writes and copied the key.
    copied: Option<u64>,
    /// The shard to which a client follows an `ASK`.
    asking: Option<usize>,
    moves: u8,
    writes: u8,
    disaster: Disaster,
}

impl World {
    fn with(&self, change: impl FnOnce(&mut World)) -> World {
        let mut next = self.clone();
        change(&mut next);
        next
    }

    fn append(&mut self, shard: usize, entry: Entry) {
        self.log[shard] = Some(entry);
        self.announced.insert(entry);
    }

    fn held(&self, shard: usize) -> Option<Entry> {
        self.log[shard].filter(|entry| entry.owner == id(shard) && (entry.state == State::Held || entry.is_open()))
    }

    fn answers(&self) -> impl Iterator<Item = World> {
        let deliveries = SHARDS.into_iter().flat_map(|shard| self.announced.iter().map(move |entry| (shard, *entry)));
        deliveries.filter_map(|(shard, entry)| {
            let (next, keys) = entry.answer(self.log[shard], id(shard))?;
            Some(self.with(|it| {
                it.append(shard, next);
                it.value[shard].take_if(|_| keys != Keys::Keep);
            }))
        })
    }

    /// What tools and jobs can do at one shard.
    fn operations(&self, me: usize, next: &mut Vec<World>) {
        let Some(entry) = self.log[me] else { return };
        for wanted in SHARDS {
            let cost = u8::from(entry.state == State::Held);
            let step = entry.step_towards(id(wanted), id(me), self.value[me].is_some()).filter(|_| self.moves >= cost);
            next.extend(step.map(|step| self.with(|it| (it.append(me, step), it.moves -= cost).0)));
        }
        let (target, is_holder) = (index(entry.target), self.held(me).is_some());
        for (to, is_atomic) in SHARDS.into_iter().flat_map(|to| [(to, false), (to, true)]) {
            let resumes = entry.state == State::Returning && to == target && !is_atomic;
            if is_holder && to != me && self.moves > 0 && (entry.state == State::Held || resumes) {
                next.push(self.with(|it| {
                    it.append(me, entry.opened(id(to), is_atomic));
                    (it.moves, it.asking) = (it.moves - 1, None);
                }));
            }
        }
        if is_holder && entry.is_atomic {
            next.push(self.with(|it| it.append(me, entry.held_by(id(me)))));
            if self.copied == Some(entry.generation) {
                next.push(self.with(|it| (it.append(me, entry.given(entry.target)), it.value[me] = None).0));
            } else if entry.state == State::Importing {
                next.push(self.with(|it| {
                    (it.copied, it.value[target]) = (Some(entry.generation), it.value[me].or(it.value[target]));
                }));
            }
        }
        // `MIGRATE`, in either direction.
        let to = index(entry.peer_of(id(me)));
        let accepts = |it: Entry| {
            it.is_shared() && it.state == if it.owner == id(to) { State::Returning } else { State::Importing }
        };
        if entry.is_shared()
            && self.value[me].is_some()
            && self.log[to].is_some_and(|it| accepts(it) && it.involves(id(to)))
        {
            next.push(self.with(|it| it.value[to] = it.value[me].take()));
        }
    }

    /// A client's request, as `node::cluster::route` answers it.
    fn request(&self, me: usize, is_asking: bool, next: &mut Vec<World>) -> Result<(), &'static str> {
        let is_admitted = |it: &Entry| self.held(me).is_some() || is_asking && it.is_import_of(id(me)) && !it.is_atomic;
        let Some(entry) = self.log[me].filter(is_admitted).filter(|it| self.copied != Some(it.generation)) else {
            return Ok(());
        };
        let has_last_word = (entry.owner == id(me)) == (entry.state == State::Returning && is_asking);
        if entry.is_shared() && !has_last_word && self.value[me].is_none() {
            next.push(self.with(|it| it.asking = Some(index(entry.peer_of(id(me))))));
            return Ok(());
        }
        for value in [None, Some(self.writes)].into_iter().filter(|_| self.writes > 0) {
            next.push(self.with(|it| (it.value[me], it.truth, it.writes) = (value, value, it.writes - 1)));
        }
        (self.value[me] == self.truth).ok_or("a write is lost")
    }

    fn disasters(&self, me: usize) -> Option<World> {
        match self.disaster {
            Disaster::Force => Some(self.with(|it| it.disaster = Disaster::Saved(me, it.log[me]))),
            Disaster::Saved(shard, log) if shard == me => {
                Some(self.with(|it| (it.log[me], it.disaster) = (log, Disaster::Over)))
            }
            Disaster::Record => Some(self.with(|it| {
                it.append(me, Entry::recorded(it.announced.last().unwrap().generation, id(me)));
                it.disaster = Disaster::Over;
            })),
            _ => None,
        }
    }

    fn successors(&self) -> Result<Vec<World>, &'static str> {
        let mut next = Vec::from_iter(self.answers());
        let holders = SHARDS.into_iter().filter(|shard| self.held(*shard).is_some()).count();
        let latest = self.announced.last().copied();
        let is_settled = holders == 1 && SHARDS.into_iter().any(|shard| self.held(shard) == latest);
        (is_settled || !next.is_empty()).ok_or("the slot does not end with one holder")?;
        for me in SHARDS {
            self.operations(me, &mut next);
            next.extend(self.disasters(me));
            if self.disaster == Disaster::None {
                (holders <= 1).ok_or("two shards hold the slot")?;
                self.request(me, false, &mut next)?;
                self.asking.filter(|at| *at == me).map_or(Ok(()), |_| self.request(me, true, &mut next))?;
            }
        }
        Ok(next)
    }
}

/// The number of states, or the first violation.
fn explore(moves: u8, writes: u8, disaster: Disaster) -> Result<usize, &'static str> {
    let first = Entry::recorded(0, id(0));
    let start = World {
        log: [Some(first), None, None],
        value: [Some(0), None, None],
        announced: [first].into(),
        truth: Some(0),
        copied: None,
        asking: None,
        moves,
        writes,
        disaster,
    };
    let (mut seen, mut open) = (BTreeSet::from([start.clone()]), vec![start]);
    while let Some(world) = open.pop() {
        open.extend(world.successors()?.into_iter().filter(|next| seen.insert(next.clone())));
    }
    Ok(seen.len())
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn no_order_of_two_moves_loses_a_write_or_the_holder() {
    assert!(explore(2, 2, Disaster::None).unwrap() > 10_000);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn one_holder_remains_after_a_forced_recovery_or_a_new_era() {
    for disaster in [Disaster::Force, Disaster::Record] {
        assert!(explore(2, 0, disaster).unwrap() > 1_000);
    }
}

#[test]
fn each_weakened_transition_is_caught() {
    for (rule, moves, disaster, violation) in [
        (Rule::GiveEmpty, 1, Disaster::None, "a write is lost"),
        (Rule::Decline, 1, Disaster::None, "a write is lost"),
        (Rule::StaleImport, 2, Disaster::None, "a write is lost"),
        (Rule::Overrule, 0, Disaster::Record, "the slot does not end with one holder"),
        (Rule::Forced, 1, Disaster::Force, "the slot does not end with one holder"),
    ] {
        weaken::set(Some(rule));
        assert_eq!(explore(moves, 1, disaster), Err(violation), "{rule:?}");
    }
}
