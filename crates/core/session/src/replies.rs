//! A connection's reply queue: tracks which part of its output buffer must wait until the journal is durable.
//!
//! ```text
//!   output   │ may be sent │ waits for journal offset 120, written │ waits for offset 180, fsynced │
//!            ▲ sent        ▲ the first hold                        ▲ the second                    ▲ end
//! ```
//!
//! Replies stay in the output buffer, where they count towards its limits. A *hold* marks a buffer position that
//! sending must not pass until the journal has reached the hold's offset at each of its durability *levels*: written,
//! fsynced, or committed by the replicas. Replies from one event loop iteration share a hold, as they share an AOF
//! write.
//!
//! A reply can also wait until the *disk thread* has written a state file, such as `nodes.conf`. That thread works in
//! numbered *passes*, each of which writes all pending files. If the write fails, an error replaces the reply.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use journal::{Level, Levels, Progress};
use resp::error::Error;
use resp::reply::Reply;
use structures::hint::unlikely_some;

/// Set by the disk thread if the file that a reply waits for cannot be written.
pub type SaveFailure = Arc<OnceLock<Error>>;

/// A reply that waits until the disk thread has completed `pass`.
#[derive(Debug)]
struct FileHold {
    /// The reply's byte range, counted from the start of the connection like [`ReplyQueue::sent`].
    reply: Range<u64>,
    pass: u64,
    failure: Option<SaveFailure>,
}

#[derive(Clone, Copy, Debug)]
struct Hold {
    /// The position of the first held byte, counted from the start of the connection like [`ReplyQueue::sent`].
    start: u64,
    offset: u64,
    levels: Levels,
    /// When the wait began. [`ReplyQueue::release`] sets it, so that a write command need not read the clock.
    since_nanos: u64,
}

/// The holds on one connection's output, oldest first.
#[derive(Default, Debug)]
pub struct ReplyQueue {
    holds: VecDeque<Hold>,
    /// Holds for state files, ordered by position. Never empty.
    files: Option<Box<VecDeque<FileHold>>>,
    /// Bytes sent from the output buffer so far.
    sent: u64,
    /// The last hold is from the current event loop iteration, so later replies are merged into it.
    is_open: bool,
    /// The offset of the last released hold, or else of the first hold. [`ReplyQueue::lag`] counts from here.
    base: u64,
    /// The highest offset of any hold since the queue was empty. A read can wait for a lower offset than the write
    /// before it.
    highest: u64,
    /// Levels that this client does not wait for (`CLIENT DURABILITY ASYNC`). The caller of `hold` leaves them out.
    pub exempt: Levels,
    /// The journal epoch that the offsets belong to. A new epoch, as after a full sync, invalidates them.
    pub epoch: u64,
}

impl ReplyQueue {
    /// Whether nothing is held.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.holds.is_empty() && self.files.is_none()
    }

    /// Whether a reply waits for the journal.
    pub fn awaits_journal(&self) -> bool {
        !self.holds.is_empty()
    }

    /// Holds the reply at these buffer positions, and all later output, until the disk thread has finished `pass`.
    pub fn hold_for_file(&mut self, reply: Range<usize>, pass: u64, failure: Option<SaveFailure>) {
        let reply = self.sent + reply.start as u64..self.sent + reply.end as u64;
        let files = self.files.get_or_insert_default();
        let index = files.partition_point(|hold| hold.reply.start <= reply.start);
        files.insert(index, FileHold { reply, pass, failure });
    }

    /// Removes the holds for passes up to `done`. If a file could not be written, its reply in `out` is replaced with
    /// the error, which is also passed to `failed`.
    pub fn release_files(&mut self, done: u64, out: &mut Reply, mut failed: impl FnMut(&Error)) {
        let Some(files) = &mut self.files else { return };
        while let Some(FileHold { reply, failure, .. }) = files.pop_front_if(|hold| hold.pass <= done) {
            let Some(error) = failure.as_deref().and_then(OnceLock::get) else { continue };
            failed(error);
            let [start, end] = [reply.start, reply.end].map(|at| (at - self.sent) as usize);
            if end > out.len() {
                // The output buffer was truncated at its limit, and the connection is closing.
                continue;
            }
            let later = out.bytes.copy_from(end);
            out.bytes.cut(start);
            out.error(error);
            let new_end = self.sent + out.len() as u64;
            out.raw(&later);
            let files = files.iter_mut().flat_map(|hold| [&mut hold.reply.start, &mut hold.reply.end]);
            let positions = files.chain(self.holds.iter_mut().map(|hold| &mut hold.start));
            positions.filter(|at| **at >= reply.end).for_each(|at| *at = *at - reply.end + new_end);
        }
        self.files.take_if(|files| files.is_empty());
    }

    /// Frees the room for holds, if there are none.
    pub fn shrink(&mut self) {
        if self.holds.is_empty() {
            self.holds = VecDeque::new();
        }
    }

    /// Holds all output after buffer position `start` until `levels` have reached `offset`. The new hold is merged with
    /// one from the same iteration, and with any that start at or after `start`.
    #[inline]
    pub fn hold(&mut self, start: usize, offset: u64, levels: Levels) {
        let mut new = Hold { start: self.sent + start as u64, offset, levels, since_nanos: u64::MAX };
        if self.holds.is_empty() {
            (self.base, self.highest) = (offset, 0);
        }
        self.highest = self.highest.max(offset);
        let mut joins = std::mem::replace(&mut self.is_open, true);
        while let Some(last) = self.holds.pop_back_if(|last| std::mem::take(&mut joins) || last.start >= new.start) {
            new.start = new.start.min(last.start);
            new.since_nanos = new.since_nanos.min(last.since_nanos);
            new.offset = new.offset.max(last.offset);
            new.levels = new.levels.union(last.levels);
        }
        self.holds.push_back(new);
    }

    /// Called after the output from buffer position `start` on was rewritten. Holds inside that part are extended to
    /// cover all of it.
    pub fn rewind(&mut self, start: usize) {
        let start = self.sent + start as u64;
        self.holds.iter_mut().rev().take_while(|hold| hold.start > start).for_each(|hold| hold.start = start);
        let Some(files) = &mut self.files else { return };
        for hold in files.iter_mut().rev().take_while(|hold| hold.reply.start >= start) {
            (hold.reply, hold.failure) = (start..start, None);
        }
    }

    /// Removes the holds that `progress` satisfies. Returns the level and offset that the first remaining one waits
    /// for.
    ///
    /// `began_nanos` becomes the start time of a hold that was added since the last call. `released` is called with the
    /// start time of each removed hold.
    #[inline]
    pub fn release(
        &mut self,
        progress: &Progress,
        began_nanos: u64,
        mut released: impl FnMut(u64),
    ) -> Option<(Level, u64)> {
        if std::mem::take(&mut self.is_open)
            && let Some(last) = self.holds.back_mut()
        {
            last.since_nanos = last.since_nanos.min(began_nanos);
        }
        while let Some(&Hold { offset, levels, since_nanos, .. }) = self.holds.front() {
            if let Some(level) = progress.lagging(levels, offset) {
                return Some((level, offset));
            }
            self.base = self.base.max(offset);
            self.holds.pop_front();
            released(since_nanos);
        }
        self.holds.shrink_to(4);
        None
    }

    /// How many bytes may be sent from an output buffer of `len` bytes.
    #[inline]
    pub fn sendable(&self, len: usize) -> usize {
        let len = unlikely_some(self.files.as_ref())
            .and_then(|files| files.front())
            .map_or(len, |hold| len.min(hold.reply.start.saturating_sub(self.sent) as usize));
        unlikely_some(self.holds.front()).map_or(len, |hold| len.min(hold.start.saturating_sub(self.sent) as usize))
    }

    /// Records that `n` bytes were sent and removed from the output buffer.
    #[inline]
    pub fn advance(&mut self, n: usize) {
        self.sent += n as u64;
    }

    /// The highest journal offset that a reply has waited for since none was held; 0 if none is held.
    pub fn highest(&self) -> u64 {
        if self.holds.is_empty() { 0 } else { self.highest }
    }

    /// How many journal bytes the held replies span. The client's pipeline is suspended while this is too large.
    #[inline]
    pub fn lag(&self) -> u64 {
        self.highest().saturating_sub(self.base)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fsynced() -> Levels {
        Levels::NONE.with(Level::Fsynced, true)
    }

    fn at(fsynced: u64) -> Progress {
        Progress::new(|level| if level == Level::Fsynced { fsynced } else { u64::MAX })
    }

    #[test]
    fn output_is_released_in_order_one_iteration_at_a_time() {
        let mut queue = ReplyQueue::default();
        queue.hold(5, 100, fsynced());
        queue.hold(10, 110, fsynced());
        assert_eq!(queue.release(&at(100), 0, drop), Some((Level::Fsynced, 110)));
        assert_eq!(queue.sendable(15), 5);
        queue.advance(5);
        queue.hold(10, 200, fsynced());
        assert_eq!(queue.sendable(20), 0);
        assert_eq!(queue.release(&at(110), 0, drop), Some((Level::Fsynced, 200)));
        assert_eq!((queue.sendable(20), queue.lag()), (10, 90));
        assert_eq!(queue.release(&at(200), 0, drop), None);
        assert_eq!(queue.sendable(20), 20);
    }

    #[test]
    fn a_read_of_an_older_write_does_not_hide_the_clients_own_write() {
        let mut queue = ReplyQueue::default();
        queue.hold(0, 200, fsynced());
        queue.release(&at(0), 0, drop);
        queue.hold(5, 100, fsynced());
        assert_eq!(queue.highest(), 200);
        queue.release(&at(200), 0, drop);
        assert_eq!(queue.highest(), 0);
    }

    #[test]
    fn each_hold_has_waited_since_its_own_iteration() {
        let (mut queue, mut began) = (ReplyQueue::default(), Vec::new());
        for (start, offset, nanos) in [(0, 100, 7), (5, 200, 8)] {
            queue.hold(start, offset, fsynced());
            queue.release(&at(0), nanos, |_| unreachable!());
        }
        queue.release(&at(200), 9, |since| began.push(since));
        assert_eq!(began, [7, 8]);
    }

    #[test]
    fn a_hold_covers_output_that_moves_before_it() {
        let mut queue = ReplyQueue::default();
        queue.hold(8, 100, fsynced());
        queue.rewind(3);
        assert_eq!(queue.sendable(20), 3);
        queue.hold(1, 50, fsynced());
        assert_eq!(queue.release(&at(50), 0, drop), Some((Level::Fsynced, 100)));
        assert_eq!(queue.sendable(20), 1);
    }
}
