//! What happens ten times a second, whatever clients do: pauses end, room is made, and what INFO tells as a rate is measured.

use engine::lease::Attempt;
use keyspace::UnixMillis;
use node::feature::Event;
use node::run::{Executor, OwnTask};
use node::server::counted_memory;

use crate::group::GroupCron;
use crate::shared::Startup;

/// What lasts from one tick to the next: the tasks' places in the queue for the global lock, and the time.
pub struct Attempts {
    last_tick: UnixMillis,
    pub(super) failover: Attempt,
    pub(super) save: Attempt,
    pub(super) takeover: Attempt,
    pub(super) shutdown: Option<Attempt>,
    pub(super) shared: Startup,
    pub(super) group: GroupCron,
}

impl Attempts {
    /// None is queued.
    pub fn new(executor: &Executor<'_>) -> Self {
        Attempts {
            last_tick: UnixMillis(i64::MIN),
            failover: executor.new_attempt(OwnTask::Failover),
            takeover: executor.new_attempt(OwnTask::Takeover),
            save: executor.new_attempt(OwnTask::Save),
            shutdown: None,
            shared: Startup::new(executor),
            group: GroupCron::new(executor),
        }
    }
}

/// The work of one tick; the control thread calls it about every 100 ms.
pub fn tick(executor: &mut Executor<'_>, attempts: &mut Attempts, now: UnixMillis) {
    let server = executor.server;
    crate::drive::pause::follow_clock(executor, std::mem::replace(&mut attempts.last_tick, now), now);
    crate::drive::pause::end_if_due(executor, now);
    crate::drive::pause::end_guard_if_due(executor);
    node::replication::watched::tick(executor, now);
    attempts.group.work(executor, true);
    crate::durability::takeover::tick(executor, &mut attempts.takeover);
    attempts.shared.work(executor);
    node::replication::failover::tick(executor, &mut attempts.failover);
    crate::shutdown::tick(executor, &mut attempts.shutdown);
    server.notify(Event::Tick);
    counted_memory::sample(server);
    counted_memory::check_cgroup_limit(server, executor.control().config.memory.maxmemory);
    executor.evict_in_background();
    executor.trim_tracked();
    if !server.life.switches.cron_paused.is_on() {
        server.evict_clients(executor.counters);
    }
    node::cluster_actions::tick_aside(executor);
    node::expiry::ttl_sampling::look(executor);
    if let Some(node) = &server.cluster {
        node.sync_config_if_due(&server.files.thread, now);
    }
    server.stats.sample(server.engine.clock().nanos());
    // Looking is what keeps the peak.
    server.host.note_memory();
}
