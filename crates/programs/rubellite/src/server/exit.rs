//! From a server whose threads have ended to the end of the process, or to its restart.

use ::console::http::Port;
use identity::in_use;
use node::server::Server;
use runtime::{again, log, signals};
use service::shutdown;

use super::settings::Outside;
use super::thread::IoPool;
use super::{archive, checker, ownership};

/// What the process keeps until its data are on the disk.
pub struct Remains {
    pub archive: archive::Running,
    pub http_ports: [Option<Port>; 2],
    pub connections: IoPool<'static>,
}

/// Returns the exit code, unless the process executes itself again.
pub fn finish(server: &Server, outside: &Outside, remains: Remains) -> u8 {
    // After this message, systemd would wait for an exit.
    if !shutdown::restarts(server) {
        outside.tell_supervisor("STOPPING=1\n");
    }
    service::drive::exit::save(server);
    remains.archive.finish();
    log::warning(match shutdown::restarts(server) {
        true => format!("Restarting as {}", again::path().display()),
        false => log_text::shutdown::bye(if server.is_sentinel() { "Sentinel" } else { "Rubellite" }),
    });
    // Connections close after the ports and locks are free, so that a client can start the next server at once.
    if let Some(node) = &server.cluster {
        node.file.release();
    }
    remains.http_ports.into_iter().flatten().for_each(Port::close);
    in_use::WORKING.release();
    ownership::release();
    checker::close();
    log::finish();
    drop(remains.connections);
    // A signal may have come after the control thread had ended.
    if shutdown::restarts(server) && !signals::uninstall() {
        again::restart();
    }
    if let Some(delay) = shutdown::again(server) {
        again::begin(delay);
    }
    server.life.exit_code() as u8
}
