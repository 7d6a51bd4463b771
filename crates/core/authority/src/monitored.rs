//! A data server's side of Sentinel: it keeps a primary from acknowledging writes while it may have been replaced, and a replica from
//! syncing with a primary that has lost data (`trust.rs`).
//!
//! ```text
//!   while it leads    PUBLISH __sentinel__:hello …  ─► which Sentinels, which name, which epochs ─► sentinels-<port>.conf
//!
//!   it restarts       ─┐                ┌─ a majority names this server, and none has voted since ─► writes continue
//!   it has stalled    ─┼─► writes wait ─┼─ REPLICAOF                                              ─► a replica
//!   another is named  ─┘                └─ no Sentinel is heard                                   ─► writes continue
//!
//!   it is unsettled, and a replica claims more data ─► stale: writes wait, syncs are refused, Sentinels get an error for PING
//!
//!   it is cut off (`isolation.rs`) ─► writes are refused ─► contact returns ─► writes wait, as after a stall
//! ```
//!
//! Sentinels of every make publish hellos and count that error as no answer, so this works with those of Redis and Valkey too.
//! Reads are served meanwhile. Nothing expires, so that the server can continue as a replica without a full sync. Where the file
//! cannot be written, INFO omits `sentinel_guard`, and Sentinels wait for all of `down-after-milliseconds`.
//!
//! Redis accepts writes at once, and loses them when a Sentinel turns it into a replica about ten seconds later.
//!
//! Times are milliseconds on the monotonic clock.

pub mod isolation;
mod memory;
mod settlement;
mod trust;

use std::net::{IpAddr, SocketAddr};

use journal::{History, ReplId, ReplOffset};

use self::isolation::Isolation;
use self::memory::{Memory, Outcome, Watcher};
pub use self::settlement::{Activity, Start};
use self::settlement::{Refusers, Unsettled};
use self::trust::Trust;
pub use self::trust::{Own, Refusal};
use crate::compare::GRACE_MS;
use crate::dataset::{DataState, Origin};
use crate::hello::Hello;

/// How long Sentinels take to reconnect to a restarted server.
const RECONNECT_MS: i64 = 1_200;
/// How long PING fails after the last claim. Redis Sentinel does not reconfigure a server that it sees as down.
const DOWN_MS: i64 = 3_000;
/// How long writes wait after the last claim, which covers the time from a promotion to this server's reconfiguration.
const CLAIM_MS: i64 = 20_000;
/// How long Sentinels get to replace a stale primary. After that it continues.
pub const FAILOVER_MS: i64 = 120_000;

/// Whether a primary holds writes back.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// It does not.
    Open,
    /// It stops holding them now, and logs this line.
    Released(&'static str),
    /// It waits for its Sentinels.
    Waits,
    /// A replica has newer data.
    Stale,
    /// It is cut off from its Sentinels and replicas, and refuses writes.
    Isolated,
}

/// The answer to a replica that asks for a sync.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Admission {
    /// It may sync.
    Yes,
    /// It may not.
    No,
    /// It may not, and its offset counts as a claim, as in [`Monitored::refused_by`].
    Claim,
}

/// Whether a primary that has started with nothing may turn out to have a group, which has the data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Contact {
    /// It has none, or its group accepts it.
    Settled,
    /// Sentinels and replicas have not had the time to reconnect.
    Possible,
    /// A Sentinel is connected and has sent no hello, or a replica has newer data.
    Unconfirmed,
}

/// What a data server knows of the Sentinels that monitor it.
#[derive(Default, Debug)]
pub struct Monitored {
    /// Whether this primary is in contact with its Sentinels and replicas.
    pub isolation: Isolation,
    /// It was isolated at the last tick.
    was_isolated: bool,
    /// It has taken writes as a primary, and has not synced since its demotion.
    pub has_own_writes: bool,
    memory: Memory,
    trust: Trust,
    origin: Origin,
    /// When this process began to serve as a primary that no command has confirmed.
    started: Option<i64>,
    unsettled: Option<Unsettled>,
    refusers: Refusers,
    /// The first and the last claim of a replica to have newer data.
    claims: Option<(i64, i64)>,
    /// The guard has been seen raised, so its absence means that a command has lifted it.
    is_holding: bool,
    /// The name of the primary in the last hello.
    last_name: Vec<u8>,
}

impl Monitored {
    /// Adds the fields that Sentinels and replicas read to INFO.
    pub fn info(&self, put: &mut dyn FnMut(&str, String)) {
        if self.claims.is_some() {
            put("sentinel_guard", "stale".to_owned());
        } else if self.memory.is_kept() {
            put("sentinel_guard", if self.memory.waits() { "waits" } else { "ready" }.to_owned());
        }
        for (index, (id, watcher)) in self.memory.watchers.iter().enumerate() {
            // Not `host:port`: monitoring plugins split a line at each colon.
            let route = watcher.route.map(|(ip, own)| format!(",ip={ip},lip={},lport={}", own.ip(), own.port()));
            let route = route.unwrap_or_default();
            put(&format!("sentinel_watcher{index}"), format!("id={}{route}", String::from_utf8_lossy(id)));
        }
        put("master_repl_origin", self.origin.name().to_owned());
    }

    /// The name that a Sentinel has last used for this server's primary; empty before the first hello.
    pub fn last_name(&self) -> &[u8] {
        &self.last_name
    }

    /// Whether Sentinels are known to monitor this server.
    pub fn has_sentinels(&self) -> bool {
        self.memory.last_heard().is_some()
    }

    /// This replica has loaded the file of an earlier full sync.
    pub fn loaded_leftover(&mut self) {
        self.origin = Origin::Leftover;
    }

    /// Whether it has only the keys of that file.
    pub fn has_only_leftover(&self) -> bool {
        self.origin == Origin::Leftover
    }

    /// This replica has loaded an AOF that goes on past its recorded position.
    pub fn loaded_unverified(&mut self) {
        self.origin = Origin::Unverified;
    }

    /// This primary has loaded an AOF that was cut or edited. It has lost its replication ID, but not because it never recorded one.
    pub fn loaded_altered(&mut self) {
        (self.origin, self.unsettled) = (Origin::Loaded, Some(Unsettled::edited()));
    }

    /// The server has loaded its files. `is_empty`: see [`Origin::Empty`]. `is_untracked`: from an AOF without a replication ID.
    pub fn loaded(&mut self, is_empty: bool, is_untracked: bool) {
        self.origin = match self.origin {
            _ if is_empty => Origin::Empty,
            Origin::Loaded | Origin::Leftover => self.origin,
            _ if is_untracked => Origin::Untracked,
            Origin::Unverified => Origin::Unverified,
            _ => Origin::Loaded,
        };
    }

    /// The link to a primary is up, so the data have that primary's replication ID.
    pub fn synced(&mut self) {
        (self.trust, self.has_own_writes) = (Trust::default(), false);
        self.accept_leftover();
        if matches!(self.origin, Origin::Untracked | Origin::Unverified) {
            self.origin = Origin::Loaded;
        }
    }

    /// A sync or a promotion has made the keys in memory the current ones.
    pub fn accept_leftover(&mut self) {
        if self.has_only_leftover() {
            self.origin = Origin::Empty;
        }
    }

    /// `REPLICAOF` has confirmed the current role.
    pub fn role_confirmed(&mut self, now: i64) {
        self.release(now, None);
        (self.started, self.unsettled, self.was_isolated) = (None, None, false);
        self.isolation.forget_all();
    }

    /// The server has a new role, or another primary.
    pub fn role_changed(&mut self, now: i64) {
        self.role_confirmed(now);
        self.trust = Trust::ordered(now);
    }

    /// A Sentinel has published a hello over this route.
    pub fn sentinel_seen(&mut self, now: i64, hello: &Hello<'_>, route: Option<(IpAddr, SocketAddr)>) {
        hello.group.clone_into(&mut self.last_name);
        let last = self.memory.last_heard().unwrap_or(now);
        self.trust.note_hello(now - last);
        self.memory.note_watcher(hello.runid, Watcher { heard: now, route });
    }

    /// This primary has received a hello, which `names_this` server's address or not. Returns true if it learns that it was replaced.
    pub fn hello(&mut self, now: i64, hello: &Hello<'_>, names_this: bool) -> bool {
        let is_replaced = !names_this && self.memory.is_replaced_by(now, hello);
        if !is_replaced {
            self.memory.hear(now, hello, names_this);
        }
        is_replaced
    }

    /// Whether a replica may sync. `position` is that of a replica that does not verify its primary itself, as Redis and Valkey do not.
    pub fn admits_sync(
        &self,
        now: i64,
        history: History,
        position: Option<(ReplId, ReplOffset)>,
        has_sentinel_client: impl FnOnce() -> bool,
    ) -> Admission {
        let is_stale = self.claims.is_some();
        let is_ahead = position.is_some_and(|(id, offset)| match history.second() {
            _ if offset.0 == 0 || history.covers(&id, offset) => false,
            Some((former, _)) => id == former,
            None => self.origin == Origin::Empty,
        });
        // Such a replica does not say whether it has restarted, or an operator has sent it here.
        let may_claim = self.is_young(now) && (self.memory.has_roster || self.state() == DataState::Unsettled);
        let is_suspect = is_ahead && (is_stale || may_claim);
        if is_suspect && (is_stale || self.has_sentinels() || has_sentinel_client()) {
            return Admission::Claim;
        }
        let has_just_started = self.started.is_some_and(|started| now - started < RECONNECT_MS);
        if is_stale || is_suspect && has_just_started { Admission::No } else { Admission::Yes }
    }

    /// A primary that has lost its disk has also lost its list of Sentinels, so it cannot wait for them. It can only refrain from
    /// reporting that it is ready.
    pub fn contact(&self, now: i64, has_sentinel_client: impl FnOnce() -> bool) -> Contact {
        let age = self.started.filter(|_| self.origin == Origin::Empty).map(|started| now - started);
        match age {
            _ if self.claims.is_some() => Contact::Unconfirmed,
            Some(0..RECONNECT_MS) => Contact::Possible,
            Some(0..GRACE_MS) if !self.has_sentinels() && has_sentinel_client() => Contact::Unconfirmed,
            _ => Contact::Settled,
        }
    }

    /// Whether this primary has started with nothing, and replicas have not had the time to reconnect.
    pub fn has_just_started_empty(&self, now: i64) -> bool {
        self.contact(now, || false) == Contact::Possible
    }

    /// The process has stalled. All reports of one stall have the same `stall`. Returns true if that starts a wait for the Sentinels.
    pub fn stalled(&mut self, now: i64, stall: i64) -> bool {
        self.memory.wait_after_stall(now, stall)
    }

    /// Whether a stall of the process would make writes wait.
    pub fn watches_for_stalls(&self, now: i64) -> bool {
        self.memory.is_monitored(now) || self.memory.waits()
    }

    /// Whether this process leads a group, in a reign that witnesses have decided. That ends the wait after a restart.
    pub fn set_leads_group(&mut self, leads_group: bool) {
        self.memory.leads_group = leads_group;
    }

    /// Decides whether writes wait. `is_guarded`: they do at present. `None` if there is nothing to decide.
    pub fn tick(&mut self, now: i64, is_replica: bool, is_guarded: bool) -> Option<Verdict> {
        if self.memory.is_blank() && self.claims.is_none() && !is_guarded {
            return None;
        }
        if is_replica {
            self.memory.forget_groups();
        }
        if is_replica || self.is_holding && !is_guarded {
            self.role_confirmed(now);
        }
        if self.memory.has_roster {
            self.isolation.forget_all();
        }
        if self.isolation.is_isolated() {
            (self.was_isolated, self.is_holding) = (true, is_guarded);
            return Some(Verdict::Isolated);
        }
        // The first input may have been sent before a failover.
        if std::mem::take(&mut self.was_isolated) {
            self.memory.wait_after_stall(now, now);
        }
        let outcome = match self.claims {
            Some((first, last)) => (now - last >= CLAIM_MS || now - first >= FAILOVER_MS).then_some(Outcome::Silence),
            None => self.memory.outcome(now),
        };
        if let Some(outcome) = outcome {
            self.release(now, Some(outcome));
            let is_confirmed = outcome == Outcome::Confirmed;
            let line = if is_confirmed { log_text::start::CONFIRMED } else { log_text::start::UNGUARDED };
            return Some(Verdict::Released(line));
        }
        let verdict = match self.claims {
            Some((_, last)) if now - last < DOWN_MS => Verdict::Stale,
            claims if claims.is_some() || self.memory.waits() => Verdict::Waits,
            _ => Verdict::Open,
        };
        self.is_holding = verdict != Verdict::Open && is_guarded;
        Some(verdict)
    }

    /// The name and text of the file, if it has to be written.
    pub fn unwritten(&mut self, now: i64, name: Vec<u8>) -> Option<(Vec<u8>, Vec<u8>)> {
        // Otherwise the Sentinels on this side of a partition would become the majority that confirms this primary.
        if !self.isolation.is_in_doubt() {
            self.memory.forget_silent(now);
        }
        self.memory.unwritten(now, name)
    }

    /// The file was written, or with `None` could not be. Returns whether a failure is to be logged.
    pub fn written(&mut self, now: i64, file: Option<(Vec<u8>, Vec<u8>)>) -> bool {
        self.memory.note_written(now, file)
    }

    fn is_young(&self, now: i64) -> bool {
        self.started.is_some_and(|started| now - started < GRACE_MS)
    }

    fn release(&mut self, now: i64, outcome: Option<Outcome>) {
        self.memory.stop_waiting(now, outcome);
        (self.claims, self.is_holding) = (None, false);
    }
}

#[cfg(test)]
mod tests {
    use log_text::start::{CONFIRMED, UNGUARDED};

    use super::*;
    use crate::dataset::Dataset;

    const OWN: &str = "10.0.0.1";

    /// A server that starts at time 0. Its data files end at `position`, which is empty if it has no keys.
    fn start(is_primary: bool, position: &str, file: Option<(Vec<u8>, Vec<u8>)>) -> Monitored {
        let (mut it, has_keys) = (Monitored::default(), !position.is_empty());
        it.loaded(!has_keys, false);
        it.start(0, Start { is_primary, is_in_cluster: false, has_keys, position: position.to_owned(), file });
        it
    }

    /// These Sentinels name the primary of an epoch.
    fn hellos(it: &mut Monitored, now: i64, sentinels: &[u8], primary: &str, epoch: u64) {
        for n in sentinels {
            let text = format!("10.0.0.9,26379,{n:040},{epoch},m,{primary},6379,{epoch}");
            let hello = Hello::parse(text.as_bytes()).expect("a hello");
            it.sentinel_seen(now, &hello, None);
            it.hello(now, &hello, primary == OWN);
        }
    }

    /// A primary with keys and three Sentinels.
    fn primary() -> Monitored {
        let mut it = start(true, "900", None);
        hellos(&mut it, 0, &[1, 2, 3], OWN, 1);
        it
    }

    /// What others read in its INFO.
    fn reported(it: &Monitored) -> Dataset {
        let mut info = String::new();
        it.info(&mut |name, value| info += &format!("{name}:{value}\r\n"));
        Dataset::parse(info.as_bytes())
    }

    #[test]
    fn only_hellos_from_after_a_stall_end_the_wait() {
        let mut it = primary();
        assert!(it.stalled(1_000, 1));
        hellos(&mut it, 1_000, &[1, 2, 3], OWN, 1);
        assert_eq!((it.tick(1_000, false, true), reported(&it).holds_writes), (Some(Verdict::Waits), true));
        hellos(&mut it, 2_000, &[1, 2], OWN, 1);
        assert!(!it.stalled(2_000, 1), "another thread reports the same stall");
        assert_eq!(it.tick(2_000, false, true), Some(Verdict::Released(CONFIRMED)));
        assert_eq!((it.cause(), reported(&it).holds_writes), (None, false));
    }

    #[test]
    fn sentinels_that_have_missed_a_failover_do_not_confirm_the_replaced_primary() {
        for stalls in [false, true] {
            let mut it = primary();
            hellos(&mut it, 1_000, &[1], "10.0.0.2", 2);
            if stalls {
                it.stalled(2_000, 1);
            }
            hellos(&mut it, 3_000, &[2, 3], OWN, 1);
            assert_eq!(it.tick(3_000, false, true), Some(Verdict::Waits));
            assert_eq!(it.cause().as_deref(), Some(log_text::wait::REPLACED));
        }
    }

    #[test]
    fn a_restart_waits_for_sentinels_that_were_silent_after_a_stall_but_not_after_a_restart() {
        let mut it = primary();
        it.stalled(0, 1);
        for waits in [true, false] {
            assert_eq!(it.tick(10_000, false, true), Some(Verdict::Released(UNGUARDED)));
            it = start(true, "900", it.unwritten(10_000, Vec::new()));
            assert_eq!(it.tick(0, false, true), Some(if waits { Verdict::Waits } else { Verdict::Open }));
        }
    }

    /// A primary that has heard only its first Sentinel for 40 seconds.
    fn isolated() -> Monitored {
        let mut it = primary();
        for n in 1..=4 {
            let kind = if n < 4 { isolation::PeerKind::Sentinel } else { isolation::PeerKind::Replica };
            it.isolation.connected(0, kind, (String::new(), n), n.into());
        }
        it.isolation.set_timeout(30_000);
        for now in (0..=40_000).step_by(1_000) {
            hellos(&mut it, now, &[1], OWN, 1);
            it.isolation.tick(now, |client| Some(if client == 1 { now as u64 } else { 0 }));
            assert_eq!(
                it.tick(now, false, now > 30_000),
                Some(if now < 30_000 { Verdict::Open } else { Verdict::Isolated })
            );
            it.unwritten(now, Vec::new());
        }
        it
    }

    #[test]
    fn after_an_isolation_the_sentinel_on_the_primarys_side_does_not_confirm_it() {
        let mut it = isolated();
        it.isolation.tick(40_100, |_| Some(1));
        assert_eq!(it.tick(40_100, false, true), Some(Verdict::Waits));
        hellos(&mut it, 41_000, &[1], OWN, 1);
        assert_eq!(it.tick(41_000, false, true), Some(Verdict::Waits));
        hellos(&mut it, 42_000, &[2], OWN, 1);
        assert_eq!(it.tick(42_000, false, true), Some(Verdict::Released(CONFIRMED)));
    }

    #[test]
    fn an_operator_ends_an_isolation_at_once() {
        let mut it = isolated();
        assert_eq!(it.cause().as_deref(), Some(log_text::wait::ISOLATED));
        it.role_confirmed(40_000);
        assert_eq!((it.tick(40_100, false, false), it.cause()), (Some(Verdict::Open), None));
    }

    #[test]
    fn a_restarted_replica_verifies_its_primary_before_the_first_hello() {
        let mut it = primary();
        it.tick(0, true, false);
        assert!(start(false, "900", it.unwritten(0, Vec::new())).verifies_primary(|| false));
    }

    #[test]
    fn an_empty_primary_is_not_ready_until_a_connected_sentinel_has_named_it() {
        let mut it = start(true, "", None);
        assert_eq!(it.contact(RECONNECT_MS, || false), Contact::Settled);
        assert_eq!(it.contact(RECONNECT_MS, || true), Contact::Unconfirmed);
        hellos(&mut it, RECONNECT_MS, &[1], OWN, 1);
        assert_eq!(it.contact(RECONNECT_MS, || true), Contact::Settled);
    }

    #[test]
    fn a_primary_that_loads_other_files_than_it_left_is_edited() {
        let mut it = primary();
        it.shut_down("900".to_owned());
        let file = it.unwritten(0, Vec::new());
        let states = ["900", "400"].map(|position| start(true, position, file.clone()).state());
        assert_eq!(states, [DataState::Unsettled, DataState::Edited]);
    }

    #[test]
    fn with_a_roster_a_claim_stops_only_a_primary_that_has_just_started() {
        for (now, is_stale) in [(0, true), (GRACE_MS, false)] {
            let mut it = primary();
            it.observe(now, Activity { has_written: true, is_held: false, has_roster: true, lacks_replicas: false });
            assert_eq!(it.refused_by(now, ("10.0.0.2".to_owned(), 6379), true), is_stale);
            assert_eq!(reported(&it).holds_writes, is_stale);
        }
    }

    #[test]
    fn replicas_that_refuse_to_sync_are_listed_for_the_sentinels() {
        let mut it = primary();
        it.refused_by(0, ("10.0.0.2".to_owned(), 6379), true);
        it.refused_by(0, ("10.0.0.3".to_owned(), 6380), false);
        assert_eq!(Vec::from_iter(it.refusers()), [("10.0.0.2", 6379, true), ("10.0.0.3", 6380, false)]);
    }

    #[test]
    fn the_keys_of_an_earlier_full_sync_count_only_after_the_next_one() {
        let mut it = Monitored::default();
        it.loaded_leftover();
        it.loaded(false, false);
        assert!(it.has_only_leftover());
        it.synced();
        assert!(!it.has_only_leftover() && reported(&it).origin != Origin::Leftover);
    }
}
