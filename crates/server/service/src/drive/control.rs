//! What a server does by the clock, and when somebody wakes its control thread: in one order, whoever has the thread.
//!
//! ```text
//!   every 100 ms   pauses, room, rates ─► expiry ─► snapshots ─► replicas ─► append-only file
//!   a wake         expiry, eviction ─► failover ─► the end ─► snapshots ─► replicas
//!   in between     slices of active defragmentation, compression and index builds
//!   always after   the cluster's bus, by whoever has its sockets
//! ```
//!
//! It has executors of its own, so that load on the I/O threads never delays it.

use std::sync::Arc;

use config::ShutdownFlags;
use engine::lease::Attempt;
use engine::ticket::Wake;
use node::control::Role;
use node::expiry::{Expirer, Sweep};
use node::life::shutdown::Wish;
use node::persistence::saving;
use node::replication::compare::CompareCron;
use node::replication::failover;
use node::replication::offset_report::OffsetReporter;
use node::replication::primary::ReplicationCron;
use node::run::{Executor, OwnTask};
use node::server::Server;
use search_driver::{Builder, Search};

use super::disk_stall::StallCron;
use super::impairment::ImpairmentCron;
use super::{cron, disk};
use crate::compression::CompressionCron;
use crate::defrag::Defragmenter;
use crate::shutdown;

/// Ten times a second.
const TICK_MS: u64 = 100;

/// Of each tick at most this much is spent on expired keys; more for each step of `active-expire-effort` above the first.
const EXPIRY_NANOS: u64 = 25_000_000;
const EXPIRY_STEP_NANOS: u64 = 2_000_000;

/// See the head of this file. Moments are those of the clock that never steps: were the ticks timed by the wall clock, all
/// periodic work would rest when that is set back.
pub struct ServerCron<'s> {
    server: &'s Server,
    /// For the operations of this thread.
    pub executor: Executor<'s>,
    /// Its place in the queue for the global lock, for what the cluster wants done.
    pub cluster_attempt: Attempt,
    attempts: cron::Attempts,
    expirer: Expirer<'s>,
    defragmenter: Defragmenter<'s>,
    compression: CompressionCron<'s>,
    builder: Builder<'s>,
    /// For the shards that the expirer misses because the barrier is closed, with its place in the queue there.
    missed: (Sweep, Attempt),
    replicas: ReplicationCron,
    compare: CompareCron,
    offset_reporter: OffsetReporter,
    next_tick: u64,
    disk: disk::DiskCron,
    stall: StallCron,
    impairment: ImpairmentCron,
}

impl<'s> ServerCron<'s> {
    /// `first` and the number behind it are its executors; `wake` brings its parked operations back.
    pub fn new(server: &'s Server, first: usize, wake: Arc<dyn Wake>) -> Self {
        let executor = Executor::with_wake(server, crate::commands::table(), first, wake);
        let mut cron = ServerCron {
            server,
            cluster_attempt: executor.new_attempt(OwnTask::Cluster),
            missed: (Sweep::default(), executor.new_attempt(OwnTask::Expire)),
            attempts: cron::Attempts::new(&executor),
            executor,
            expirer: Expirer::new(server, first + 1),
            defragmenter: Defragmenter::new(server, first + 1),
            compression: CompressionCron::new(server, first + 1),
            builder: Builder::new(Search::of(&server.features), server.handle(), first + 1),
            replicas: ReplicationCron::default(),
            compare: CompareCron::default(),
            offset_reporter: OffsetReporter::new(server),
            next_tick: 0,
            disk: disk::DiskCron::default(),
            stall: StallCron::default(),
            impairment: ImpairmentCron::default(),
        };
        cron.next_tick = cron.millis() + TICK_MS;
        cron
    }

    fn millis(&self) -> u64 {
        self.server.engine.clock().nanos() / 1_000_000
    }

    /// When [`ServerCron::tick`] is due, in ms.
    pub fn next_tick(&self) -> u64 {
        self.next_tick
    }

    /// Whether it is.
    pub fn is_due(&self) -> bool {
        self.next_tick <= self.millis()
    }

    /// What is done ten times a second.
    pub fn tick(&mut self) {
        let _event_loop = platform::event_loop::enter();
        let _working = self.server.life.activity[self.executor.me].begin(0);
        self.next_tick = self.millis() + TICK_MS;
        let clock = self.server.engine.clock();
        let began = clock.nanos();
        self.offset_reporter.tick(&mut self.executor);
        node::replication::gate::check_clock(&mut self.executor);
        // Estimates of what has outlived its time are made before it goes.
        cron::tick(&mut self.executor, &mut self.attempts, self.server.engine.now());
        let effort = u64::from(self.executor.control().config.memory.active_expire_effort);
        let budget = EXPIRY_NANOS + (effort - 1) * EXPIRY_STEP_NANOS;
        let expiring = clock.nanos();
        self.expirer.cycle(budget);
        if self.server.engine.gate.global_lock_wanted() {
            self.expire_missed();
        }
        let expired = clock.nanos();
        disk::follow_faults(&mut self.executor);
        saving::tick(&mut self.executor, &mut self.attempts.save, may_rewrite(self.server));
        self.replicas.tick(&mut self.executor);
        self.compare.tick(&mut self.executor);
        self.executor.lease.release();
        self.disk.tick(&mut self.executor);
        self.stall.tick(&mut self.executor);
        self.impairment.tick(&mut self.executor);
        crate::group::port::work(&mut self.executor);
        self.compression.tick();
        self.defragmenter.tick();
        self.builder.run_slice();
        let expiry = expired - expiring;
        self.executor.account_tick(clock.nanos() - began, expiry, expiry > budget);
    }

    /// When [`ServerCron::run_slices`] is due, in ms; `None` while there is no such work.
    pub fn next_slice(&self) -> Option<u64> {
        self.next_defrag().into_iter().chain(self.builder.next_slice_ms()).chain(self.compression.next_slice_ms()).min()
    }

    fn next_defrag(&self) -> Option<u64> {
        self.defragmenter.next_slice_nanos().map(|nanos| nanos.div_ceil(1_000_000))
    }

    /// Runs the slices of index builds, compression and active defragmentation that are due.
    pub fn run_slices(&mut self) {
        if self.builder.next_slice_ms().is_some_and(|due| due <= self.millis()) {
            let _working = self.server.life.activity[self.executor.me].begin(0);
            self.builder.run_slice();
        }
        if self.compression.next_slice_ms().is_some_and(|due| due <= self.millis()) {
            let _working = self.server.life.activity[self.executor.me].begin(0);
            self.compression.run_slice();
        }
        if self.next_defrag().is_some_and(|due| due <= self.millis()) {
            let _working = self.server.life.activity[self.executor.me].begin(0);
            self.defragmenter.run_slice();
        }
    }

    /// Queues at the barrier for expiry: commands that take the global lock back to back never leave it open.
    fn expire_missed(&mut self) {
        self.missed.0.catch_up(&mut self.executor, &mut self.missed.1);
    }

    /// Somebody has woken the thread: something may be due at once.
    pub fn woken(&mut self) {
        let _event_loop = platform::event_loop::enter();
        let _working = self.server.life.activity[self.executor.me].begin(0);
        self.offset_reporter.report(&mut self.executor);
        if self.missed.1.is_queued() {
            self.expire_missed();
        }
        self.executor.evict_in_background();
        crate::durability::takeover::work(&mut self.executor, &mut self.attempts.takeover);
        self.attempts.group.work(&mut self.executor, false);
        self.attempts.shared.work(&mut self.executor);
        failover::tick(&mut self.executor, &mut self.attempts.failover);
        shutdown::tick(&mut self.executor, &mut self.attempts.shutdown);
        disk::follow_faults(&mut self.executor);
        saving::tick(&mut self.executor, &mut self.attempts.save, may_rewrite(self.server));
        self.replicas.tick(&mut self.executor);
        self.compare.tick(&mut self.executor);
        self.executor.lease.release();
        crate::group::port::work(&mut self.executor);
    }

    /// A signal asks for the end, which is to be like this.
    pub fn asked_to_end(&self, how: &ShutdownFlags) {
        shutdown::request(self.server, Wish::from(how), None, None);
    }
}

/// A restarted copy may have to cut its log, which a new base would prevent. So growth alone starts no rewrite until
/// the copy is verified, or a leader continues its log.
fn may_rewrite(server: &Server) -> bool {
    let aof = &server.persistence.aof;
    let is_online = matches!(server.control.load().role, Role::Replica { online: true, .. });
    let may_be_cut = server.durability.is_on()
        && server.durability.with(|it, _| it.member.is_unverified() && !(is_online && it.follows_leader()))
            == Some(true)
        && aof.can_be_cut(&server.control.load().config);
    let waits = may_be_cut && !aof.is_failing() && !server.persistence.status().rewrites.scheduled;
    !waits && !shutdown::forbids_rewrite(server)
}

#[cfg(test)]
mod tests {
    use engine::background::Sleeper;
    use engine::lease::Taken;

    use super::*;
    use crate::testing::Node;

    #[test]
    fn a_thread_that_has_ended_is_in_nobodys_way() {
        let node = Node::start("cluster-enabled yes");
        let mut cron = ServerCron::new(node.server, 1, Sleeper::new());
        let mut other = Executor::with_wake(node.server, crate::commands::table(), 0, Sleeper::new());
        let mut attempt = other.new_attempt(OwnTask::Apply);
        assert_eq!(other.lease.take_global_lock(&mut attempt), Taken::Yes);
        assert_eq!(cron.executor.lease.take_global_lock(&mut cron.cluster_attempt), Taken::Parked);
        other.lease.release();
        drop(cron);
        assert_eq!(other.lease.take_global_lock(&mut attempt), Taken::Yes);
    }
}
