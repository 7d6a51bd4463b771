//! The disk work of a server that is over, after its threads have ended.

use cluster::Cluster;
use node::server::{LogLevel, Server};

/// Writes the state files, the rest of the AOF or the recovery log, and `nodes.conf`. If the AOF fails, the exit code becomes 1.
pub fn save(server: &Server) {
    let aof = &server.persistence.aof;
    server.write_files();
    server.persistence.recovery.close();
    aof.catch_up();
    if aof.is_on() {
        server.host.log(LogLevel::Notice, log_text::shutdown::FSYNC);
        if let Err(why) = aof.flush(server.journal.end().0, &server.startup_config).and_then(|()| aof.sync()) {
            server.host.log(LogLevel::Warning, &log_text::aof::write_failed(&why.to_string()));
            server.life.stop(1);
        }
    }
    if let Some(node) = &server.cluster {
        server.host.log(LogLevel::Notice, log_text::cluster_node::SAVING);
        if let Err(reason) = node.save(&node.ask(Cluster::saved_config), true) {
            server.host.log(LogLevel::Warning, &reason);
        }
    }
}
