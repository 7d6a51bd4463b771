//! A replica with `repl-compression`, whose primary behaves like Valkey.

use std::assert_matches;

use journal::{DbIndex, History, ReplId, ReplOffset};
use rdb::envelope::{Codec, Payload};
use replication::follower::{HANDOVER_MS, LinkError};

use super::mock_primary::Primary;
use crate::replica::{self, Follower};
use crate::testing::Node;

const ID: &str = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";

struct Replica {
    node: Node<'static>,
    follower: Follower<'static>,
    primary: Primary,
}

impl Replica {
    /// Starts from the files of `former`, or else at offset 0 of [`ID`].
    fn start(settings: &str, former: Option<&Replica>) -> Replica {
        let mut node = Node::start(&format!("repl-compression zstd\n{settings}"));
        let (server, client) = (node.server, node.connect());
        node.say(client, "REPLICAOF 127.0.0.1 7000");
        former.inspect(|former| former.node.disk.copy_to(&node.disk));
        crate::drive::assemble::recover(server, 1).expect("the files can be loaded");
        if former.is_none() {
            let history = History::new(ReplId::parse(ID.as_bytes()).expect("an id"));
            server.journal.wake(history.id);
            server.journal.set_history(history);
        }
        Replica { node, follower: replica::follower(server, crate::commands::table(), 1), primary: Primary::default() }
    }

    /// Returns the replication ID in `PSYNC`.
    fn connect(&mut self) -> String {
        self.primary.accept(&mut self.follower)
    }

    fn begin_stream(&mut self) {
        assert_eq!(self.connect(), ID);
        self.receive(b"+CONTINUE\r\n").expect("the stream begins");
        self.receive(&Codec::Zstd.envelope(Payload::Commands)).expect("the codec is known");
    }

    fn receive(&mut self, bytes: &[u8]) -> Result<(), LinkError> {
        self.follower.received(bytes, &mut self.primary)
    }

    fn receive_on_channel(&mut self, bytes: &[u8]) -> Result<(), LinkError> {
        self.follower.received_on_channel(bytes, &mut self.primary)
    }

    fn ask(&mut self, line: &str) -> String {
        let client = self.node.connect();
        self.node.say(client, line)
    }
}

fn command(line: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    resp::encode::command(&mut bytes, &Vec::from_iter(line.split(' ')));
    bytes
}

/// A zstd frame with one uncompressed block. If it has a checksum, that is yet to come.
fn frame(line: &str, has_checksum: bool) -> Vec<u8> {
    let (content, flags) = (command(line), u8::from(has_checksum) << 2);
    let last_block = ((content.len() as u32) << 3 | 1).to_le_bytes();
    [&[0x28, 0xb5, 0x2f, 0xfd, flags, 0x58][..], &last_block[..3], &content].concat()
}

#[test]
fn no_partial_resync_continues_from_a_damaged_zstd_stream_even_after_a_restart() {
    for settings in ["appendonly yes\nappendfsync always", "save 3600 1"] {
        for (damage, is_damaged) in [(&[0; 4][..], true), (&[], false)] {
            let mut it = Replica::start(settings, None);
            it.begin_stream();
            it.receive(&frame("SET k damaged", true)).expect("nothing is verified yet");
            let error = it.receive(damage).err().unwrap_or(LinkError::Lost);
            assert_eq!(matches!(error, LinkError::Protocol(_)), is_damaged);
            it.follower.closed(Some(&error));
            it.node.server.persistence.recovery.sync();

            let mut restarted = Replica::start(settings, Some(&it));
            assert_eq!(restarted.node.server.journal.end(), it.node.server.journal.end(), "{settings}");
            for replica in [&mut it, &mut restarted] {
                assert_eq!(replica.connect() != ID, is_damaged, "{settings}");
                let id = ReplId::parse(ID.as_bytes()).expect("an id");
                assert!(replica.node.server.journal.history().includes(&id), "the primary must not seem unrelated");
            }
        }
    }
}

#[test]
fn damage_before_the_first_write_needs_no_full_sync() {
    let mut it = Replica::start("", None);
    it.begin_stream();
    let error = it.receive(b"no zstd frame").expect_err("it is damaged");
    assert_matches!(error, LinkError::Protocol(_));
    it.follower.closed(Some(&error));
    assert_eq!(it.connect(), ID);
}

#[test]
fn a_durable_replica_acknowledges_between_the_pieces_of_one_read() {
    let mut it = Replica::start("durability replicated", None);
    let server = it.node.server;
    server.journal.restart(server.journal.history(), ReplOffset(0), Some(DbIndex(0)));
    server.durability.with(|state, at| state.snapshot_installed(at));
    it.begin_stream();
    it.primary.requests.clear();
    it.node.pass_idle(HANDOVER_MS as i64);
    // A piece ends with its frame.
    assert_eq!(it.receive(&["SET a 1", "SET b 2", "SET c 3"].map(|line| frame(line, false)).concat()), Ok(()));
    let (acked, len) = (Vec::from_iter(it.primary.requests.iter().map(|ack| &ack[2])), command("SET a 1").len());
    assert_eq!(acked, [&len.to_string(), &(3 * len).to_string()], "no time passes after the first piece");
}

#[test]
fn a_change_of_the_codec_waits_until_a_dual_channel_sync_has_applied_its_buffer() {
    let mut it = Replica::start("dual-channel-replication-enabled yes\nrepl-diskless-load swapdb", None);
    it.connect();
    assert_eq!(it.receive(b"+DUALCHANNELSYNC\r\n"), Ok(()));
    while it.primary.requests.remove(0) != ["SYNC"] {
        assert_eq!(it.receive_on_channel(b"+OK\r\n"), Ok(()));
    }
    assert_eq!(it.receive_on_channel(format!("$ENDOFF:0 {ID} 0 7\r\n").as_bytes()), Ok(()));
    assert_eq!(it.ask("CONFIG SET repl-compression lz4"), "+OK\r\n");
    assert_eq!([&b"+OK\r\n"[..], b"+CONTINUE\r\n"].map(|reply| it.receive(reply)), [Ok(()), Ok(())]);
    for line in ["SET a 1", "SET b 2"] {
        it.primary.unread = command(line);
        assert_eq!(it.follower.poll(&mut it.primary), Ok(()));
    }
    let empty_snapshot = b"$18\r\nREDIS0010\xff\0\0\0\0\0\0\0\0";
    assert_eq!(it.receive_on_channel(empty_snapshot), Err(LinkError::Renegotiation));
    assert_eq!(it.ask("MGET a b"), "*2\r\n$1\r\n1\r\n$1\r\n2\r\n");
}
