//! Several servers in one directory: each data file has one owner.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use e2e::{Program, Server};

const AOF: [&str; 4] = ["--appendonly", "yes", "--appendfsync", "always"];
const SAVES: [&str; 2] = ["--save", "3600 1"];
const INCREMENT: &str = "appendonlydir/appendonly.aof.1.incr.aof";
const AOF_IN_USE: &str = "Another process is writing the AOF";

/// A server in the directory of another, not yet started.
fn beside(first: &Server, arguments: &[&str]) -> Server {
    let mut server = Server::prepare(&Program::ours(), arguments);
    server.add_arguments(&["--dir", first.folder().to_str().unwrap(), "--enable-protected-configs", "yes"]);
    server
}

fn dbfilename(server: &Server) -> String {
    server.run("CONFIG GET dbfilename").to_string().split('"').nth(3).unwrap().to_owned()
}

fn own_snapshot(server: &Server) -> String {
    format!("dump-{}.rdb", server.port())
}

fn inode(path: &Path) -> u64 {
    fs::metadata(path).unwrap().ino()
}

fn assert_refused(server: &Server, line: &str, cause: &str) {
    let reply = server.run(line);
    assert!(reply.is_error() && reply.to_string().contains(cause), "{line}: {reply}");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_start_leaves_an_aof_alone_that_another_process_writes() {
    e2e::rubellite_only!("one owner for each file");
    let (live, mut stopped) = (Server::start(&AOF), Server::start(&AOF));
    stopped.run("SET key value");
    stopped.kill();
    // This stands for Redis, which claims nothing, in the middle of a write.
    let mut foreign = File::options().append(true).open(stopped.file(INCREMENT)).unwrap();
    std::io::Write::write_all(&mut foreign, b"*3\r\n$3\r\nSET").unwrap();
    let state = |first: &Server| (inode(&first.file(INCREMENT)), fs::read(first.file(INCREMENT)).unwrap());
    let mut starts = [&live, &stopped].map(|first| (first, state(first), beside(first, &AOF)));
    starts.iter_mut().for_each(|(.., second)| second.spawn());
    for (first, before, mut second) in starts {
        second.wait_for_log(AOF_IN_USE);
        assert_eq!(second.wait_for_end().code(), Some(1));
        assert_eq!(state(first), before);
    }
}

#[test]
fn a_reader_of_the_aof_stops_no_start() {
    let mut server = Server::start(&AOF);
    server.run("SET key value");
    let _backup = File::open(server.file(INCREMENT)).unwrap();
    server.kill_and_restart();
    server.connect().expect("GET key", "\"value\"");
}

#[test]
fn commands_do_not_take_the_aof_of_another_server() {
    e2e::rubellite_only!("one owner for each file");
    let mut first = Server::start(&AOF);
    let mut second = beside(&first, &[]);
    second.boot();
    assert_refused(&second, "CONFIG SET appendonly yes", AOF_IN_USE);
    assert!(second.run("BGREWRITEAOF").is_error());
    let third = Server::start(&["--appendonly", "yes", "--enable-protected-configs", "yes"]);
    assert_refused(&third, &format!("CONFIG SET dir {}", first.folder().display()), AOF_IN_USE);
    third.connect().expect("SAVE", "OK");
    assert!(third.file("dump.rdb").exists());
    first.run("SET key value");
    first.kill_and_restart();
    first.connect().expect("GET key", "\"value\"");
    first.connect().expect("CONFIG SET appendonly no", "OK");
    second.connect().expect("CONFIG SET appendonly yes", "OK");
}

#[test]
fn a_server_notices_that_its_aof_was_replaced() {
    e2e::rubellite_only!("CONFIG CHECK");
    let mut server = Server::start(&AOF);
    server.run("SET before 1");
    fs::copy(server.file(INCREMENT), server.file("copy")).unwrap();
    fs::rename(server.file("copy"), server.file(INCREMENT)).unwrap();
    server.run("SET after 2");
    assert_refused(&server, "CONFIG CHECK", "AOF");
    server.run("BGREWRITEAOF");
    server.wait_for_log("Background AOF rewrite finished successfully");
    server.connect().expect("CONFIG CHECK", "OK");
    server.kill_and_restart();
    server.connect().expect("MGET before after", "1) \"1\"\n2) \"2\"");
}

#[test]
fn a_second_server_finds_its_own_snapshot_in_any_order_of_starts() {
    e2e::rubellite_only!("one owner for each file");
    let mut first = Server::start(&SAVES);
    let mut second = beside(&first, &SAVES);
    second.boot();
    assert_eq!(dbfilename(&second), own_snapshot(&second));
    second.connect().expect("CONFIG CHECK", "OK");
    assert_refused(&second, "CONFIG SET dbfilename dump.rdb", "Another server uses the snapshot dump.rdb");
    first.run("SET owner first");
    // It has never saved.
    second.kill();
    assert!(first.shut_down("").success());
    second.boot();
    second.connect().expect("SET owner second GET", "(nil)");
    first.boot();
    assert!(second.shut_down("").success());
    second.boot();
    first.connect().expect("GET owner", "\"first\"");
    second.connect().expect("GET owner", "\"second\"");
    // The operator can still choose the free file.
    first.kill();
    second.connect().expect("CONFIG SET dbfilename dump.rdb", "OK");
    second.kill_and_restart();
    assert_eq!(dbfilename(&second), "dump.rdb");
}

#[test]
fn the_own_snapshot_follows_a_new_port_and_stays_out_of_the_configuration_file() {
    e2e::rubellite_only!("one owner for each file");
    let first = Server::start(&SAVES);
    let text = format!("port PORT\nbind 127.0.0.1\ndir {}\n", first.folder().display());
    let mut second = Server::configured(&Program::ours(), "second.conf", &text);
    let (mut client, port) = (second.connect(), e2e::ports::claim());
    client.expect(&format!("CONFIG SET port {port}"), "OK");
    client.expect("CONFIG REWRITE", "OK");
    client.expect("CONFIG CHECK", "OK");
    assert!(!fs::read_to_string(second.file("second.conf")).unwrap().contains("dbfilename"));
    second.kill_and_restart();
    assert!(second.log().contains(&format!("The snapshot of this server is {}", own_snapshot(&second))));
}

#[test]
fn a_server_without_save_points_neither_displaces_nor_overwrites_another() {
    e2e::rubellite_only!("one owner for each file");
    let cache = Server::start(&[]);
    let mut store = beside(&cache, &SAVES);
    store.boot();
    assert_eq!(dbfilename(&store), "dump.rdb");
    assert!(cache.run("SAVE").is_error() && !cache.file("dump.rdb").exists());
    cache.connect().expect("CONFIG SET save \"3600 1\"", "OK");
    assert_eq!(dbfilename(&cache), own_snapshot(&cache));
    cache.connect().expect("SAVE", "OK");
}

#[test]
fn servers_on_one_port_of_different_addresses_keep_their_snapshots() {
    e2e::rubellite_only!("one owner for each file");
    let mut first = Server::start(&SAVES);
    let port = first.port().to_string();
    let mut second = beside(&first, &["--save", "3600 1", "--port", &port, "--bind", "127.0.0.2"]);
    second.boot();
    first.kill();
    second.kill_and_restart();
    first.boot();
    assert!(second.log().contains(&format!("is dump-127-0-0-2-{port}.rdb")), "{}", second.log());
    assert_eq!(dbfilename(&first), "dump.rdb");
}

#[test]
fn a_full_sync_leaves_the_snapshot_of_another_server_alone() {
    e2e::rubellite_only!("one owner for each file");
    let cache = Server::start(&[]);
    let mut store = beside(&cache, &SAVES);
    store.boot();
    store.connect().expect("SAVE", "OK");
    let before = inode(&cache.file("dump.rdb"));
    cache.follow(store.port());
    cache.wait_for_sync();
    assert_eq!(inode(&cache.file("dump.rdb")), before);
}
