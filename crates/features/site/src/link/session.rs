//! One connection to one node of a peer.
//!
//! ```text
//!   connect ─► AUTH, HELLO ─► rounds … fence ─► (acknowledged) ─► BEAT ─► status ─► rounds …
//! ```
//!
//! Any error ends the session, except a redirection or a missed patch. A session belongs to one term of each of the two nodes.
//! This file handles replies, `send.rs` makes rounds, and `beat.rs` heartbeats.

mod beat;
mod send;

use std::collections::VecDeque;
use std::sync::atomic::Ordering;

use crate::crdt::codec::Codec;
use crate::crdt::{Stamp, Writer};
use discovery::Refusal;
use newtypes::Slot;
use resp::error;
use resp::value::Value;

pub(super) use self::send::Reader;
use super::exchange::Exchange;
use super::feed::{Feed, Pace};
use super::flow::{Flow, Phase};
use super::pipeline::{Fence, Pending, Pipeline, Request, Sent};
use super::{Down, LinkId, Turn};
use crate::abridged::Ended;
use crate::clock::MAX_SKEW_MS;
use crate::error::{OTHER_ORIGIN, slot_of_missed_patch};
use crate::ledger::{Ledger, Origins};
use crate::message::{PROTOCOL, Standing, Status};
use crate::outbox::Outbox;
use crate::patches::{Delivered, Misses};
use crate::round::{self, Redirected};
use crate::vector::VersionVector;
use crate::{Address, BySlot};

const CONNECT_TIMEOUT_MS: u64 = 3_000;

#[derive(Clone, PartialEq, Eq)]
enum Stage {
    Connecting { since_ms: u64 },
    Connected,
    Greeting,
    Up,
    Closed(Down),
}

/// What a session needs from the others of its peer.
pub(super) enum Redirection {
    /// The node at this address has the key now.
    Ask(Address, Request, Stamp),
    /// A merge for this slot was not applied.
    Lost(Slot),
}

/// What a receiver had acknowledged when its connection broke.
#[derive(Clone)]
pub(super) struct Bookmark {
    /// The receiver, and the generations of the two ledgers.
    basis: (Writer, u64, u64),
    flows: BySlot<Flow>,
    walked: Option<Exchange>,
    timeout_ms: u64,
}

pub(super) struct Session {
    pub link: LinkId,
    pub address: Address,
    stage: Stage,
    pub pipeline: Pipeline,
    /// The origins in the greeting and in its reply.
    sent_origins: Option<Origins>,
    their_origins: Option<Origins>,
    /// The node's writer, which is none for a replica.
    pub receiver: Writer,
    /// Another session reaches the same primary, so this one sends no changes.
    pub is_duplicate: bool,
    /// The primaries of its cluster.
    pub primaries: Vec<Address>,
    pub flows: BySlot<Flow>,
    /// The generations of the two ledgers that the flows take into account.
    my_basis: u64,
    their_basis: u64,
    /// The slots that the node owns.
    pub owned: BySlot<bool>,
    /// That of the session before this one, until the node has answered.
    bookmark: Option<Bookmark>,
    /// A merge was left to another session, whose outcome a bookmark would not have.
    has_redirected: bool,
    feed: Feed,
    pub outbox: Outbox,
    /// The open round is to be ended with all shards locked.
    pub wants_cut: bool,
    /// The outcome of that, until the round is sent.
    reading: Option<send::Reading>,
    sent: Delivered,
    misses: Misses,
    /// As of the last status.
    ended: Ended,
    /// What the node has accepted of our vector since its last reset. Heartbeats do not repeat it.
    reported: VersionVector,
    /// Since when the open round waits for a long script.
    blocked_since_ms: Option<u64>,
    /// How far a walk has been sent, and acknowledged.
    exchange: Option<Exchange>,
    walked: Option<Exchange>,
    /// Acknowledged fences that a heartbeat can claim when the receipts of their skipped changes have come.
    unclaimed: VecDeque<Fence>,
    rewinds: u64,
    /// When the node last sent its status.
    pub status_ms: Option<u64>,
    /// The last `SITE CHECK` that it has answered.
    pub checked: Stamp,
    /// The number of the last batch of reads that it was sent.
    reads_sent: u64,
    /// Nothing had settled on either side, so the next walk counts as a full exchange only if it finds a key.
    is_first_meeting: bool,
    /// The window was full, or a key was locked.
    has_backlog: bool,
    wants_beat: bool,
    /// The stamp of the last heartbeat, and whether it is unanswered.
    last_beat: (Stamp, bool),
    /// A heartbeat was answered, so the merges before it were accepted.
    pub has_heartbeat: bool,
    pub delivered: Stamp,
    pub confirmed: Stamp,
    /// For each forwarded request in flight, its slot and what its first session had confirmed.
    pub forwarded: VecDeque<(Slot, Stamp)>,
}

impl Session {
    pub fn new(link: LinkId, address: Address, bookmark: Option<Bookmark>, turn: &Turn<'_>) -> Self {
        Session {
            link,
            address,
            stage: Stage::Connecting { since_ms: turn.now_ms },
            pipeline: Pipeline::new(turn.now_ms),
            sent_origins: None,
            their_origins: None,
            receiver: Writer::NONE,
            is_duplicate: false,
            primaries: Vec::new(),
            flows: BySlot::default(),
            my_basis: 0,
            their_basis: 0,
            owned: BySlot::all(false),
            bookmark,
            has_redirected: false,
            feed: Feed::new(turn.site.map.shards()),
            outbox: Outbox::default(),
            wants_cut: false,
            reading: None,
            sent: Delivered::default(),
            misses: Misses::default(),
            ended: Ended::default(),
            reported: VersionVector::default(),
            blocked_since_ms: None,
            exchange: None,
            walked: None,
            unclaimed: VecDeque::new(),
            rewinds: 0,
            status_ms: None,
            checked: Stamp::NEVER,
            reads_sent: 0,
            is_first_meeting: false,
            has_backlog: true,
            wants_beat: true,
            last_beat: (Stamp::NEVER, false),
            has_heartbeat: false,
            delivered: Stamp::NEVER,
            confirmed: Stamp::NEVER,
            forwarded: VecDeque::new(),
        }
    }

    pub fn connected(&mut self) {
        self.stage = Stage::Connected;
    }

    pub fn received(&mut self, bytes: &[u8]) {
        self.pipeline.received(bytes);
    }

    pub fn closed(&mut self, why: &str) {
        self.stage = Stage::Closed(Down::Disconnected(Down::printable(why.as_bytes())));
    }

    pub fn is_up(&self) -> bool {
        self.stage == Stage::Up
    }

    /// Whether a full exchange is owed or under way.
    pub fn is_exchanging(&self) -> bool {
        self.flows.any(|flow| !flow.is_caught_up())
    }

    pub fn is_catching_up(&self) -> bool {
        self.feed.pace == Pace::CatchingUp
    }

    pub fn is_sending(&self) -> bool {
        self.flows.any(|flow| flow.phase != Phase::Off)
    }

    /// Where the next session with this address can continue.
    pub fn bookmark(&self) -> Option<Bookmark> {
        let basis = (self.receiver, self.my_basis, self.their_basis);
        let own = || Bookmark {
            basis,
            flows: self.flows.clone(),
            walked: self.walked.clone(),
            timeout_ms: self.pipeline.timeout_ms,
        };
        self.bookmark.clone().or_else(|| (!self.has_redirected).then(own))
    }

    /// Handles the replies that have arrived. `reached` are the writers that the peer's other sessions send to.
    pub fn read_replies(
        &mut self,
        peer: &str,
        reached: &[Writer],
        redirections: &mut Vec<Redirection>,
        turn: &Turn<'_>,
    ) -> Result<(), Down> {
        if let Stage::Connecting { since_ms } = self.stage
            && turn.now_ms - since_ms > CONNECT_TIMEOUT_MS
        {
            return Err(Down::Timeout);
        }
        while let Some((pending, reply)) = self.pipeline.next(turn.now_ms)? {
            let redirected = redirections.len();
            match (pending, reply) {
                (Pending::Hello, Value::Bulk(status)) => self.begin(peer, check(&status, peer, turn)?, reached, turn),
                (Pending::Hello, Value::Error(text)) if text == error::common::wrong_arity("site|hello").text() => {
                    return Err(Down::TooOld(1));
                }
                // Release 0.9.0 takes no origins.
                (Pending::Hello, Value::Error(text))
                    if text == error::site::MALFORMED.text() && self.sent_origins.is_some() =>
                {
                    self.send_hello(peer, None, turn);
                }
                (Pending::Beat { beat, is_complete }, Value::Bulk(status)) => {
                    self.end_beat(peer, &beat, is_complete, check(&status, peer, turn)?, turn)?;
                }
                (Pending::Fence(fence), _) => self.reach(peer, fence, turn),
                (Pending::Reached(stamp), _) => {
                    self.flows = self
                        .flows
                        .zip(&turn.site.ledger.lock().settled(), |flow, settled| flow.advance(stamp, settled));
                }
                (Pending::Walked(exchange), _) => self.note_walked(*exchange, turn),
                (Pending::Preamble, Value::Null) | (Pending::Void, _) => {}
                (Pending::Round(_), Value::Null) => self.misses.note_accepted(),
                (Pending::Round(sent), Value::Bulk(reply)) => {
                    self.misses.note_accepted();
                    self.redirect_items(&sent, &reply, redirections)?;
                }
                (Pending::Round(sent), Value::Error(text)) if let Some(slot) = slot_of_missed_patch(&text) => {
                    self.misses.note_refused(slot, turn.now_ms);
                    self.repeat(sent, turn)
                }
                (Pending::Forwarded(slot), reply) => {
                    self.forwarded.pop_front();
                    redirections.extend((reply != Value::Null).then_some(Redirection::Lost(slot)));
                }
                (_, Value::Error(text)) => return Err(refusal(&text)),
                _ => return Err(Down::Protocol),
            }
            // A later fence must not count what was just refused.
            for redirection in &redirections[redirected..] {
                self.has_redirected = true;
                if let Redirection::Lost(slot) = redirection {
                    self.stop_slots(&BySlot::only(*slot));
                }
            }
        }
        match &self.stage {
            Stage::Closed(why) => Err(why.clone()),
            Stage::Up if self.is_duplicate && !reached.contains(&self.receiver) => Err(Down::Connecting),
            _ => Ok(()),
        }
    }

    fn note_walked(&mut self, exchange: Exchange, turn: &Turn<'_>) {
        if !exchange.is_done() {
            self.walked = Some(exchange);
            return;
        }
        if std::mem::take(&mut self.is_first_meeting) && exchange.has_sent {
            turn.site.full_exchanges.fetch_add(1, Ordering::Relaxed);
        }
        self.change_phase(Phase::Walking, |flow| Flow { phase: Phase::Walked, ..flow });
        (self.exchange, self.walked, self.wants_beat) = (None, None, true);
    }

    /// Sends everything from a refused round on again.
    fn repeat(&mut self, refused: Sent, turn: &Turn<'_>) {
        let messages = self.pipeline.void(refused).into_iter().chain(self.outbox.take());
        messages.for_each(|message| self.outbox.push(turn.site, message));
        self.feed.body = Default::default();
        self.feed.rewind(self.oldest_base());
        self.exchange.clone_from(&self.walked);
        (self.last_beat.1, self.wants_beat, self.has_backlog) = (self.pipeline.has_beat(), true, true);
        self.sent = Delivered::before(self.oldest_base());
    }

    fn oldest_base(&self) -> Stamp {
        self.flows.values().filter(|flow| flow.phase != Phase::Off).map(|flow| flow.base).min().unwrap_or_default()
    }

    fn redirect_items(&self, sent: &Sent, reply: &[u8], redirections: &mut Vec<Redirection>) -> Result<(), Down> {
        let items: Vec<_> = round::items(&sent.body).map_while(Result::ok).collect();
        for (at, error) in Redirected::from_bytes(reply).map_err(|_| Down::Protocol)? {
            if let Some(request) = Request::of(items.get(at).ok_or(Down::Protocol)?) {
                redirections.push(self.redirect(request, error.as_bytes())?);
            }
        }
        Ok(())
    }

    fn redirect(&self, request: Request, error: &[u8]) -> Result<Redirection, Down> {
        match Refusal::parse(error) {
            Some(Refusal::Ask(to)) => {
                let address = Address { host: to.host.unwrap_or_else(|| self.address.host.clone()), port: to.port };
                Ok(Redirection::Ask(address, request, self.confirmed))
            }
            Some(Refusal::Moved(_) | Refusal::TryAgain) => Ok(Redirection::Lost(request.slot)),
            _ => Err(refusal(error)),
        }
    }

    /// Sends nothing more of these slots. If the next status says that the node owns one, it is exchanged in full.
    pub fn stop_slots(&mut self, slots: &BySlot<bool>) {
        self.flows = self.flows.zip(slots, |flow, stops| if stops { Flow::default() } else { flow });
    }

    fn change_phase(&mut self, phase: Phase, change: impl Fn(Flow) -> Flow) {
        self.flows = self.flows.map(|flow| if flow.phase == phase { change(flow) } else { flow });
    }

    fn begin(&mut self, peer: &str, status: Status, reached: &[Writer], turn: &Turn<'_>) {
        let (mut ledger, now) = (turn.site.ledger.lock(), turn.site.clock.tick());
        let both = status.beside(&ledger.standing(peer, u64::MAX));
        self.is_duplicate = reached.contains(&status.writer);
        self.pipeline.timeout_ms = self.bookmark.as_ref().map_or(self.pipeline.timeout_ms, |it| it.timeout_ms);
        if !self.is_duplicate {
            self.flows = both.map(|(mine, theirs)| Flow::begin(mine, theirs, turn.writer, now));
        }
        if let Some(earlier) =
            self.bookmark.take().filter(|it| it.basis == (status.writer, ledger.generation, status.generation))
        {
            self.flows =
                self.flows.and(&earlier.flows).zip(&both, |(flow, earlier), (mine, _)| flow.resume(earlier, mine));
            (self.exchange, self.walked) = (earlier.walked.clone(), earlier.walked);
        }
        self.feed.seek(self.oldest_base());
        self.sent = Delivered::before(self.oldest_base());
        self.note_status(peer, &status, &both, &mut ledger, turn);
        self.is_first_meeting = !both.any(|(mine, theirs)| mine.settled.max(theirs.settled) != Stamp::NEVER);
        (self.receiver, self.my_basis, self.their_basis) = (status.writer, ledger.generation, status.generation);
        self.pipeline.keeps_requests = !status.primaries.is_empty();
        (self.primaries, self.their_origins) = (status.primaries, status.origins.0);
        if self.stage == Stage::Greeting {
            self.stage = Stage::Up;
        }
    }

    fn note_status(
        &mut self,
        peer: &str,
        status: &Status,
        both: &BySlot<(Standing, Standing)>,
        ledger: &mut Ledger,
        turn: &Turn<'_>,
    ) {
        (self.owned, self.status_ms) = (status.slots.map(|it| it.role.owns()), Some(turn.now_ms));
        self.ended = Ended::of(ledger);
        if status.writer != Writer::NONE && ledger.writer == turn.writer {
            ledger.compare(peer, both, (turn.keyspace.keys(), status.keys), turn.now_ms);
        }
    }

    fn greet(&mut self, peer: &str, turn: &Turn<'_>) {
        if !turn.settings.login.is_empty() {
            let words: Vec<&[u8]> =
                std::iter::once(&b"AUTH"[..]).chain(turn.settings.login.iter().map(Vec::as_slice)).collect();
            self.pipeline.send(&words, Pending::Preamble);
        }
        let origins = turn.site.ledger.lock().origins.clone();
        self.send_hello(peer, Some(origins), turn);
        self.stage = Stage::Greeting;
    }

    fn send_hello(&mut self, peer: &str, origins: Option<Origins>, turn: &Turn<'_>) {
        let words: [&[u8]; 5] = [b"SITE", b"HELLO", turn.site.name.as_bytes(), peer.as_bytes(), &[b'0' + PROTOCOL]];
        let encoded = origins.as_ref().map(Codec::to_bytes);
        self.pipeline.send(&Vec::from_iter(words.into_iter().chain(encoded.as_deref())), Pending::Hello);
        // It reveals no write, and a node that has just started serves only after the reply.
        self.pipeline.hold(|| 0);
        self.sent_origins = origins;
    }

    /// Whether this node has received data since its greeting that the peer may have to refuse.
    pub fn must_greet_again(&self, turn: &Turn<'_>) -> bool {
        let origins = self.sent_origins.as_ref().zip(self.their_origins.as_ref());
        origins.is_some_and(|(sent, received)| !turn.site.ledger.lock().is_greeting_valid(sent, received))
    }
}

/// Decodes a status, and checks that this node may exchange data with its sender.
fn check(status: &[u8], peer: &str, turn: &Turn<'_>) -> Result<Status, Down> {
    let (status, site) = (Status::from_bytes(status).map_err(|_| Down::Protocol)?, turn.site);
    let ledger = site.ledger.lock();
    if let Some(error) = site.obstacle(&ledger) {
        Err(Down::Unmergeable(Down::printable(&error.text()[error.code().len() + 1..])))
    } else if status.name != peer {
        Err(Down::WrongName)
    } else if status.protocol < PROTOCOL {
        Err(Down::TooOld(status.protocol))
    } else if status.databases < site.databases {
        Err(Down::Databases { ours: site.databases, theirs: status.databases })
    } else if status.unix_ms.abs_diff(site.clock.unix_millis()) > MAX_SKEW_MS.unsigned_abs() {
        Err(Down::ClockSkew)
    } else if status.origins.0.as_ref().is_some_and(|theirs| !ledger.admits(theirs)) {
        Err(Down::OtherOrigin)
    } else {
        Ok(status)
    }
}

fn refusal(text: &[u8]) -> Down {
    let is_unknown =
        text.strip_prefix(error::site::NOT_A_SITE.code()).is_some_and(|it| it.starts_with(b" unknown command"));
    if is_unknown || text == error::site::NOT_A_SITE.text() {
        Down::NotASite
    } else if text == OTHER_ORIGIN.text() {
        Down::OtherOrigin
    } else {
        Down::Refused(Down::printable(text))
    }
}
