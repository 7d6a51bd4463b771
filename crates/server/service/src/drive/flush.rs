//! The flush thread: it writes and fsyncs the AOF for the I/O threads, which must not wait for the disk.

use std::time::Duration;

use config::directives::aof::AppendFsync;
use node::run::durability::flush_aof;
use node::server::Server;

/// Serves flush requests until [`stop`] is called.
pub fn run(server: &Server) {
    let (requests, clock) = (&server.persistence.aof.requests, server.engine.clock());
    while requests.wait() {
        let began = clock.nanos();
        let clients = step(server);
        if server.control.load().config.aof.appendfsync == AppendFsync::Always {
            requests.gather(clients, Duration::from_nanos(clock.nanos() - began));
        }
    }
}

/// Ends [`run`].
pub fn stop(server: &Server) {
    server.persistence.aof.requests.close();
}

/// Flushes the whole journal, if a flush was requested. Returns for how many clients.
pub fn step(server: &Server) -> usize {
    let aof = &server.persistence.aof;
    let Some(clients) = aof.requests.take().filter(|_| !server.is_mute()) else { return 0 };
    let config = server.control.load().config.clone();
    aof.catch_up();
    if !aof.is_on() {
        return clients;
    }
    match flush_aof(server, server.journal.end().0, &config) {
        // No watermark has moved, so nothing else wakes the threads that hold replies.
        Err(_) => server.recheck(),
        Ok(()) => server.clients.acknowledged(),
    }
    clients
}
