//! The heartbeats of a session.

use crate::crdt::codec::{Codec, Tail};
use crate::crdt::{Dot, Stamp};

use super::Session;
use crate::link::flow::Phase;
use crate::link::pipeline::{Fence, Pending};
use crate::link::{Down, Turn};
use crate::message::{Beat, Status};

/// How many fences wait for receipts at most.
const MAX_UNCLAIMED: usize = 16;

impl Session {
    /// All requests before a fence are acknowledged.
    pub(super) fn reach(&mut self, peer: &str, fence: Fence, turn: &Turn<'_>) {
        let ledger = turn.site.ledger.lock();
        let mine = ledger.standing(peer, self.my_basis);
        let has_gap = self.flows.and(&mine).any(|(flow, mine)| flow.phase != Phase::Off && flow.has_gap(mine));
        let is_complete = fence.is_scanned && !has_gap && !self.is_exchanging();
        if is_complete {
            self.delivered = fence.stamp;
        }
        if fence.moment.is_none() {
            return;
        }
        let (stamp, is_scanned) = (fence.stamp, fence.is_scanned);
        let claimed = self.claimable(fence).filter(|it| is_scanned && it.is_scanned && ledger.writer == turn.writer);
        let (born, moment) = claimed.map_or((stamp, None), |fence| (fence.stamp, fence.moment));
        let claims = self.flows.zip(&mine, |flow, mine| flow.claim(mine).filter(|_| moment.is_some()));
        let is_complete = is_complete && moment.is_some();
        let takes_reads = self.is_sending();
        let reads = turn.site.reads.next_batch(&mut self.reads_sent, &self.owned.map(|it| it && takes_reads));
        let (unix_ms, claimed) = (moment.as_ref().map_or(0, |it| it.unix_ms), claims.map(|claim| claim.is_some()));
        let vector = moment.filter(|it| it.generation == ledger.generation).map(|it| it.vector).unwrap_or_default();
        let beat = Box::new(Beat {
            dot: Dot { born, writer: turn.writer },
            receiver: self.receiver,
            basis: self.their_basis,
            claims,
            is_settling: ledger.is_settling,
            unix_ms,
            // A node that finds itself in the vector knows that we have had its data.
            vector: vector.beyond(&self.reported, &claimed, self.receiver),
            generation: ledger.generation,
            receipts: receipts(peer, turn),
            check: turn.site.checks.lock().request(peer).filter(|(id, _)| self.is_sending() && *id != self.checked),
            reads: Tail(reads),
            has_old_node: Tail(None),
        });
        let message = beat.to_bytes();
        self.pipeline
            .send(&[b"SITE", b"BEAT", turn.site.name.as_bytes(), &message], Pending::Beat { beat, is_complete });
    }

    /// The newest fence up to this one whose skipped changes have their receipts.
    fn claimable(&mut self, fence: Fence) -> Option<Fence> {
        self.unclaimed.truncate(MAX_UNCLAIMED - 1);
        self.unclaimed.push_back(fence);
        self.unclaimed.retain(|fence| fence.moment.as_ref().is_some_and(|it| it.rewinds == self.rewinds));
        let first_open = self.feed.relay.first_open().unwrap_or(Stamp::END);
        let is_delivered = |fence: &Fence| fence.moment.as_ref().is_some_and(|it| it.last_skipped < first_open);
        let newest = self.unclaimed.iter().rposition(is_delivered)?;
        self.unclaimed.drain(..=newest).next_back()
    }

    pub(super) fn end_beat(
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
        let (both, now) = (status.beside(&ledger.standing(peer, self.my_basis)), turn.site.clock.tick());
        self.note_status(peer, &status, &both, &mut ledger, turn);
        if !self.is_duplicate {
            let claims = self.flows.and(&beat.claims);
            let outcome = claims.zip(&both, |(flow, claim), both| flow.after_beat(claim, beat.dot.born, both, now));
            let accepted = outcome.zip(&status.slots, |(_, exchanged), theirs| Some((exchanged?, theirs.settled)));
            ledger.note_pushed(peer, beat.dot, &accepted);
            self.reported.merge(&beat.vector, &accepted.map(|it| it.is_some()));
            self.flows = outcome.map(|(flow, _)| flow);
        }
        if status.generation != beat.basis {
            self.reported = Default::default();
        }
        if let Some(((id, _), digests)) = beat.check.zip(status.digests) {
            turn.site.checks.lock().answer(id, peer, Some(&digests));
            self.checked = id;
        }
        (self.my_basis, self.their_basis, self.primaries) = (ledger.generation, status.generation, status.primaries);
        (self.last_beat.1, self.has_heartbeat) = (false, true);
        self.pipeline.shorten_timeout();
        if self.is_exchanging() {
            (self.delivered, self.confirmed) = (Stamp::NEVER, Stamp::NEVER);
        } else if is_complete {
            self.confirmed = beat.dot.born;
        }
        Ok(())
    }
}

/// What the peers other than this one have acknowledged.
fn receipts(peer: &str, turn: &Turn<'_>) -> Vec<Dot> {
    let links = turn.site.links.lock();
    let others = links.iter().filter(|(name, _)| *name != peer).map(|(_, link)| &link.receipt);
    others.flat_map(|(writers, born)| writers.iter().map(|writer| Dot { born: *born, writer: *writer })).collect()
}
