//! A backup as `docs/guide/backup.md` takes and restores it.

use e2e::{Program, Server};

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
