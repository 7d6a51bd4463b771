//! Files that people bring: opened whole, or refused by a message that names the key, the file and what helps, and left as
//! they are.

use std::path::Path;

use e2e::{Output, Program, Server, wait};

/// A start that is refused; answers the last line of its log.
fn refused(server: &mut Server) -> String {
    server.spawn();
    assert_eq!(server.wait_for_end().code(), Some(1));
    server.log().lines().last().unwrap_or_default().to_owned()
}

/// What the checking program says of a file, and whether it is good.
fn checked(tool: &str, file: &Path) -> (bool, String) {
    let mut command = Program::ours().tool(tool);
    command.arg(file);
    let output = Output::of(command);
    (output.status.success(), output.stdout)
}

/// A module's value, and what it keeps beside its keys.
#[test]
fn what_is_not_held_here_is_named_and_left_out_only_on_request() {
    // The name is in the upper 54 bits of the number: "abcdefghi".
    let value = &b"REDIS0011\xfe\x00\x07\x06events\x81\x69\xb7\x1d\x79\xf8\x21\x88\x01\x05\x04data\x00\x00\x04kept\x01v\xff\0\0\0\0\0\0\0\0"[..];
    let module = &b"REDIS0011\xf7\x81\x69\xb7\x1d\x79\xf8\x21\x88\x01\x02\x02\x05\x04data\x00\xfe\x00\x00\x04kept\x01v\xff\0\0\0\0\0\0\0\0"[..];
    let unused = [&module[..21], b"\0", &module[28..]].concat();
    for (bytes, named) in [(value, &["events", "abcdefghi"][..]), (module, &["abcdefghi"])] {
        let mut server = Server::prepare(&Program::ours(), &[]);
        let dump = server.file("dump.rdb");
        std::fs::write(&dump, bytes).unwrap();
        let last = refused(&mut server);
        let (is_good, text) = checked("check-rdb", &dump);
        assert!(!is_good);
        for part in named.iter().chain(&["rdb-unsupported-data skip"]) {
            assert!(last.contains(part), "{part} in {last}");
        }
        assert!(text.contains(named[0]) && text.contains("rdb-unsupported-data skip"), "{text}");
        assert!(last.contains(&*dump.to_string_lossy()), "{last}");
        assert_eq!(std::fs::read(&dump).unwrap(), bytes);
        server.add_arguments(&["--rdb-unsupported-data", "skip"]);
        server.boot();
        assert_eq!(server.run("KEYS *").in_resp2().items()[0].text(), "kept");
    }
    let mut server = Server::prepare(&Program::ours(), &[]);
    std::fs::write(server.file("dump.rdb"), &unused).unwrap();
    server.boot();
    assert!(checked("check-rdb", &server.file("dump.rdb")).0, "a module that keeps nothing is nobody's loss");
}

#[test]
fn an_append_only_file_that_is_refused_stays_where_it_was() {
    let good = "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n";
    let cases = [
        (format!("{good}*3\r\n$3\r\nSE?\r\nzz{good}"), ["offset", "--fix"]),
        (
            format!("{good}*4\r\n$8\r\nXY.ALTER\r\n$1\r\ns\r\n$1\r\n$\r\n$1\r\n1\r\n{good}"),
            ["xy.alter", "BGREWRITEAOF"],
        ),
    ];
    for (text, parts) in cases {
        let mut server = Server::prepare(&Program::ours(), &["--appendonly", "yes"]);
        let file = server.file("appendonly.aof");
        std::fs::write(&file, &text).unwrap();
        let last = refused(&mut server);
        let (is_good, said) = checked("check-aof", &file);
        assert!(!is_good, "{said}");
        for part in parts {
            assert!(last.to_lowercase().contains(&part.to_lowercase()), "{part} in {last}");
        }
        assert_eq!(std::fs::read_to_string(&file).unwrap(), text);
        assert!(!server.file("appendonlydir").exists());
        // Whoever mends it is taken over.
        std::fs::write(&file, good).unwrap();
        server.boot();
        assert!(!file.exists() && server.file("appendonlydir/appendonly.aof").exists());
        server.connect().expect("GET a", "\"1\"");
    }
}

#[test]
fn how_a_key_was_used_is_known_after_a_restart_and_at_a_replica() {
    for (policy, word, value) in [("allkeys-lru", "IDLETIME", "5000"), ("allkeys-lfu", "FREQ", "200")] {
        let settings = ["--maxmemory-policy", policy, "--lfu-decay-time", "0"];
        let mut server = Server::start(&settings);
        let mut client = server.connect();
        client.run("SET k 1");
        client.run(&format!("SADD big {}", (0..2000).map(|n| format!("m{n} ")).collect::<String>()));
        for key in ["k", "big"] {
            let payload = client.call(&["DUMP", key]).unwrap();
            let words = [
                &b"RESTORE"[..],
                key.as_bytes(),
                b"0",
                payload.bytes().unwrap(),
                b"REPLACE",
                word.as_bytes(),
                value.as_bytes(),
            ];
            assert_eq!(client.call(&words).unwrap().text(), "OK");
        }
        // The idle time keeps growing while the test runs.
        let value: i64 = value.parse().unwrap();
        let used = |server: &Server| {
            ["k", "big"]
                .map(|key| (value..value + value / 20).contains(&server.run(&format!("OBJECT {word} {key}")).integer()))
        };
        let wanted = [true; 2];
        assert_eq!(used(&server), wanted);
        let mut replica = settings.to_vec();
        let primary = format!("127.0.0.1 {}", server.port());
        replica.extend(["--replicaof", &primary]);
        let replica = Server::start(&replica);
        wait::until("the replica", || replica.run("DBSIZE").to_string() == "(integer) 2");
        assert_eq!(used(&replica), wanted);
        client.expect("SAVE", "OK");
        server.kill_and_restart();
        assert_eq!(used(&server), wanted);
    }
}
