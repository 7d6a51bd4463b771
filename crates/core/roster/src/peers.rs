//! The Sentinels or cluster nodes that can be witnesses: what they last answered, what they are asked next, and which of them
//! the next roster names.

use std::collections::{BTreeMap, BTreeSet};

use structures::crc64::crc64;

use crate::id::WitnessId;
use crate::placement::{Place, resilience, seating_order, spread};
use crate::proposer::Proposer;
use crate::roster::{MOST_WITNESSES, Roster, Seat};
use crate::servers::{Owner, Servers, sentinel_of};
use crate::stamps::Stamps;
use crate::weaken::{Rule, is_weak};
use crate::witness::{Record, Request, Step};

/// With fewer, the failure of one would stop every decision.
pub(crate) const LEAST_WITNESSES: usize = 3;
/// With fewer primaries than this, replicas fill the seats up to it.
const CLUSTER_WITNESSES: usize = 5;
/// How many Sentinels are remembered.
const MOST_SENTINELS: usize = 256;
/// How long a witness may be silent before it is asked. Sentinels call more often than this on their own.
const PROBE_MS: u64 = 1_500;
/// The same for other cluster nodes, which only need to know that the roster exists.
const SLOW_PROBE_MS: u64 = 30_000;
/// How soon an unanswered announcement is repeated.
const REPEAT_MS: u64 = 500;
/// A peer that has answered within this time is up. Outside a group, a witness that is not can lose its seat.
pub(crate) const UP_MS: u64 = 3_000;
/// How often the leader of a group asks each witness for a new stamp, with clients and without.
const STAMP_MS: u64 = 1_000;
const IDLE_STAMP_MS: u64 = 4_000;
/// A Sentinel is forgotten after this much silence.
const FORGET_MS: u64 = 120_000;

#[derive(Default, Debug)]
struct Peer {
    place: Place,
    answer: Option<Answer>,
    asked: Option<u64>,
    /// When it was last asked for a new stamp.
    stamped: Option<u64>,
    /// A later request supersedes an earlier one, so one is enough.
    request: Option<Request>,
    /// How many Sentinels it knows, itself included.
    electorate: usize,
    /// This Sentinel wants no seat, which it shows by an electorate of 0.
    is_retiring: bool,
    /// This Sentinel has closed its connection since its last call.
    is_disconnected: bool,
    /// This node is a primary that is to have a seat, so it is asked as often as a witness.
    is_wanted: bool,
}

#[derive(Debug)]
struct Answer {
    at: u64,
    id: WitnessId,
    newest: Option<Roster>,
    stamp: u64,
}

impl Peer {
    fn fresh(&self, now: u64) -> Option<&Answer> {
        self.answer.as_ref().filter(|answer| now.saturating_sub(answer.at) <= UP_MS)
    }
}

#[derive(Default, Debug)]
pub(crate) struct Peers {
    peers: BTreeMap<String, Peer>,
    /// The number of nodes, in a cluster. There the peers are given; Sentinels are known only by their calls.
    cluster_size: Option<usize>,
    /// The cluster's primaries, in the order in which they get seats.
    primaries: Vec<String>,
    /// All nodes of the cluster vote. Seats then stay in their zones and on their hosts, whichever nodes are primaries or silent.
    all_vote: bool,
    /// The name of this cluster node.
    own_name: String,
    /// The highest stamps that any record has shown for the witnesses of the roster.
    stamps: Stamps,
    /// A request has been queued.
    pub has_news: bool,
}

impl Peers {
    pub fn set_nodes(&mut self, own_name: String, nodes: Vec<(String, Place)>) {
        self.own_name = own_name;
        self.cluster_size = Some(nodes.len());
        self.primaries = seating_order(&nodes);
        let mut before = std::mem::take(&mut self.peers);
        for (name, place) in nodes {
            let peer = before.remove(&name).unwrap_or_default();
            let is_wanted = self.primaries.iter().take(MOST_WITNESSES).any(|primary| *primary == name);
            self.peers.insert(name, Peer { place, is_wanted, ..peer });
        }
    }

    pub fn set_all_vote(&mut self, now: u64, all_vote: bool) {
        let all_vote = all_vote && !is_weak(Rule::ZoneSeats);
        if !std::mem::replace(&mut self.all_vote, all_vote) && all_vote {
            // Any node may be due a seat now, and one without an answer is asked at once.
            self.peers.values_mut().filter(|peer| peer.fresh(now).is_none()).for_each(|peer| peer.answer = None);
        }
    }

    pub fn add_sentinel(&mut self, now: u64, name: &str, electorate: usize) {
        self.peers.retain(|_, peer| peer.answer.as_ref().is_some_and(|it| now.saturating_sub(it.at) <= FORGET_MS));
        if self.peers.len() < MOST_SENTINELS || self.peers.contains_key(name) {
            let peer = self.peers.entry(name.to_owned()).or_default();
            (peer.electorate, peer.is_retiring, peer.is_disconnected) = (electorate, electorate == 0, false);
        }
    }

    pub fn disconnected(&mut self, name: &str) {
        if let Some(peer) = self.peers.get_mut(name) {
            peer.is_disconnected = true;
        }
    }

    /// Notes an answer. False if the peer is unknown.
    pub fn heard(&mut self, now: u64, name: &str, record: &Record) -> bool {
        let Some(peer) = self.peers.get_mut(name) else { return false };
        peer.answer = Some(Answer { at: now, id: record.id, newest: record.newest.clone(), stamp: record.stamp() });
        true
    }

    /// Whether this witness is known to have saved a later record (rule 23).
    pub fn is_outdated(&self, record: &Record) -> bool {
        record.stamp() < self.stamps.of(record.id)
    }

    /// Notes the stamps in a record. Returns the peers whose last answer is outdated.
    pub fn note_stamps(&mut self, record: &Record, roster: Option<&Roster>) -> impl Iterator<Item = &str> {
        self.stamps.merge(&record.stamps);
        self.stamps.keep_seated(roster, None);
        let is_outdated = |answer: &Answer| answer.stamp < self.stamps.of(answer.id);
        let peers = self.peers.iter().filter(move |(_, peer)| peer.answer.as_ref().is_some_and(is_outdated));
        peers.map(|(name, _)| name.as_str())
    }

    /// Whether a peer is due for a new stamp, and has nothing else to answer.
    pub fn needs_stamp(&self, now: u64, name: &str, is_idle: bool) -> bool {
        let period = if is_idle { IDLE_STAMP_MS } else { STAMP_MS };
        let is_due = |peer: &Peer| peer.stamped.is_none_or(|at| now.saturating_sub(at) >= period);
        self.peers.get(name).is_some_and(|peer| peer.request.is_none() && is_due(peer))
    }

    /// Queues a request for a new stamp. It shows a witness that was rolled back what it has lost.
    pub fn ask_for_stamp(&mut self, now: u64, name: &str, roster: Option<&Roster>) {
        if let Some(peer) = self.peers.get_mut(name) {
            let request = Request { base: roster.cloned(), step: Step::Stamp(self.stamps.clone()) };
            (peer.request, peer.stamped) = (Some(request), Some(now));
        }
    }

    /// Drops what is known about another group.
    pub fn forget_answers(&mut self) {
        self.peers.values_mut().for_each(|peer| (peer.answer, peer.asked, peer.request) = (None, None, None));
    }

    /// The number of all Sentinels or cluster nodes, including those that cannot be witnesses.
    pub fn electorate(&self, now: u64) -> usize {
        let up = || self.peers.values().filter(|peer| peer.fresh(now).is_some());
        self.cluster_size.unwrap_or_else(|| up().map(|peer| peer.electorate).max().unwrap_or(0).max(up().count()))
    }

    /// Whether most Sentinels or cluster nodes are up, or most primaries where only those vote.
    pub fn reaches_majority(&self, now: u64) -> bool {
        let primaries = self.primaries.iter().filter(|name| self.peers[*name].fresh(now).is_some());
        self.up(now, None) > self.electorate(now) / 2 || !self.all_vote && primaries.count() > self.primaries.len() / 2
    }

    /// Whether the cluster has enough primaries to take all seats.
    pub fn seats_primaries(&self) -> bool {
        !self.all_vote && self.primaries.len() >= CLUSTER_WITNESSES
    }

    /// How many witnesses of a roster are up; without one, how many peers are.
    pub fn up(&self, now: u64, roster: Option<&Roster>) -> usize {
        match roster {
            Some(roster) => roster.witnesses.iter().filter(|seat| self.is_up(now, seat)).count(),
            None => self.peers.values().filter(|peer| peer.fresh(now).is_some()).count(),
        }
    }

    pub fn is_up(&self, now: u64, seat: &Seat) -> bool {
        self.peers.get(&seat.name).and_then(|peer| peer.fresh(now)).is_some_and(|answer| answer.id == seat.id)
    }

    /// Whether a peer that is up knows a roster of this group.
    pub fn confirm(&self, now: u64, roster: &Roster) -> bool {
        let mut known = self.peers.values().filter_map(|peer| peer.fresh(now)?.newest.as_ref());
        known.any(|known| known.group == roster.group)
    }

    /// Whether every witness of a roster that is up has it.
    pub fn have_learned(&self, now: u64, roster: &Roster) -> bool {
        let mut answers = roster.witnesses.iter().filter_map(|seat| self.peers.get(&seat.name)?.fresh(now));
        answers.all(|answer| !roster.supersedes(answer.newest.as_ref()))
    }

    /// Queues the proposer's request, if it is due, for those who have yet to vote.
    pub fn ask_for_votes(&mut self, now: u64, proposer: &mut Proposer) {
        let Some(request) = proposer.poll(now) else { return };
        for (_, peer) in self.peers.iter_mut().filter(|(name, _)| proposer.awaits(name)) {
            (peer.request, peer.asked) = (Some(request.clone()), Some(now));
            self.has_news = true;
        }
    }

    /// Queues an announcement of `roster` for the witnesses that have been silent. The server that is `responsible` for the
    /// roster also tells every peer that lacks it, and looks for further witnesses when it `is_founding` or needs some.
    pub fn probe(&mut self, now: u64, roster: Option<&Roster>, responsible: bool, is_founding: bool) {
        let active = roster.filter(|roster| roster.is_active);
        // A primary beyond the first 15 takes the seat of one that is down.
        let wanted = if self.primaries.len() > MOST_WITNESSES { MOST_WITNESSES } else { self.wanted() };
        let is_short = active.map_or(is_founding, |roster| self.up(now, Some(roster)) < wanted);
        for (name, peer) in &mut self.peers {
            let is_seated = roster.is_some_and(|roster| roster.witnesses.iter().any(|seat| seat.name == *name));
            let is_witness = is_seated && active.is_some();
            let is_wanted = peer.is_wanted && !self.all_vote;
            let silence = peer.answer.as_ref().map_or(u64::MAX, |answer| now.saturating_sub(answer.at));
            let known = peer.answer.as_ref().and_then(|answer| answer.newest.as_ref());
            // A cluster node without a seat needs only a generation's first roster, and the one that has taken its seat.
            let is_concerned = |roster: &Roster, known: &Roster| {
                (roster.generation, roster.is_active) != (known.generation, known.is_active)
                    || known.witnesses.iter().any(|seat| seat.name == *name)
            };
            let lacks = roster.is_some_and(|roster| {
                roster.supersedes(known)
                    && (is_seated
                        || self.cluster_size.is_none()
                        || known.is_none_or(|known| is_concerned(roster, known)))
            });
            let is_due = match responsible {
                true => {
                    lacks
                        || silence
                            > if is_witness || is_short || is_wanted && (active.is_some() || is_founding) {
                                PROBE_MS
                            } else {
                                SLOW_PROBE_MS
                            }
                }
                // The primary may have failed right after it switched the mode off.
                false if active.is_none() => is_seated && lacks,
                false => (is_witness || is_wanted) && silence > PROBE_MS,
            };
            if is_due && peer.asked.is_none_or(|asked| now.saturating_sub(asked) >= REPEAT_MS) {
                peer.request.get_or_insert_with(|| Request { base: roster.cloned(), step: Step::Learn });
                peer.asked = Some(now);
                self.has_news |= self.cluster_size.is_some() || peer.fresh(now).is_some();
            }
        }
    }

    /// A version is decided: the requests about it are obsolete, and it is announced without delay.
    pub fn restart_requests(&mut self) {
        self.peers.values_mut().for_each(|peer| (peer.asked, peer.request) = (None, None));
    }

    pub fn take_request(&mut self, name: &str) -> Option<Request> {
        self.peers.get_mut(name)?.request.take()
    }

    pub fn take_requests(&mut self) -> Vec<(String, Request)> {
        self.has_news = false;
        self.peers.iter_mut().filter_map(|(name, peer)| Some((name.clone(), peer.request.take()?))).collect()
    }

    /// Whether a request waits for a peer that is up.
    pub fn has_requests(&self, now: u64) -> bool {
        self.peers.values().any(|peer| peer.request.is_some() && peer.fresh(now).is_some())
    }

    fn wanted(&self) -> usize {
        // An odd number, so that two of three zones have more seats than a bare majority.
        let large = if self.all_vote { (self.primaries.len() | 1).min(MOST_WITNESSES) } else { 0 };
        self.cluster_size.map_or(MOST_WITNESSES, |size| size.min(CLUSTER_WITNESSES.max(large)))
    }

    /// Whether the Sentinel with this ID has called lately.
    pub fn has_sentinel(&self, id: &str) -> bool {
        self.peers.keys().any(|name| sentinel_of(name) == id)
    }

    /// The witnesses for the version after `roster`, in which this server has led since `since`. A group adds seats only up to `most`.
    pub fn choose(&self, now: u64, roster: &Roster, since: u64, servers: &Servers, most: usize) -> BTreeSet<Seat> {
        let seat_of = |(name, peer): (&String, &Peer)| {
            let answer = peer.fresh(now).filter(|_| !peer.is_disconnected)?;
            let is_ours = answer.newest.as_ref().is_none_or(|known| known.group == roster.group);
            is_ours.then(|| Seat { name: name.clone(), id: answer.id })
        };
        if self.wanted() < LEAST_WITNESSES && !roster.witnesses.is_empty() {
            // The cluster has shrunk so far that no majority could outlive this primary. It can at least outlive the other node.
            let own = self.peers.get_key_value(&self.own_name).and_then(seat_of);
            return own.map_or_else(|| roster.witnesses.clone(), |seat| [seat].into());
        }
        let is_gone = |seat: &Seat| match self.peers.get(&seat.name).map(|peer| &peer.answer) {
            None if self.cluster_size.is_some() => true,
            Some(Some(answer)) => answer.id != seat.id || now.saturating_sub(answer.at.max(since)) > UP_MS,
            _ => now.saturating_sub(since) > UP_MS,
        };
        // A failed zone keeps its share of the seats, because it may return when another one fails.
        let is_silent = |seat: &Seat| {
            let is_same = |peer: &Peer| peer.answer.as_ref().is_none_or(|answer| answer.id == seat.id);
            self.all_vote && is_gone(seat) && self.peers.get(&seat.name).is_some_and(is_same)
        };
        let answering: Vec<Seat> = self.peers.iter().filter_map(seat_of).collect();
        let (mut candidates, gone) = match servers.listed.is_empty() || is_weak(Rule::Seats) {
            true => self.of_answering(roster, answering, |seat| is_gone(seat) && !is_silent(seat)),
            false => of_list(roster, &answering, is_gone, servers, most),
        };
        let stays = |seat: &Seat| self.peers.get(&seat.name).is_none_or(|peer| !peer.is_retiring);
        if candidates.iter().filter(|seat| stays(seat) && self.is_up(now, seat)).count() >= LEAST_WITNESSES {
            candidates.retain(stays);
        }
        let mut seats = if servers.listed.is_empty() {
            self.place(&candidates, |seat| roster.witnesses.contains(seat) && is_silent(seat))
        } else {
            candidates.into_iter().take(MOST_WITNESSES).collect()
        };
        for seat in gone {
            if seats.len() < LEAST_WITNESSES && seats.iter().all(|other| other.name != seat.name) {
                seats.insert(seat);
            }
        }
        let up = seats.iter().filter(|seat| self.is_up(now, seat)).count();
        if seats.len() >= LEAST_WITNESSES && up > seats.len() / 2 { seats } else { roster.witnesses.clone() }
    }

    /// Outside a group: the candidates for a seat, and the witnesses that are gone.
    fn of_answering(
        &self,
        roster: &Roster,
        mut spares: Vec<Seat>,
        is_gone: impl Fn(&Seat) -> bool,
    ) -> (Vec<Seat>, Vec<Seat>) {
        let (gone, mut candidates): (Vec<Seat>, Vec<Seat>) = roster.witnesses.iter().cloned().partition(is_gone);
        spares.retain(|spare| candidates.iter().all(|seat| seat.name != spare.name));
        // The order differs from shard to shard, which spreads the work.
        spares.sort_by_cached_key(|seat| crc64(0, seat.name.as_bytes()).wrapping_mul(roster.group.0 | 1));
        // A new Sentinel probably replaces one that has disconnected. Beside it, it would only raise the majority.
        let is_disconnected = |seat: &Seat| self.peers.get(&seat.name).is_some_and(|peer| peer.is_disconnected);
        let disconnected = candidates.iter().filter(|seat| is_disconnected(seat)).count();
        if disconnected > 0 && disconnected + gone.len() > spares.len() {
            // SENTINEL RESET disconnects too. Which of them is gone shows when the others return or time out.
            spares.clear();
        } else {
            candidates.retain(|seat| !is_disconnected(seat));
        }
        candidates.append(&mut spares);
        (candidates, gone)
    }

    /// As many of the candidates as are wanted; in a small cluster only three if that keeps one zone, the replicas or one host from holding half of the seats.
    fn place(&self, candidates: &[Seat], is_silent: impl Fn(&Seat) -> bool) -> BTreeSet<Seat> {
        if self.cluster_size.is_none() {
            return candidates.iter().take(self.wanted()).cloned().collect();
        }
        // With every voting primary seated, the witnesses' majority is the cluster's.
        if self.seats_primaries() {
            let primaries = self.primaries.iter().filter_map(|name| candidates.iter().find(|seat| seat.name == *name));
            let seats: BTreeSet<Seat> = primaries.take(MOST_WITNESSES).cloned().collect();
            if seats.len() >= CLUSTER_WITNESSES {
                return seats;
            }
        }
        let mut places = Vec::from_iter(candidates.iter().map(|seat| self.peers[&seat.name].place.clone()));
        if self.all_vote {
            places.iter_mut().for_each(|place| (place.is_primary, place.zone_primaries) = (false, 0));
        }
        let places = Vec::from_iter(&places);
        let silent = Vec::from_iter((0..candidates.len()).filter(|at| is_silent(&candidates[*at])));
        let (all, few) = (spread(&places, &silent, self.wanted()), spread(&places, &silent, LEAST_WITNESSES));
        let chosen = if resilience(&places, &few) > resilience(&places, &all) { few } else { all };
        chosen.into_iter().map(|at| candidates[at].clone()).collect()
    }
}

/// The same in a group. Each listed address has one seat, which only another witness at that address ends.
fn of_list(
    roster: &Roster,
    answering: &[Seat],
    is_gone: impl Fn(&Seat) -> bool,
    servers: &Servers,
    most: usize,
) -> (Vec<Seat>, Vec<Seat>) {
    let owner = |seat: &Seat| servers.owner(&seat.name);
    let (mut seats, mut new, mut vacant) = (Vec::new(), Vec::new(), 0);
    for listed in &servers.listed {
        let is_current = |seat: &&Seat| Some(sentinel_of(&seat.name)) == listed.sentinel.as_deref();
        let seated = roster.witnesses.iter().filter(|seat| owner(seat) == Owner::Listed(listed)).max_by_key(is_current);
        let running = answering.iter().find(is_current);
        match (seated, running) {
            (Some(seated), _) => seats.push(running.unwrap_or(seated).clone()),
            (None, Some(running)) => new.push(running.clone()),
            (None, None) => vacant += 1,
        }
    }
    let others = roster.witnesses.iter().filter(|seat| !matches!(owner(seat), Owner::Listed(_)));
    let (silent, others): (Vec<Seat>, Vec<Seat>) = others.cloned().partition(is_gone);
    // A silent seat of an unknown owner may be that of an address which seems to have none.
    let (unknown, gone): (Vec<Seat>, Vec<Seat>) =
        silent.into_iter().partition(|seat| vacant > 0 && owner(seat) == Owner::Unknown);
    seats.extend(unknown);
    new.truncate(servers.listed.len().saturating_sub(seats.len()));
    seats.extend(others);
    new.truncate(most.saturating_sub(seats.len()));
    seats.append(&mut new);
    // Separate Sentinels stand in while a deployment moves from them to a group.
    for spare in answering.iter().filter(|seat| owner(seat) == Owner::Unknown) {
        if seats.len() < LEAST_WITNESSES && seats.iter().all(|seat| seat.name != spare.name) {
            seats.push(spare.clone());
        }
    }
    (seats, gone)
}
