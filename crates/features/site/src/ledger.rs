//! What a node knows about the delivery of changes, for each peer and slot.
//!
//! ```text
//!   settled ≤ what each peer has reported as met,  settle-time ago
//! ```
//!
//! So a peer's `met` is below our `settled` only if the peer has gone back in time (it is new, was restored, or is a replica that
//! was far behind), or if our backlog has overflowed. That is what starts a full exchange (`link/flow.rs`).
//!
//! `settled`, `heard`, `pushed` and the vector are journaled after the merges that they speak of, so every copy of the data has values that
//! are true for it. When the role in a slot changes, everything about the slot is forgotten.
//!
//! `settled` advances only while there are changes to settle. While no side has any, an old `met` therefore stays good enough, and
//! nothing is journaled.

mod origin;
mod refill;
mod saved;

use std::collections::{BTreeMap, VecDeque};

use crate::crdt::{Dot, Stamp, Writer};

pub(crate) use self::origin::Origins;
use self::refill::Refill;
pub use self::refill::Serving;
pub use self::saved::is_valid_state;
use crate::backlog::{Behind, Overflow};
use crate::message::{Beat, Claim, Standing};
use crate::round::Cut;
use crate::vector::VersionVector;
use crate::{Address, BySlot, Layout, Role};

/// The settle time is kept to within one such part of it.
const CHECKPOINTS: u64 = 16;

/// How many terms are remembered.
const TERMS: usize = 32;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Own {
    role: Role,
    settled: Stamp,
    /// Keys have left in this term, so the node may lack entries of its own.
    has_left: bool,
}

impl Own {
    fn is_intact(self) -> bool {
        self.role == Role::Stable && !self.has_left
    }
}

/// One peer in one slot. See [`Standing`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Contact {
    heard: Dot,
    pushed: Dot,
    /// The peer's `met`, from its last heartbeat.
    reported: Stamp,
    /// The peer's wall clock at `heard`.
    heard_ms: i64,
    /// The peer's `settled` when we last began to send it the whole slot.
    exchanged: Stamp,
    /// We may have missed its tombstones before this.
    missed: Stamp,
    /// The generation of the last reset.
    reset_in: u64,
    must_send: bool,
    must_receive: bool,
}

impl Contact {
    fn met(self) -> Stamp {
        self.heard.born.min(self.pushed.born)
    }

    /// We may hold entries that the peer has collected, and it can cancel them only when it sees them. Lowering `pushed` makes our
    /// link send the whole slot.
    fn owing(mut self) -> Contact {
        if self.exchanged < self.missed {
            self.pushed.born = self.met().min(Stamp(self.missed.0 - 1));
        }
        self
    }
}

#[derive(Default)]
pub(crate) struct Ledger {
    /// The name of the site whose primary has last written it.
    pub site: String,
    /// [`Writer::NONE`] unless the node is a primary.
    pub writer: Writer,
    pub primaries: Vec<Address>,
    pub generation: u64,
    /// The writers from which the data descend, oldest first, each with the stamp up to which it had heard from all peers. A
    /// peer's memory of any other writer, or of a later time, is about other data.
    pub terms: Vec<Dot>,
    pub vector: VersionVector,
    /// A primary without `site-name` has changed the keys, so the shadows do not describe them.
    pub is_untracked: bool,
    pub origins: Origins,
    /// The data are new to this site, and the node has yet to look whether it must adopt them.
    pub may_adopt: bool,
    pub refill: Refill,
    unassigned: BySlot<bool>,
    own: BySlot<Own>,
    /// A peer that is no longer configured stays here until something settles without it.
    peers: BTreeMap<String, BySlot<Contact>>,
    configured: Vec<String>,
    /// What could have settled at earlier times, in monotonic milliseconds.
    checkpoints: VecDeque<(u64, BySlot<Stamp>)>,
    /// The slots whose shadows must be searched for cells that belong in the change lists.
    unscanned: BySlot<bool>,
    is_scanning: bool,
    /// The change lists were not empty at the last tick.
    pub is_settling: bool,
    /// It has changed in a way that a restart must not miss.
    pub must_journal: bool,
}

impl Ledger {
    pub fn new(site: String) -> Self {
        Ledger { site, ..Ledger::default() }
    }

    pub fn configure(&mut self, peers: Vec<String>) {
        peers.iter().for_each(|peer| _ = self.peers.entry(peer.clone()).or_default());
        self.configured = peers;
    }

    pub fn is_peer(&self, name: &str) -> bool {
        self.configured.iter().any(|peer| peer == name)
    }

    fn contacts(&self) -> impl Iterator<Item = &BySlot<Contact>> {
        self.configured.iter().filter_map(|name| self.peers.get(name))
    }

    pub fn layout(&self) -> Layout {
        Layout {
            roles: self.own.map(|own| own.role),
            unassigned: self.unassigned.clone(),
            primaries: self.primaries.clone(),
        }
    }

    /// The node becomes a primary.
    pub fn activate(&mut self, writer: Writer, layout: Layout) {
        self.own = self.own.zip(&layout.roles, |own, role| Own { role, has_left: false, ..own });
        self.refill.activate(self.stable());
        self.reset(&layout.roles.map(|role| role != Role::Stable));
        (self.writer, self.primaries, self.unassigned) = (writer, layout.primaries, layout.unassigned);
        // From now on, a peer whose vector names this writer has seen our data.
        self.note_quiescence(Stamp::NEVER.next());
        self.must_journal = true;
        self.terms.push(Dot { born: self.terms.last().map_or(Stamp::NEVER, |term| term.born), writer });
        self.terms.drain(..self.terms.len().saturating_sub(TERMS));
        self.rescan();
    }

    /// The node is no primary any more.
    pub fn deactivate(&mut self) {
        (self.writer, self.is_scanning, self.unscanned) = (Writer::NONE, false, BySlot::all(false));
        self.own = self.own.map(|own| Own { role: Role::Elsewhere, ..own });
        self.checkpoints.clear();
        for contacts in self.peers.values_mut() {
            *contacts = contacts.map(|it| Contact { heard: it.heard, pushed: it.pushed, ..Contact::default() });
        }
    }

    /// The slots of a primary may have changed.
    pub fn change_layout(&mut self, Layout { roles, unassigned, primaries }: Layout, now_ms: u64) {
        let changes = self.own.zip(&roles, |own, role| (own.role, role));
        self.unscanned = self.unscanned.zip(&changes, |unscanned, (old, new)| unscanned || !old.holds() && new.holds());
        self.note_left(&changes.map(|(old, new)| old != new && new != Role::Stable));
        self.own = self.own.zip(&roles, |own, role| Own { role, ..own });
        self.reset(&changes.map(|(old, new)| old != new));
        self.refill.change_slots(&self.stable(), &self.unassigned, now_ms);
        (self.primaries, self.unassigned) = (primaries, unassigned);
    }

    /// Keys of these slots leave without tombstones.
    pub fn note_left(&mut self, slots: &BySlot<bool>) {
        self.own =
            self.own.zip(slots, |own, leaves| Own { has_left: own.has_left || leaves && own.role.holds(), ..own });
    }

    pub fn stable(&self) -> BySlot<bool> {
        self.own.map(|own| own.role == Role::Stable)
    }

    /// The slots in which it has every entry of its own writer that was not deleted.
    pub fn intact(&self) -> BySlot<bool> {
        self.own.map(Own::is_intact)
    }

    /// Whether each entry that a writer has made in a key, up to `dot`, is in its shadow or was deleted. The caller
    /// holds the key.
    pub fn has_all_up_to(&self, key: &[u8], dot: Dot) -> bool {
        dot.writer == self.writer && self.own.of_key(key).is_intact() || self.vector.covers(key, dot)
    }

    /// Whether entries that another writer has made in a key before `dot` may still arrive.
    pub fn awaits_entries_before(&self, key: &[u8], dot: Dot) -> bool {
        // The vector forgets old writers.
        dot.writer != self.writer && dot.born >= self.own.of_key(key).settled && !self.vector.covers(key, dot)
    }

    /// No operation is in progress, and later ones will have later stamps.
    pub fn note_quiescence(&mut self, now: Stamp) {
        self.vector.advance(Dot { born: now, writer: self.writer }, &self.intact());
    }

    /// A round has been applied, and all before it.
    pub fn note_cut(&mut self, peer: &str, cut: &Cut) {
        let Some(contacts) = self.peers.get(peer).filter(|_| cut.receiver == self.writer) else { return };
        let valid = contacts.zip(&self.own, |it, own| own.role == Role::Stable && it.reset_in <= cut.basis);
        self.vector.advance(cut.dot, &valid.zip(&cut.slots, |is_valid, is_complete| is_valid && is_complete));
    }

    /// Forgets everything about these slots, so that they are exchanged in full with all peers.
    pub fn reset(&mut self, slots: &BySlot<bool>) {
        if !slots.any(|is_reset| is_reset) {
            return;
        }
        (self.generation, self.must_journal) = (self.generation + 1, true);
        self.vector.forget(slots);
        let forgotten = Contact { reset_in: self.generation, ..Contact::default() };
        self.own =
            self.own.zip(slots, |own, is_reset| if is_reset { Own { settled: Stamp::NEVER, ..own } } else { own });
        for contacts in self.peers.values_mut() {
            *contacts = contacts.zip(slots, |contact, is_reset| if is_reset { forgotten } else { contact });
        }
    }

    /// Has all slots exchanged in full with one peer. `met` stays, or keys that a restored node has missed the deletion of would
    /// return.
    pub fn resync(&mut self, peer: &str) {
        self.generation += 1;
        if let Some(contacts) = self.peers.get_mut(peer) {
            let reset_in = self.generation;
            *contacts = contacts.map(|it| Contact { reset_in, must_send: true, must_receive: true, ..it });
        }
    }

    /// How this node stands with a peer that knows of the resets up to generation `basis`.
    pub fn standing(&self, peer: &str, basis: u64) -> BySlot<Standing> {
        let met = |it: Contact| if it.heard.born == Stamp::NEVER { Stamp::END } else { it.met() };
        let least = |least: BySlot<Stamp>, contacts| least.zip(contacts, |least, it| least.min(met(it)));
        let bounds = self.peers.values().fold(BySlot::all(Stamp::END), least).and(&self.received());
        let contacts = self.peers.get(peer).cloned().unwrap_or_default();
        self.own.and(&bounds).zip(&contacts, |(Own { role, settled, .. }, (horizon, received)), it| Standing {
            role,
            settled,
            heard: it.heard,
            pushed: it.pushed,
            horizon: horizon.min(it.met()),
            received,
            must_send: it.must_send,
            must_receive: it.must_receive,
            is_reset: it.reset_in > basis,
        })
    }

    /// Accepts the claims of a peer's heartbeat, where they are still valid.
    pub fn hear(&mut self, peer: &str, beat: &Beat) {
        let Some(contacts) = self.peers.get_mut(peer).filter(|_| beat.receiver == self.writer) else { return };
        let claims = beat.claims.zip(&self.own, |claim, own| claim.filter(|_| own.role == Role::Stable));
        let is_news = |it: Contact, claim: Option<Claim>| {
            claim.is_some_and(|claim| claim.is_fresh || it.heard.writer != beat.dot.writer)
        };
        self.must_journal |= beat.is_settling || contacts.zip(&claims, is_news).any(|is_news| is_news);
        let claims = claims.zip(contacts, |claim, it| claim.filter(|_| it.reset_in <= beat.basis));
        *contacts = contacts.zip(&claims, |mut it, claim| {
            let Some(claim) = claim else { return it };
            // We have missed changes, or had them from another primary.
            if it.heard.born < claim.settled || claim.is_fresh && it.heard.writer != beat.dot.writer {
                it = Contact { missed: claim.settled, ..it }.owing();
            }
            Contact { heard: beat.dot, heard_ms: beat.unix_ms, reported: claim.met, must_receive: false, ..it }
        });
        let accepted = claims.map(|claim| claim.is_some());
        self.vector.merge(&beat.vector, &accepted);
        self.must_journal |= self.refill.hear(peer, &accepted, beat.vector.of(self.writer).is_some());
    }

    /// A peer has accepted our heartbeat in some slots. They have its `settled` at the start of a full exchange that has just
    /// ended, and now.
    pub fn note_pushed(&mut self, peer: &str, dot: Dot, accepted: &BySlot<Option<(Stamp, Stamp)>>) {
        if let Some(contacts) = self.peers.get_mut(peer) {
            let is_news = |it: Contact, accepted: Option<(Stamp, Stamp)>| {
                accepted.is_some_and(|(at, _)| at != Stamp::NEVER || it.pushed.writer != dot.writer)
            };
            self.must_journal |= contacts.zip(accepted, is_news).any(|is_news| is_news);
            *contacts = contacts.zip(accepted, |it, accepted| match accepted {
                // A peer that has gone back in time will never have settled what we have missed.
                Some((exchanged, settled)) => {
                    let (exchanged, missed) = (exchanged.max(it.exchanged), it.missed.min(settled));
                    Contact { pushed: dot, exchanged, missed, must_send: false, ..it }.owing()
                }
                None => it,
            });
        }
    }

    /// Advances the current term, and `settled` if there are changes to settle. `now` is a new stamp.
    pub fn settle(&mut self, now: Stamp, now_ms: u64, settle_ms: u64, overflow: Option<Overflow>) {
        let received = self.received_in_held_slots().values().flatten().fold(now, Stamp::min);
        if let Some(term) = self.terms.last_mut() {
            term.born = term.born.max(received);
        }
        if !self.is_settling {
            return;
        }
        self.must_journal = true;
        let stable = self.own.map(|own| if own.role == Role::Stable { now } else { Stamp::NEVER });
        let delivered =
            self.contacts().fold(stable, |all, it| all.zip(it, |all, it| all.min(it.met()).min(it.reported)));
        if self.checkpoints.back().is_none_or(|(at, _)| now_ms - at >= settle_ms / CHECKPOINTS) {
            self.checkpoints.push_back((now_ms, delivered.clone()));
        }
        while let Some((_, then)) = self.checkpoints.pop_front_if(|(at, _)| now_ms - *at >= settle_ms) {
            self.raise_settled(&then.zip(&delivered, Stamp::min));
        }
        if let Some(overflow) = overflow {
            self.raise_settled(&delivered.zip(&self.stable(), |delivered, is_stable| match is_stable {
                true => overflow.settles(delivered),
                false => Stamp::NEVER,
            }));
        }
    }

    fn raise_settled(&mut self, settled: &BySlot<Stamp>) {
        let own = self.own.zip(settled, |own, settled| Own { settled: settled.max(own.settled), ..own });
        if std::mem::replace(&mut self.own, own) != self.own {
            self.peers.retain(|name, _| self.configured.contains(name));
        }
    }

    /// The primaries of peers that changes have settled without.
    pub fn left_behind(&self) -> Vec<Behind> {
        let behind = |it: Contact, own: Own| {
            let relayed = self.vector.of(it.heard.writer).and_then(|stamps| stamps.values().max());
            (it.met() < own.settled).then_some(Behind {
                writer: it.heard.writer,
                complete: it.met().min(it.reported),
                heard: it.heard.born.max(relayed.unwrap_or_default()),
                pushed: it.pushed.born,
            })
        };
        self.contacts().flat_map(|it| it.zip(&self.own, behind).values().flatten().collect::<Vec<_>>()).collect()
    }

    /// The wall clock of a peer at its last heartbeat.
    pub fn heard_ms(&self, peer: &str) -> BySlot<i64> {
        self.peers.get(peer).map(|contacts| contacts.map(|it| it.heard_ms)).unwrap_or_default()
    }

    /// The oldest last heartbeat from a peer, in any stable slot.
    pub fn oldest_heard(&self, peer: &str) -> Option<Stamp> {
        let heard = self.peers.get(peer)?.zip(&self.stable(), |it, is_stable| is_stable.then_some(it.heard.born));
        heard.values().flatten().min()
    }

    /// `settled` in the slots that this node holds.
    pub fn settled(&self) -> BySlot<Option<Stamp>> {
        self.own.map(|own| own.role.holds().then_some(own.settled))
    }

    /// All changes that any peer has made before this have arrived.
    fn received(&self) -> BySlot<Stamp> {
        let least = |least: BySlot<Stamp>, contacts| least.zip(contacts, |least, it: Contact| least.min(it.heard.born));
        self.contacts().fold(BySlot::all(Stamp::END), least)
    }

    /// The same in the slots that this node holds.
    fn received_in_held_slots(&self) -> BySlot<Option<Stamp>> {
        self.own.zip(&self.received(), |own, received| own.role.holds().then_some(received))
    }

    /// The change lists may lack cells of any slot.
    pub fn rescan(&mut self) {
        self.unscanned = self.own.map(|own| own.role.holds());
    }

    /// Starts a scan, if one is needed. For each slot to scan: the stamp from which on its cells belong in the change list.
    /// The caller works for the term of `writer`. If that is over, it would drop the scan unfinished.
    pub fn begin_scan(&mut self, writer: Writer) -> Option<BySlot<Option<Stamp>>> {
        if writer != self.writer {
            return None;
        }
        self.is_scanning = self.unscanned.any(|is_unscanned| is_unscanned);
        let unscanned = std::mem::take(&mut self.unscanned);
        self.is_scanning.then(|| {
            // A slot that no peer has acknowledged is sent whole, without the list.
            let is_pushed =
                |any: BySlot<bool>, it| any.zip(it, |any, it: Contact| any || it.pushed.born != Stamp::NEVER);
            let from = self.peers.values().fold(BySlot::all(false), is_pushed);
            let from = from.zip(&self.own, |is_pushed, own| if is_pushed { own.settled } else { Stamp::END });
            from.zip(&unscanned, |from, is_unscanned| is_unscanned.then_some(from))
        })
    }

    /// Whether every key has a shadow, and the change lists have every unsettled cell.
    pub fn is_scanned(&self) -> bool {
        !self.is_scanning && !self.unscanned.any(|is_unscanned| is_unscanned)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_term_does_not_take_the_scan_of_a_new_one() {
        let mut ledger = Ledger::default();
        ledger.activate(Writer(2), Layout::standalone());
        assert!(ledger.begin_scan(Writer(1)).is_none());
        assert!(!ledger.is_scanned());
        assert!(ledger.begin_scan(Writer(2)).is_some());
        assert!(ledger.begin_scan(Writer(2)).is_none() && ledger.is_scanned());
    }
}
