//! The loops of the disk threads, and the control thread's part: it requests their periodic work and reports when they are slow.

use std::sync::atomic::Ordering;

use node::control::Change;
use node::run::Executor;
use node::server::Server;
use platform::disk_monitor::{SLOW_NANOS, SlowCall};

/// `appendfsync everysec`.
const SYNC_NANOS: u64 = 1_000_000_000;

/// Writes state files until [`stop`] is called.
pub fn run_files(server: &Server) {
    while server.files.thread.wait() {
        server.write_files();
    }
}

/// Fsyncs the AOF until [`stop`] is called.
pub fn run_aof_sync(server: &Server) {
    while server.aof_sync.thread.wait() {
        server.sync_aof();
    }
}

/// Ends both loops.
pub fn stop(server: &Server) {
    server.files.thread.close();
    server.aof_sync.thread.close();
}

/// The control thread's timers for the disk.
#[derive(Default)]
pub(super) struct DiskCron {
    /// The pass with the last periodic fsync.
    pass: u64,
    next_sync: u64,
    /// When that fsync counts as delayed, again.
    next_delay: u64,
}

impl DiskCron {
    pub(super) fn tick(&mut self, executor: &mut Executor<'_>) {
        let (server, now) = (executor.server, executor.server.engine.clock().nanos());
        report_slow_call(server, now);
        let recovery = &server.persistence.recovery;
        if recovery.tick(executor.control().config.memory_limit()) {
            server.persistence.aof.requests.add(0);
        }
        if !server.persistence.aof.is_on() {
            // The pass also measures the free space.
            if now >= self.next_sync && (recovery.is_written() || server.files.space.lock().is_some()) {
                self.next_sync = now + SYNC_NANOS;
                server.aof_sync.thread.request();
            }
            return;
        }
        // For writes that no reply waits for, such as expiry, and to retry after a failure.
        server.persistence.aof.request_flush(server.journal.end().0, 0, &executor.control().config);
        let sync = &server.aof_sync;
        if sync.thread.done() < self.pass {
            if now >= self.next_delay {
                self.next_delay = now + SLOW_NANOS;
                sync.delayed.fetch_add(1, Ordering::Relaxed);
            }
        } else if now >= self.next_sync {
            *self = DiskCron { pass: sync.thread.request(), next_sync: now + SYNC_NANOS, next_delay: now + SLOW_NANOS };
        }
    }
}

/// Refuses writes from a failed write or fsync of the AOF until one succeeds.
pub(super) fn follow_faults(executor: &mut Executor<'_>) {
    let server = executor.server;
    executor.follow_aof_fault();
    let failure = server.aof_sync.failure();
    if server.persistence.aof.is_on() && executor.control().aof_unsynced != failure {
        executor.later(Change::new(move |control| control.aof_unsynced = failure));
    }
}

fn report_slow_call(server: &Server, now: u64) {
    let Some(SlowCall { name, path, nanos }) = server.files.monitor.take_slowest(now) else {
        return server.relieve(&server.complaints.slow_disk, "The disk responds again");
    };
    let (path, seconds) = (path.display(), nanos as f64 / 1e9);
    server.complain(
        &server.complaints.slow_disk,
        &format!("The disk is slow: {name} of {path} has taken {seconds:.1} seconds"),
    );
    server.stats.latency.note("disk-stall", nanos, server.engine.now());
}

#[cfg(test)]
mod tests;
