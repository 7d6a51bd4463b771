//! Writes the AOF or the recovery log for the event loops, which must not wait for the disk: between their iterations, or on the flush thread.

use std::time::Duration;

use config::Config;
use config::directives::aof::AppendFsync;
use node::run::effects::durability::flush_aof;
use node::server::Server;
use platform::event_loop::{self, Exemption};

/// Serves flush requests until [`stop`] is called.
pub fn run(server: &Server) {
    let (requests, clock) = (&server.persistence.aof.requests, server.engine.clock());
    while requests.wait() {
        let began = clock.nanos();
        let clients = step(server);
        if needs_fsync(server, &server.control.load().config) {
            requests.gather(clients, Duration::from_nanos(clock.nanos() - began));
        }
    }
}

/// Whether an I/O thread should make another iteration before [`between_iterations`], so that more writes share the fsync.
pub fn postpone(server: &Server) -> bool {
    server.persistence.aof.requests.postpone(|| server.engine.clock().nanos())
}

/// Serves a deferred request on an I/O thread that runs no event loop now. What may be slow goes to the flush thread.
pub fn between_iterations(server: &Server) {
    if !claim(server, &server.control.load().config, || _ = step(server)) {
        server.persistence.aof.requests.hand_over();
    }
}

/// Makes the write of a deferred request ahead of its fsync, if replicas wait for it. They can then apply and sync it
/// during this server's fsync. Returns whether it has.
pub fn write_for_replicas(server: &Server) -> bool {
    if server.replication.replica_count() == 0 || server.is_mute() {
        return false;
    }
    let config = &server.control.load().config;
    needs_fsync(server, config) && claim(server, config, || server.persistence.aof.write_ahead(config))
}

/// Runs `flush` on this I/O thread, if it will probably be quick. Returns whether it has.
fn claim(server: &Server, config: &Config, flush: impl FnOnce()) -> bool {
    let (aof, recovery) = (&server.persistence.aof, &server.persistence.recovery);
    let _blocking = event_loop::exempt(Exemption::BetweenIterations);
    let is_quick = if aof.is_on() { aof.is_quick_to_flush(config) } else { recovery.is_quick_to_flush() };
    is_quick && aof.requests.claim(needs_fsync(server, config), || server.engine.clock().nanos(), flush)
}

fn needs_fsync(server: &Server, config: &Config) -> bool {
    config.aof.appendfsync == AppendFsync::Always && server.persistence.aof.is_on()
}

/// Ends [`run`].
pub fn stop(server: &Server) {
    server.persistence.aof.requests.close();
}

/// Flushes the whole journal, if a flush was requested. Returns for how many clients.
pub fn step(server: &Server) -> usize {
    let aof = &server.persistence.aof;
    let Some(clients) = aof.requests.take().filter(|_| !server.is_mute()) else { return 0 };
    aof.catch_up();
    let recovery = &server.persistence.recovery;
    if (!aof.is_on() || recovery.is_written()) && recovery.flush() {
        server.aof_sync.thread.request();
    }
    if !aof.is_on() {
        return clients;
    }
    let config = server.control.load().config.clone();
    match flush_aof(server, server.journal.end().0, &config) {
        // No watermark has moved, so nothing else wakes the threads that hold replies.
        Err(_) => server.recheck(),
        Ok(()) => server.clients.acknowledged(),
    }
    clients
}
