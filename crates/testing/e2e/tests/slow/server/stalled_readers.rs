//! Zero-copy replies refer to the pages of a value for as long as they lie in a socket. Whatever happens to the value and its memory
//! meanwhile, each client must read the bytes that it asked for, and never another client's.

use std::io::{BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;

use e2e::{Connection, Reply, Server, encode, wait};

/// No two pages of it are alike, nor like those of another seed.
fn value(seed: usize, len: usize) -> Vec<u8> {
    let mut value: Vec<u8> = (0..len.div_ceil(8)).flat_map(|word| (seed << 32 | word).to_le_bytes()).collect();
    value.truncate(len);
    value
}

fn set(client: &mut Connection, key: &str, value: &[u8]) {
    assert_eq!(client.call(&[b"SET", key.as_bytes(), value]).expect("a reply").to_string(), "OK");
}

/// Sends `GET k` and reads nothing yet.
fn stall(mut socket: impl Read + Write + 'static) -> BufReader<Box<dyn Read>> {
    socket.write_all(&encode(&["GET", "k"])).expect("sent");
    BufReader::new(Box::new(socket))
}

#[test]
fn stalled_readers_get_their_bytes_after_the_value_has_changed_and_its_memory_was_reused() {
    let server = Server::start(&["--threads", "2", "--unixsocket", "socket"]);
    let mut writer = server.connect();
    for len in [256 * 1024, 700_001, 3 << 20] {
        let filler = vec![0xee; len];
        let mut stalled = Vec::new();
        for change in [
            "SETRANGE k 30000 changed",
            "APPEND k more",
            "SETBIT k 240000 1",
            "BITFIELD k SET u32 240000 4294967295",
            "SET k short",
            "DEL k",
            "UNLINK k",
            "PEXPIREAT k 1",
            "FLUSHALL SYNC",
            "FLUSHALL ASYNC",
            "DEBUG RELOAD",
        ] {
            let original = value(stalled.len(), len);
            set(&mut writer, "k", &original);
            // A value is sent without a copy only after it has been read several times.
            (0..5).for_each(|_| assert!(writer.run("GET k").bytes() == Some(&original)));
            writer.expect("CONFIG RESETSTAT", "OK");
            let readers = [
                stall(TcpStream::connect(server.address()).expect("a connection")),
                stall(UnixStream::connect(server.file("socket")).expect("a connection")),
            ];
            wait::until("both replies to be on their way", || {
                let stats = writer.run("INFO stats commandstats").text();
                let sent = stats.lines().find_map(|line| line.strip_prefix("total_net_output_bytes:")?.parse().ok());
                stats.contains("cmdstat_get:calls=2,") && sent > Some(128 * 1024)
            });
            assert!(!writer.run(change).is_error(), "{change}");
            (0..3).for_each(|other| set(&mut writer, &format!("other:{other}"), &filler));
            stalled.push((change, original, readers));
        }
        for (change, original, readers) in stalled {
            for mut reader in readers {
                let reply = Reply::read(&mut reader).expect("a reply");
                assert!(reply.bytes() == Some(&original), "{len} bytes were not the same after {change}");
            }
        }
    }
}
