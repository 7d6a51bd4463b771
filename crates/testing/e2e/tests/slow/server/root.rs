//! Files that only root can set up: mount points, as in a container, and sockets of another group.

use std::process::Command;

use e2e::{Program, Server};

/// As containers have it: the file can be written, and no other can take its place.
#[test]
fn a_configuration_file_that_is_a_mount_of_its_own_is_written_in_place() {
    let mut mount = Command::new("unshare");
    mount.args(["--mount", "true"]);
    if !mount.status().is_ok_and(|status| status.success()) {
        e2e::require::missing("root, for a mount namespace");
    }
    let server = Server::prepare_file(&Program::ours(), "mine.conf", "port PORT\nbind 127.0.0.1\nsave \"\"\n");
    let file = server.file("mine.conf");
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", "mount --bind \"$0\" \"$0\" && exec \"$@\""]).arg(&file);
    command.arg(Program::ours().server().get_program()).arg(&file).current_dir(server.folder());
    let mut process = command.stdout(std::process::Stdio::null()).spawn().unwrap();
    let mut client = server.connect();
    client.expect("CONFIG SET maxmemory 1gb", "OK");
    client.expect("CONFIG REWRITE", "OK");
    assert!(std::fs::read_to_string(&file).unwrap().contains("maxmemory 1gb"));
    let _ = client.call(&["SHUTDOWN", "NOSAVE"]);
    assert!(process.wait().unwrap().success());
    assert_eq!(std::fs::read_dir(server.folder()).unwrap().count(), 1, "nothing is left over");
}

#[test]
fn a_unix_socket_gets_the_configured_group() {
    e2e::require::root();
    let server = Server::start(&["--unixsocket", "s.sock", "--unixsocketgroup", "daemon"]);
    let socket = std::fs::metadata(server.file("s.sock")).unwrap();
    assert_eq!(std::os::unix::fs::MetadataExt::gid(&socket), 1, "the group `daemon`");
}
