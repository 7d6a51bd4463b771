//! Flushes the journal to the AOF or the recovery log. The *recovery log* has the writes since the last RDB snapshot,
//! so that a server without an AOF can restore them after a crash.
//!
//! Commands only request a flush. If it is likely to be quick, the I/O thread that runs their event loop performs it
//! between two iterations. Its clients wait meanwhile, but that costs less than a round trip to another thread.
//! Otherwise the flush thread performs it.

use std::time::Duration;

use config::Config;
use config::directives::aof::AppendFsync;
use node::run::effects::durability::flush_aof;
use node::server::Server;
use platform::event_loop::{self, Exemption};

/// The main loop of the flush thread. Serves flush requests until [`stop`] is called.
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

/// Whether an I/O thread should run another iteration before [`between_iterations`], so that more writes share the
/// fsync (group commit).
pub fn postpone(server: &Server) -> bool {
    server.persistence.aof.requests.postpone(|| server.engine.clock().nanos())
}

/// Performs a requested flush on an I/O thread, between event loop iterations. A flush that may be slow is passed to
/// the flush thread.
pub fn between_iterations(server: &Server) {
    if !claim(server, &server.control.load().config, || _ = step(server)) {
        server.persistence.aof.requests.hand_over();
    }
}

/// Writes the AOF ahead of the requested fsync if replicas are connected. They can then receive, apply and fsync the
/// data during this server's fsync. Returns whether it has written.
pub fn write_for_replicas(server: &Server) -> bool {
    if server.replication.replica_count() == 0 || server.is_mute() {
        return false;
    }
    let config = &server.control.load().config;
    needs_fsync(server, config) && claim(server, config, || server.persistence.aof.write_ahead(config))
}

/// Runs `flush` on this I/O thread if it is likely to be quick. Returns whether it ran.
fn claim(server: &Server, config: &Config, flush: impl FnOnce()) -> bool {
    let (aof, recovery) = (&server.persistence.aof, &server.persistence.recovery);
    let _blocking = event_loop::exempt(Exemption::BetweenIterations);
    let is_quick = if aof.is_on() { aof.is_quick_to_flush(config) } else { recovery.is_quick_to_flush() };
    is_quick && aof.requests.claim(needs_fsync(server, config), || server.engine.clock().nanos(), flush)
}

fn needs_fsync(server: &Server, config: &Config) -> bool {
    config.aof.appendfsync == AppendFsync::Always && server.persistence.aof.is_on()
}

/// Makes [`run`] return.
pub fn stop(server: &Server) {
    server.persistence.aof.requests.close();
}

/// Flushes the whole journal if a flush was requested. Returns the number of clients that waited for it. The request is
/// dropped if the server has stopped sending replies (`is_mute`).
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
        // The durable offset has not advanced, so nothing else would wake the threads that hold replies. They must
        // check whether the failure releases those.
        Err(_) => server.recheck(),
        Ok(()) => server.clients.acknowledged(),
    }
    clients
}
