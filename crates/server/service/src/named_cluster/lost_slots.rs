//! Rewrites the AOF of a named cluster's node after its shard has given slots away. Until then the AOF has their keys, so
//! a restart would need the memory to load them.

use std::sync::{Arc, Weak};

use cluster::{ShardId, View};
use node::feature::{Event, Feature};
use node::handle::Handle;
use parking_lot::Mutex;

/// Slots leave in batches. One rewrite follows when none has left for so long.
const QUIET_MS: u64 = 5000;

/// The feature.
#[derive(Default)]
pub(crate) struct LostSlots(Mutex<State>);

#[derive(Default)]
struct State {
    /// The last view, and this node's shard in it with the number of its slots.
    view: Weak<View>,
    owned: Option<(ShardId, usize)>,
    due_ms: Option<u64>,
}

impl State {
    fn observe(&mut self, shard: ShardId, slots: usize, now_ms: u64) {
        // A node that changes shards gets a new AOF from its full sync.
        if self.owned.replace((shard, slots)).is_some_and(|(former, more)| former == shard && more > slots) {
            self.due_ms = Some(now_ms + QUIET_MS);
        }
    }

    fn take_due(&mut self, is_busy: bool, now_ms: u64) -> bool {
        self.due_ms = self.due_ms.map(|due_ms| if is_busy { now_ms + QUIET_MS } else { due_ms });
        self.due_ms.take_if(|due_ms| *due_ms <= now_ms).is_some()
    }
}

impl Feature for LostSlots {
    fn on_event(&self, server: &Handle<'_>, event: Event<'_>) {
        if !matches!(event, Event::Tick | Event::SlotsDropped(_)) {
            return;
        }
        let (control, now_ms, mut state) = (server.control.load(), server.monotonic_ms(), self.0.lock());
        let Some(view) = &control.cluster else { return };
        // The log drops the keys: on a replica perhaps long after the view has changed, and again at each start.
        if matches!(event, Event::SlotsDropped(_)) && (control.is_replica() || control.recovering) {
            state.due_ms = Some(now_ms + QUIET_MS);
        }
        if !state.view.ptr_eq(&Arc::downgrade(view)) {
            let shard = view.me().shard;
            let own = view.ranges().into_iter().filter(|(.., owner)| view.node(*owner).shard == shard);
            state.observe(shard, own.map(|(first, last, _)| last.index() + 1 - first.index()).sum(), now_ms);
            state.view = Arc::downgrade(view);
        }
        let is_due = state.take_due(control.loading || !view.jobs().is_empty() || view.has_open_slots(), now_ms);
        if is_due && control.config.aof.appendonly && control.config.aof.auto_aof_rewrite_percentage > 0 {
            server.persistence.schedule_rewrite();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_rewrite_follows_the_last_lost_slot() {
        let [own, other] = b"ab".map(|digit| ShardId::parse(&[digit; 40]).unwrap());
        let mut state = State::default();
        [(other, 500), (own, 100), (own, 200)].into_iter().for_each(|(shard, slots)| state.observe(shard, slots, 0));
        assert!(!state.take_due(false, QUIET_MS));
        state.observe(own, 150, 10_000);
        assert!(!state.take_due(true, 20_000) && !state.take_due(false, 20_000 + QUIET_MS - 1));
        assert!(state.take_due(false, 20_000 + QUIET_MS) && !state.take_due(false, 90_000));
    }
}
