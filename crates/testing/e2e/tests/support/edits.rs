//! Servers that share their configuration, and whose files a test edits.

use e2e::{Server, wait};

use super::admits;

/// Gives a server that has not started an included file with these lines.
pub fn include(server: &mut Server, lines: &str) {
    write(server, lines);
    let path = server.file("secret.conf");
    server.add_arguments(&["--include", path.to_str().unwrap()]);
}

pub fn write(server: &Server, lines: &str) {
    std::fs::write(server.file("secret.conf"), lines.replace("; ", "\n") + "\n").unwrap();
}

pub fn stop(server: &mut Server) {
    server.signal("TERM");
    assert!(server.wait_for_end().success());
}

/// Starts a server, waits until it has committed or refused its edits, and returns the conflicts.
pub fn start(server: &mut Server) -> String {
    server.boot();
    server.wait_for_info("shared_config_status", "ok");
    server.info("shared_config_conflicts")
}

/// The same for a running server, whose included file gets these lines.
pub fn restart(server: &mut Server, lines: &str) -> String {
    stop(server);
    write(server, lines);
    start(server)
}

/// Every server admits the user with the `valid` password, and with none of the `revoked` ones.
#[track_caller]
pub fn assert_password(servers: &[Server], user: &'static str, valid: &str, revoked: &[&str]) {
    for server in servers {
        wait::until(valid, || admits(server, user, valid));
        assert_eq!(revoked.iter().find(|it| admits(server, user, it)), None);
    }
}
