//! A backup as `docs/guide/backup.md` takes and restores it.

use std::fs;

use e2e::{Builder, Program, Server, cluster, wait};

/// The header of the file, and a server that has started from it.
fn restored(server: &Server) -> (String, Server) {
    let mut copy = Server::prepare(&Program::ours(), &[]);
    let file = copy.file("dump.rdb");
    let taken = server.cli(&["--rdb", file.to_str().unwrap()]);
    assert!(taken.status.success(), "{taken:?}");
    copy.boot();
    (String::from_utf8_lossy(&std::fs::read(file).unwrap()[..9]).into_owned(), copy)
}

#[test]
fn a_backup_opens_in_redis_7_until_it_has_to_keep_the_times_of_fields() {
    let server = Server::start(&[]);
    let mut client = server.connect();
    client.expect("XADD s 1-1 f v", "\"1-1\"");
    assert_eq!(restored(&server).0, "REDIS0010");
    client.expect("HSETEX h EXAT 4000000000 FIELDS 1 f v", "(integer) 1");
    for (reader, expected) in [("valkey", "VALKEY080"), ("redis", "REDIS0012")] {
        client.expect(&format!("CONFIG SET rdb-compatible-with {reader}"), "OK");
        let (header, copy) = restored(&server);
        copy.connect().expect("HEXPIRETIME h FIELDS 1 f", "1) (integer) 4000000000");
        assert_eq!(header, expected);
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_cluster_backup_has_the_keys_that_move_and_a_doubtful_one_replaces_none() {
    e2e::rubellite_only!("a backup that checks the slots");
    let (cluster, directory) =
        (Builder::ours().config("rdbcompression no").cluster(3, 0), tempfile::tempdir().unwrap());
    let [first, later] = ["a", "b"].map(|key| &cluster.nodes[cluster.owner(key)]);
    let files = || {
        let read = |entry: fs::DirEntry| String::from_utf8_lossy_owned(fs::read(entry.path()).unwrap());
        Vec::from_iter(fs::read_dir(&directory).unwrap().flatten().filter(|it| it.path().is_file()).map(read))
    };
    later.run("SET b moved-value");
    (0..10).for_each(|n| _ = first.run(&format!("SET {{a}}{n} 1")));
    first.run("CONFIG SET rdb-key-save-delay 100000");
    let line = format!("backup {} {}", first.address(), directory.path().display());
    let slot = cluster::slot(b"b");
    std::thread::scope(|scope| {
        let backup = scope.spawn(|| cluster::must(&line));
        wait::until("the first snapshot", || first.info("rdb_bgsave_in_progress") == "1" || backup.is_finished());
        let request = format!("CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {}", first.cluster_id());
        later.connect().expect(&request, "OK");
        wait::until("the move", || first.run("EXISTS b").to_string() == "(integer) 1");
    });
    let before = files();
    assert!(before.len() == 4 && before.concat().contains("moved-value"));

    first.run("CONFIG SET rdb-key-save-delay 0");
    first.connect().expect(&format!("CLUSTER SETSLOT {} MIGRATING {}", cluster::slot(b"a"), later.cluster_id()), "OK");
    let output = cluster::manage(&line);
    assert!(!output.status.success() && output.stdout.contains("is kept") && files() == before, "{output:?}");
    assert_eq!(fs::read_dir(directory.path().join("incomplete")).unwrap().count(), 4);
    fs::remove_file(directory.path().join("nodes.json")).unwrap();
    let output = cluster::manage(&line);
    assert!(!output.status.success() && output.stdout.contains("may lack keys") && files().len() == 4, "{output:?}");
}
