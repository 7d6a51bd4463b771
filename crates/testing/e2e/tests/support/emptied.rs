//! Replicas of a primary that loses its files. The primary has the key `old` before that.

use e2e::{Server, wait};

pub const PERSISTS: &[&str] = &["--save", "3600 1"];

/// Starts a replica that names its primary in its configuration, and waits for the sync.
pub fn replica_of(primary: &Server, arguments: &[&str]) -> Server {
    let replica = Server::start(&[&["--replicaof", "127.0.0.1", &primary.port().to_string()], arguments].concat());
    replica.wait_for_sync();
    replica
}

/// Kills a server, and starts it in an empty directory.
pub fn wipe(server: &mut Server) {
    server.kill();
    std::fs::remove_dir_all(server.folder()).expect("its directory");
    std::fs::create_dir(server.folder()).expect("a directory");
    server.boot();
}

/// The command that ends a refusal.
pub fn order(primary: &Server) -> String {
    format!("REPLICAOF 127.0.0.1 {}", primary.port())
}

pub fn assert_refuses(replica: &Server, primary: &Server) {
    replica.wait_for_log(&order(primary));
    wait::until("the reason in INFO", || replica.info("master_link_down_reason").contains(&order(primary)));
    assert_eq!(replica.info("master_sync_refused"), "1");
    assert_eq!(replica.read("GET old").to_string(), "\"1\"");
}

/// Waits until the replica has this key of its primary, and checks that `old` is gone.
pub fn assert_follows(replica: &Server, key: &str) {
    wait::until("the primary's data", || replica.read(&format!("GET {key}")).to_string() == "\"1\"");
    replica.wait_for_sync();
    assert_eq!(replica.read("GET old").to_string(), "(nil)");
}
