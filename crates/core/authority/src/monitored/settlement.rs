//! Whether a restarted primary can still be replaced by a replica with more data, and which replicas refuse it.
//!
//! ```text
//!   start ─┬─► unsettled ─┬─ a client's write; if it loaded no keys, 15 s later and not while writes wait ─┬─► settled
//!          └─► edited ────┴─ REPLICAOF, CLUSTER BUMPEPOCH ─────────────────────────────────────────────────┘
//! ```
//!
//! `min-replicas-to-write` can reject every write while the replicas refuse to sync. Such a primary settles once its Sentinels have
//! confirmed it for two minutes, since no failover is coming then.
//!
//! A clean shutdown records where the data files end, and the next start compares that with what it has loaded. After a mismatch the
//! record says [`EDITED`] until a client writes, so that a second restart does not undo a restore.

use std::collections::BTreeMap;

use roster::weaken::{Rule, is_weak};

use super::{CLAIM_MS, FAILOVER_MS, Monitored};
use crate::compare::GRACE_MS;
use crate::dataset::{DataState, Origin};

/// A record of a shutdown that no files match.
const EDITED: &[u8] = b"edited";
const MOST_REFUSERS: usize = 64;

/// By address, when a replica last refused to sync, and whether it claimed to replace this primary.
pub(super) type Refusers = BTreeMap<(String, u16), (i64, bool)>;

#[derive(Default, Debug)]
pub(super) struct Unsettled {
    is_edited: bool,
    first_write: Option<i64>,
    /// A claim has held the writes, which happens only once.
    was_claimed: bool,
    /// Writes are rejected for lack of replicas, and some refuse to sync.
    is_blocked: bool,
    /// Since when Sentinels have named it the primary in that state.
    blocked_since: Option<i64>,
}

impl Unsettled {
    pub fn edited() -> Unsettled {
        Unsettled { is_edited: true, ..Unsettled::default() }
    }
}

/// A server that has loaded its data.
pub struct Start {
    pub is_primary: bool,
    pub is_in_cluster: bool,
    pub has_keys: bool,
    /// Where its data files end, in the form of [`Monitored::shut_down`].
    pub position: String,
    /// The name and text of the file that lists its Sentinels.
    pub file: Option<(Vec<u8>, Vec<u8>)>,
}

/// What a server has done since it loaded its data.
#[derive(Clone, Copy)]
pub struct Activity {
    pub has_written: bool,
    /// Its writes are held or paused now.
    pub is_held: bool,
    /// It has a group or `durability replicated`.
    pub has_roster: bool,
    /// `min-replicas-to-write` rejects its writes.
    pub lacks_replicas: bool,
}

impl Monitored {
    /// The server starts to serve. Returns whether writes have to wait.
    pub fn start(&mut self, now: i64, Start { is_primary, is_in_cluster, has_keys, position, file }: Start) -> bool {
        self.started = (is_primary && !is_in_cluster).then_some(now);
        if let Some((name, text)) = file {
            self.memory.load(now, name, text, is_primary);
        }
        self.is_holding = self.memory.waits();
        let is_other = self.memory.left_at.take().is_some_and(|left_at| left_at != position.as_bytes());
        if is_primary && has_keys && (is_other && !is_weak(Rule::Restore) || self.unsettled.is_some()) {
            self.loaded_altered();
            self.memory.left_at = Some(EDITED.to_vec());
        } else {
            // Its AOF began empty and was never replicated, but it was the confirmed primary when it wrote those keys.
            let has_served = has_keys && self.origin == Origin::Empty && (self.is_holding || is_in_cluster);
            self.unsettled = (is_primary && !has_served).then(Unsettled::default);
        }
        self.is_holding
    }

    /// This primary exits, and its data files end at `position`.
    pub fn shut_down(&mut self, position: String) {
        self.memory.left_at.get_or_insert(position.into_bytes());
    }

    /// Settles this primary if that is due. Call it before anything that depends on [`Monitored::state`].
    pub fn observe(&mut self, now: i64, Activity { has_written, is_held, has_roster, lacks_replicas }: Activity) {
        self.memory.has_roster = has_roster;
        self.memory.left_at.take_if(|left_at| has_written && left_at == EDITED);
        self.refusers.retain(|_, (last, _)| now - *last < CLAIM_MS);
        let (is_young, is_held) = (self.is_young(now), is_held || self.claims.is_some());
        let Some(it) = &mut self.unsettled else { return };
        it.is_blocked = lacks_replicas && !self.refusers.is_empty();
        it.blocked_since = it.blocked_since.or(Some(now)).filter(|_| it.is_blocked && self.memory.is_monitored(now));
        if has_roster {
            self.unsettled.take_if(|_| !is_young);
        } else if it.blocked_since.is_some_and(|since| now - since >= FAILOVER_MS) && !is_held
            || has_written
                && (self.origin != Origin::Empty || now - *it.first_write.get_or_insert(now) >= GRACE_MS && !is_held)
        {
            (self.unsettled, self.claims) = (None, None);
        }
    }

    /// Whether a replica may still replace this primary.
    pub fn state(&self) -> DataState {
        match self.unsettled {
            None => DataState::Settled,
            Some(Unsettled { is_edited: true, .. }) => DataState::Edited,
            Some(_) => DataState::Unsettled,
        }
    }

    /// The replica at `address` refuses to sync, and `claims` to replace this primary or not. Returns true if that makes it stale.
    pub fn refused_by(&mut self, now: i64, address: (String, u16), claims: bool) -> bool {
        let is_first =
            claims && self.unsettled.as_mut().is_some_and(|it| !std::mem::replace(&mut it.was_claimed, true));
        if claims {
            self.claims = self.claims.map(|(first, _)| (first, now)).or(is_first.then_some((now, now)));
        }
        let has_room = self.refusers.len() < MOST_REFUSERS || self.refusers.contains_key(&address);
        if has_room && address.1 != 0 && !self.memory.has_roster && !is_weak(Rule::Discover) {
            self.refusers.insert(address, (now, claims));
        }
        is_first
    }

    /// The replicas that have refused lately: IP address, port, and whether its claim holds the writes.
    pub fn refusers(&self) -> impl Iterator<Item = (&str, u16, bool)> {
        self.refusers.iter().map(|((ip, port), (_, claims))| (ip.as_str(), *port, *claims && self.claims.is_some()))
    }

    /// Why writes stop, if that is for an isolation, a claim, the Sentinels or replicas that refuse to sync.
    pub fn cause(&self) -> Option<String> {
        if self.was_isolated {
            return Some(log_text::wait::ISOLATED.to_owned());
        }
        let claimant = self.refusers().find(|(.., claims)| *claims).map(|(ip, port, _)| (ip, port));
        let blocked = self.unsettled.as_ref().filter(|it| it.is_blocked).map(|_| log_text::wait::REFUSED);
        self.claims.map(|_| log_text::wait::claimed(claimant)).or(self.memory.cause().or(blocked).map(str::to_owned))
    }
}
