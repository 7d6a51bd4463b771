//! `SITE CHECK`: compares the values and deadlines of sites, by a digest of each slot.
//!
//! The request and the peers' digests travel with the heartbeats. Each node reads its keys in the background while clients go on
//! writing, so a slot counts as different only if neither side has changed it since just before the check.

mod scan;

use std::collections::BTreeMap;

use crate::crdt::{Stamp, Writer};
use newtypes::Slot;
use resp::error::Error;

pub(crate) use self::scan::Scan;
use crate::{BySlot, Site};

/// How many nodes can ask for digests at once, and how many results are kept for the clients that wait.
const MAX_REQUESTS: usize = 64;

/// For how long digests are kept after they were last asked for.
const KEPT_MS: u64 = 30_000;

/// For each slot that a node has: its digest, and whether it has changed recently.
pub(crate) type Digests = BySlot<Option<(u64, bool)>>;

/// The result for one peer, in slots of this node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Comparison {
    /// The peer.
    pub peer: String,
    /// They have the same data.
    pub equal: usize,
    /// They differ, but were written during the check.
    pub changing: usize,
    /// The peer has not answered for them, or they are being migrated.
    pub unchecked: usize,
    /// They differ for no such reason.
    pub different: Vec<Slot>,
}

/// A node's request for our digests.
struct Request {
    check: (Stamp, Stamp),
    asked_ms: u64,
    digests: Option<Digests>,
}

/// A check that a client of this node has asked for.
struct Check {
    id: Stamp,
    /// What each peer's nodes have answered, and whether more is expected.
    peers: BTreeMap<String, (Digests, bool)>,
}

#[derive(Default)]
pub(crate) struct Checks {
    /// The first one runs.
    queue: Vec<Check>,
    /// By the node that asks. This one is [`Writer::NONE`].
    requests: BTreeMap<Writer, Request>,
    results: BTreeMap<Stamp, Vec<Comparison>>,
}

impl Checks {
    /// What a heartbeat to this peer asks for.
    pub fn request(&self, peer: &str) -> Option<(Stamp, Stamp)> {
        let (_, is_open) = self.queue.first()?.peers.get(peer)?;
        self.requests.get(&Writer::NONE).filter(|_| *is_open).map(|request| request.check)
    }

    /// A node of a peer has answered. With `None`, no more of them will.
    pub fn answer(&mut self, id: Stamp, peer: &str, digests: Option<&Digests>) {
        let check = self.queue.first_mut().filter(|check| check.id == id);
        let Some((all, is_open)) = check.and_then(|check| check.peers.get_mut(peer)) else { return };
        match digests {
            Some(digests) => *all = all.zip(digests, Option::or),
            None => *is_open = false,
        }
    }

    /// The request to read the keys for.
    pub fn next_scan(&self) -> Option<(Writer, (Stamp, Stamp))> {
        self.requests.iter().find(|(_, it)| it.digests.is_none()).map(|(asker, it)| (*asker, it.check))
    }

    pub fn end_scan(&mut self, (asker, check): (Writer, (Stamp, Stamp)), digests: Digests) {
        if let Some(request) = self.requests.get_mut(&asker).filter(|request| request.check == check) {
            request.digests = Some(digests);
        }
    }
}

impl Site {
    /// Queues a comparison with one peer or with all, and returns what to ask [`Site::comparisons`] about.
    pub fn begin_check(&self, only: Option<&[u8]>) -> Result<u64, Error> {
        let only = only.map(|name| self.peer(&self.ledger.lock(), name)).transpose()?;
        let settings = self.settings.lock().clone();
        let names = settings.peers.iter().map(|(name, _)| name).filter(|name| only.is_none_or(|only| only == *name));
        let peers: BTreeMap<_, _> = names.map(|name| (name.clone(), (Digests::default(), true))).collect();
        let (mut checks, id) = (self.checks.lock(), self.clock.tick());
        if let Some(waiting) = checks.queue.iter().skip(1).find(|check| check.peers == peers) {
            return Ok(waiting.id.0);
        }
        checks.queue.push(Check { id, peers });
        self.wake_links();
        Ok(id.0)
    }

    /// The result of a check: `None` while it runs, and an error if the node has lost its role.
    pub fn comparisons(&self, id: u64) -> Option<Result<Vec<Comparison>, Error>> {
        let checks = self.checks.lock();
        let result = || checks.results.get(&Stamp(id)).cloned().ok_or(resp::error::site::ON_REPLICA);
        checks.queue.iter().all(|check| check.id.0 != id).then(result)
    }

    /// Our digests for the check of another node, once they are ready.
    pub(crate) fn digests_for(&self, asker: Writer, check: (Stamp, Stamp)) -> Option<Digests> {
        let (requests, asked_ms) = (&mut self.checks.lock().requests, self.clock.monotonic_ms());
        if let Some(request) = requests.get_mut(&asker).filter(|request| request.check == check) {
            request.asked_ms = asked_ms;
            return request.digests.clone();
        }
        if asker != Writer::NONE && requests.len() < MAX_REQUESTS {
            requests.insert(asker, Request { check, asked_ms, digests: None });
            self.wake_links();
        }
        None
    }

    /// Starts and ends the checks of this node. Returns whether one has ended.
    pub(crate) fn advance_checks(&self, now_ms: u64) -> bool {
        let ledger = self.ledger.lock();
        let Checks { queue, requests, results } = &mut *self.checks.lock();
        requests.retain(|asker, request| *asker == Writer::NONE || now_ms < request.asked_ms + KEPT_MS);
        let Some(Check { id, peers }) = queue.first() else { return false };
        let own = requests.entry(Writer::NONE).or_insert_with(|| {
            let standings = peers.keys().map(|peer| ledger.standing(peer, u64::MAX));
            let met = standings.filter_map(|it| it.values().filter(|it| it.role.holds()).map(|it| it.met()).min());
            self.request_beat();
            Request { check: (*id, met.min().unwrap_or(*id)), asked_ms: now_ms, digests: None }
        });
        let is_answered = peers.iter().all(|(name, (_, is_open))| !is_open || !ledger.is_peer(name));
        let Some(mine) = own.digests.as_ref().filter(|_| is_answered) else { return false };
        let held = ledger.settled();
        results.insert(*id, peers.iter().map(|(peer, (theirs, _))| compare(peer, &held, mine, theirs)).collect());
        if results.len() > MAX_REQUESTS {
            results.pop_first();
        }
        requests.remove(&Writer::NONE);
        queue.remove(0);
        true
    }
}

fn compare(peer: &str, held: &BySlot<Option<Stamp>>, mine: &Digests, theirs: &Digests) -> Comparison {
    let mut comparison = Comparison { peer: peer.to_owned(), ..Comparison::default() };
    for slot in Slot::all().filter(|slot| held.get(*slot).is_some()) {
        match mine.get(slot).zip(theirs.get(slot)) {
            None => comparison.unchecked += 1,
            Some((mine, theirs)) if mine.0 == theirs.0 => comparison.equal += 1,
            Some((mine, theirs)) if mine.1 || theirs.1 => comparison.changing += 1,
            Some(_) => comparison.different.push(slot),
        }
    }
    comparison
}

impl Comparison {
    /// The result in one word.
    pub fn status(&self) -> &'static str {
        match self {
            it if !it.different.is_empty() => "different",
            it if it.unchecked > 0 => "unavailable",
            it if it.changing > 0 => "changing",
            _ => "equal",
        }
    }
}
