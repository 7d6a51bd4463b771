//! One connection to one node of a peer.
//!
//! ```text
//!   connect ─► AUTH, HELLO ─► merges … fence ─► (acknowledged) ─► BEAT ─► status ─► merges …
//! ```
//!
//! Any error ends the session, except a redirection. A session belongs to one term of each of the two nodes.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;

use crdt::codec::Codec;
use crdt::{Dot, Stamp, Writer};
use discovery::Refusal;
use newtypes::Slot;
use resp::error;
use resp::value::Value;

use super::feed::{Cursors, Exchange, Outlet};
use super::flow::{Flow, Phase};
use super::pipeline::{Fence, Pending, Pipeline, Request};
use super::{Down, LinkId, Turn};
use crate::clock::MAX_SKEW_MS;
use crate::message::{Beat, Status};
use crate::upkeep::Progress;
use crate::{Address, BySlot, Unmergeable};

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

pub(super) struct Session {
    pub link: LinkId,
    pub address: Address,
    stage: Stage,
    pub pipeline: Pipeline,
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
    cursors: Cursors,
    exchange: Option<Exchange>,
    /// A walk has begun, and its end is not acknowledged.
    is_walking: bool,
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
    pub fn new(link: LinkId, address: Address, turn: &Turn<'_>) -> Self {
        Session {
            link,
            address,
            stage: Stage::Connecting { since_ms: turn.now_ms },
            pipeline: Pipeline::new(turn.now_ms),
            receiver: Writer::NONE,
            is_duplicate: false,
            primaries: Vec::new(),
            flows: BySlot::default(),
            my_basis: 0,
            their_basis: 0,
            cursors: Cursors::new(turn.site.map.shards()),
            exchange: None,
            is_walking: false,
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
                (Pending::Beat { beat, is_complete }, Value::Bulk(status)) => {
                    self.end_beat(peer, &beat, is_complete, check(&status, peer, turn)?, turn)?;
                }
                (Pending::Fence(fence), _) => self.reach(peer, fence, turn),
                (Pending::WalkEnd, _) => {
                    self.change_phase(Phase::Walking, |flow| Flow { phase: Phase::Walked, ..flow });
                    (self.is_walking, self.wants_beat) = (false, true);
                }
                (Pending::Preamble | Pending::Merge(_), Value::Null) => {}
                (Pending::Forwarded(slot), reply) => {
                    self.forwarded.pop_front();
                    redirections.extend((reply != Value::Null).then_some(Redirection::Lost(slot)));
                }
                (Pending::Merge(Some(request)), Value::Error(text)) => {
                    redirections.push(self.redirect(request, &text)?)
                }
                (_, Value::Error(text)) => return Err(refusal(&text)),
                _ => return Err(Down::Protocol),
            }
            // A later fence must not count what was just refused.
            if let Some(Redirection::Lost(slot)) = redirections.get(redirected) {
                self.stop_slots(&BySlot::only(*slot));
            }
        }
        match &self.stage {
            Stage::Closed(why) => Err(why.clone()),
            Stage::Up if self.is_duplicate && !reached.contains(&self.receiver) => Err(Down::Connecting),
            _ => Ok(()),
        }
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
        let (ledger, now) = (turn.site.ledger.lock(), turn.site.clock.tick());
        let both = status.beside(&ledger.standing(peer, u64::MAX));
        self.is_duplicate = reached.contains(&status.writer);
        if !self.is_duplicate {
            self.flows = both.map(|(mine, theirs)| Flow::begin(mine, theirs, turn.writer, now));
        }
        self.is_first_meeting = !both.any(|(mine, theirs)| mine.settled.max(theirs.settled) != Stamp::NEVER);
        (self.receiver, self.my_basis, self.their_basis) = (status.writer, ledger.generation, status.generation);
        self.pipeline.keeps_requests = !status.primaries.is_empty();
        self.primaries = status.primaries;
        if self.stage == Stage::Greeting {
            self.stage = Stage::Up;
        }
    }

    /// All requests before a fence are acknowledged.
    fn reach(&mut self, peer: &str, fence: Fence, turn: &Turn<'_>) {
        let is_complete = fence.is_scanned && !self.is_exchanging();
        if is_complete {
            self.delivered = fence.stamp;
        }
        if !fence.beats {
            return;
        }
        let ledger = turn.site.ledger.lock();
        let may_claim = fence.is_scanned && ledger.writer == turn.writer;
        let (mine, is_settling) = (ledger.standing(peer, self.my_basis), ledger.is_settling);
        drop(ledger);
        let beat = Box::new(Beat {
            dot: Dot { born: fence.stamp, writer: turn.writer },
            receiver: self.receiver,
            basis: self.their_basis,
            claims: self.flows.zip(&mine, |flow, mine| flow.claim(mine).filter(|_| may_claim)),
            is_settling,
        });
        let message = beat.to_bytes();
        self.pipeline
            .send(&[b"SITE", b"BEAT", turn.site.name.as_bytes(), &message], Pending::Beat { beat, is_complete });
    }

    fn end_beat(
        &mut self,
        peer: &str,
        beat: &Beat,
        is_complete: bool,
        status: Status,
        turn: &Turn<'_>,
    ) -> Result<(), Down> {
        let mut ledger = turn.site.ledger.lock();
        if status.writer != self.receiver || ledger.writer != turn.writer {
            return Err(Down::Connecting);
        }
        if !self.is_duplicate {
            let (both, now) = (status.beside(&ledger.standing(peer, self.my_basis)), turn.site.clock.tick());
            let claims = self.flows.and(&beat.claims);
            let outcome = claims.zip(&both, |(flow, claim), both| flow.after_beat(claim, beat.dot.born, both, now));
            ledger.note_pushed(peer, beat.dot, &outcome.map(|(_, accepted)| accepted));
            self.flows = outcome.map(|(flow, _)| flow);
        }
        (self.my_basis, self.their_basis, self.primaries) = (ledger.generation, status.generation, status.primaries);
        (self.last_beat.1, self.has_heartbeat) = (false, true);
        if self.is_exchanging() {
            (self.delivered, self.confirmed) = (Stamp::NEVER, Stamp::NEVER);
        } else if is_complete {
            self.confirmed = beat.dot.born;
        }
        Ok(())
    }

    /// Queues the requests that are due.
    pub fn send(&mut self, peer: &str, turn: &mut Turn<'_>) -> Progress {
        if self.stage == Stage::Connected {
            self.greet(peer, turn);
        }
        self.wants_beat |= turn.is_tick || turn.site.awaited.load(Ordering::Acquire) > self.last_beat.0.0;
        let beats = self.wants_beat && !self.last_beat.1;
        if !self.is_up() || !(turn.is_batch_due || beats || self.has_backlog || self.is_exchanging()) {
            return Progress::Done;
        }
        let fence = Fence { is_scanned: turn.site.ledger.lock().is_scanned(), stamp: turn.site.clock.tick(), beats };
        if fence.is_scanned && !self.is_walking && self.flows.any(|flow| flow.phase == Phase::Owed) {
            self.begin_exchange(fence.stamp, turn);
        }
        let mut outlet = Outlet {
            pipeline: &mut self.pipeline,
            flows: &self.flows,
            sender: turn.writer,
            receiver: self.receiver,
            limits: turn.keyspace.limits(),
            buffer: Vec::new(),
        };
        let listed = self.cursors.send(fence.stamp, &mut outlet, turn);
        self.has_backlog = listed != Progress::Done;
        if !self.has_backlog && (std::mem::take(&mut self.cursors.has_moved) || beats) {
            outlet.pipeline.mark(Pending::Fence(fence));
            if beats {
                (self.last_beat, self.wants_beat) = ((fence.stamp, true), false);
            }
        }
        let walked = self.exchange.as_mut().map_or(Progress::Done, |exchange| exchange.send(&mut outlet, turn));
        if let Some(exchange) = self.exchange.take_if(|_| walked == Progress::Done) {
            if std::mem::take(&mut self.is_first_meeting) && exchange.has_sent {
                turn.site.full_exchanges.fetch_add(1, Ordering::Relaxed);
            }
            self.pipeline.mark(Pending::WalkEnd);
        }
        match listed.max(walked) {
            // A reply will cause the next turn.
            _ if !self.pipeline.has_room() => Progress::Done,
            _ if self.pipeline.is_at_marker() => Progress::More,
            progress => progress,
        }
    }

    fn greet(&mut self, peer: &str, turn: &Turn<'_>) {
        if !turn.settings.login.is_empty() {
            let words: Vec<&[u8]> =
                std::iter::once(&b"AUTH"[..]).chain(turn.settings.login.iter().map(Vec::as_slice)).collect();
            self.pipeline.send(&words, Pending::Preamble);
        }
        self.pipeline.send(&[b"SITE", b"HELLO", turn.site.name.as_bytes(), peer.as_bytes()], Pending::Hello);
        self.stage = Stage::Greeting;
    }

    fn begin_exchange(&mut self, now: Stamp, turn: &Turn<'_>) {
        self.change_phase(Phase::Owed, |flow| Flow { phase: Phase::Walking, base: now, ..flow });
        self.exchange = Some(Exchange::new(turn, self.flows.map(|flow| flow.phase == Phase::Walking)));
        self.is_walking = true;
        if !self.is_first_meeting {
            turn.site.full_exchanges.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Decodes a status, and checks that this node may exchange data with its sender.
fn check(status: &[u8], peer: &str, turn: &Turn<'_>) -> Result<Status, Down> {
    let (status, site) = (Status::from_bytes(status).map_err(|_| Down::Protocol)?, turn.site);
    if let Some(error) = site.unmergeable.lock().as_ref().map(Unmergeable::error) {
        Err(Down::Unmergeable(Down::printable(&error.text()[error.code().len() + 1..])))
    } else if status.name != peer {
        Err(Down::WrongName)
    } else if status.databases < site.databases {
        Err(Down::Databases { ours: site.databases, theirs: status.databases })
    } else if status.unix_ms.abs_diff(site.clock.unix_millis()) > MAX_SKEW_MS.unsigned_abs() {
        Err(Down::ClockSkew)
    } else {
        Ok(status)
    }
}

fn refusal(text: &[u8]) -> Down {
    let is_unknown =
        text.strip_prefix(error::site::NOT_A_SITE.code()).is_some_and(|it| it.starts_with(b" unknown command"));
    if is_unknown || text == error::site::NOT_A_SITE.text() {
        Down::NotASite
    } else {
        Down::Refused(Down::printable(text))
    }
}
