//! The modes and flags of the CLI, compared with `valkey-cli` and `redis-cli`.

use std::path::{Path, PathBuf};

use e2e::{Program, Server, wait};

use crate::support::cli_modes::{ours, run};

/// Keys of every type, some of them odd.
const DATA: &[u8] = br#"
SET short hello
SET "with \"quotes\"" "\x00\xff"
SETRANGE long 100000 x
RPUSH list a b c
RPUSH other-list a
SADD set a b c d
HSET hash a 1 b 2
ZADD zset 1 a 2 b
GET short
GET short
SELECT 3
SET elsewhere 1
SELECT 4
DEBUG POPULATE 300 key 7
"#;

#[test]
fn modes_print_what_the_peers_tools_print() {
    for (peer, name) in [(Program::valkey(), "valkey-cli"), (Program::redis(), "redis-cli")] {
        let theirs = PathBuf::from(peer.cli().get_program());
        let server = Server::start_program(&peer, &["--maxmemory-policy", "allkeys-lfu"]);
        let port = server.port().to_string();
        assert_eq!(run(&theirs, &["-p", &port], DATA).code, Some(0));
        let folder = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            let path = folder.path().join(name);
            std::fs::write(&path, text).unwrap();
            path.to_str().unwrap().to_owned()
        };
        let script = file("good.lua", "local a = redis.call('get', KEYS[1])\nreturn {a, ARGV[1], 3}\n");
        let broken = file("broken.lua", "bad(");
        let dump = folder.path().join("dump.rdb").to_str().unwrap().to_owned();
        let mut cases: Vec<(Vec<&str>, &[u8])> = vec![
            (vec!["--bigkeys"], b""),
            (vec!["--bigkeys", "-n", "4", "--pattern", "key:1*"], b""),
            (vec!["--memkeys"], b""),
            (vec!["--memkeys-samples", "2", "--no-raw"], b""),
            (vec!["--hotkeys"], b""),
            (vec!["--scan"], b""),
            (vec!["--scan", "--no-raw", "--count", "2"], b""),
            (vec!["--scan", "--quoted-pattern", r#""with \x22*""#], b""),
            (vec!["--eval", &script, "short", ",", "x y"], b""),
            (vec!["--eval", &script, "short", ",", "x y", "--csv"], b""),
            (vec!["--eval", &broken], b""),
            (vec!["--ldb", "--eval", &script, "short", ",", "x"], b"s\np\nrestart\ne return  1\nc\nping\nquit\n"),
            (vec!["--ldb-sync-mode", "--eval", &script, "short", ",", "x"], b"n\nhelp\nabort\n"),
            (vec!["--ldb", "--eval", &broken], b""),
            (vec!["--ldb"], b""),
            (vec!["-x", "SET", "from-stdin"], b"text\n"),
            (vec!["-X", "here", "SET", "here", "value"], b"name"),
            (vec!["-X", "here", "SET", "key", "value"], b"name"),
            (vec!["--pipe"], b"SET a 1\r\nGET a\r\nNOSUCH\r\n"),
            (vec!["--pipe"], b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n2\r\n"),
            (vec!["--rdb", "/nowhere/file"], b""),
            (vec!["-r", "3", "-i", "0.001", "INCR", "counter"], b""),
            (vec!["-r", "2", "-D", "|", "-d", ";", "LRANGE", "list", "0", "-1"], b""),
            (vec!["--quoted-input", "GET", r#""s\x68ort""#], b""),
            (vec!["--quoted-input", "GET", "\"open"], b""),
            (vec!["-e", "NOSUCH"], b""),
            (vec!["-n", "3", "GET", "elsewhere"], b""),
            (vec!["-3", "HGETALL", "hash"], b""),
            (vec!["--show-pushes", "maybe", "PING"], b""),
            (vec!["-a", "wrong", "PING"], b""),
            (vec![], b"3 incr again\n0 incr again\nget \"open\n:nosense\nrestart\nhelp-me\nEXIT\nping\n"),
            (vec![], b"subscribe a b\nunsubscribe a b\nsubscribe a\nping\nunsubscribe\n"),
            (vec!["-3"], b"subscribe a\nping\nunsubscribe\n"),
            (vec!["--csv"], b"multi\nset a 1\nget a\nexec\nselect 99999\nselect 3\nget elsewhere\n"),
        ];
        if name == "valkey-cli" {
            cases.push((vec![], b":get pubsub\nsubscribe a\n:get pubsub\nunsubscribe\n:get nosense\n"));
        } else {
            cases.extend([
                (vec!["--keystats", "--pattern", "[a-y]*"], &b""[..]),
                (vec!["--keystats-samples", "3", "--top", "2", "-n", "4"], b""),
                (vec!["--keystats", "--cursor", "64", "--count", "100", "-n", "4"], b""),
                (vec!["--top", "x"], b""),
                (vec!["--cursor", "-1"], b""),
            ]);
        }
        for (words, input) in cases {
            let words = [&["-p", &port][..], &words].concat();
            let once = |tool: &Path| {
                server.run("DEL again counter");
                let mut ended = run(tool, &words, input);
                // One line names the program by the path that it was called by.
                let lines = ended.err.lines().filter(|line| !line.starts_with("Try ")).map(|line| format!("{line}\n"));
                ended.err = lines.collect();
                ended
            };
            // A server that moves its keys between two runs tells them in another order.
            let (before, mine) = wait::until_some("the peer's tool to say the same twice", || {
                let (before, mine, after) = (once(&theirs), once(&ours(name)), once(&theirs));
                (before == after).then_some((before, mine))
            });
            assert_eq!(mine, before, "{name} {words:?}");
        }
        for tool in [&theirs, &ours(name)] {
            let ended = run(tool, &["-p", &port, "--rdb", &dump], b"");
            assert!(ended.code == Some(0) && ended.err.contains("Transfer finished with success"), "{}", ended.err);
            assert!(std::fs::read(&dump).unwrap().len() > 500);
        }
    }
}

#[test]
fn every_flag_of_the_peers_is_known() {
    let our_help = run(&ours("valkey-cli"), &["--help"], b"").out;
    let known: Vec<&str> = our_help.split([' ', ',', '\n']).collect();
    for (peer, name) in [(Program::valkey(), "valkey-cli"), (Program::redis(), "redis-cli")] {
        let help = run(Path::new(peer.cli().get_program()), &["--help"], b"");
        let help = format!("{}{}", help.out, help.err);
        let flags: Vec<&str> = help
            .lines()
            .filter_map(|line| line.strip_prefix("  -"))
            .map(|line| line.split(' ').next().unwrap())
            .collect();
        assert!(flags.len() > 40, "{help}");
        for flag in flags {
            assert!(known.contains(&format!("-{flag}").as_str()), "{name} knows -{flag}");
        }
    }
}
