//! A durable replica whose receiver stores and acknowledges the stream while nothing is applied.

use std::assert_matches;

use engine::lease::Taken;
use journal::{DbIndex, History, RecordKind, ReplId, ReplOffset};
use node::run::{Executor, OwnTask};
use replication::follower::{HANDOVER_MS, LinkError};

use super::mock_primary::Primary;
use crate::replica::{self, Follower, Receiver};
use crate::testing::Node;

struct Replica {
    node: Node<'static>,
    follower: Follower<'static>,
    receiver: Receiver<'static>,
    primary: Primary,
    /// All that the primary has sent.
    stream: Vec<u8>,
}

impl Replica {
    /// A replica whose link's thread is busy.
    fn busy() -> Replica {
        let mut node = Node::with_threads("durability replicated\nenable-debug-command yes", 1, 8);
        crate::drive::assemble::recover(node.server, 1).expect("there are no files");
        let (server, client) = (node.server, node.connect());
        node.say(client, "REPLICAOF 127.0.0.1 7000");
        let id = ReplId::parse(&[b'a'; 40]).expect("an id");
        server.journal.restart(History::new(id), ReplOffset(0), Some(DbIndex(0)));
        server.durability.with(|state, at| state.snapshot_installed(at));
        let (mut follower, mut primary) = (replica::follower(server, crate::commands::table(), 1), Primary::default());
        primary.accept(&mut follower);
        follower.received(b"+CONTINUE\r\n", &mut primary).expect("the stream begins");
        assert!(follower.lend());
        let mut receiver = follower.receiver().expect("it is durable");
        receiver.step(&mut primary);
        node.pass_idle(HANDOVER_MS as i64);
        Replica { node, follower, receiver, primary, stream: Vec::new() }
    }

    /// Sends commands, lets the receiver run, and returns the offset after them.
    fn send(&mut self, lines: &[&str]) -> u64 {
        lines.iter().for_each(|line| self.queue(&Vec::from_iter(line.split(' '))));
        self.receiver.step(&mut self.primary);
        self.stream.len() as u64
    }

    fn queue(&mut self, words: &[impl AsRef<[u8]>]) {
        resp::encode::command(&mut self.primary.unread, words);
        resp::encode::command(&mut self.stream, words);
    }

    fn last_ack(&self) -> &[String] {
        self.primary.requests.last().expect("the stream begins with one")
    }

    fn acked(&self) -> u64 {
        self.last_ack()[2].parse().expect("an offset")
    }

    /// The link's thread goes on. It would sleep for the requests that have waited, so they run in between.
    fn apply(&mut self) -> Result<(), LinkError> {
        while self.follower.apply_next_stored() {
            self.node.settle();
        }
        self.follower.received(&std::mem::take(&mut self.primary.unread), &mut self.primary)
    }

    fn ask(&mut self, line: &str) -> String {
        let client = self.node.connect();
        self.node.say(client, line)
    }
}

#[test]
fn a_read_waits_for_what_was_acknowledged_at_its_arrival_and_no_longer() {
    for (read, reply) in [("GET n", "$1\r\n1\r\n"), ("KEYS *", "*1\r\n$1\r\nn\r\n"), ("DBSIZE", ":1\r\n")] {
        let mut it = Replica::busy();
        let (end, reader) = (it.send(&["INCR n"]), it.node.connect());
        assert_eq!((it.acked(), it.node.say(reader, read)), (end, String::new()));
        assert!(it.ask("INFO durability").contains(&format!("durability_unapplied_bytes:{end}\r\n")));
        it.send(&["INCR n", "SET other 1"]);
        assert!(it.follower.apply_next_stored());
        it.node.settle();
        assert_eq!(it.node.heard(reader), reply);
    }
}

#[test]
fn a_pipelined_transaction_waits_too() {
    let mut it = Replica::busy();
    let (_, reader) = (it.send(&["SET n 1"]), it.node.connect());
    it.node.send(reader, b"MULTI\r\nGET n\r\nEXEC\r\n");
    assert_eq!(it.apply(), Ok(()));
    assert_eq!(it.node.heard(reader), "+OK\r\n+QUEUED\r\n*1\r\n$1\r\n1\r\n");
}

#[test]
fn snapshots_and_role_changes_wait_until_all_is_applied_and_delay_no_acknowledgement() {
    for command in ["BGSAVE", "BGREWRITEAOF", "DEBUG DIGEST", "REPLICAOF NO ONE", "REPLICAOF 127.0.0.1 7001"] {
        let mut it = Replica::busy();
        let (_, admin) = (it.send(&["INCR n"]), it.node.connect());
        assert_eq!(it.node.say(admin, command), "", "{command}");
        assert_eq!((it.send(&["INCR n"]), it.ask("PING")), (it.acked(), "+PONG\r\n".to_owned()));
        let replies = [(); 2].map(|()| {
            assert!(it.follower.apply_next_stored());
            it.node.settle();
            it.node.heard(admin).chars().next()
        });
        assert_eq!(replies, [None, Some('+')], "{command}");
    }
}

#[test]
fn the_stream_is_stored_under_the_global_lock_only_if_that_is_for_data() {
    let mut it = Replica::busy();
    let mut holder = Executor::new(it.node.server, crate::commands::table(), 0);
    let mut attempt = holder.new_attempt(OwnTask::InPassing);
    assert_eq!(holder.lease.take_global_lock(&mut attempt), Taken::Yes);
    it.send(&["INCR n"]);
    assert_eq!((it.acked(), it.node.server.journal.end().0), (0, 0));
    holder.lease.release();
    assert_eq!(holder.lease.take_global_lock_for_data(&mut attempt), Taken::Yes);
    assert_eq!(it.send(&[]), it.acked());
    assert!(!holder.lease.pin_journal());
}

#[test]
fn a_comparison_is_acknowledged_before_it_begins_and_then_has_the_data_of_its_offset() {
    let mut it = Replica::busy();
    let (server, comparisons) = (it.node.server, &it.node.server.persistence.comparisons);
    let mut reader = Executor::new(server, crate::commands::table(), 0);
    let mut attempt = reader.new_attempt(OwnTask::InPassing);
    assert_eq!(reader.lease.take_global_lock_for_data(&mut attempt), Taken::Yes);
    let empty = reader.digest_now();
    it.queue(&RecordKind::Compare.words(1));
    it.queue(&["INCR", "n"]);
    it.queue(&RecordKind::Compared.words(format_args!("1 {empty}")));
    assert_eq!((it.send(&["INCR n"]), comparisons.status().processed), (it.acked(), None));
    reader.lease.release();
    assert_eq!(it.apply(), Ok(()));
    let mut walk = comparisons.take_walk().expect("it has begun");
    assert!(it.ask("INFO replication").contains("compare_last_status:none"));
    while walk.step(&mut crate::drive::snapshot::background(server, 0)) {}
    comparisons.walked(&walk);
    assert!(it.ask("INFO replication").contains("compare_last_status:equal"));
}

#[test]
fn no_acknowledgement_passes_what_has_to_be_applied_first() {
    let words = |line: &str| Vec::from_iter(line.split(' ').map(str::to_owned));
    let commands = ["NEWCOMMAND a", "SET a", "SELECT 16", "CLUSTER SETSLOT 1 STABLE"].map(words);
    for command in commands.into_iter().chain([RecordKind::Roster.words("damaged")]) {
        let mut it = Replica::busy();
        it.queue(&["INCR", "n"]);
        let before = it.stream.len() as u64;
        it.queue(&command);
        it.send(&["INCR n"]);
        assert_eq!(it.acked(), before, "{command:?}");
        assert_matches!(it.apply(), Err(LinkError::Refused(_)), "{command:?}");
        assert_eq!(it.ask("GET n"), "$1\r\n1\r\n");
    }
}

#[test]
fn a_roster_is_saved_before_it_is_acknowledged() {
    let mut it = Replica::busy();
    it.queue(&RecordKind::Roster.words("a/1/1/b/c/1000/c//on"));
    let end = it.send(&["INCR n"]);
    assert!(it.last_ack().last().is_some_and(|ack| ack.ends_with(&format!("/{end}"))), "{:?}", it.last_ack());
    let file = it.node.disk.get("durability-6379.state").expect("it is saved");
    assert!(roster::Stored::from_file(&file).is_ok_and(|stored| stored.roster.is_some()));
}

#[test]
fn what_is_stored_is_applied_once_although_the_link_is_killed() {
    let mut it = Replica::busy();
    let stream = ["SET gone 1", "FLUSHALL", "SELECT 1", "INCR n", "PUBLISH c m", "MULTI", "SELECT 0", "INCR n", "EXEC"];
    let (end, journal) = (it.send(&stream), &it.node.server.journal);
    assert_eq!((it.acked(), journal.stream_db()), (end, Some(DbIndex(0))));
    it.node.server.clients.connected.all().iter().for_each(|info| info.set(session::Flag::CloseAsap, true));
    it.send(&["INCR n"]);
    assert_eq!(it.follower.received(&[], &mut it.primary), Err(LinkError::Lost));
    assert_eq!(it.ask("MGET n gone"), "*2\r\n$1\r\n1\r\n$-1\r\n");
    assert_eq!(journal.read(ReplOffset(0), usize::MAX).unwrap().pieces.concat(), it.stream[..end as usize]);
}

#[test]
fn a_copy_that_fails_to_apply_what_it_has_acknowledged_is_discarded() {
    let mut it = Replica::busy();
    let server = it.node.server;
    let identity = || (server.durability.with(|state, _| state.member.stored().copy), server.journal.history().id);
    let before = identity();
    assert_eq!(it.send(&["SET n 1", "LPUSH n fails", "INCR n"]), it.acked());
    assert_matches!(it.follower.received(&[], &mut it.primary), Err(LinkError::Refused(_)));
    assert!(identity().0 != before.0 && identity().1 != before.1);
    assert_eq!(it.ask("GET n"), "$1\r\n2\r\n", "the data are those of the AOF");
}

#[test]
fn the_lag_is_bounded() {
    let mut it = Replica::busy();
    it.queue(&[&b"SET"[..], b"large", &vec![b'x'; 64 << 20]]);
    let (bound, end) = (it.stream.len() as u64, it.send(&["INCR n"]));
    it.send(&[]);
    assert_eq!((it.acked(), it.last_ack().contains(&"APPLYING".to_owned())), (bound, true));
    // Both commands form one run, of which the journal has a part.
    assert_eq!(it.apply(), Ok(()));
    assert_eq!((it.node.server.journal.end().0, it.ask("GET n")), (end, "$1\r\n1\r\n".to_owned()));
}
