//! Data files exchanged with real Redis and Valkey servers.

use std::path::Path;

use e2e::{Program, Server, wait};

const LIBRARY: &str =
    "#!lua name=stock\nredis.register_function('take', function(k, a) return redis.call('DECR', k[1]) end)";

fn libraries(server: &Server) -> Vec<String> {
    let reply = server.run("FUNCTION LIST").in_resp2();
    if reply.is_error() {
        return vec![reply.to_string()];
    }
    reply.items().iter().map(|library| library.items()[1].text()).collect()
}

#[test]
fn files_of_redis_8_open_and_go_back() {
    let redis = Program::redis();
    for settings in [&["--appendonly", "no"][..], &["--appendonly", "yes"]] {
        let mut theirs = Server::start_program(&redis, settings);
        let mut client = theirs.connect();
        client.run("SET k v EX 1000");
        client.run("RPUSH l 1 2 3");
        client.run("HSET h a 1 b 2");
        client.run("HSET times a 1 b 2");
        client.run("HPEXPIREAT times 33177117420000 FIELDS 1 b");
        client.call(&["FUNCTION", "LOAD", LIBRARY]).unwrap();
        if settings[1] == "yes" {
            client.run("BGREWRITEAOF");
            theirs.wait_for_log("Background AOF rewrite finished successfully");
            client.run("SET behind 1");
        } else {
            client.expect("SAVE", "OK");
        }
        theirs.shut_down("NOSAVE");
        let mut ours = Server::prepare(&Program::ours(), settings);
        copy(theirs.folder(), ours.folder());
        ours.boot();
        let keys = if settings[1] == "yes" { 5 } else { 4 };
        assert_eq!(ours.run("DBSIZE").integer(), keys);
        assert_eq!(libraries(&ours), ["stock"]);
        ours.connect().expect("SET ours 1", "OK");
        // Only the append-only file can go back with fields that expire, until a snapshot of ours may hold them.
        if settings[1] == "yes" {
            ours.kill();
            let mut back = Server::prepare(&redis, settings);
            copy(ours.folder(), back.folder());
            back.boot();
            assert_eq!(back.run("DBSIZE").integer(), keys + 1);
        }
    }
}

#[test]
fn a_replica_of_redis_8_starts_again_from_its_own_files() {
    let redis = Program::redis();
    for appendonly in ["no", "yes"] {
        let theirs = Server::start_program(&redis, &["--cluster-enabled", "no"]);
        let mut client = theirs.connect();
        client.run("SET k v EX 1000");
        client.run("HSET h a 1.5 b 2");
        let primary = format!("127.0.0.1 {}", theirs.port());
        let mut ours = Server::start(&["--replicaof", &primary, "--appendonly", appendonly]);
        client.run("HINCRBYFLOAT h a 1");
        client.run("SADD s 1 2 x");
        wait::until("the stream", || ours.run("EXISTS k h s").to_string() == "(integer) 3");
        ours.shut_down("SAVE");
        ours.add_arguments(&["--replicaof", "no one"]);
        ours.boot();
        ours.connect().expect("HGET h a", "\"2.5\"");
        assert_eq!(ours.run("DBSIZE").integer(), 3);
    }
}

/// Copies a folder with all that is in it.
fn copy(from: &Path, to: &Path) {
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            std::fs::create_dir_all(&target).unwrap();
            copy(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}

#[test]
fn functions_get_through_files_and_replication() {
    let valkey = Program::valkey();
    let theirs = Server::start_program(&valkey, &[]);
    theirs.connect().call(&["FUNCTION", "LOAD", LIBRARY]).unwrap();
    let port = theirs.port().to_string();
    // By a full sync, then by the stream.
    let mut ours = Server::start(&["--replicaof", &format!("127.0.0.1 {port}"), "--appendonly", "yes"]);
    wait::until("the library by a full sync", || libraries(&ours) == ["stock"]);
    theirs.connect().call(&["FUNCTION", "LOAD", &LIBRARY.replace("stock", "second").replace("take", "give")]).unwrap();
    theirs.connect().call(&["FUNCTION", "LOAD", &LIBRARY.replace("stock", "third").replace("take", "keep")]).unwrap();
    theirs.run("FUNCTION DELETE third");
    wait::until("the stream", || theirs.info("master_repl_offset") == ours.info("master_repl_offset"));
    assert_eq!(libraries(&ours), ["second", "stock"]);
    // To a replica of ours, and through the base of an append-only file, as a snapshot and as commands.
    let below = Server::start_program(&valkey, &["--replicaof", &format!("127.0.0.1 {}", ours.port())]);
    wait::until("the libraries at a replica of ours", || {
        libraries(&below) == ["second", "stock"] || libraries(&below) == ["stock", "second"]
    });
    ours.connect().expect("REPLICAOF NO ONE", "OK");
    ours.add_arguments(&["--replicaof", "no one"]);
    ours.connect().expect("FUNCTION DELETE second", "OK");
    for preamble in ["yes", "no"] {
        ours.connect().expect(&format!("CONFIG SET aof-use-rdb-preamble {preamble}"), "OK");
        let done = "Background AOF rewrite finished successfully";
        let before = ours.log().matches(done).count();
        ours.run("BGREWRITEAOF");
        ours.wait_for_log_count(done, before + 1);
        ours.kill_and_restart();
        assert_eq!(libraries(&ours), ["stock"]);
    }
    let payload = ours.run("FUNCTION DUMP");
    theirs.connect().call(&[&b"FUNCTION"[..], b"RESTORE", payload.bytes().unwrap(), b"FLUSH"]).unwrap();
    assert_eq!(libraries(&theirs), ["stock"]);
    let taken = theirs.run("FCALL take 1 k").to_string();
    assert_eq!(ours.run("FCALL take 1 k").to_string(), taken, "it runs wherever it has got to");
}
