//! What a node knows about the delivery of changes, for each peer and slot.
//!
//! ```text
//!   settled ≤ what each peer has reported as met,  settle-time ago
//! ```
//!
//! So a peer's `met` is below our `settled` only if the peer has gone back in time: it is new, was restored, or is a replica that
//! was far behind. That is what starts a full exchange (`link/flow.rs`).
//!
//! `settled`, `heard` and `pushed` are journaled after the merges that they speak of, so every copy of the data has values that
//! are true for it. When the role in a slot changes, everything about the slot is forgotten.

use std::collections::{BTreeMap, VecDeque};

use crdt::codec::Codec;
use crdt::{Dot, Stamp, Writer, codec};

use crate::message::{Beat, Standing};
use crate::{Address, BySlot, Layout, Role};

/// The settle time is kept to within one such part of it.
const CHECKPOINTS: u64 = 16;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Own {
    role: Role,
    settled: Stamp,
}

/// One peer in one slot. See [`Standing`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Contact {
    heard: Dot,
    pushed: Dot,
    /// The peer's `met`, from its last heartbeat.
    reported: Stamp,
    /// The peer's `settled` when we last sent it the whole slot.
    exchanged: Stamp,
    /// The generation of the last reset.
    reset_in: u64,
}

impl Contact {
    fn met(self) -> Stamp {
        self.heard.born.min(self.pushed.born)
    }
}

/// What is journaled.
#[derive(Default)]
struct Saved {
    clock: Stamp,
    settled: BySlot<Stamp>,
    /// `heard` and `pushed`.
    peers: Vec<(String, BySlot<(Dot, Dot)>)>,
}

codec!(Saved { clock, settled, peers });

#[derive(Default)]
pub(crate) struct Ledger {
    /// [`Writer::NONE`] unless the node is a primary.
    pub writer: Writer,
    pub primaries: Vec<Address>,
    pub generation: u64,
    own: BySlot<Own>,
    /// A peer that is no longer configured stays here until something settles without it.
    peers: BTreeMap<String, BySlot<Contact>>,
    configured: Vec<String>,
    /// What could have settled at earlier times, in monotonic milliseconds.
    checkpoints: VecDeque<(u64, BySlot<Stamp>)>,
    /// The slots whose shadows must be searched for cells that belong in the change lists.
    unscanned: BySlot<bool>,
    is_scanning: bool,
}

impl Ledger {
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
        Layout { roles: self.own.map(|own| own.role), primaries: self.primaries.clone() }
    }

    /// The node becomes a primary.
    pub fn activate(&mut self, writer: Writer, layout: Layout) {
        self.own = self.own.zip(&layout.roles, |own, role| Own { role, ..own });
        self.reset(&layout.roles.map(|role| role != Role::Stable));
        (self.writer, self.primaries) = (writer, layout.primaries);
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
    pub fn change_layout(&mut self, Layout { roles, primaries }: Layout) {
        let changes = self.own.zip(&roles, |own, role| (own.role, role));
        self.unscanned = self.unscanned.zip(&changes, |unscanned, (old, new)| unscanned || !old.holds() && new.holds());
        self.own = self.own.zip(&roles, |own, role| Own { role, ..own });
        self.reset(&changes.map(|(old, new)| old != new));
        self.primaries = primaries;
    }

    /// Forgets everything about these slots, so that they are exchanged in full with all peers.
    pub fn reset(&mut self, slots: &BySlot<bool>) {
        if !slots.any(|is_reset| is_reset) {
            return;
        }
        self.generation += 1;
        let forgotten = Contact { reset_in: self.generation, ..Contact::default() };
        self.own =
            self.own.zip(slots, |own, is_reset| if is_reset { Own { settled: Stamp::NEVER, ..own } } else { own });
        for contacts in self.peers.values_mut() {
            *contacts = contacts.zip(slots, |contact, is_reset| if is_reset { forgotten } else { contact });
        }
    }

    /// The same for all slots and one peer.
    pub fn reset_peer(&mut self, peer: &str) {
        self.generation += 1;
        self.peers.insert(peer.to_owned(), BySlot::all(Contact { reset_in: self.generation, ..Contact::default() }));
    }

    /// How this node stands with a peer that knows of the resets up to generation `basis`.
    pub fn standing(&self, peer: &str, basis: u64) -> BySlot<Standing> {
        let least = |least: BySlot<Stamp>, contacts| least.zip(contacts, |least, it: Contact| least.min(it.met()));
        let own = self.own.and(&self.peers.values().fold(BySlot::all(Stamp::END), least));
        own.zip(self.peers.get(peer).unwrap_or(&BySlot::default()), |(Own { role, settled }, horizon), it| Standing {
            role,
            settled,
            heard: it.heard,
            pushed: it.pushed,
            horizon,
            is_reset: it.reset_in > basis,
        })
    }

    /// Accepts the claims of a peer's heartbeat, where they are still valid.
    pub fn hear(&mut self, peer: &str, beat: &Beat) {
        let Some(contacts) = self.peers.get_mut(peer).filter(|_| beat.receiver == self.writer) else { return };
        let claims = beat.claims.zip(&self.own, |claim, own| claim.filter(|_| own.role == Role::Stable));
        *contacts = contacts.zip(&claims, |mut it, claim| {
            let Some(claim) = claim.filter(|_| it.reset_in <= beat.basis) else { return it };
            // We have missed changes, or had them from another primary, and so may hold entries that the peer has collected.
            // It can cancel them only when it sees them. Lowering `pushed` makes our link send the whole slot.
            let was_stale = it.heard.born < claim.settled || claim.is_fresh && it.heard.writer != beat.dot.writer;
            if was_stale && it.exchanged < claim.settled {
                it.pushed.born = it.met().min(Stamp(claim.settled.0 - 1));
            }
            Contact { heard: beat.dot, reported: claim.met, ..it }
        });
    }

    /// A peer has accepted our heartbeat in some slots. After a full exchange they have the peer's `settled`.
    pub fn note_pushed(&mut self, peer: &str, dot: Dot, accepted: &BySlot<Option<Stamp>>) {
        if let Some(contacts) = self.peers.get_mut(peer) {
            *contacts = contacts.zip(accepted, |it, accepted| match accepted {
                Some(exchanged) => Contact { pushed: dot, exchanged: exchanged.max(it.exchanged), ..it },
                None => it,
            });
        }
    }

    /// Advances `settled`. `now` is a new stamp.
    pub fn settle(&mut self, now: Stamp, now_ms: u64, settle_ms: u64) {
        let stable = self.own.map(|own| if own.role == Role::Stable { now } else { Stamp::NEVER });
        let delivered =
            self.contacts().fold(stable, |all, it| all.zip(it, |all, it| all.min(it.met()).min(it.reported)));
        if self.checkpoints.back().is_none_or(|(at, _)| now_ms - at >= settle_ms / CHECKPOINTS) {
            self.checkpoints.push_back((now_ms, delivered.clone()));
        }
        while let Some((_, then)) = self.checkpoints.pop_front_if(|(at, _)| now_ms - *at >= settle_ms) {
            let settled = then.zip(&delivered, Stamp::min);
            let own = self.own.zip(&settled, |own, settled| Own { settled: settled.max(own.settled), ..own });
            if std::mem::replace(&mut self.own, own) != self.own {
                self.peers.retain(|name, _| self.configured.contains(name));
            }
        }
    }

    /// `settled` in the slots that this node holds.
    pub fn settled(&self) -> BySlot<Option<Stamp>> {
        self.own.map(|own| own.role.holds().then_some(own.settled))
    }

    /// All changes that any peer has made before this have arrived.
    pub fn heard_from_all(&self) -> Stamp {
        let held = |contacts| {
            self.own.zip(contacts, |own, it: Contact| if own.role.holds() { it.heard.born } else { Stamp::END })
        };
        self.contacts().filter_map(|contacts| held(contacts).values().min()).min().unwrap_or(Stamp::END)
    }

    /// The change lists may lack cells of any slot.
    pub fn rescan(&mut self) {
        self.unscanned = self.own.map(|own| own.role.holds());
    }

    /// Starts a scan, if one is needed. For each slot to scan: the stamp from which on its cells belong in the change list.
    pub fn begin_scan(&mut self) -> Option<BySlot<Option<Stamp>>> {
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

    pub fn save(&self, clock: Stamp) -> Vec<u8> {
        let peers = self.peers.iter().map(|(name, contacts)| (name.clone(), contacts.map(|it| (it.heard, it.pushed))));
        Saved { clock, settled: self.own.map(|own| own.settled), peers: peers.collect() }.to_bytes()
    }

    /// Takes over what [`Ledger::save`] has returned, and returns its clock. Without a readable state nothing is known.
    pub fn restore(&mut self, state: Option<&[u8]>) -> Stamp {
        let saved = state.and_then(|state| Saved::from_bytes(state).ok()).unwrap_or_default();
        self.own = self.own.zip(&saved.settled, |own, settled| Own { settled, ..own });
        let contact = |(heard, pushed)| Contact { heard, pushed, ..Contact::default() };
        self.peers = saved.peers.into_iter().map(|(name, marks)| (name, marks.map(contact))).collect();
        let configured = std::mem::take(&mut self.configured);
        self.configure(configured);
        saved.clock
    }
}
