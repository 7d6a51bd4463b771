//! Scans the keys for new indexes, in slices on the control thread. It locks one shard for a few documents at a time.

use node::handle::Handle;

use crate::state::Search;

const SLICE_NANOS: u64 = 2_000_000;
/// Ends a slice on a clock that stands still.
const SLICE_ROUNDS: usize = 512;
/// How often a slice waits for a locked shard.
const NAPS: u32 = 8;

/// The control thread's part of building indexes.
pub struct Builder<'s> {
    search: &'s Search,
    server: Handle<'s>,
    me: usize,
    /// Rotates through the indexes.
    turn: usize,
    next_slice_ms: Option<u64>,
}

impl<'s> Builder<'s> {
    /// `me` is an executor of the calling thread.
    pub fn new(search: &'s Search, server: Handle<'s>, me: usize) -> Self {
        Builder { search, server, me, turn: 0, next_slice_ms: None }
    }

    /// When [`Builder::run_slice`] is due, on the monotonic clock, if the last one has left work. Each tick calls it too.
    pub fn next_slice_ms(&self) -> Option<u64> {
        self.next_slice_ms
    }

    /// Works on the unfinished indexes in turn.
    pub fn run_slice(&mut self) {
        let (installed, clock) = (self.search.installed(), self.server.engine.clock());
        let unfinished: Vec<_> = installed.contents().filter(|live| live.next_shard().is_some()).collect();
        self.next_slice_ms = None;
        if unfinished.is_empty() {
            return;
        }
        let (end, mut naps, mut has_advanced) = (clock.nanos() + SLICE_NANOS, NAPS, false);
        let mut background = self.server.background(self.me);
        for _ in (0..SLICE_ROUNDS).take_while(|_| clock.nanos() < end) {
            self.turn = (self.turn + 1) % unfinished.len();
            let live = unfinished[self.turn];
            let Some(id) = live.next_shard() else { continue };
            // The keys that a long script holds may be rolled back.
            let Some(shard) = background.try_lock(id, &mut naps).filter(|shard| shard.kept.is_empty()) else { break };
            // The definitions cannot change while the shard is locked, but may have before.
            self.search.installed().build(live, id, &shard);
            has_advanced = true;
        }
        self.next_slice_ms = Some(self.server.monotonic_ms() + u64::from(!has_advanced));
    }
}
