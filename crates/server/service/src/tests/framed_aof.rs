//! What a start makes of the frames in an AOF whose position file is older than its last writes.

use journal::{History, ReplOffset};
use persistence::aof::cut::Cut;
use persistence::aof::stored;

use crate::testing::{Node, Peer, config};

const INCREMENT: &str = "appendonlydir/appendonly.aof.1.incr.aof";
const POSITION: &str = "appendonlydir/appendonly.aof.position";
const FILES: [&str; 4] =
    ["appendonlydir/appendonly.aof.manifest", "appendonlydir/appendonly.aof.1.base.aof", POSITION, INCREMENT];
const DURABLE: &str = "durability replicated";

struct Server {
    node: Node<'static>,
    client: Peer,
}

impl Server {
    fn start(settings: &str, files: &[(&str, Vec<u8>)]) -> Server {
        let mut node = Node::start(&format!("appendonly yes\nappendfsync always\naof-use-rdb-preamble no\n{settings}"));
        files.iter().for_each(|(path, bytes)| node.disk.put(path, bytes));
        crate::drive::assemble::recover(node.server, 1).expect("the files can be loaded");
        Server { client: node.connect(), node }
    }

    /// A primary that has had a replica.
    fn primary() -> Server {
        let server = Server::start("", &[]);
        server.node.server.persistence.aof.record_position();
        server.node.server.persistence.aof.catch_up();
        server
    }

    /// Returns the length of the increment and the offset after one flush.
    fn write(&mut self, commands: &str) -> (usize, ReplOffset) {
        assert!(!self.node.say(self.client, commands).contains('-'), "{commands}");
        (self.file(INCREMENT).len(), self.node.server.journal.end())
    }

    fn file(&self, path: &str) -> Vec<u8> {
        self.node.disk.get(path).expect("it exists")
    }

    fn restart(&self, settings: &str, edit: impl FnOnce(&mut Vec<u8>)) -> Server {
        let mut files = FILES.map(|path| (path, self.file(path)));
        edit(&mut files[3].1);
        Server::start(settings, &files)
    }

    fn history(&self) -> History {
        self.node.server.journal.history()
    }

    fn recovered(&self) -> Option<ReplOffset> {
        self.history().second().map(|(_, offset)| offset)
    }

    fn has_keys(&mut self, count: usize) -> bool {
        self.node.say(self.client, "INFO keyspace").contains(&format!(":keys={count},"))
    }
}

/// Removes the first byte of a short value.
fn shorten(text: &str) -> impl FnOnce(&mut Vec<u8>) {
    move |bytes| {
        let at = bytes.windows(text.len()).position(|it| it == text.as_bytes()).expect("it was written");
        bytes.remove(at);
        bytes[at - 3] -= 1;
    }
}

#[test]
fn flushes_record_their_offset_without_writing_the_position_file() {
    let mut server = Server::primary();
    let position = server.file(POSITION);
    let [.., (_, end)] = ["SET a 1", "PUBLISH chat hello", "SETRANGE b 9 x"].map(|line| server.write(line));
    assert_eq!(server.file(POSITION), position);
    assert_eq!(server.restart("", |_| ()).history().second(), Some((server.history().id, end)));
}

#[test]
fn a_server_without_replicas_frames_all_but_its_first_commands_and_states_no_history() {
    let mut server = Server::start("", &[]);
    server.write("SET a 1");
    assert!(!server.file(INCREMENT).contains(&b'#'));
    let (len, _) = server.write(&format!("SET b {}", "v".repeat(4096)));
    assert_eq!(server.write("PUBLISH chat hello").0, len);
    let text = String::from_utf8(server.file(INCREMENT)).expect("it is text");
    assert!(text.contains("#LEN:") && text.contains("#SUM:") && !text.contains("#REPL:"));
    assert_eq!(server.restart("", |_| ()).recovered(), None);

    server.node.server.persistence.aof.record_position();
    let (_, end) = server.write("SET c 1");
    assert_eq!(server.restart("", |_| ()).recovered(), Some(end));
}

#[test]
fn a_durable_server_runs_no_command_of_a_torn_flush() {
    let mut server = Server::primary();
    let [(len, offset), (end, _)] = ["SET a 1", "SET b 1\r\nSET c 1"].map(|line| server.write(line));
    let tears: [fn(&mut Vec<u8>, usize); 3] = [Vec::truncate, |it, at| it[at..].fill(0), |it, at| it[at] = 0];
    for (at, tear) in (len..end).step_by(5).flat_map(|at| tears.map(|tear| (at, tear))) {
        let mut torn = server.restart(DURABLE, |bytes| tear(bytes, at));
        assert_eq!((torn.recovered(), torn.file(INCREMENT).len()), (Some(offset), len), "byte {at}");
        assert!(torn.has_keys(1), "byte {at}");
    }
}

#[test]
fn an_edit_of_synced_bytes_costs_the_position_at_every_start_and_cuts_nothing() {
    let mut server = Server::primary();
    let [.., (len, _)] = ["SET a 1", "SET b balance", "SET c 1"].map(|line| server.write(line));
    for settings in ["", DURABLE] {
        let first = server.restart(settings, shorten("balance"));
        first.node.server.persistence.aof.sync().expect("the disk works");
        for mut changed in [first.restart(settings, |_| ()), first] {
            assert_eq!((changed.recovered(), changed.file(INCREMENT).len()), (None, len - 1));
            assert!(changed.has_keys(3));
        }
    }
    let mut edited = server.restart("", shorten("balance"));
    let (_, end) = edited.write("SET d 1");
    assert_eq!(edited.restart("", |_| ()).history().second(), Some((edited.history().id, end)));
}

#[test]
fn a_trailer_in_a_value_is_not_taken_for_one() {
    let (mut server, mut forged) = (Server::primary(), Vec::new());
    let (_, offset) = server.write("SET a 1");
    aof::frame::Trailer { offset: 1, synced: 1 << 40, digest: 1 }.write(&mut forged, aof::frame::Key(u64::MAX));
    let (len, _) = server.write(&format!("SET b \"{}\"", forged.escape_ascii()));
    assert_eq!(server.restart(DURABLE, |bytes| bytes.truncate(len - 3)).recovered(), Some(offset));
}

#[test]
fn commands_that_another_program_has_appended_are_kept() {
    let mut server = Server::primary();
    let (_, offset) = server.write("SET a 1");
    let mut again = server.restart(DURABLE, |bytes| resp::encode::command(bytes, &["SET", "b", "1"]));
    assert!(again.has_keys(2) && again.recovered() == Some(offset) && again.node.server.journal.end() > offset);
}

#[test]
fn an_id_is_stored_with_its_first_byte_and_former_ids_stay() {
    let (mut server, mut ends) = (Server::primary(), Vec::new());
    for _ in 0..4 {
        ends.push((server.history().id, server.write("SELECT 3\r\nINCR n").1));
        let idle = server.restart("", |_| ());
        idle.node.server.persistence.aof.sync().expect("the disk works");
        server = idle.restart("", |_| ());
        assert_eq!(server.history().second(), ends.last().copied());
        // All test servers draw the same IDs.
        let mut history = server.history();
        history.id = journal::ReplId::from_entropy([ends.len() as u8; 20]);
        server.node.server.journal.set_history(history);
    }
    assert!(ends.iter().all(|(id, end)| server.node.server.journal.can_continue(id, *end)));
}

#[test]
fn a_stored_aof_can_end_between_any_two_operations() {
    const SET: u64 = 27;
    let (mut server, config) = (Server::primary(), config(""));
    let [(_, first), (_, end)] = ["SET a 1", "SET b 1\r\nSET c 1"].map(|line| server.write(line));
    server.node.server.persistence.aof.sync().expect("the disk works");
    let disk = &*server.node.server.disk;
    let locate = |offset| stored::locate(disk, &config, ReplOffset(offset)).expect("the disk works");
    assert_eq!(stored::end(disk, &config), Some((server.history(), end)));
    assert!(locate(first.0 + 1).is_none() && locate(end.0 + SET).is_none());
    for (keys, offset) in [(2, ReplOffset(first.0 + SET)), (1, first)] {
        locate(offset.0).expect("it is a boundary").truncate(disk).expect("the disk works");
        assert_eq!(stored::end(disk, &config), Some((server.history(), offset)));
        let mut cut = server.restart(DURABLE, |_| ());
        assert!(cut.has_keys(keys) && cut.recovered() == Some(offset));
    }
}

#[test]
fn the_data_offset_outlasts_restarts_until_a_client_writes() {
    let data_offset = |it: &Server| it.node.server.data_offset.get(it.history().id);
    let mut server = Server::primary();
    let (_, written) = server.write("SET a 1\r\nSET b 1 PX 1000");
    for _ in 0..3 {
        server = server.restart("", |_| ());
        assert_eq!(data_offset(&server), Some(written));
        server.node.pass(2000);
        node::expiry::Expirer::new(server.node.server, 1).cycle(1_000_000);
        let (_, end) = server.write("PUBLISH chat hello");
        server.node.server.persistence.aof.write_and_sync(&config("")).expect("the disk works");
        assert!(end > written && server.has_keys(1));
    }
    let appended = server.restart("", |bytes| resp::encode::command(bytes, &["SET", "c", "1"]));
    assert_eq!(data_offset(&appended), Some(appended.node.server.journal.end()));
    let (_, written) = server.write("DEL a");
    assert_eq!(data_offset(&server.restart("", |_| ())), Some(written));
}

#[test]
fn a_kept_tail_selects_its_database_and_fits_the_disk() {
    let (mut server, config) = (Server::primary(), config(""));
    let (_, fork) = server.write("SELECT 3\r\nSET a 1");
    server.write(&format!("SET b {}", "v".repeat(5000)));
    server.node.disk.set_free_space(2000);
    let disk = &*server.node.server.disk;
    let cut = Cut::prepare(disk, &config, fork).expect("the disk works").expect("it is a boundary");
    assert!(cut.keep(disk, &config, "").expect("the disk works").starts_with("Their first 1000 bytes"));
    let kept = server.file("aof-tail.cut");
    assert!(kept.len() < 2000 && kept.starts_with(b"*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n"));
}
