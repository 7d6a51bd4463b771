//! Whether a node has the data of its site, or must first receive them from a peer.
//!
//! ```text
//!   start ─► Waiting ─┬─ no peer answers, or none was ever heard and none has data ──────────► Open
//!                     ├─ a peer answers ─► Waiting ─► Refilling ─ its first heartbeat ───────► Open
//!                     └─ no peer was ever heard, and one refuses us ─► Unconfirmed
//! ```
//!
//! | The node | Waits for | If that peer stops sending |
//! |---|---|---|
//! | lacks only recent changes | each peer that answers at its start | it serves |
//! | is new, or lacks changes that have settled | one peer with data | it keeps waiting, also after a restart |
//!
//! A node that has served through a partition goes on serving: both sides of a partition are behind the other.

use std::collections::{BTreeMap, BTreeSet};

use crate::crdt::{Stamp, Writer};

use super::Ledger;
use crate::message::Standing;
use crate::{BySlot, Role};

/// For how long commands wait for the first answers of unknown peers, and for a refill.
const WAIT_MS: u64 = 2_000;

/// For how long a node counts as just started.
const STARTED_MS: u64 = 10_000;

/// For how long a peer that has answered may send nothing. It needs that long to replace a connection that is half
/// open.
const STALLED_MS: u64 = 10_000;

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

/// A peer that has answered at the start, and has yet to send what this node has missed.
#[derive(Default)]
struct Awaited {
    slots: BySlot<bool>,
    answered_ms: u64,
    progress_ms: u64,
}

impl Awaited {
    fn is_pending(&self, now_ms: u64) -> bool {
        now_ms < self.progress_ms + STALLED_MS && self.slots.any(|is_awaited| is_awaited)
    }
}

#[derive(Default)]
pub(crate) struct Refill {
    awaited: BTreeMap<String, Awaited>,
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

    /// A part of a peer's backlog has arrived.
    pub fn note_progress(&mut self, peer: &str, now_ms: u64) {
        if let Some(awaited) = self.awaited.get_mut(peer).filter(|it| it.is_pending(now_ms)) {
            awaited.progress_ms = now_ms;
        }
    }

    /// A peer has sent all that it has of some slots. Returns whether that ends a part of the refill.
    pub(super) fn hear(&mut self, peer: &str, slots: &BySlot<bool>, has_seen_ours: bool) -> bool {
        if let Some(awaited) = self.awaited.get_mut(peer) {
            awaited.slots = awaited.slots.zip(slots, |is_awaited, is_sent| is_awaited && !is_sent);
        }
        if !self.sources.contains(peer) || self.is_restored && !has_seen_ours {
            return false;
        }
        self.doubtful = self.doubtful.zip(slots, |is_doubtful, is_sent| is_doubtful && !is_sent);
        let missing = self.missing.zip(slots, |is_missing, is_sent| is_missing && !is_sent);
        std::mem::replace(&mut self.missing, missing) != self.missing
    }
}

impl Ledger {
    /// Compares this node with one of a peer, by their standings and their numbers of keys.
    pub fn compare(&mut self, peer: &str, both: &BySlot<(Standing, Standing)>, keys: (u64, u64), now_ms: u64) {
        let is_new = !both.any(|(mine, _)| mine.heard.born != Stamp::NEVER);
        if self.is_asking(now_ms) {
            // A heartbeat is journaled later than the keys before it, so only the peer may remember the first one.
            // If it has keys, those of this node may be the beginning of their first exchange.
            let may_have_met =
                |theirs: Standing| is_new && keys.0 > 0 && (theirs.pushed.born != Stamp::NEVER || keys.1 > 0);
            let unheard = both.zip(&self.heard_ms(peer), |(mine, theirs), heard_ms| {
                let has_met = mine.heard.born != Stamp::NEVER || may_have_met(theirs);
                // A slot that is being migrated gets no heartbeat.
                heard_ms == 0 && has_met && [mine.role, theirs.role] == [Role::Stable; 2]
            });
            let awaited = self.refill.awaited.entry(peer.to_owned()).or_default();
            let slots = awaited.slots.zip(&unheard, |is_awaited, is_unheard| is_awaited || is_unheard);
            *awaited = Awaited { slots, answered_ms: now_ms, progress_ms: now_ms };
        }
        // If no peer has data, the refill ends with what they all have sent.
        let has_heard_all = self.contacts().all(|contacts| contacts.any(|it| it.heard_ms != 0));
        let has_heard = self.heard_ms(peer).any(|at| at != 0);
        let has_met_any = self.has_met_any();
        let (refill, (my_keys, their_keys)) = (&mut self.refill, keys);
        let has_just_started = !has_heard && refill.started_ms.is_some_and(|since| now_ms < since + STARTED_MS);
        let is_joining = !has_met_any && (has_just_started || refill.is_refused || my_keys == 0);
        // A node that has served on its own for long stops only for a peer that has much more.
        let has_less = their_keys > if is_joining { my_keys } else { 2 * my_keys };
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
        if is_lacking || their_keys != 0 || refill.is_missing() && has_heard_all {
            refill.sources.insert(peer.to_owned());
        }
    }

    fn has_met_any(&self) -> bool {
        self.peers.values().any(|contacts| contacts.any(|it| it.heard.born != Stamp::NEVER))
    }

    /// Whether the node has just started, and waits until each peer has answered or failed.
    fn is_asking(&self, now_ms: u64) -> bool {
        let is_recent = |since: u64| now_ms < since + if self.has_met_any() { STARTED_MS } else { WAIT_MS };
        let Refill { has_asked, started_ms, doubtful, .. } = &self.refill;
        !has_asked && started_ms.is_some_and(is_recent) && doubtful.any(|is_doubtful| is_doubtful)
    }

    pub fn serving(&self, now_ms: u64) -> Serving {
        let is_recent = |since: Option<u64>| since.is_some_and(|since| now_ms < since + WAIT_MS);
        let pending = self.refill.awaited.iter().filter(|(peer, it)| self.is_peer(peer) && it.is_pending(now_ms));
        let answered_ms = pending.map(|(_, it)| it.answered_ms).min();
        match &self.refill {
            _ if self.configured.is_empty() => Serving::Open,
            it if it.is_missing() && is_recent(it.missing_since_ms.or(it.started_ms)) => Serving::Waiting,
            it if it.is_missing() => Serving::Refilling,
            _ if self.writer == Writer::NONE => Serving::Open,
            _ if self.is_asking(now_ms) || is_recent(answered_ms) => Serving::Waiting,
            _ if answered_ms.is_some() => Serving::Refilling,
            it if !it.doubtful.any(|is_doubtful| is_doubtful) => Serving::Open,
            it if it.is_refused && !self.has_met_any() => Serving::Unconfirmed,
            _ => Serving::Open,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Layout;
    use crate::crdt::Dot;
    use crate::ledger::Contact;

    /// A node that has heard from `us` before, and restarts at time 0.
    fn restarted() -> Ledger {
        let (mut ledger, dot) = (Ledger::default(), Dot { born: Stamp(9), writer: Writer(2) });
        ledger.peers.insert("us".into(), BySlot::all(Contact { heard: dot, pushed: dot, ..Contact::default() }));
        ledger.configure(vec!["us".into()]);
        ledger.activate(Writer(1), Layout::standalone());
        ledger.refill.start(0);
        ledger
    }

    fn answer(ledger: &mut Ledger, now_ms: u64) {
        let theirs = Standing { role: Role::Stable, ..Standing::default() };
        let both = ledger.standing("us", u64::MAX).map(|mine| (mine, theirs));
        ledger.compare("us", &both, (1, 1), now_ms);
        ledger.refill.has_asked = true;
    }

    #[test]
    fn a_restarted_node_waits_for_a_peer_while_its_backlog_arrives() {
        let mut ledger = restarted();
        answer(&mut ledger, 3_000);
        assert_eq!([4_000, 6_000].map(|at| ledger.serving(at)), [Serving::Waiting, Serving::Refilling]);
        ledger.refill.note_progress("us", 12_000);
        assert_eq!(ledger.serving(20_000), Serving::Refilling);
        ledger.refill.hear("us", &BySlot::all(true), true);
        assert_eq!(ledger.serving(20_000), Serving::Open);
    }

    #[test]
    fn it_also_waits_if_only_the_peer_remembers_that_they_have_met() {
        let met = Dot { born: Stamp(9), writer: Writer(2) };
        for (pushed, serving) in [(met, Serving::Refilling), (Dot::default(), Serving::Open)] {
            let mut ledger = restarted();
            ledger.peers.insert("us".into(), BySlot::default());
            let theirs = Standing { role: Role::Stable, pushed, ..Standing::default() };
            let both = ledger.standing("us", u64::MAX).map(|mine| (mine, theirs));
            ledger.compare("us", &both, (1, 0), 0);
            ledger.refill.has_asked = true;
            assert_eq!(ledger.serving(WAIT_MS), serving);
        }
    }

    #[test]
    fn a_node_that_was_stopped_in_its_first_exchange_waits_again() {
        let answer = |ledger: &mut Ledger, keys| {
            let theirs = Standing { role: Role::Stable, ..Standing::default() };
            ledger.compare("us", &ledger.standing("us", u64::MAX).map(|mine| (mine, theirs)), keys, 0);
        };
        let start = |state: Option<&[u8]>| {
            let mut ledger = Ledger::default();
            ledger.configure(vec!["us".into()]);
            ledger.restore(state);
            ledger.activate(Writer(1), Layout::standalone());
            ledger.refill.start(0);
            ledger
        };
        let mut first = start(None);
        let before_answer = first.save(Stamp(1));
        answer(&mut first, (0, 1));
        assert_eq!(start(Some(&first.save(Stamp(2)))).serving(STARTED_MS), Serving::Refilling);

        // It has a part of the peer's only key.
        let mut second = start(Some(&before_answer));
        answer(&mut second, (1, 1));
        second.refill.has_asked = true;
        assert_eq!(second.serving(WAIT_MS), Serving::Refilling);
    }

    #[test]
    fn it_serves_for_good_if_the_peer_stalls_or_is_unreachable() {
        let (mut stalled, mut alone) = (restarted(), restarted());
        answer(&mut stalled, 0);
        stalled.refill.note_progress("us", STALLED_MS);
        assert_eq!([stalled.serving(STALLED_MS), alone.serving(STARTED_MS)], [Serving::Open; 2]);
        alone.refill.has_asked = true;
        answer(&mut alone, 500);
        assert_eq!(alone.serving(500), Serving::Open);
    }
}
