//! Whether a node has the data of its site, or must first receive them from a peer.
//!
//! ```text
//!   start ─► Waiting ─┬─ no peer that answers is ahead ──────────────────────────────► Open
//!                     ├─ a peer is ahead ─► Waiting ─► Refilling ─ it has sent all ──► Open
//!                     └─ no peer was ever heard, and one refuses us ─► Unconfirmed
//! ```
//!
//! Only a node that is new, has gone back in time, or has just started is refilled. One that has served through a partition goes on
//! serving: both sides of a partition are behind the other.

use std::collections::BTreeSet;

use crate::crdt::{Stamp, Writer};

use super::Ledger;
use crate::BySlot;
use crate::message::Standing;

/// For how long commands wait for the first answers of the peers, and then for a refill.
const WAIT_MS: u64 = 2_000;

/// For how long a node counts as just started.
const STARTED_MS: u64 = 10_000;

/// What a node does with commands on data. Only an open one is ready.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Serving {
    /// It runs them.
    #[default]
    Open,
    /// It runs them, but a peer that may have data refuses its link.
    Unconfirmed,
    /// They wait.
    Waiting,
    /// They get `LOADING`.
    Refilling,
}

impl Serving {
    /// `site_state` in `INFO`.
    pub fn name(self) -> &'static str {
        match self {
            Serving::Open => "serving",
            Serving::Unconfirmed => "unconfirmed",
            Serving::Waiting => "waiting",
            Serving::Refilling => "refilling",
        }
    }
}

#[derive(Default)]
pub(crate) struct Refill {
    /// The slots in which no peer with data has found this node current, in this term.
    doubtful: BySlot<bool>,
    pub(super) missing: BySlot<bool>,
    /// The peers whose heartbeats end the refill.
    sources: BTreeSet<String>,
    /// The node may have keys that were deleted, so a source must first have seen them.
    is_restored: bool,
    missing_since_ms: Option<u64>,
    /// When the node started, or got slots that had no owner.
    pub started_ms: Option<u64>,
    /// Every peer has answered or failed since then.
    pub has_asked: bool,
    pub is_refused: bool,
}

impl Refill {
    pub(super) fn of(missing: BySlot<bool>) -> Self {
        Refill { missing, ..Refill::default() }
    }

    pub(super) fn activate(&mut self, stable: BySlot<bool>) {
        let missing = self.missing.zip(&stable, |is_missing, is_stable| is_missing && is_stable);
        *self = Refill { doubtful: stable, ..Refill::of(missing) };
    }

    pub fn start(&mut self, now_ms: u64) {
        (self.started_ms, self.has_asked) = (Some(now_ms), false);
    }

    /// A slot that comes from another node brings its data along.
    pub(super) fn change_slots(&mut self, stable: &BySlot<bool>, were_unassigned: &BySlot<bool>, now_ms: u64) {
        let both = stable.and(were_unassigned);
        if both.any(|(is_stable, is_new)| is_stable && is_new) {
            self.start(now_ms);
        }
        self.doubtful =
            self.doubtful.zip(&both, |is_doubtful, (is_stable, is_new)| is_stable && (is_doubtful || is_new));
        self.missing = self.missing.zip(stable, |is_missing, is_stable| is_missing && is_stable);
    }

    pub fn is_missing(&self) -> bool {
        self.missing.any(|is_missing| is_missing)
    }

    /// A peer has sent all that it has of some slots. Returns whether that ends a part of the refill.
    pub(super) fn hear(&mut self, peer: &str, slots: &BySlot<bool>, has_seen_ours: bool) -> bool {
        if !self.sources.contains(peer) || self.is_restored && !has_seen_ours {
            return false;
        }
        self.doubtful = self.doubtful.zip(slots, |is_doubtful, is_sent| is_doubtful && !is_sent);
        let missing = self.missing.zip(slots, |is_missing, is_sent| is_missing && !is_sent);
        std::mem::replace(&mut self.missing, missing) != self.missing
    }
}

impl Ledger {
    /// Compares this node with one of a peer, by their standings and their numbers of keys. Protocol 1 reports no number.
    pub fn compare(&mut self, peer: &str, both: &BySlot<(Standing, Standing)>, keys: (u64, Option<u64>), now_ms: u64) {
        // If no peer has data, the refill ends with what they all have sent.
        let has_heard_all = self.contacts().all(|contacts| contacts.any(|it| it.heard_ms != 0));
        let has_heard = self.heard_ms(peer).any(|at| at != 0);
        let has_met_any = self.has_met_any();
        let (refill, (my_keys, their_keys)) = (&mut self.refill, keys);
        let has_just_started = !has_heard && refill.started_ms.is_some_and(|since| now_ms < since + STARTED_MS);
        let is_new = !both.any(|(mine, _)| mine.heard.born != Stamp::NEVER);
        let is_joining = !has_met_any && (has_just_started || refill.is_refused || my_keys == 0);
        // A node that has served on its own for long stops only for a peer that has much more.
        let has_less = their_keys.map_or(is_joining, |theirs| theirs > if is_joining { my_keys } else { 2 * my_keys });
        let lacks = both.zip(&refill.doubtful, |(mine, theirs), is_doubtful| {
            let is_stale = mine.heard.born != Stamp::NEVER && mine.heard.born < theirs.settled;
            let is_behind = is_stale && (has_just_started || mine.heard.born < theirs.pushed.born);
            is_doubtful && theirs.role.owns() && (is_behind || is_new && has_less)
        });
        let is_lacking = lacks.any(|lacks| lacks);
        if is_lacking && !refill.is_missing() {
            (refill.missing_since_ms, refill.is_restored, self.must_journal) = (Some(now_ms), !is_new, true);
            refill.sources.clear();
        }
        refill.missing = refill.missing.zip(&lacks, |is_missing, lacks| is_missing || lacks);
        if is_lacking || their_keys != Some(0) || refill.is_missing() && has_heard_all {
            refill.sources.insert(peer.to_owned());
        }
    }

    fn has_met_any(&self) -> bool {
        self.peers.values().any(|contacts| contacts.any(|it| it.heard.born != Stamp::NEVER))
    }

    pub fn serving(&self, now_ms: u64) -> Serving {
        let is_recent = |since: Option<u64>| since.is_some_and(|since| now_ms < since + WAIT_MS);
        match &self.refill {
            _ if self.configured.is_empty() => Serving::Open,
            it if it.is_missing() && is_recent(it.missing_since_ms.or(it.started_ms)) => Serving::Waiting,
            it if it.is_missing() => Serving::Refilling,
            it if self.writer == Writer::NONE || !it.doubtful.any(|is_doubtful| is_doubtful) => Serving::Open,
            it if !it.has_asked && is_recent(it.started_ms) => Serving::Waiting,
            it if it.is_refused && !self.has_met_any() => Serving::Unconfirmed,
            _ => Serving::Open,
        }
    }
}
