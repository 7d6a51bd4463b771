//! The replication offset that a restart recovers from the AOF, wherever the process or the power stops.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use aof::{Manifest, Names};
use config::Config;
use journal::{DbIndex, History, Journal, Kind, Operation, ReplId, ReplOffset};
use persistence::aof::resume::{Found, find};
use persistence::aof::{Aof, AofError};
use platform::disk::Disk;
use sim::disk::SimDisk;
use sim::process::host::{Desk, platform};
use sim::random::Random;
use sim::world::Universe;

const DIR: &str = "appendonlydir";

fn id(byte: u8) -> ReplId {
    ReplId::from_entropy([byte; 20])
}

fn journal() -> Arc<Journal> {
    Arc::new(Journal::new(History::new(id(0)), ReplOffset(0), 1 << 20))
}

fn manifest(disk: &SimDisk) -> Manifest {
    let bytes = disk.look(&Path::new(DIR).join("appendonly.aof.manifest"));
    bytes.map_or_default(|bytes| Manifest::parse(&bytes).expect("a manifest"))
}

fn found(disk: &SimDisk) -> Found {
    find(disk, (Path::new(DIR), &Names::new(b"appendonly.aof"), &manifest(disk)), 1 << 20, &mut || {
        Ok::<(), platform::DiskError>(())
    })
    .expect("files")
}

/// The journal of a primary that restarts on this disk; `None` if it recovers no offset.
fn restarted(disk: &SimDisk) -> Option<Arc<Journal>> {
    let journal = journal();
    found(disk).recovered?.install(&journal, false, id(2));
    Some(journal)
}

fn bytes(journal: &Journal, from: ReplOffset, to: ReplOffset) -> Vec<u8> {
    journal.read(from, (to.0 - from.0) as usize).expect("it is in the backlog").pieces.concat()
}

/// A primary with a replica.
struct Primary {
    disk: SimDisk,
    journal: Arc<Journal>,
    aof: Aof,
    config: Config,
}

impl Primary {
    fn start() -> Primary {
        let primary = Primary::alone();
        primary.aof.record_position();
        primary.aof.catch_up();
        primary
    }

    /// Before its first replica.
    fn alone() -> Primary {
        let (disk, journal, mut config) = (SimDisk::default(), journal(), Config::default());
        config.aof.aof_timestamp_enabled = true;
        journal.wake(id(1));
        let aof = Aof::new(
            journal.clone(),
            platform(Desk::new(Random::new(1), false), &disk, Universe::new(1, false).new_clock()),
            Arc::default(),
        );
        aof.resume(&config, Manifest::default(), found(&disk).files, false).expect("it opens");
        Primary { disk, journal, aof, config }
    }

    fn set(&self, db: u16, key: &str) -> Result<(), AofError> {
        let mut unit = Operation::new();
        unit.command(DbIndex(db), Kind::Command, &[b"SET", key.as_bytes(), b"1"], None);
        self.aof.flush(self.journal.append(&unit).1.0, &self.config)
    }

    fn publish(&self, message: &str) -> ReplOffset {
        let mut unit = Operation::new();
        unit.command(DbIndex(0), Kind::StreamOnly, &[b"PUBLISH", b"chat", message.as_bytes()], None);
        let end = self.journal.append(&unit).1;
        self.aof.flush(end.0, &self.config).expect("the disk works");
        end
    }

    /// Writes, syncs and a rewrite, until the disk stops.
    fn work(&self) -> Result<(), AofError> {
        self.set(0, "a")?;
        self.aof.sync()?;
        self.set(3, "b")?;
        let base = self.aof.begin_rewrite(&self.config);
        self.set(3, "c")?;
        self.disk.replace(&base, b"a base, and its checksum")?;
        self.aof.finish_rewrite(&base, true, &self.config)?;
        self.set(5, "d")?;
        self.set(5, "e")
    }

    fn increment(&self) -> PathBuf {
        let name = manifest(&self.disk).increments().last().expect("an increment").name.clone();
        Path::new(DIR).join(String::from_utf8(name).expect("a name"))
    }

    fn edit(&self, edit: impl FnOnce(String) -> String) {
        let text = String::from_utf8(self.disk.look(&self.increment()).expect("it exists")).expect("text");
        self.disk.replace(&self.increment(), edit(text).as_bytes()).expect("it fits");
    }
}

#[test]
fn after_kill_at_any_moment_a_replica_continues_from_all_that_was_written() {
    let mut has_ended = false;
    for operations in 1..80 {
        let primary = Primary::start();
        primary.disk.light(operations);
        has_ended |= primary.work().is_ok();
        primary.disk.restart();
        let (again, sent) = (restarted(&primary.disk).expect("an offset"), primary.journal.written.get());
        assert!(again.can_continue(&id(1), sent), "killed after {operations} operations");
        let start = again.backlog().expect("it is awake").start;
        assert_eq!(bytes(&again, start, again.end()), bytes(&primary.journal, start, again.end()), "{operations}");
    }
    assert!(has_ended, "the last runs are not cut short");
}

#[test]
fn after_a_power_failure_the_old_id_covers_only_what_the_files_hold() {
    let (mut recovered, mut short) = (0, 0);
    for (operations, seed) in (1..80).flat_map(|operations| (0..10).map(move |seed| (operations, seed))) {
        let primary = Primary::start();
        primary.disk.light(operations);
        let _ = primary.work();
        primary.disk.lose(&mut Random::new(seed));
        primary.disk.restart();
        let Some(again) = restarted(&primary.disk) else { continue };
        let (start, (old, limit)) =
            (again.backlog().expect("it is awake").start, again.history().second().expect("two ids"));
        assert_eq!((again.history().id, old), (id(2), id(1)));
        assert_eq!(bytes(&again, start, limit), bytes(&primary.journal, start, limit), "{operations}, {seed}");
        recovered += 1;
        short += usize::from(!again.can_continue(&id(1), primary.journal.written.get()));
    }
    assert!(recovered > 500 && short > 50, "{recovered} {short}");
}

#[test]
fn an_edit_ends_the_old_history_before_it() {
    let edits: [fn(String) -> String; 3] = [
        |text| text.replace("$1\r\nd\r\n", "$1\r\nx\r\n"),
        |text| text.replace("*3\r\n$3\r\nSET\r\n$1\r\nd\r\n$1\r\n1\r\n", ""),
        |text| text.replace("$1\r\nc\r\n", "$1\r\nx\r\n"),
    ];
    for edit in edits {
        let primary = Primary::start();
        primary.work().expect("the disk works");
        primary.edit(edit);
        // The SELECT and the two writes after the rewrite.
        let before = ReplOffset(primary.journal.end().0 - 23 - 2 * 27);
        let limit = restarted(&primary.disk).and_then(|again| again.history().second()).map(|(_, limit)| limit);
        assert!(limit.is_none_or(|limit| limit <= before), "{limit:?}");
    }
}

#[test]
fn what_another_program_appended_is_sent_to_replicas_under_the_new_id() {
    let primary = Primary::start();
    primary.work().expect("the disk works");
    let appended = "*2\r\n$3\r\nDEL\r\n$1\r\ne\r\n";
    primary.edit(|text| text + appended);
    let (again, end) = (restarted(&primary.disk).expect("an offset"), primary.journal.end());
    assert_eq!((again.history().id, again.history().second()), (id(2), Some((id(1), end))));
    assert_eq!(bytes(&again, end, again.end()), format!("*2\r\n$6\r\nSELECT\r\n$1\r\n5\r\n{appended}").as_bytes());
}

#[test]
fn another_base_has_no_offset() {
    let primary = Primary::start();
    primary.work().expect("the disk works");
    primary.disk.replace(&primary.aof.base().expect("a base"), b"a base, and its Checksum").expect("it fits");
    assert!(restarted(&primary.disk).is_none());
}

#[test]
fn messages_stay_out_of_the_files_and_replicas_continue_from_any_of_them() {
    for sync_fails in [false, true] {
        let primary = Primary::alone();
        primary.set(0, "a").expect("the disk works");
        let size = primary.aof.sizes();
        let first = primary.publish("secret");
        assert_eq!(primary.aof.sizes(), size);
        primary.aof.record_position();
        let offsets = [first, primary.publish("secret"), primary.publish(&"secret".repeat(10_000))];
        primary.set(0, "b").expect("the disk works");
        let end = primary.publish("secret");
        primary.disk.sicken(sync_fails);
        assert_eq!(primary.aof.sync().is_err(), sync_fails);
        primary.disk.sicken(false);
        primary.aof.sync().expect("the disk works");
        primary.disk.lose(&mut Random::new(1));
        primary.disk.restart();
        let file = primary.disk.look(&primary.increment()).expect("it exists");
        assert!(!String::from_utf8_lossy(&file).contains("secret"));
        let again = restarted(&primary.disk).expect("an offset");
        assert!(again.end() == end && again.can_continue(&id(1), end));
        for offset in offsets {
            let rest = String::from_utf8(bytes(&again, offset, end)).expect("text");
            assert!(rest.starts_with('*') && rest.contains("SET\r\n$1\r\nb\r\n"), "{offset}");
        }
    }
}

impl Primary {
    /// A primary with synced writes, and one more that is not synced. A start checks a `large` file, and moves a small one.
    fn with_unsynced_write(replicates: bool, is_large: bool) -> Primary {
        let primary = if replicates { Primary::start() } else { Primary::alone() };
        let filler = "x".repeat(if is_large { 600_000 } else { 1 });
        for key in [&filler[..]; 9].into_iter().chain(["early"]) {
            primary.set(0, key).and_then(|()| primary.aof.sync()).expect("the disk works");
        }
        primary.set(0, "doubtful").expect("the disk works");
        primary
    }

    fn fail_a_sync(&self) {
        self.disk.sicken(true);
        assert!(self.aof.sync().is_err());
        self.disk.sicken(false);
    }

    /// Kills the process and starts another, on a host that keeps its page cache.
    fn restart(self, replicates: bool) -> Primary {
        let (disk, config) = (self.disk, self.config);
        let journal = restarted(&disk).unwrap_or_else(journal);
        journal.wake(id(2));
        let platform = platform(Desk::new(Random::new(1), false), &disk, Universe::new(1, false).new_clock());
        let aof = Aof::new(journal.clone(), platform, Arc::default());
        aof.resume(&config, manifest(&disk), found(&disk).files, replicates).expect("it opens");
        Primary { disk, journal, aof, config }
    }

    /// Syncs one more write, cuts the power, and checks that the disk has all writes.
    fn assert_no_hole(&self, case: impl std::fmt::Debug) {
        self.set(0, "later").and_then(|()| self.aof.sync()).expect("the disk works");
        assert_eq!(self.journal.fsynced.get(), self.journal.end());
        self.disk.lose(&mut Random::new(1));
        let file = String::from_utf8(self.disk.look(&self.increment()).expect("it exists")).expect("text");
        let counts = ["early", "doubtful", "later", "\0"].map(|text| file.matches(text).count());
        assert_eq!(counts, [1, 1, 1, 0], "{case:?}");
    }
}

/// With or without replicas, and with a small or a large increment.
const SHAPES: [(bool, bool); 4] = [(false, false), (false, true), (true, false), (true, true)];

/// The second process finds bytes that only the page cache has. Its own syncs may fail at first, too.
#[test]
fn a_start_after_a_failed_sync_leaves_no_hole() {
    for ((replicates, is_large), failures) in SHAPES.into_iter().flat_map(|shape| [(shape, 0), (shape, 2)]) {
        let first = Primary::with_unsynced_write(replicates, is_large);
        first.fail_a_sync();
        first.disk.sicken(failures > 0);
        let second = first.restart(replicates);
        for _ in 0..failures {
            assert!(second.aof.is_stuck() && second.journal.fsynced.get() == ReplOffset(0));
            assert!(second.aof.sync().is_err());
        }
        second.disk.sicken(false);
        second.assert_no_hole((replicates, is_large, failures));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_kill_or_an_io_error_at_any_step_of_the_repair_loses_no_write() {
    for (replicates, is_large) in [(false, false), (true, false), (true, true)] {
        let mut has_ended = false;
        for (operations, is_killed) in (1..20).flat_map(|operations| [(operations, false), (operations, true)]) {
            let primary = Primary::with_unsynced_write(replicates, is_large);
            primary.fail_a_sync();
            primary.disk.light(operations);
            has_ended |= primary.aof.sync().is_ok();
            primary.disk.restart();
            // The file with the name gets what is written, also between a rename and the end of the repair.
            primary.set(0, "between").expect("the disk works");
            let file = primary.disk.look(&primary.increment()).expect("it exists");
            assert!(String::from_utf8_lossy(&file).contains("between"), "{operations}");
            let primary = if is_killed { primary.restart(replicates) } else { primary };
            primary.assert_no_hole((replicates, is_large, operations, is_killed));
        }
        assert!(has_ended, "the last runs are not cut short");
    }
}

#[test]
fn an_ordinary_start_does_not_copy_a_large_increment() {
    for replicates in [false, true] {
        let (first, link) = (Primary::with_unsynced_write(replicates, true), Path::new("link"));
        first.disk.keep(&first.increment(), link).expect("the disk works");
        let second = first.restart(replicates);
        second.assert_no_hole(replicates);
        assert!(second.disk.look(link) == second.disk.look(&second.increment()));
    }
}

#[test]
fn a_start_without_room_for_a_copy_waits_only_if_the_disk_lacks_bytes() {
    for ((replicates, is_large), has_failed) in SHAPES.into_iter().flat_map(|shape| [(shape, false), (shape, true)]) {
        let first = Primary::with_unsynced_write(replicates, is_large);
        if has_failed {
            first.fail_a_sync();
        }
        first.disk.crowd(true);
        let second = first.restart(replicates);
        assert_eq!(second.aof.is_stuck(), has_failed);
        second.disk.crowd(false);
        second.assert_no_hole((replicates, is_large, has_failed));
    }
}

#[test]
fn a_position_file_whose_first_sync_has_failed_is_replaced() {
    let primary = Primary::alone();
    primary.set(0, "a").and_then(|()| primary.aof.sync()).expect("the disk works");
    primary.disk.sicken(true);
    primary.aof.record_position();
    primary.aof.catch_up();
    primary.disk.sicken(false);
    primary.set(0, "b").and_then(|()| primary.aof.sync()).expect("the disk works");
    primary.disk.lose(&mut Random::new(1));
    assert_eq!(restarted(&primary.disk).expect("an offset").end(), primary.journal.end());
}

#[test]
fn a_message_that_exceeds_the_backlog_keeps_the_offsets_after_it() {
    let primary = Primary::start();
    let after = primary.publish(&"x".repeat(2 << 20));
    primary.set(0, "a").expect("the disk works");
    let (again, end) = (restarted(&primary.disk).expect("an offset"), primary.journal.end());
    assert_eq!(again.backlog().expect("it is awake").start, after);
    assert_eq!(bytes(&again, after, end), bytes(&primary.journal, after, end));
}

#[test]
fn messages_after_the_last_checkpoint_count_towards_the_offset() {
    let (primary, path) = (Primary::start(), Path::new(DIR).join("appendonly.aof.position"));
    primary.set(0, "a").expect("the disk works");
    let position = primary.disk.look(&path).expect("it exists");
    let end = primary.publish("hello");
    primary.disk.replace(&path, &position).expect("it fits");
    assert_eq!(restarted(&primary.disk).expect("an offset").end(), end);
}
