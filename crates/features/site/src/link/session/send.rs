//! The rounds of a session. A turn has three steps, so that all sessions share one moment with all shards locked.

use std::sync::atomic::Ordering;

use crate::crdt::{Dot, Stamp, Writer};
use keyspace::Space;
use value::Limits;

use super::{Session, Stage};
use crate::link::Turn;
use crate::link::exchange::Exchange;
use crate::link::feed::{Access, Pace, Stop};
use crate::link::flow::{Flow, Phase};
use crate::link::outlet::{Body, Outlet};
use crate::link::pipeline::{Fence, Moment, Pending};
use crate::patches::Patcher;
use crate::round::{Cut, Item};
use crate::upkeep::Progress;
use crate::{BySlot, Site};

/// For how long a round waits for a long script before the other changes are sent without it.
const BLOCKED_MS: u64 = 5_000;

/// What reading needs of a turn, apart from the keyspace.
#[derive(Clone, Copy)]
pub(in crate::link) struct Reader<'r> {
    site: &'r Site,
    writer: Writer,
    now_ms: u64,
    limits: Limits,
    has_third_site: bool,
}

impl<'r> Reader<'r> {
    pub fn of(turn: &Turn<'r>) -> Self {
        let (limits, has_third_site) = (turn.keyspace.limits(), turn.settings.peers.len() > 1);
        Reader { site: turn.site, writer: turn.writer, now_ms: turn.now_ms, limits, has_third_site }
    }

    fn outlet<'o>(self, flows: &'o BySlot<Flow>, receiver: Writer) -> Outlet<'o>
    where
        'r: 'o,
    {
        let Reader { site, writer: sender, limits, .. } = self;
        Outlet {
            site,
            flows,
            sender,
            receiver,
            marks_direct: false,
            patcher: None,
            ended: None,
            limits,
            buffer: Vec::new(),
        }
    }
}

/// How far the change lists were read in this turn.
pub(super) struct Reading {
    stop: Stop,
    fence: Fence,
}

impl Session {
    /// Reads most of what is due, shard by shard.
    pub fn prepare(&mut self, peer: &str, turn: &mut Turn<'_>) {
        if self.stage == Stage::Connected {
            self.greet(peer, turn);
        }
        let is_awaited = turn.site.awaited.load(Ordering::Acquire) > self.last_beat.0.0;
        self.wants_beat |= turn.is_tick || is_awaited;
        self.has_backlog |= turn.is_batch_due || self.beats();
        if !(self.is_up() && self.has_backlog && self.pipeline.has_room()) {
            return;
        }
        self.feed.relay.is_eager |= is_awaited;
        if let Some(first) = self.feed.relay.update(turn.site.receipts_of(self.receiver, turn.now_ms), turn.now_ms) {
            self.feed.rewind(first);
            self.rewinds += 1;
        }
        let stop = self.read(Reader::of(turn), Access::OneByOne(turn.keyspace));
        self.wants_cut =
            stop == Stop::NearEnd || stop == Stop::End && (self.feed.body.weight > 0 || !self.outbox.is_empty());
    }

    /// Reads the rest. `space` has all shards.
    pub fn cut(&mut self, reader: Reader<'_>, space: &mut Space<'_>) {
        if std::mem::take(&mut self.wants_cut) {
            self.read(reader, Access::All(space));
        }
    }

    /// Queues the requests.
    pub fn send(&mut self, peer: &str, turn: &mut Turn<'_>) -> Progress {
        let listed = self.reading.take().map_or(Progress::Done, |reading| self.send_round(peer, reading, turn));
        let may_walk = self.is_up() && self.pipeline.has_room();
        match listed.max(if may_walk { self.walk(turn) } else { Progress::Done }) {
            // A reply will cause the next turn.
            _ if !self.pipeline.has_room() => Progress::Done,
            _ if self.pipeline.is_at_marker() => Progress::More,
            progress => progress,
        }
    }

    fn beats(&self) -> bool {
        self.wants_beat && !self.last_beat.1
    }

    fn read(&mut self, reader: Reader<'_>, access: Access<'_, '_>) -> Stop {
        let (site, ledger) = (reader.site, reader.site.ledger.lock());
        let moment = self.beats().then(|| {
            Box::new(Moment {
                unix_ms: site.clock.unix_millis(),
                vector: ledger.vector.clone(),
                generation: ledger.generation,
                last_skipped: Stamp::NEVER,
                rewinds: self.rewinds,
            })
        });
        let fence = Fence { is_scanned: ledger.is_scanned(), stamp: site.clock.tick(), follows_changes: false, moment };
        drop(ledger);
        let patcher = (self.feed.pace == Pace::Streaming).then_some(Patcher {
            site,
            receiver: self.receiver,
            misses: &self.misses,
            now_ms: reader.now_ms,
            sent: self.sent,
        });
        let mut outlet = Outlet {
            marks_direct: reader.has_third_site,
            patcher,
            ended: Some(&self.ended),
            ..reader.outlet(&self.flows, self.receiver)
        };
        let stop = self.feed.read(fence.stamp, &mut outlet, access);
        self.reading = Some(Reading { stop, fence });
        stop
    }

    fn send_round(&mut self, peer: &str, Reading { stop, fence }: Reading, turn: &Turn<'_>) -> Progress {
        let is_overdue =
            stop == Stop::Blocked && turn.now_ms >= *self.blocked_since_ms.get_or_insert(turn.now_ms) + BLOCKED_MS;
        if stop == Stop::End {
            self.end_round(peer, fence, turn);
            return Progress::Done;
        }
        if stop == Stop::Full || is_overdue && self.feed.body.weight > 0 {
            self.feed.pace = Pace::CatchingUp;
            self.pipeline.round(std::mem::take(&mut self.feed.body), Vec::new());
            self.pipeline.mark(Pending::Reached(self.feed.reached));
        }
        if stop == Stop::Blocked { Progress::Blocked } else { Progress::More }
    }

    /// The lists are read to their ends: with all shards locked, unless there is nothing to send.
    fn end_round(&mut self, peer: &str, mut fence: Fence, turn: &Turn<'_>) {
        let (mut body, messages) = (std::mem::take(&mut self.feed.body), self.outbox.take());
        fence.follows_changes = body.weight > 0;
        for it in &messages {
            body.add(&Item::Message { is_sharded: it.is_sharded, channel: &it.channel, payload: &it.payload }, 0);
        }
        if fence.follows_changes && fence.is_scanned {
            let ledger = turn.site.ledger.lock();
            let claims = self.flows.zip(&ledger.standing(peer, self.my_basis), Flow::claim);
            let slots = claims
                .zip(&ledger.intact(), |claim, is_intact| claim.is_some() && is_intact && ledger.writer == turn.writer);
            let dot = Dot { born: fence.stamp, writer: turn.writer };
            body.add(&Item::Cut(Cut { dot, slots, receiver: self.receiver, basis: self.their_basis }), 0);
        }
        self.pipeline.round(body, messages);
        self.sent.advance(fence.stamp, fence.follows_changes);
        (self.feed.pace, self.has_backlog, self.blocked_since_ms) = (Pace::Streaming, false, None);
        if let Some(moment) = &mut fence.moment {
            moment.last_skipped = self.feed.relay.last_open();
            (self.last_beat, self.wants_beat, self.feed.relay.is_eager) = ((fence.stamp, true), false, false);
        }
        if std::mem::take(&mut self.feed.has_moved) || fence.moment.is_some() {
            self.pipeline.mark(Pending::Reached(self.feed.reached));
            self.pipeline.mark(Pending::Fence(fence));
        }
    }

    fn walk(&mut self, turn: &mut Turn<'_>) -> Progress {
        if self.exchange.is_none()
            && self.flows.any(|flow| flow.phase == Phase::Owed)
            && turn.site.ledger.lock().is_scanned()
        {
            self.change_phase(Phase::Owed, |flow| Flow { phase: Phase::Walking, ..flow });
            self.exchange = Some(Exchange::new(turn.site.map, self.flows.map(|flow| flow.phase == Phase::Walking)));
            self.walked.clone_from(&self.exchange);
            turn.site.full_exchanges.fetch_add((!self.is_first_meeting).into(), Ordering::Relaxed);
        }
        let Some(exchange) = self.exchange.as_mut().filter(|exchange| !exchange.is_done()) else {
            return Progress::Done;
        };
        let (mut body, mut outlet) = (Body::default(), Reader::of(turn).outlet(&self.flows, self.receiver));
        let progress = exchange.read(&mut body, &mut outlet, turn.keyspace);
        if body.weight > 0 || exchange.is_done() {
            self.pipeline.round(body, Vec::new());
            self.pipeline.mark(Pending::Walked(Box::new(exchange.clone())));
        }
        progress
    }
}
