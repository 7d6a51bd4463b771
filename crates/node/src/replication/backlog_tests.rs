//! The backlog on disk and the throttling of writers, on a whole server.

use engine::background::Sleeper;
use journal::ReplId;

use super::primary::ReplicationCron;
use crate::run::Executor;
use crate::testing::{Node, Peer};

const MB: usize = 1 << 20;
const ID: &str = "0123456789012345678901234567890123456789";

struct Primary {
    node: Node<'static>,
    writer: Peer,
    writes: usize,
}

impl Primary {
    fn start(config: &str) -> Primary {
        let mut node = Node::start(&format!("repl-backlog-size 1mb\n{config}"));
        node.server.journal.wake(ReplId::parse(ID.as_bytes()).expect("an id"));
        let primary = Primary { writer: node.connect(), node, writes: 0 };
        primary.tick();
        primary
    }

    fn tick(&self) {
        ReplicationCron::default().tick(&mut Executor::with_wake(
            self.node.server,
            crate::commands::table(),
            1,
            Sleeper::new(),
        ));
    }

    /// Connects a replica, and returns the reply to its `PSYNC`.
    fn replica(&mut self, offset: u64) -> (Peer, String) {
        let replica = self.node.connect();
        self.node.say(replica, "REPLCONF listening-port 7777");
        (replica, self.node.say(replica, &format!("PSYNC {ID} {}", offset + 1)))
    }

    fn request(number: usize) -> Vec<u8> {
        let mut request = Vec::new();
        resp::encode::command(&mut request, &[b"SET".as_slice(), b"k", &vec![b'a' + (number % 26) as u8; MB]]);
        request
    }

    /// Writes one megabyte and runs a tick. Returns whether the write was answered at once.
    fn write(&mut self) -> bool {
        self.node.send(self.writer, &Self::request(self.writes));
        self.writes += 1;
        self.tick();
        self.node.heard(self.writer) == "+OK\r\n"
    }

    /// Checks that the replica is sent every write.
    fn assert_streams_all(&mut self, replica: Peer) {
        let mut stream = String::new();
        for _ in 0..4 * self.writes {
            stream += &self.node.streamed(replica);
        }
        let mut expected = b"*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n".to_vec();
        (0..self.writes).for_each(|number| expected.extend(Self::request(number)));
        assert!(stream.as_bytes() == expected, "{} bytes instead of {}", stream.len(), expected.len());
    }

    fn info(&mut self, field: &str) -> String {
        let observer = self.node.connect();
        let info = self.node.say(observer, "INFO replication");
        info.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':')).expect(field).to_owned()
    }

    fn memory(&self) -> usize {
        self.node.server.journal.backlog().expect("it is awake").memory as usize
    }

    fn has_logged(&self, text: &str) -> bool {
        self.node.notes.log.lock().iter().any(|line| line.contains(text))
    }
}

#[test]
fn a_slow_replica_is_fed_from_disk() {
    let mut primary = Primary::start("");
    let (replica, _) = primary.replica(0);
    assert!((0..40).all(|_| primary.write()));
    assert!(primary.memory() < 4 * MB, "{}", primary.memory());
    assert!(primary.info("repl_backlog_disk_bytes").parse::<usize>().is_ok_and(|bytes| bytes > 36 * MB));
    assert_eq!(primary.info("repl_backlog_first_byte_offset"), "1");
    primary.assert_streams_all(replica);
    let end = primary.node.server.journal.end();
    primary.node.say(replica, &format!("REPLCONF ACK {end}"));
    primary.write();
    primary.node.streamed(replica);
    primary.write();
    assert_eq!(primary.info("repl_backlog_disk_bytes"), "0");
}

#[test]
fn a_disconnected_replica_resumes_unless_a_limit_is_exceeded() {
    for (config, resumes) in [
        ("", true),
        ("repl-backlog-disk-size 2mb", false),
        ("repl-backlog-disk-size 0", false),
        ("client-output-buffer-limit replica 8mb 0 0", false),
    ] {
        let mut primary = Primary::start(config);
        let (replica, _) = primary.replica(0);
        // These bytes are lost with the connection.
        primary.write();
        primary.write();
        primary.node.streamed(replica);
        primary.node.close(replica);
        assert!((0..38).all(|_| primary.write()), "{config}");
        assert!(primary.memory() < 4 * MB, "{config}: {}", primary.memory());
        let (replica, reply) = primary.replica(0);
        assert_eq!(reply.starts_with("+CONTINUE"), resumes, "{config}");
        if resumes {
            primary.assert_streams_all(replica);
        }
    }
}

#[test]
fn a_write_is_delayed_for_a_replica_but_not_for_long() {
    let mut primary = Primary::start("repl-backlog-disk-size 8mb");
    let (replica, _) = primary.replica(0);
    assert_eq!((0..100).position(|_| !primary.write()), Some(39), "1 MB of backlog, 32 MB, and 6 MB on disk");
    let reader = primary.node.connect();
    assert_eq!(primary.node.say(reader, "EXISTS k"), ":1\r\n");
    assert!(primary.has_logged("Throttling writes: replica 127.0.0.1:7777"));
    for answer in ["", "+OK\r\n"] {
        (0..25).for_each(|_| primary.node.run_timers(10));
        assert_eq!(primary.node.heard(primary.writer), answer);
    }
    assert_eq!((primary.info("repl_throttling"), primary.info("repl_throttled_ms")), ("1".into(), "500".into()));
    assert!(!primary.write());
    (0..20).for_each(|_| drop(primary.node.streamed(replica)));
    primary.node.run_timers(10);
    assert_eq!(primary.node.heard(primary.writer), "+OK\r\n", "the replica has made room");
}

#[test]
fn a_full_disk_is_reported_and_loses_nothing() {
    let mut primary = Primary::start("");
    primary.node.disk.limit_scratch_files(6 * MB);
    let (replica, _) = primary.replica(0);
    assert!((0..40).all(|_| primary.write()));
    assert!(primary.has_logged("Can't write the replication backlog to disk: No space left on device"));
    assert_eq!(primary.info("repl_backlog_disk_status"), "err");
    primary.assert_streams_all(replica);
}
