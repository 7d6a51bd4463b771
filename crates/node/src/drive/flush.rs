//! The flush thread: it writes and fsyncs the AOF for the I/O threads, which must not wait for the disk.

use std::time::Duration;

use config::directives::aof::AppendFsync;

use crate::run::durability::report_flush;
use crate::server::Server;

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
    let wants_sync = aof.requests.take_sync();
    let flush =
        || aof.flush(server.journal.end().0, &config).and_then(|()| if wants_sync { aof.sync() } else { Ok(()) });
    match report_flush(server, &config, || Some(flush())) {
        // No watermark has moved, so nothing else wakes the threads that hold replies.
        Some(Err(_)) => server.recheck(),
        _ => server.clients.acknowledged(),
    }
    clients
}
