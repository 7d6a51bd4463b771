//! Now and then a durable replica is slow to apply. Its link's thread does nothing meanwhile, not even notice that the
//! connection has closed, and the receiver stores and acknowledges the stream.

use journal::{Hold, ReplOffset};
use replication::follower::{HANDOVER_MS, LinkError};
use replication::stream::Cutter;
use service::replica::Receiver;

use super::{Link, ServerProgram, Wire};
use crate::world::{Micros, Universe};

/// Of a thousand reads from the primary, so many are applied late.
const SLOW_PER_MILLE: u64 = 20;
/// How late, at least and at most.
const SLOW: (Micros, Micros) = (1_000, 300_000);

/// One such period.
pub(super) struct SlowApply<'s> {
    receiver: Receiver<'s>,
    /// For the checks, which read the lag.
    _hold: Option<Hold>,
    until: Micros,
    /// When the receiver runs next.
    pub due: Micros,
    pub is_closed: bool,
}

impl ServerProgram<'_> {
    /// Bytes have arrived on the link. Returns whether they stay in the socket, because applying is slow.
    pub(super) fn applies_late(&mut self, bytes: &[u8], u: &mut Universe) -> bool {
        if let Some(slow) = &mut self.slow_apply {
            slow.due = u.now;
        } else if let Some(receiver) = self.follower.receiver()
            // The thread of an archive would sleep for the global lock.
            && self.server.control.load().config.archive.url.is_none()
            && self.traffic.delayed.is_none()
            && u.random.chance(SLOW_PER_MILLE)
            && self.follower.lend()
        {
            let until = u.now + u.random.between(SLOW.0, SLOW.1);
            let _hold = self.server.journal.hold(self.server.journal.end());
            self.slow_apply = Some(SlowApply { receiver, _hold, until, due: u.now, is_closed: false });
        } else {
            return false;
        }
        self.traffic.unread.extend_from_slice(bytes);
        true
    }

    /// Runs the receiver, or ends the period. Returns whether it lasts.
    pub(super) fn step_slow_apply(&mut self, u: &mut Universe) -> bool {
        let (Some(slow), &Link::Stands { conn, .. }) = (&mut self.slow_apply, &self.link) else { return false };
        if slow.until > u.now && self.disk.degradation() == 0 {
            if slow.due <= u.now {
                slow.receiver.step(&mut Wire { u, conn, traffic: &mut self.traffic });
                let has_work = !self.traffic.unread.is_empty();
                slow.due = if has_work { slow.until.min(u.now + HANDOVER_MS * 1000) } else { slow.until };
            }
            return true;
        }
        slow.due = u.now;
        // Operations that have waited for the lag run before the link goes on, which would sleep for them.
        if self.follower.apply_next_stored() {
            self.desk.woken.store(true, std::sync::atomic::Ordering::Relaxed);
            return true;
        }
        let is_closed = self.slow_apply.take().is_some_and(|slow| slow.is_closed);
        let bytes = std::mem::take(&mut self.traffic.unread);
        let went = self.follower.received(&bytes, &mut Wire { u, conn, traffic: &mut self.traffic });
        self.linked(if is_closed { went.and(Err(LinkError::Lost)) } else { went }, u);
        false
    }

    /// Ends the period now.
    pub(super) fn end_slow_apply(&mut self, u: &mut Universe) {
        if let Some(slow) = &mut self.slow_apply {
            slow.until = u.now;
            self.settle(u);
        }
    }

    /// The values that this replica has stored for a key, and has yet to apply. A primary has no such excuse.
    pub(super) fn unapplied(&self, key: &[u8]) -> Vec<Vec<u8>> {
        let Some(applied) = self.server.engine.lag.applied().filter(|_| !self.is_primary()) else { return Vec::new() };
        let (mut cutter, mut values) = (Cutter::default(), Vec::new());
        let chunk = self.server.journal.read(ReplOffset(applied), usize::MAX).expect("the period holds the journal");
        chunk.pieces.iter().for_each(|piece| cutter.feed(piece));
        while let Ok(Some(batch)) = cutter.next_batch(32) {
            let commands = batch.operations().flat_map(|operation| operation.commands());
            let writes = commands.filter(|args| matches!(args.at(0), b"RPUSH" | b"SET") && args.at(1) == key);
            values.extend(writes.map(|args| args.at(2).to_vec()));
        }
        values
    }
}
