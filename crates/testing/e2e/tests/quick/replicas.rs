//! Replicas on bad days: copies that cannot be read, commands that nobody here knows, primaries without a disk.

use std::io::{BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

use e2e::{Program, Proxy, Server, wait};

const ID: &str = "0123456789012345678901234567890123456789";

/// A key `points` of a module type that Rubellite does not have.
const FOREIGN: &[u8] = b"\x07\x06points\x81\x82\xb6\xa9\x85\xd6\x9d\x68\x03";

/// A primary that says what the test wants: its copy holds `keys`, and `stream` comes behind it. It tells what it is asked.
pub struct Pretender {
    pub port: u16,
    asked: Receiver<String>,
}

impl Pretender {
    pub fn start(keys: &'static [u8], stream: &'static [u8]) -> Pretender {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let (asks, asked) = channel();
        thread::spawn(move || {
            for connection in listener.incoming().flatten() {
                let asks = asks.clone();
                thread::spawn(move || serve(connection, keys, stream, &asks));
            }
        });
        Pretender { port, asked }
    }

    /// Waits for the next PSYNC, and answers its words.
    fn next_sync(&self) -> String {
        self.asked.recv_timeout(wait::PATIENCE).expect("a replica that asks for a sync")
    }
}

fn serve(connection: TcpStream, keys: &[u8], stream: &[u8], asks: &Sender<String>) -> Option<()> {
    let mut writer = connection.try_clone().ok()?;
    let mut reader = BufReader::new(connection);
    while let Some(words) = request(&mut reader) {
        let answer = match words[0].as_str() {
            "PSYNC" => {
                let _ = asks.send(words.join(" "));
                if words[1] == ID {
                    [b"+CONTINUE\r\n", &stream[words[2].parse::<usize>().ok()? - 1..]].concat()
                } else {
                    let file = [b"REDIS0011\xfe\x00", keys, b"\xff\0\0\0\0\0\0\0\0"].concat();
                    [format!("+FULLRESYNC {ID} 0\r\n${}\r\n", file.len()).as_bytes(), &file, stream].concat()
                }
            }
            "PING" => b"+PONG\r\n".to_vec(),
            "REPLCONF" if words[1] == "ACK" => continue,
            _ => b"+OK\r\n".to_vec(),
        };
        writer.write_all(&answer).ok()?;
    }
    None
}

/// The words of the next request; empty lines are signs of life.
fn request(reader: &mut impl Read) -> Option<Vec<String>> {
    let mut line = || {
        let mut line = String::new();
        loop {
            let mut byte = [0];
            reader.read_exact(&mut byte).ok()?;
            match byte[0] {
                b'\r' => {}
                b'\n' if line.is_empty() => {}
                b'\n' => return Some(line),
                byte => line.push(char::from(byte)),
            }
        }
    };
    let count: usize = line()?.strip_prefix('*')?.parse().ok()?;
    let mut word = || line().and_then(|_| line());
    (0..count).map(|_| word()).collect()
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_copy_that_cannot_be_read_costs_the_replica_nothing() {
    let primary = Pretender::start(FOREIGN, b"");
    for how in ["disabled", "on-empty-db", "swapdb"] {
        let mut replica = Server::start(&["--repl-diskless-load", how]);
        replica.run("SET mine 1");
        replica.run("SAVE");
        let saved = std::fs::read(replica.file("dump.rdb")).expect("a snapshot");
        replica.run(&format!("REPLICAOF 127.0.0.1 {}", primary.port));
        assert_eq!(primary.next_sync(), "PSYNC ? -1");
        replica.wait_for_log("Retrying the full sync in 5 seconds");
        let reason = replica.info("master_link_down_reason");
        assert!(reason.contains("points") && reason.contains("module"), "{reason}");
        assert!(replica.log().contains(&reason), "{}", replica.log());
        assert!(!replica.log().contains("the connection with the primary is lost"), "{}", replica.log());
        assert_eq!(replica.info("slave_priority"), "0", "a Sentinel must not promote it");
        assert_eq!(replica.run("GET mine").to_string(), "\"1\"");
        assert_eq!(std::fs::read(replica.file("dump.rdb")).expect("a snapshot"), saved);
        // Whoever has mended the cause need not wait.
        replica.run(&format!("REPLICAOF 127.0.0.1 {}", primary.port));
        assert_eq!(primary.next_sync(), "PSYNC ? -1");
        replica.run("REPLICAOF NO ONE");
        // What was arriving is let go first.
        wait::until("its own data", || replica.run("GET mine").to_string() == "\"1\"");
        replica.kill();
        replica.boot();
        assert_eq!(replica.run("GET mine").to_string(), "\"1\"");
    }
}

/// When the primary dies is when a Sentinel looks for somebody to promote.
#[test]
fn a_replica_without_a_copy_is_not_promoted_when_the_primary_is_gone() {
    let primary = Pretender::start(FOREIGN, b"");
    let mut link = Proxy::to(primary.port);
    let replica = Server::start(&[]);
    replica.run("SET mine 1");
    replica.run(&format!("REPLICAOF 127.0.0.1 {}", link.port()));
    replica.wait_for_log("Retrying the full sync");
    link.cut();
    replica.run(&format!("REPLICAOF 127.0.0.1 {}", link.port()));
    wait::until("another reason", || !replica.info("master_link_down_reason").contains("points"));
    assert_eq!(replica.info("slave_priority"), "0");
    replica.run("REPLICAOF NO ONE");
    replica.run("REPLICAOF 127.0.0.1 1");
    assert_eq!(replica.info("slave_priority"), "100", "nothing is known of the next primary");
}

#[test]
fn a_replica_that_was_emptied_replaces_no_file() {
    let primary = Pretender::start(FOREIGN, b"");
    let mut replica = Server::start(&["--repl-diskless-load", "flush-before-load", "--save", "3600 1"]);
    replica.run("SET mine 1");
    replica.run("SAVE");
    replica.run("SET mine 2");
    replica.run(&format!("REPLICAOF 127.0.0.1 {}", primary.port));
    replica.wait_for_log("Retrying the full sync");
    assert_eq!(replica.run("DBSIZE").to_string(), "(integer) 0", "it was told to flush first");
    replica.shut_down("");
    replica.boot();
    let from_log = if Program::ours().is_rubellite() { "2" } else { "1" };
    assert_eq!(replica.run("GET mine").text(), from_log);
}

#[test]
fn a_command_that_nobody_knows_ends_the_link_before_it() {
    const KEY: &[u8] = b"\x00\x01a\x011";
    const STREAM: &[u8] = b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n2\r\n*3\r\n$4\r\nNOSO\r\n$1\r\na\r\n$1\r\n3\r\n\
                            *3\r\n$4\r\nNOSO\r\n$1\r\na\r\n$1\r\n4\r\n*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n5\r\n";
    let before = STREAM.windows(4).position(|bytes| bytes == b"NOSO").expect("it is there") - "*3\r\n$4\r\n".len();
    let primary = Pretender::start(KEY, STREAM);
    let mut replica = Server::start(&["--appendonly", "yes"]);
    replica.run(&format!("REPLICAOF 127.0.0.1 {}", primary.port));
    primary.next_sync();
    replica.wait_for_log("Retrying the full sync");
    assert_eq!(replica.info("master_link_status"), "down");
    assert!(replica.info("master_link_down_reason").contains("'NOSO'"), "{}", replica.log());
    assert_eq!(replica.info("unexpected_error_replies"), "1");
    assert_eq!(replica.run("GET a").to_string(), "\"2\"");
    assert_eq!(replica.info("master_repl_offset"), before.to_string(), "what it has is what the primary had then");
    // Whoever can do without goes on from there, and INFO tells what is missing.
    replica.run("CONFIG SET propagation-error-behavior ignore");
    replica.run(&format!("REPLICAOF 127.0.0.1 {}", primary.port));
    assert_eq!(primary.next_sync(), format!("PSYNC {ID} {}", before + 1));
    wait::until("the end of the stream", || replica.run("GET a").to_string() == "\"5\"");
    assert_eq!(replica.info("master_link_status"), "up");
    assert_eq!(replica.info("master_commands_missed"), "noso=2");
    // The log comes by another way than replies, and may be behind them.
    replica.wait_for_log("== CRITICAL ==");
    assert_eq!(replica.log().matches("== CRITICAL ==").count(), 1, "{}", replica.log());
    // Its own file holds them as well, and is read the same way.
    wait::until("a first base", || {
        replica.info("aof_rewrite_in_progress") == "0" && replica.info("aof_rewrite_scheduled") == "0"
    });
    replica.run("REPLICAOF NO ONE");
    replica.add_arguments(&["--propagation-error-behavior", "ignore"]);
    replica.shut_down("");
    replica.boot();
    assert_eq!(replica.run("GET a").to_string(), "\"5\"");
}

/// No rewrite comes to its end here, as with much data.
#[test]
fn a_replica_that_is_promoted_right_after_its_copy_has_it_on_its_disk() {
    let primary = Server::start(&["--repl-diskless-sync-delay", "0"]);
    primary.run("MSET a 1 b 2");
    for load in ["disabled", "swapdb", "flush-before-load"] {
        let mut replica = Server::start(&["--appendonly", "yes", "--appendfsync", "always"]);
        replica.run("SET own 1");
        replica.run(&format!("CONFIG SET repl-diskless-load {load} rdb-key-save-delay 100000000"));
        // It shows the old data.
        replica.run("BGREWRITEAOF");
        replica.follow(primary.port());
        replica.run("REPLICAOF NO ONE");
        assert_eq!(replica.run("SET c 3").to_string(), "OK");
        replica.kill_and_restart();
        assert_eq!(replica.run("EXISTS a b c").integer(), 3, "{load}");
        assert_eq!(replica.run("DBSIZE").integer(), 3, "{load}");
    }
}

#[test]
fn nobody_is_refused_while_a_short_copy_is_loaded() {
    let primary = Server::start(&["--repl-diskless-sync-delay", "0"]);
    primary.run("DEBUG POPULATE 30000");
    let replica = Server::start(&[]);
    let mut client = replica.connect();
    client.run("SET own 1");
    client.run(&format!("REPLICAOF 127.0.0.1 {}", primary.port()));
    wait::until("the copy", || {
        let replies = client.pipeline(&vec![vec!["DBSIZE"]; 100]).expect("replies");
        assert!(replies.iter().all(|reply| matches!(reply.integer(), 1 | 30_000)));
        replies[99].integer() == 30_000
    });
}

#[test]
fn a_streamed_copy_needs_no_disk() {
    let primary = Server::start(&["--repl-diskless-sync", "yes"]);
    let value = "v".repeat(100_000);
    (0..50).for_each(|n| assert_eq!(primary.run(&format!("SET k{n} {value}")).to_string(), "OK"));
    std::fs::remove_dir_all(primary.folder()).expect("a folder that can go");
    let replica = Server::start(&[]);
    replica.follow(primary.port());
    assert_eq!(replica.run("DBSIZE").to_string(), "(integer) 50");
}

/// They may wait for several streams, of which the primary writes one.
#[test]
fn who_waits_at_a_replica_reads_what_its_primary_writes() {
    let (primary, replica) = (Server::start(&[]), Server::start(&[]));
    replica.follow(primary.port());
    let mut reader = replica.connect();
    let words = "XREAD BLOCK 0 STREAMS a b c d e f 0 0 0 0 0 0";
    reader.send(&words.split(' ').collect::<Vec<_>>()).expect("it is sent");
    replica.wait_for_info("blocked_clients", "1");
    primary.run("XADD f 1-1 field value");
    assert!(reader.receive().expect("an answer").to_string().contains("1-1"));
}

#[test]
fn a_copy_of_functions_alone() {
    let server = Server::start(&[]);
    server.run("SET k v");
    let file = server.file("functions.rdb");
    let port = server.port().to_string();
    let mut cli = Program::ours().cli();
    let done = cli.args(["-p", &port, "--functions-rdb"]).arg(&file).output().expect("redis-cli runs");
    assert!(done.status.success(), "{done:?}");
    let bytes = std::fs::read(&file).expect("a file");
    assert!(bytes.starts_with(b"REDIS00") && !bytes.windows(3).any(|some| some == b"\x01k\x01"), "{bytes:?}");
    let mut client = server.connect();
    for (line, answer) in [
        ("REPLCONF rdb-filter-only functions", "OK"),
        ("REPLCONF rdb-filter-only \"\"", "OK"),
        ("REPLCONF rdb-filter-only data", "(error) ERR Unsupported rdb-filter-only option: data"),
        ("REPLCONF rdb-filter-only \"'functions\"", "(error) ERR Missing rdb-filter-only values"),
        ("PSYNC ? -1", "(error) ERR Filtered replica requires EOF capability"),
    ] {
        client.expect(line, answer);
    }
}
