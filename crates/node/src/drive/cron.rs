//! What happens ten times a second, whatever clients do: pauses end, room is made, and what INFO tells as a rate is measured.

use std::sync::atomic::{AtomicU64, Ordering};

use engine::lease::Attempt;
use keyspace::UnixMillis;

use crate::cluster::Payer;
use crate::run::{Executor, OwnTask};
use crate::stats::rates::Buffers;

/// The places of the control thread's tasks in the queue for the global lock.
pub struct Attempts {
    pub(super) failover: Attempt,
    pub(super) save: Attempt,
    pub(super) shutdown: Option<Attempt>,
}

impl Attempts {
    /// None is queued.
    pub fn new(executor: &Executor<'_>) -> Self {
        Attempts {
            failover: executor.new_attempt(OwnTask::Failover),
            save: executor.new_attempt(OwnTask::Save),
            shutdown: None,
        }
    }
}

/// The work of one tick; the control thread calls it about every 100 ms.
pub fn tick(executor: &mut Executor<'_>, attempts: &mut Attempts, now: UnixMillis) {
    crate::drive::pause::end_if_due(executor, now);
    crate::drive::pause::end_guard_if_due(executor, now);
    crate::replication::watched::tick(executor, now);
    crate::replication::failover::tick(executor, &mut attempts.failover);
    crate::shutdown::tick(executor, &mut attempts.shutdown);
    executor.evict_in_background();
    executor.trim_tracked();
    executor.limit_clients();
    crate::cluster::aside::tick(executor);
    crate::stats::lifetimes::look(executor);
    executor.pay_nodes(Payer::Clock);
    let server = executor.server;
    let totals = server.totals();
    let largest = server.stats.counters.iter().fold(Buffers::default(), |largest, counters| {
        let taken = |peak: &AtomicU64| peak.swap(0, Ordering::Relaxed);
        let peaks = &counters.peaks;
        largest.or_larger(Buffers { input: taken(&peaks.input), output: taken(&peaks.output) })
    });
    let mut rates = server.stats.rates.lock();
    rates.measure(server.engine.clock().nanos(), &totals);
    rates.note_buffers(largest);
    drop(rates);
    // Looking is what keeps the peak.
    server.host.note_memory();
}
