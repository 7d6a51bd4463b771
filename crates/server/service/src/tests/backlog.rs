//! The backlog on disk and the throttling of writers, on a whole server.

use std::sync::atomic::Ordering;

use engine::background::Sleeper;
use journal::ReplId;
use node::replication::primary::ReplicationCron;
use node::run::Executor;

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

#[test]
fn a_disk_without_free_space_is_reported() {
    let mut primary = Primary::start("");
    primary.node.disk.set_free_space(0);
    primary.replica(0);
    assert!((0..36).all(|_| primary.write()));
    assert_eq!(primary.info("repl_backlog_disk_status"), "err");
    primary.node.disk.set_free_space(1 << 40);
    primary.tick();
    assert_eq!(primary.info("repl_backlog_disk_status"), "ok");
}

#[test]
fn an_unreadable_backlog_is_given_up_and_reported() {
    let mut primary = Primary::start("");
    let (replica, _) = primary.replica(0);
    assert!((0..36).all(|_| primary.write()));
    primary.node.disk.break_scratch_files();
    (0..2).for_each(|_| assert_eq!(primary.node.streamed(replica), ""));
    assert!(primary.node.is_closing(replica));
    primary.node.close(replica);
    primary.tick();
    assert!(!primary.replica(0).1.starts_with("+CONTINUE"));
    assert_eq!(primary.info("repl_backlog_disk_bytes"), "0");
    assert_eq!(primary.info("repl_backlog_disk_status"), "err");
    primary.node.pass_idle(300_000);
    primary.tick();
    assert_eq!(primary.info("repl_backlog_disk_status"), "ok");
}

#[test]
fn the_writes_of_a_pipeline_share_one_delay() {
    let mut primary = Primary::start("repl-backlog-disk-size 8mb");
    primary.replica(0);
    assert!((0..39).all(|_| primary.write()));
    let in_socket = "SET a 3";
    primary.node.notes.unread.store(in_socket.len() + 2, Ordering::Relaxed);
    for _ in 0..2 {
        primary.node.send(primary.writer, b"SET a 1\r\nPUBLISH c m\r\nSET a 2\r\nGET a\r\n");
        for answer in ["", "+OK\r\n:0\r\n+OK\r\n$1\r\n2\r\n"] {
            (0..25).for_each(|_| primary.node.run_timers(10));
            assert_eq!(primary.node.heard(primary.writer), answer);
        }
        assert_eq!(primary.node.say(primary.writer, in_socket), "+OK\r\n");
    }
}

#[test]
fn a_backup_client_that_shares_a_snapshot_does_not_hold_the_stream() {
    let mut primary = Primary::start("repl-diskless-sync no");
    let (replica, _) = primary.replica(1000);
    let backup = primary.node.connect();
    primary.node.say(backup, "REPLCONF rdb-only 1");
    primary.node.say(backup, "SYNC");
    assert!(primary.node.server.persistence.transfers.of(backup.id).is_some());
    primary.node.close(replica);
    assert!((0..8).all(|_| primary.write()));
    assert!(primary.memory() < 4 * MB, "{}", primary.memory());
}

#[test]
fn a_disconnect_waits_for_the_part_of_the_stream_that_is_on_disk() {
    let mut primary = Primary::start("");
    let (replica, _) = primary.replica(0);
    assert!((0..36).all(|_| primary.write()));
    primary.node.server.disconnect_replicas();
    primary.node.say(primary.writer, "SET later 1");
    assert!(!primary.node.is_closing(replica));
    primary.assert_streams_all(replica);
    assert!(primary.node.is_closing(replica), "without an acknowledgement");
}

#[test]
fn a_disconnect_waits_for_the_aof() {
    let mut primary = Primary::start("appendonly yes\nappendfsync always");
    primary.node.open_aof(false);
    let (replica, _) = primary.replica(0);
    primary.node.stall_flush(true);
    primary.write();
    let (server, disk) = (primary.node.server, primary.node.disk.clone());
    disk.while_fsync_stalls(
        || _ = crate::drive::flush::step(server),
        || {
            primary.write();
            server.disconnect_replicas();
            primary.node.settle();
            assert!(!primary.node.is_closing(replica));
            assert!(primary.node.streamed(replica).len() < 2 * MB, "the second write is not in the AOF");
            assert!(!primary.node.is_closing(replica));
        },
    );
    primary.node.stall_flush(false);
    assert_eq!(primary.node.streamed(replica).len(), Primary::request(1).len());
    assert!(primary.node.is_closing(replica));
}

#[test]
fn a_disconnect_waits_at_most_for_repl_timeout() {
    let mut primary = Primary::start("repl-timeout 3");
    let (replica, _) = primary.replica(0);
    primary.write();
    primary.node.server.disconnect_replicas();
    let is_closing = |_| {
        primary.node.pass_idle(1000);
        primary.tick();
        primary.node.say(replica, "REPLCONF ACK 1");
        primary.node.is_closing(replica)
    };
    assert_eq!((1..=4).map(is_closing).collect::<Vec<_>>(), [false, false, false, true]);
}

#[test]
fn the_waiting_main_connection_of_a_dual_channel_sync_is_not_idle() {
    let mut primary = Primary::start("timeout 2\ndual-channel-replication-enabled yes");
    let (main, idle) = (primary.node.connect(), primary.node.connect());
    primary.node.say(main, "REPLCONF capa eof capa dual-channel");
    assert_eq!(primary.node.say(main, "PSYNC ? -1"), "+DUALCHANNELSYNC\r\n");
    primary.node.run_timers(5000);
    assert_eq!((primary.node.is_closing(main), primary.node.is_closing(idle)), (false, true));
}
