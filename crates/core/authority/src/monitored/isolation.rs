//! Whether a primary is cut off from its Sentinels and replicas, which may then replace it.
//!
//! ```text
//!   a peer    Heard ─┬─ its connection stays open, and nothing arrives ─► Silent    a partition, or a failed host
//!                    └─ its connection ends ────────────────────────────► Closed    it was stopped or removed
//!
//!   isolated  most Sentinels are Silent for down-after-milliseconds
//!             and no promotable replica was heard in that time, although there is one
//! ```
//!
//! Invariants
//! 1. A peer that was stopped isolates no primary. A Sentinel's end shows on its connection, so its address may vanish afterwards.
//! 2. Nor does one that refuses connections. The primary probes only while most Sentinels are silent.
//! 3. A replica that has closed its link may have been promoted, so only a probe shows that it has stopped.
//! 4. Any input is a sign of life, because `CLIENT PAUSE` holds hellos back. Time in which this process did not run is no silence.
//!
//! Redis and Valkey acknowledge writes for as long as a partition lasts, and discard them afterwards.

use std::collections::BTreeMap;

use super::memory::{GONE_MS, LEFT_MS};

/// Sentinels and replicas send something every second.
const SILENT_MS: i64 = 3_000;
/// The least timeout, which leaves time for a probe.
const LEAST_TIMEOUT_MS: i64 = 5_000;
/// The timeout under Sentinels that do not report theirs, such as those of Redis and Valkey. It is their default.
const DEFAULT_TIMEOUT_MS: i64 = 30_000;
const PROBE_MS: i64 = 2_000;
/// A longer time between two ticks is a stall.
const STALL_MS: i64 = 1_000;
const MOST_PEERS: usize = 128;

/// The host and port at which a peer listens.
pub type Address = (String, u16);

/// What a peer is to this primary.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PeerKind {
    Sentinel,
    /// One that can be promoted.
    Replica,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Heard,
    Silent,
    Closed,
}

#[derive(Debug)]
struct Peer {
    kind: PeerKind,
    state: State,
    /// Its client ID, and how many bytes that has sent.
    connection: (u64, u64),
    heard: i64,
    /// The last probe was refused.
    refuses: bool,
}

/// See the head of this file.
#[derive(Default, Debug)]
pub struct Isolation {
    peers: BTreeMap<Address, Peer>,
    down_after_ms: Option<i64>,
    /// The time of the last tick.
    now: i64,
    next_probe: i64,
}

impl Isolation {
    /// A peer uses the connection with this client ID.
    pub fn connected(&mut self, now: i64, kind: PeerKind, address: Address, client: u64) {
        if self.peers.get(&address).map_or(self.peers.len() < MOST_PEERS, |peer| peer.connection.0 < client) {
            let peer = Peer { kind, state: State::Heard, connection: (client, 0), heard: now, refuses: false };
            self.peers.insert(address, peer);
        }
    }

    /// The replica at this address cannot be promoted.
    pub fn forget(&mut self, address: &Address) {
        self.peers.remove(address);
    }

    /// The role has changed, or an operator has confirmed it.
    pub(super) fn forget_all(&mut self) {
        self.peers.clear();
    }

    /// A Sentinel has reported its `down-after-milliseconds`.
    pub fn set_timeout(&mut self, ms: u32) {
        self.down_after_ms = Some(ms.into());
    }

    /// A probe has ended, because the connection was refused or in any other way.
    pub fn probed(&mut self, address: &Address, is_refused: bool) {
        if let Some(peer) = self.peers.get_mut(address).filter(|peer| peer.state != State::Heard) {
            peer.refuses = is_refused;
        }
    }

    /// `received` gives the number of bytes that a client has sent, unless it is gone. Returns the addresses to probe.
    pub fn tick(&mut self, now: i64, received: impl Fn(u64) -> Option<u64>) -> Vec<Address> {
        let stall = Some(now - std::mem::replace(&mut self.now, now)).filter(|gap| *gap > STALL_MS).unwrap_or(0);
        for peer in self.peers.values_mut() {
            match (received(peer.connection.0), peer.state) {
                (Some(bytes), _) if bytes != peer.connection.1 => {
                    (peer.state, peer.connection.1, peer.heard, peer.refuses) = (State::Heard, bytes, now, false);
                }
                (None, State::Heard) => peer.state = State::Closed,
                (Some(_), State::Heard) if now - peer.heard - stall >= SILENT_MS => peer.state = State::Silent,
                _ => {}
            }
            peer.heard = now.min(peer.heard + stall);
        }
        let (is_in_doubt, gone_ms) = (self.is_in_doubt(), GONE_MS + self.timeout());
        if !self.is_isolated() {
            let limit = |peer: &Peer| if peer.state == State::Closed && !is_in_doubt { LEFT_MS } else { gone_ms };
            self.peers.retain(|_, peer| now - peer.heard < limit(peer));
        }
        if !is_in_doubt || now < self.next_probe {
            return Vec::new();
        }
        self.next_probe = now + PROBE_MS;
        self.peers.iter().filter(|(_, peer)| peer.is_missing()).map(|(address, _)| address.clone()).collect()
    }

    /// Whether most Sentinels are silent, for whatever reason and time.
    pub(super) fn is_in_doubt(&self) -> bool {
        self.are_most_sentinels(Peer::is_missing)
    }

    /// Whether a failover may have happened without this primary's knowledge, as of the last tick.
    pub(super) fn is_isolated(&self) -> bool {
        let is_overdue = |peer: &Peer| self.now - peer.heard >= self.timeout();
        self.are_most_sentinels(|it| it.is_missing() && is_overdue(it) && !it.refuses)
            && self.of(PeerKind::Replica).all(|it| it.state == State::Closed || is_overdue(it))
            && self.of(PeerKind::Replica).any(|it| !it.refuses)
    }

    fn timeout(&self) -> i64 {
        self.down_after_ms.unwrap_or(DEFAULT_TIMEOUT_MS).max(LEAST_TIMEOUT_MS)
    }

    fn of(&self, kind: PeerKind) -> impl Iterator<Item = &Peer> {
        self.peers.values().filter(move |peer| peer.kind == kind)
    }

    fn are_most_sentinels(&self, test: impl Fn(&Peer) -> bool) -> bool {
        2 * self.of(PeerKind::Sentinel).filter(|peer| test(peer)).count() > self.of(PeerKind::Sentinel).count()
    }
}

impl Peer {
    /// Whether it may be running without this primary.
    fn is_missing(&self) -> bool {
        self.state == State::Silent || self.state == State::Closed && self.kind == PeerKind::Replica
    }
}

#[cfg(test)]
mod tests {
    use Fate::{Cut, Rebooted, Runs, Stopped, Vanished};

    use super::*;

    #[derive(Clone, Copy, PartialEq, Debug)]
    enum Fate {
        Runs,
        /// Its connection stays open, and probes time out.
        Cut,
        /// Its connection ends, and probes are refused.
        Stopped,
        /// Its connection ends, and probes are not refused: its address is gone, or it has been promoted.
        Vanished,
        /// Its connection stays open, and probes are refused.
        Rebooted,
    }

    /// A primary with three Sentinels and two replicas, whose ports and client IDs are 0 to 4.
    fn primary() -> Isolation {
        let mut it = Isolation::default();
        for n in 0..5 {
            let kind = if n < 3 { PeerKind::Sentinel } else { PeerKind::Replica };
            it.connected(0, kind, (String::new(), n), n.into());
        }
        assert_eq!(run(&mut it, 1_000, [Runs; 5]), None);
        it
    }

    /// Returns after how many milliseconds it was first isolated.
    fn run(it: &mut Isolation, ms: i64, fates: [Fate; 5]) -> Option<i64> {
        let (start, mut first) = (it.now, None);
        let before = it.peers.values().map(|peer| peer.connection).collect::<BTreeMap<_, _>>();
        for now in (start + 100..=start + ms).step_by(100) {
            let received = |client: u64| match fates[client as usize] {
                Runs => Some(now as u64),
                Cut | Rebooted => before.get(&client).copied(),
                Stopped | Vanished => None,
            };
            for address in it.tick(now, received) {
                it.probed(&address, matches!(fates[usize::from(address.1)], Stopped | Rebooted));
            }
            first = first.or(it.is_isolated().then_some(now - start));
        }
        first
    }

    #[test]
    fn a_primary_is_isolated_only_if_a_failover_can_happen_without_it() {
        for (fates, is_isolated) in [
            ([Cut; 5], true),
            ([Runs, Cut, Cut, Cut, Cut], true),
            ([Cut, Cut, Cut, Vanished, Stopped], true),
            ([Runs, Runs, Cut, Cut, Cut], false),
            ([Cut, Cut, Cut, Runs, Cut], false),
            ([Cut, Cut, Cut, Stopped, Rebooted], false),
            ([Stopped; 5], false),
            ([Vanished; 5], false),
            ([Rebooted; 5], false),
            ([Runs, Vanished, Vanished, Vanished, Vanished], false),
            ([Cut, Stopped, Stopped, Stopped, Stopped], false),
        ] {
            let expected = is_isolated.then_some(DEFAULT_TIMEOUT_MS);
            assert_eq!(run(&mut primary(), 60_000, fates), expected, "{fates:?}");
        }
    }

    #[test]
    fn the_timeout_is_that_of_the_sentinels() {
        for (down_after, expected) in [(40_000, 40_000), (100, LEAST_TIMEOUT_MS)] {
            let mut it = primary();
            it.set_timeout(down_after);
            assert_eq!(run(&mut it, 60_000, [Cut; 5]), Some(expected));
        }
    }

    #[test]
    fn an_isolation_outlasts_the_connections_and_ends_with_contact_or_refused_probes() {
        for fates in [[Runs, Runs, Cut, Cut, Cut], [Cut, Cut, Cut, Cut, Runs], [Stopped; 5]] {
            let mut it = primary();
            run(&mut it, 2 * DEFAULT_TIMEOUT_MS, [Cut; 5]);
            run(&mut it, 2 * GONE_MS, [Vanished; 5]);
            assert!(it.is_isolated());
            run(&mut it, PROBE_MS, fates);
            assert!(!it.is_isolated(), "{fates:?}");
        }
    }

    #[test]
    fn sentinels_whose_hosts_are_gone_for_good_are_forgotten() {
        let mut it = primary();
        assert_eq!(run(&mut it, 2 * GONE_MS, [Cut, Cut, Cut, Runs, Runs]), None);
        assert_eq!(run(&mut it, 60_000, [Cut; 5]), None);
    }

    #[test]
    fn a_primary_without_a_promotable_replica_goes_on() {
        let mut it = primary();
        run(&mut it, 2 * LEFT_MS, [Runs, Runs, Runs, Vanished, Runs]);
        it.forget(&(String::new(), 4));
        assert_eq!(run(&mut it, 60_000, [Cut; 5]), None);
    }

    #[test]
    fn a_stall_of_the_primary_is_no_silence_of_its_peers() {
        let mut it = primary();
        assert!(it.tick(60_000, |_| Some(1_000)).is_empty());
        assert_eq!(run(&mut it, 60_000, [Cut; 5]), Some(DEFAULT_TIMEOUT_MS));
    }
}
