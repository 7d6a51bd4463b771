//! The reply queue of a connection: which part of its output waits for the journal to become durable.
//!
//! ```text
//!   output   │ may be sent │ offset 120, written │ offset 180, fsynced      │
//!            ▲ sent        ▲ the first hold      ▲ the second               ▲ end
//! ```
//!
//! Replies stay in the output buffer, where they count against its limits. A hold marks a position that sending must not pass
//! until its levels have reached its offset. Replies from one event loop iteration share a hold, as they share an AOF write.

use std::collections::VecDeque;

use journal::{Level, Levels, Progress};

#[derive(Clone, Copy, Debug)]
struct Hold {
    /// The position of its first byte, counted like [`ReplyQueue::sent`].
    start: u64,
    offset: u64,
    levels: Levels,
}

/// The holds on one connection's output, oldest first.
#[derive(Default, Debug)]
pub struct ReplyQueue {
    holds: VecDeque<Hold>,
    /// Bytes sent from the output buffer so far.
    sent: u64,
    /// The last hold is from the current event loop iteration, and later replies join it.
    is_open: bool,
    /// The journal offset from which [`ReplyQueue::lag`] counts.
    base: u64,
    /// Levels that this client does not wait for.
    pub exempt: Levels,
    /// The journal epoch that the offsets belong to.
    pub epoch: u64,
}

impl ReplyQueue {
    /// Whether nothing is held.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.holds.is_empty()
    }

    /// Holds the output from buffer position `start` on until `levels` have reached `offset`.
    #[inline]
    pub fn hold(&mut self, start: usize, offset: u64, levels: Levels) {
        let mut new = Hold { start: self.sent + start as u64, offset, levels };
        if self.holds.is_empty() {
            self.base = offset;
        }
        let mut joins = std::mem::replace(&mut self.is_open, true);
        while let Some(last) = self.holds.pop_back_if(|last| std::mem::take(&mut joins) || last.start >= new.start) {
            new.start = new.start.min(last.start);
            new.offset = new.offset.max(last.offset);
            new.levels = new.levels.union(last.levels);
        }
        self.holds.push_back(new);
    }

    /// The output from buffer position `start` on was rewritten. Holds inside that part now cover all of it.
    pub fn rewind(&mut self, start: usize) {
        let start = self.sent + start as u64;
        self.holds.iter_mut().rev().take_while(|hold| hold.start > start).for_each(|hold| hold.start = start);
    }

    /// Removes the holds that `progress` satisfies. Returns the level and offset that the first remaining one waits for.
    pub fn release(&mut self, progress: &Progress) -> Option<(Level, u64)> {
        self.is_open = false;
        while let Some(&Hold { offset, levels, .. }) = self.holds.front() {
            if let Some(level) = progress.lagging(levels, offset) {
                return Some((level, offset));
            }
            self.base = self.base.max(offset);
            self.holds.pop_front();
        }
        self.holds.shrink_to(4);
        None
    }

    /// How many bytes may be sent from an output buffer of `len` bytes.
    #[inline]
    pub fn sendable(&self, len: usize) -> usize {
        self.holds.front().map_or(len, |hold| len.min(hold.start.saturating_sub(self.sent) as usize))
    }

    /// `n` bytes were sent and removed from the output buffer.
    #[inline]
    pub fn advance(&mut self, n: usize) {
        self.sent += n as u64;
    }

    /// The journal offset that the newest held reply waits for; 0 if none is held.
    pub fn newest(&self) -> u64 {
        self.holds.back().map_or(0, |hold| hold.offset)
    }

    /// How many journal bytes the held replies span.
    #[inline]
    pub fn lag(&self) -> u64 {
        self.holds.back().map_or(0, |hold| hold.offset.saturating_sub(self.base))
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
        assert_eq!(queue.release(&at(100)), Some((Level::Fsynced, 110)));
        assert_eq!(queue.sendable(15), 5);
        queue.advance(5);
        queue.hold(10, 200, fsynced());
        assert_eq!(queue.sendable(20), 0);
        assert_eq!(queue.release(&at(110)), Some((Level::Fsynced, 200)));
        assert_eq!((queue.sendable(20), queue.lag()), (10, 90));
        assert_eq!(queue.release(&at(200)), None);
        assert_eq!(queue.sendable(20), 20);
    }

    #[test]
    fn a_hold_covers_output_that_moves_before_it() {
        let mut queue = ReplyQueue::default();
        queue.hold(8, 100, fsynced());
        queue.rewind(3);
        assert_eq!(queue.sendable(20), 3);
        queue.hold(1, 50, fsynced());
        assert_eq!(queue.release(&at(50)), Some((Level::Fsynced, 100)));
        assert_eq!(queue.sendable(20), 1);
    }
}
