//! One entry of a shard's log about a slot, and the entry that follows it.
//!
//! ```text
//!   written by   owner      target          target          owner
//!                held g ─► open g+1 ─► importing g+1 ────────────────► given g+2 ─► held g+3, by the target
//!                                         │    ▲ open g+2
//!                                         ▼    │
//!                                      returning g+1 ─► declined g+1 ─► held g+2
//! ```
//!
//! Entries are totally ordered, by generation first. Every function here is pure.

use std::fmt;

use roster::weaken::{Rule, is_weak};

use crate::id::ShardId;

/// The generations of one era. A slot that is recorded without its owner's consent begins a new era, which outranks every move.
const ERA: u64 = 1 << 32;

/// The states of one generation are in the order in which they occur.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum State {
    /// The owner has given the slot up, or is no longer durable. Gossip decides.
    Free,
    Held,
    /// The owner has begun a move.
    Open,
    /// The target has removed its older keys of the slot, and accepts new ones.
    Importing,
    /// The target of a key-by-key move creates no more keys, so that its keys can be moved back.
    Returning,
    /// The target of a key-by-key move has no keys, and accepts none.
    Declined,
    /// The owner has no keys left, and the slot is the target's.
    Given,
}

const STATES: [(State, &str); 7] = [
    (State::Free, "free"),
    (State::Held, "held"),
    (State::Open, "open"),
    (State::Importing, "importing"),
    (State::Returning, "returning"),
    (State::Declined, "declined"),
    (State::Given, "given"),
];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Entry {
    pub generation: u64,
    pub state: State,
    pub owner: ShardId,
    /// Equal to `owner` outside a move.
    pub target: ShardId,
    pub is_atomic: bool,
}

/// What happens to a shard's keys of a slot when it appends an entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Keys {
    Keep,
    /// Another shard has them too.
    Delete,
    /// They may be the only copies.
    SetAside,
}

impl Entry {
    fn settled(generation: u64, state: State, owner: ShardId) -> Entry {
        Entry { generation, state, owner, target: owner, is_atomic: false }
    }

    /// The first entry of the era after that of `generation`.
    pub fn recorded(generation: u64, owner: ShardId) -> Entry {
        Entry::settled((generation / ERA + 1) * ERA, State::Held, owner)
    }

    pub fn held_by(self, shard: ShardId) -> Entry {
        Entry::settled(self.generation + 1, State::Held, shard)
    }

    pub fn freed(self) -> Entry {
        Entry::settled(self.generation + 1, State::Free, self.owner)
    }

    pub fn opened(self, target: ShardId, is_atomic: bool) -> Entry {
        Entry { generation: self.generation + 1, state: State::Open, target, is_atomic, ..self }
    }

    pub fn given(self, target: ShardId) -> Entry {
        Entry { generation: self.generation + 1, state: State::Given, target, ..self }
    }

    /// The shard that clients are sent to.
    pub fn holder(self) -> Option<ShardId> {
        match self.state {
            State::Free => None,
            State::Given => Some(self.target),
            _ => Some(self.owner),
        }
    }

    /// The shards without which this entry cannot stand. If one is forgotten, the slot is recorded again.
    pub fn parties(self) -> impl Iterator<Item = ShardId> {
        self.holder().into_iter().chain(self.is_shared().then_some(self.target))
    }

    pub fn involves(self, shard: ShardId) -> bool {
        self.state != State::Free && (self.owner == shard || self.target == shard)
    }

    /// The other shard of a move.
    pub fn peer_of(self, shard: ShardId) -> ShardId {
        if self.owner == shard { self.target } else { self.owner }
    }

    /// Whether a move has begun, and the owner has not decided how it ends.
    pub fn is_open(self) -> bool {
        matches!(self.state, State::Open | State::Importing | State::Returning)
    }

    /// Whether both shards may have keys that clients use.
    pub fn is_shared(self) -> bool {
        self.is_open() && !self.is_atomic
    }

    pub fn is_import_of(self, shard: ShardId) -> bool {
        self.target == shard && matches!(self.state, State::Importing | State::Returning)
    }

    /// What shard `me` appends when it receives this committed entry, and its log has `mine`.
    pub fn answer(self, mine: Option<Entry>, me: ShardId) -> Option<(Entry, Keys)> {
        let was_involved = mine.is_some_and(|mine| mine.involves(me));
        let is_own = self.owner == me && matches!(self.state, State::Free | State::Held | State::Open | State::Given);
        let is_weakened = is_own && is_weak(Rule::Forced) || !self.involves(me) && is_weak(Rule::Overrule);
        if Some(self) <= mine || !self.involves(me) && !was_involved || is_weakened {
            return None;
        }
        let next = match self.state {
            State::Open if self.target == me => Entry { state: State::Importing, ..self },
            State::Given if self.target == me => self.held_by(me),
            State::Declined if self.owner == me => self.held_by(me),
            _ => self,
        };
        let keys = match mine.filter(|mine| mine.is_import_of(me)) {
            _ if self.owner == me && self.state != State::Given => Keys::Keep,
            Some(import) if self.continues(import) || is_weak(Rule::StaleImport) => Keys::Keep,
            // Gossip decides, and this shard still claims the slot.
            None if self.state == State::Free => Keys::Keep,
            Some(import) if import.is_atomic && self.is_in_era_of(import) => Keys::Delete,
            _ => Keys::SetAside,
        };
        Some((next, keys))
    }

    /// Whether the keys that the target has received under `import` are still current.
    fn continues(self, import: Entry) -> bool {
        let is_same_move = (self.owner, self.target, self.is_atomic) == (import.owner, import.target, import.is_atomic);
        // The source cancels an atomic move alone, and goes on writing.
        let is_next = self.state == State::Given && self.generation == import.generation + 1;
        is_same_move && if self.is_atomic { is_next } else { self.is_in_era_of(import) }
    }

    fn is_in_era_of(self, other: Entry) -> bool {
        self.generation / ERA == other.generation / ERA
    }

    /// What shard `me` can append so that `wanted` ends up with the slot. This is the entry in its log.
    pub fn step_towards(self, wanted: ShardId, me: ShardId, has_keys: bool) -> Option<Entry> {
        if self.owner == me && wanted != me {
            let may_give = self.state == State::Held || self.is_shared() && self.target == wanted;
            (may_give && (!has_keys || is_weak(Rule::GiveEmpty))).then(|| self.given(wanted))
        } else if self.is_import_of(me) && !self.is_atomic && wanted == self.owner {
            let state = if has_keys && !is_weak(Rule::Decline) { State::Returning } else { State::Declined };
            (state != self.state).then_some(Entry { state, ..self })
        } else {
            None
        }
    }

    /// Reads what [`fmt::Display`] writes.
    pub fn parse(text: &str) -> Option<Entry> {
        let fields = Vec::from_iter(text.splitn(6, ':'));
        let [generation, state, owner, rest @ ..] = &fields[..] else { return None };
        let generation = generation.parse().ok().filter(|generation| *generation < 1 << 63)?;
        let (state, _) = *STATES.iter().find(|(_, name)| name == state)?;
        let entry = Entry::settled(generation, state, ShardId::parse(owner.as_bytes())?);
        match (state, rest) {
            (State::Free | State::Held, _) => rest.is_empty().then_some(entry),
            (_, [target] | [target, "atomic"]) => {
                let target = ShardId::parse(target.as_bytes()).filter(|target| *target != entry.owner)?;
                Some(Entry { target, is_atomic: rest.len() == 2, ..entry })
            }
            _ => None,
        }
    }
}

/// `generation:state:owner`, and in a move `:target` and perhaps `:atomic`.
impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.generation, STATES[self.state as usize].1, self.owner)?;
        if self.target != self.owner {
            write!(f, ":{}{}", self.target, if self.is_atomic { ":atomic" } else { "" })?;
        }
        Ok(())
    }
}
