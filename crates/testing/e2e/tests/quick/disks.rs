//! Folders that are deleted, directories that change, files that only some may read, and a second start by mistake.

use std::fs::Permissions;
use std::io::{Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::net::UnixStream;
use std::path::Path;

use e2e::{Output, Program, Server, wait};

/// Waits until a rewrite that was asked for is over, and good.
fn rewrite(server: &Server) {
    server.run("BGREWRITEAOF");
    server.wait_for_log("Background AOF rewrite finished successfully");
}

#[test]
fn a_deleted_folder_of_the_append_only_file_is_made_anew() {
    let mut server = Server::start(&["--appendonly", "yes"]);
    server.run("SET before 1");
    std::fs::remove_dir_all(server.file("appendonlydir")).unwrap();
    server.run("SET without 2");
    rewrite(&server);
    server.run("SET after 3");
    server.kill_and_restart();
    server.connect().expect("MGET before without after", "1) \"1\"\n2) \"2\"\n3) \"3\"");
}

#[test]
fn after_a_change_of_dir_everything_is_in_the_new_folder() {
    let settings = ["--appendonly", "yes", "--enable-protected-configs", "yes", "--aclfile", "users.acl"];
    let mut server = Server::prepare(&Program::ours(), &settings);
    std::fs::write(server.file("users.acl"), "user default on nopass ~* &* +@all\nuser bob on >pw ~* +get\n").unwrap();
    server.boot();
    let new = server.file("new");
    std::fs::create_dir(&new).unwrap();
    server.run("SET before 1");
    server.connect().expect(&format!("CONFIG SET dir {}", new.display()), "OK");
    server.run("SET between 2");
    rewrite(&server);
    server.run("SET after 3");
    server.connect().expect("ACL SAVE", "OK");
    // `kill -9`: nothing is put right at the end.
    server.kill();
    server.add_arguments(&["--dir", new.to_str().unwrap()]);
    server.boot();
    let mut client = server.connect();
    client.expect("MGET before between after", "1) \"1\"\n2) \"2\"\n3) \"3\"");
    client.expect("ACL USERS", "1) \"bob\"\n2) \"default\"");
}

/// There was no rewrite, so the data go into a snapshot, which a start finds.
#[test]
fn a_server_that_ends_soon_after_a_change_of_dir_leaves_its_data_in_the_new_folder() {
    let mut server = Server::start(&["--appendonly", "yes", "--enable-protected-configs", "yes"]);
    let new = server.file("new");
    std::fs::create_dir(&new).unwrap();
    server.run("SET before 1");
    server.connect().expect(&format!("CONFIG SET dir {}", new.display()), "OK");
    server.run("SET after 2");
    server.signal("TERM");
    assert_eq!(server.wait_for_end().code(), Some(0));
    server.add_arguments(&["--dir", new.to_str().unwrap()]);
    server.boot();
    server.connect().expect("MGET before after", "1) \"1\"\n2) \"2\"");
}

#[test]
fn files_that_only_their_owner_may_read_stay_so() {
    let text = "port PORT\nbind 127.0.0.1\naclfile users.acl\nmasterauth secret\nappendonly yes\nsave 900 1\n";
    let mut server = Server::prepare_file(&Program::ours(), "mine.conf", text);
    std::fs::write(server.file("users.acl"), "user default on nopass ~* &* +@all\n").unwrap();
    server.boot();
    let mut client = server.connect();
    client.expect("SET key value", "OK");
    client.expect("SAVE", "OK");
    let base = server.file("appendonlydir/appendonly.aof.1.base.rdb");
    for file in ["mine.conf", "users.acl", "dump.rdb"].map(|name| server.file(name)).iter().chain([&base]) {
        std::fs::set_permissions(file, Permissions::from_mode(0o600)).unwrap();
    }
    client.expect("CONFIG SET maxmemory 1gb", "OK");
    client.expect("CONFIG REWRITE", "OK");
    client.expect("ACL SAVE", "OK");
    client.expect("SAVE", "OK");
    rewrite(&server);
    for name in ["mine.conf", "users.acl", "dump.rdb", "appendonlydir/appendonly.aof.2.base.rdb"] {
        assert_eq!(std::fs::metadata(server.file(name)).unwrap().mode() & 0o777, 0o600, "{name}");
    }
}

fn mode(path: &Path) -> u32 {
    std::fs::metadata(path).unwrap().mode() & 0o777
}

fn files_in(directory: &Path) -> Vec<std::path::PathBuf> {
    let paths = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files_in(&path) } else { vec![path] }).collect()
}

#[test]
fn new_data_files_are_closed_to_other_users_and_existing_ones_keep_their_mode() {
    e2e::rubellite_only!("modes of data files");
    let mut server = Server::start(&["--appendonly", "yes", "--repl-diskless-sync-delay", "0"]);
    server.run("SET key value");
    server.run("SAVE");
    server.cli(&["--rdb", server.file("backup.rdb").to_str().unwrap()]).success();
    server.shut_down("");
    let (dump, aof) = (server.file("dump.rdb"), server.file("appendonlydir"));
    for file in files_in(&aof).iter().chain([&dump, &server.file("backup.rdb")]) {
        assert_eq!(mode(file) & 0o007, 0, "{file:?}");
        std::fs::set_permissions(file, Permissions::from_mode(0o644)).unwrap();
        // As in a directory of Redis.
        if file.extension().is_some_and(|it| !["rdb", "aof", "manifest"].iter().any(|known| it == *known)) {
            std::fs::remove_file(file).unwrap();
        }
    }
    server.boot();
    server.run("SET key other");
    server.run("SAVE");
    rewrite(&server);
    server.shut_down("");
    for file in files_in(&aof).iter().chain([&dump]) {
        assert_eq!(mode(file), 0o644, "{file:?}");
    }
}

#[test]
fn a_file_that_gains_a_secret_loses_the_rights_of_other_users() {
    e2e::rubellite_only!("modes of files with secrets");
    let text = "port PORT\nbind 127.0.0.1\naclfile users.acl\nmasterauth known\n";
    let mut server = Server::prepare_file(&Program::ours(), "mine.conf", text);
    std::fs::write(server.file("users.acl"), "user default on nopass ~* &* +@all\n").unwrap();
    server.boot();
    let sentinel = Server::sentinel(&Program::ours(), "port PORT\nbind 127.0.0.1\nsentinel monitor m 127.0.0.1 PORT 2");
    for (process, name, save, secret) in [
        (&server, "mine.conf", "CONFIG REWRITE", "CONFIG SET masterauth new"),
        (&server, "users.acl", "ACL SAVE", "ACL SETUSER app >new"),
        (&sentinel, "sentinel.conf", "SENTINEL FLUSHCONFIG", "SENTINEL SET m auth-pass new"),
    ] {
        let (mut client, file) = (process.connect(), process.file(name));
        client.expect(save, "OK");
        std::fs::set_permissions(&file, Permissions::from_mode(0o664)).unwrap();
        client.expect(save, "OK");
        assert_eq!(mode(&file), 0o664, "{name}");
        client.expect(secret, "OK");
        client.expect(save, "OK");
        assert_eq!(mode(&file), 0o660, "{name}");
    }
    assert_eq!(mode(&sentinel.file("sentinel.conf.saved")), 0o660);
}

/// A server that cannot start: what it says last.
fn last_words(folder: &Path, words: &[&str]) -> String {
    let mut command = Program::ours().server();
    command.args(["--port", &e2e::ports::claim().to_string()]);
    command.args(["--bind", "127.0.0.1", "--save", "", "--dir", folder.to_str().unwrap()]).args(words);
    let output = Output::of(command);
    assert_eq!(output.status.code(), Some(1), "{words:?}: {}{}", output.stdout, output.stderr);
    let all = format!("{}{}", output.stdout, output.stderr);
    all.trim().lines().last().unwrap_or_default().to_owned()
}

#[test]
fn a_second_start_by_mistake_leaves_the_first_server_alone() {
    let server = Server::start(&["--pidfile", "my.pid", "--unixsocket", "my.sock"]);
    let pid = format!("{}\n", server.process_id());
    let port = server.port().to_string();
    let same = ["--port", &port, "--pidfile", "my.pid", "--unixsocket", "my.sock"];
    let last = last_words(server.folder(), &same);
    assert!(last.ends_with(&format!("Failed listening on port {port} (tcp), aborting.")), "{last}");
    let last = last_words(server.folder(), &["--port", "0", "--pidfile", "my.pid", "--unixsocket", "my.sock"]);
    assert!(last.contains("Unix socket my.sock: bind: Address already in use"), "{last}");
    // One with a place of its own runs, and leaves the file.
    let other = Server::start(&["--pidfile", server.file("my.pid").to_str().unwrap()]);
    assert!(other.log().contains("belongs to another running server"), "{}", other.log());
    drop(other);
    assert_eq!(std::fs::read_to_string(server.file("my.pid")).unwrap(), pid);
    let mut stream = UnixStream::connect(server.file("my.sock")).unwrap();
    stream.write_all(b"PING\r\n").unwrap();
    let mut reply = [0; 7];
    stream.read_exact(&mut reply).unwrap();
    assert_eq!(&reply, b"+PONG\r\n");
}

#[test]
fn the_last_line_of_a_start_that_fails_says_what_could_not_be_done() {
    let folder = tempfile::tempdir().unwrap();
    let long = "x".repeat(120);
    for (words, parts) in [
        (
            &["--port", "0", "--unixsocket", "none/my.sock"][..],
            ["Unix socket none/my.sock", "No such file or directory"],
        ),
        (&["--port", "0", "--unixsocket", &long], ["Unix socket xxx", "path must be shorter"]),
        (&["--logfile", "none/log"], ["log file: none/log", "No such file or directory"]),
        (&["--aclfile", "none/acl"], ["none/acl", "No such file or directory"]),
    ] {
        let last = last_words(folder.path(), words);
        assert!(parts.iter().all(|part| last.contains(part)), "{words:?}: {last}");
    }
}

#[test]
fn whether_writes_are_refused_after_a_failed_save_changes_with_the_next_command() {
    let server = Server::start(&["--save", "900 1", "--dbfilename", "taken"]);
    std::fs::create_dir_all(server.file("taken/inside")).unwrap();
    server.run("SET key value");
    server.run("BGSAVE");
    let mut client = server.connect();
    wait::until("writes to be refused", || client.run("SET key value").to_string().contains("MISCONF"));
    for _ in 0..5 {
        client.expect("CONFIG SET stop-writes-on-bgsave-error no", "OK");
        client.expect("SET key value", "OK");
        client.expect("CONFIG SET stop-writes-on-bgsave-error yes", "OK");
        assert!(client.run("SET key value").to_string().contains("MISCONF"));
        client.expect("CONFIG SET save \"\"", "OK");
        client.expect("SET key value", "OK");
        client.expect("CONFIG SET save \"900 1\"", "OK");
    }
}

#[test]
fn free_space_is_that_of_the_file_system_of_the_aof() {
    e2e::rubellite_only!("disk_total_bytes");
    let total = |server: &Server| server.info("disk_total_bytes");
    let mut server = Server::start(&[]);
    // The tests' own directories may be in memory.
    let mut candidates = ["/dev/shm", env!("CARGO_TARGET_TMPDIR")].into_iter().map(|parent| {
        let directory = tempfile::tempdir_in(parent).unwrap();
        (total(&Server::start(&["--dir", directory.path().to_str().unwrap()])), directory)
    });
    let (there, elsewhere) = candidates.find(|(there, _)| *there != total(&server)).expect("a second file system");
    server.kill();
    std::os::unix::fs::symlink(elsewhere.path(), server.file("appendonlydir")).unwrap();
    server.add_arguments(&["--appendonly", "yes"]);
    server.boot();
    assert_eq!(total(&server), there);
}
