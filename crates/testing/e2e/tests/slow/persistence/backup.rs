//! Backups that real Redis and Valkey servers must load.

use e2e::{Program, Server};

#[test]
fn a_file_with_streams_can_be_saved_for_redis_7_0() {
    let server = Server::start(&["--rdb-compatible-with", "redis-7.0"]);
    let saved = |lines: &[&str]| {
        for line in lines {
            server.run(line);
        }
        server.connect().expect("SAVE", "OK");
        std::fs::read(server.file("dump.rdb")).unwrap()
    };
    let file = saved(&["XADD s 1-1 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >"]);
    assert!(file.starts_with(b"REDIS0010"));
    for program in [Program::redis_7_0(), Program::redis(), Program::valkey()] {
        let mut peer = Server::prepare(&program, &[]);
        std::fs::write(peer.file("dump.rdb"), &file).unwrap();
        peer.boot();
        peer.connect().expect("XACK s g 1-1", "(integer) 1");
    }
    assert!(saved(&["HSETEX h EX 1000 FIELDS 1 f v"]).starts_with(b"REDIS0012"), "no time is lost");
}
