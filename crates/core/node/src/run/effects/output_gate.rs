//! Holds the output of a feature's own connections by the rules for replies.

use std::sync::Arc;

use journal::watermark::WaitId;
use journal::{Level, Reached, ReplOffset};

use super::durability::progress;
use crate::server::Server;

/// Says when output that reveals writes may leave the server. One background thread uses it, and keeps that output.
pub struct OutputGate<'s> {
    server: &'s Server,
    /// The journal epoch that the held output belongs to.
    epoch: u64,
    wait: Option<(Level, WaitId)>,
}

impl<'s> OutputGate<'s> {
    pub fn new(server: &'s Server) -> Self {
        OutputGate { server, epoch: server.journal.epoch(), wait: None }
    }

    /// Whether the server has given up its held replies since the last call. The caller must then drop all that it has
    /// read so far, because those writes may be lost.
    pub fn take_abandoned(&mut self) -> bool {
        let epoch = self.server.journal.epoch();
        std::mem::replace(&mut self.epoch, epoch) != epoch
    }

    /// Requests a flush of the caller's own records, for which no reply waits.
    pub fn flush_up_to(&self, offset: u64) {
        let (aof, recovery) = (&self.server.persistence.aof, &self.server.persistence.recovery);
        if aof.is_on() && !aof.has_failed() {
            aof.request_flush(offset, 0, &self.server.control.load().config);
        } else if !aof.is_on() && recovery.is_written() && self.server.journal.written.get().0 < offset {
            aof.requests.add(0);
        }
    }

    /// The offset to hold output for that reveals what was just read, up to `offset`.
    pub fn needed_for(&self, offset: u64) -> u64 {
        match self.server.control.load().authority.awaits_commits() {
            true => self.server.durability.needed_for(offset),
            false => offset.min(self.server.journal.end().0),
        }
    }

    /// Whether output that is held for `offset` may leave. If not, `waiter` is called when that may have changed.
    pub fn passes(&mut self, offset: u64, waiter: &Arc<impl Reached + 'static>) -> bool {
        let journal = &self.server.journal;
        if let Some((level, wait)) = self.wait.take() {
            journal.watermark(level).cancel(wait);
        }
        // The watermarks are read first, so that those of a new epoch never release output of an old one.
        let progress = progress(self.server, &self.server.control.load(), u64::MAX);
        let lagging = Level::ALL.into_iter().rfind(|level| progress.of(*level) < offset);
        if let Some(level) = lagging {
            self.wait = journal.watermark(level).wait(ReplOffset(offset), waiter.clone(), 0).map(|wait| (level, wait));
        }
        let is_abandoned = journal.epoch() != self.epoch;
        if is_abandoned || lagging.is_some() && self.wait.is_none() {
            waiter.reached(0);
        }
        lagging.is_none() && !is_abandoned
    }
}
