//! Exports of a simulated cluster node that takes writes, beside its other snapshots. Each result is loaded into another server.

use std::path::Path;
use std::sync::Arc;

use aof::{Item, Scanner};
use engine::background::{Background, Sleeper};
use engine::lease::Taken;
use keyspace::{RdbFeatures, Shard};
use newtypes::{Slot, SlotSet};
use node::run::{Executor, OwnTask};
use node::server::Server;
use persistence::export::{Closed, Export, ExportError, Position, Request, Room, Scope, Sink, SlotFilter, Step};
use persistence::records::Records;
use persistence::save::Kind;
use rdb::Version;
use rdb::encode::Form;
use service::drive::{assemble, snapshot};
use sim::net::{ConnId, Packet};
use sim::process::server::{ServerProgram, address, build};
use sim::process::{Process, Program, Template};
use sim::world::{Event, Pid, Universe};

const EVERY_SERVER: &str = "databases 2\nsave \"\"\nrepl-diskless-sync-delay 0\n";
const NODE: &str = "cluster-enabled yes\ncluster-databases 2\n";
const SOURCE: Pid = Pid(0);
/// Hash tags of three slots.
const TAGS: [&str; 3] = ["a", "b", "c"];
/// Per slot and database.
const STRINGS: u64 = 80;
/// Large collections, which a snapshot scans in several steps. The list is written from a clone.
const COLLECTIONS: [&str; 4] = ["set", "hash", "zset", "list"];
const ELEMENTS: u64 = 1100;

/// Servers on a network without faults. The first is a cluster of one node, with data.
struct World {
    u: Universe,
    processes: Vec<Process<'static>>,
    writes: u64,
}

impl World {
    fn new(seed: u64, config: &str) -> Self {
        let mut world = World { u: Universe::new(seed, false), processes: Vec::new(), writes: 0 };
        world.start(&format!("{NODE}{config}"), None);
        world.ask(SOURCE, "CLUSTER ADDSLOTSRANGE 0 16383");
        world.until(|world| world.ask(SOURCE, "CLUSTER INFO").contains("cluster_state:ok"));
        for db in [1, 0] {
            world.ask(SOURCE, &format!("SELECT {db}"));
            for tag in TAGS {
                let pairs: String = (0..STRINGS).map(|n| format!(" {{{tag}}}{n} {n}")).collect();
                assert_eq!(world.ask(SOURCE, &format!("MSET{pairs}")), "+OK\r\n");
            }
        }
        let pairs: String = (0..ELEMENTS).map(|n| format!(" {n} e{n}")).collect();
        for (verb, name) in ["SADD", "HSET", "ZADD", "RPUSH"].into_iter().zip(COLLECTIONS) {
            assert!(world.ask(SOURCE, &format!("{verb} {{a}}{name}{pairs}")).starts_with(':'));
        }
        world
    }

    /// Starts a server, which may find a snapshot file.
    fn start(&mut self, config: &str, dump: Option<Vec<u8>>) -> Pid {
        let pid = Pid(self.processes.len() as u16);
        let mut process = Process::new(pid, &mut self.u);
        dump.into_iter().for_each(|dump| process.disk.place("dump.rdb", dump));
        let mut template = Template::new(&format!("{EVERY_SERVER}{config}"));
        if pid == SOURCE {
            template.registry.rename(b"setrange", b"overwrite").expect("it exists");
        }
        let (desk, clock) = (process.new_desk(false), process.clock.clone());
        let server = build(&template, clock.clone(), desk.clone(), &process.disk, None, None).expect("it builds");
        let program = ServerProgram::new(pid, Box::leak(Box::new(server)), desk, clock, &process.disk);
        process.start(Program::Server(Box::new(program.expect("it starts"))), &mut self.u);
        self.processes.push(process);
        pid
    }

    fn source(&self) -> &'static Server {
        self.processes[0].server().expect("it runs").server
    }

    fn ask(&mut self, pid: Pid, line: &str) -> String {
        self.ask_words(pid, &line.split(' ').collect::<Vec<_>>())
    }

    fn ask_words(&mut self, pid: Pid, words: &[&str]) -> String {
        let process = &mut self.processes[pid.index()];
        let reply = process.server_mut().expect("it runs").ask(words, &mut self.u);
        process.nudge(&mut self.u);
        reply
    }

    fn pass(&mut self, micros: u64) {
        let until = self.u.now + micros;
        while let Some(event) = self.u.next(until) {
            match event {
                Event::Timer { pid, life } => self.processes[pid.index()].timeout(life, &mut self.u),
                Event::Packet { conn, from, packet } => self.deliver(conn, from, packet),
                other => unreachable!("{other:?} without faults"),
            }
        }
    }

    fn deliver(&mut self, conn: ConnId, from: usize, packet: Packet) {
        let u = &mut self.u;
        let Some(packet) = u.net.passes(u.now, &mut u.agenda, conn, from, packet) else { return };
        let process = &mut self.processes[u.net.pid(conn, 1 - from).index()];
        match packet {
            Packet::Syn => {
                u.net.accept(u.now, &mut u.agenda, conn, process.life);
                process.accepted(conn, u.net.pid(conn, from), u);
            }
            _ if !u.net.is_alive(conn, 1 - from) => {}
            Packet::Accepted => process.connected(conn, u),
            Packet::Bytes(bytes) => process.received(conn, 1 - from, bytes, u),
            Packet::Closed | Packet::Reset => {
                u.net.forget(conn, 1 - from);
                process.closed(conn, 1 - from, packet == Packet::Reset, u);
            }
        }
    }

    fn until(&mut self, mut is_done: impl FnMut(&mut World) -> bool) {
        let limit = self.u.now + 60_000_000;
        while !is_done(self) {
            assert!(self.u.now < limit, "it does not happen within a minute");
            self.pass(50_000);
        }
    }

    /// One write. Most give another result if they are applied twice or not at all.
    fn write(&mut self) {
        self.writes += 1;
        let (random, n) = (&mut self.u.random, self.writes);
        let (tag, big) = (*random.pick(&TAGS), *random.pick(&COLLECTIONS));
        let (key, element) = (format!("{{{tag}}}{}", random.below(STRINGS)), random.below(ELEMENTS));
        let lines = match random.below(24) {
            0 => vec![format!("DEL {{a}}{big}")],
            1 => vec![format!("RENAME {{a}}{big} {{a}}renamed")],
            2 | 3 => vec![format!("SELECT {}", random.below(2))],
            4 => vec![format!("MOVE {key} 1")],
            5 => vec![format!("DEL {key}")],
            6 => vec![format!("PEXPIREAT {key} 99999999999999")],
            7 => vec![
                "MULTI".into(),
                format!("INCR {key}"),
                "PUBLISH news x".into(),
                format!("INCR {key}"),
                "EXEC".into(),
            ],
            8 => vec!["EVAL redis.call('incr','{a}0');redis.call('incr','{b}0');redis.call('incr','{c}0') 0".into()],
            9 | 10 => vec![format!("SADD {{a}}set new{n}"), format!("SREM {{a}}set e{element}")],
            11 | 12 => vec![format!("HSET {{a}}hash {element} 0"), format!("HINCRBY {{a}}hash new {n}")],
            13 | 14 => vec![format!("ZINCRBY {{a}}zset 1 e{element}")],
            15 => vec![format!("LPUSH {{a}}list {n}")],
            _ => vec![format!("INCRBY {key} {n}")],
        };
        for line in lines {
            let reply = self.ask(SOURCE, &line);
            assert!(
                !reply.starts_with('-') || line.starts_with("RENAME") || line.starts_with("MOVE"),
                "{line}: {reply}"
            );
        }
    }

    fn begin(&mut self, scope: Scope, form: Records) -> Result<Export, ExportError> {
        let server = self.source();
        let mut executor =
            Executor::with_wake(server, service::commands::table(), idle_executor(server), Sleeper::new());
        let mut attempt = executor.new_attempt(OwnTask::InPassing);
        assert_eq!(executor.lease.take_global_lock(&mut attempt), Taken::Yes);
        let request = Request { scope, form, metadata: Vec::new(), tail: true, may_sleep: false };
        let export = server.persistence.exports.begin(&mut executor.dataset(), request);
        executor.lease.release();
        export
    }

    fn begin_slots(&mut self, tags: &[&str]) -> Export {
        self.begin(Scope::Slots(filter(tags)), Records::Commands).expect("it starts")
    }

    fn shards(&self) -> Background<'static, Shard> {
        snapshot::background(self.source(), idle_executor(self.source()))
    }

    fn step(&mut self, export: &mut Export, sink: &mut dyn Sink) -> Step {
        export.step(&mut self.shards(), sink).expect("it goes on")
    }

    /// Steps without further writes until the sink has everything.
    fn drain(&mut self, export: &mut Export, sink: &mut dyn Sink) -> Result<Position, ExportError> {
        for _ in 0..10_000 {
            if let Step::CaughtUp(position) = export.step(&mut self.shards(), sink)? {
                return Ok(position);
            }
        }
        panic!("the export does not catch up");
    }

    /// Runs exported commands on a server.
    fn replay(&mut self, target: Pid, commands: &[u8]) {
        let mut scanner = Scanner::new(0);
        scanner.feed(commands);
        while let Some(Item::Command(args, _)) = scanner.next().expect("commands") {
            let words: Vec<&str> = args.iter().map(|word| std::str::from_utf8(word).expect("text")).collect();
            let reply = self.ask_words(target, &words);
            assert!(!reply.starts_with('-'), "{words:?}: {reply}");
        }
        assert_eq!(scanner.offset(), commands.len() as u64, "the last command is whole");
    }

    /// The keys of these slots with their digests, by database.
    fn content(&mut self, pid: Pid, tags: &[&str]) -> Vec<String> {
        let mut content = Vec::new();
        for (db, tag) in (0..2).flat_map(|db| tags.iter().map(move |tag| (db, tag))) {
            self.ask(pid, &format!("SELECT {db}"));
            let keys = self.ask(pid, &format!("KEYS {{{tag}}}*"));
            for key in keys.lines().filter(|line| line.starts_with('{')) {
                content.push(format!("{db} {key} {}", self.ask(pid, &format!("DEBUG DIGEST-VALUE {key}"))));
            }
        }
        content.sort();
        content
    }

    /// The commands must give an empty server the source's keys of these slots, and no others.
    fn check(&mut self, commands: &[u8], tags: &[&str]) {
        let target = self.start("", None);
        self.replay(target, commands);
        let wanted = self.content(SOURCE, tags);
        assert!(wanted.len() as u64 > STRINGS);
        assert_eq!(self.content(target, &TAGS), wanted);
    }

    /// Exports the slot of `{a}` under writes, until both it and the running save have ended. Returns whether the save ended first.
    fn export_beside(&mut self, save: Kind) -> bool {
        let (mut export, mut sink) = (self.begin_slots(&["a"]), Vec::new());
        (0..2).for_each(|_| assert_eq!(self.step(&mut export, &mut sink), Step::Working(0)));
        assert_eq!(self.source().persistence.running(), Some(save), "both snapshots have started");
        let (mut is_scanning, mut save_ended_first) = (true, false);
        while is_scanning || self.source().persistence.running().is_some() {
            (0..3).for_each(|_| self.write());
            self.pass(1_500);
            save_ended_first |= is_scanning && self.source().persistence.running().is_none();
            is_scanning &= self.step(&mut export, &mut sink) != Step::SnapshotDone;
        }
        self.drain(&mut export, &mut sink).expect("it goes on");
        self.check(&sink, &["a"]);
        save_ended_first
    }
}

/// An executor that no simulated thread uses here. The snapshot thread may be suspended in the middle of a step.
fn idle_executor(server: &Server) -> usize {
    server.clients.mailboxes.len() + assemble::ARCHIVE
}

fn filter(tags: &[&str]) -> SlotFilter {
    let mut slots = SlotSet::new();
    for tag in tags {
        slots.insert(Slot::of(tag.as_bytes()));
    }
    SlotFilter::new(slots)
}

/// A sink that is full on request.
#[derive(Default)]
struct Valve {
    bytes: Vec<u8>,
    is_full: bool,
}

impl Sink for Valve {
    fn room(&mut self) -> Result<Room, Closed> {
        Ok(if self.is_full { Room::Full } else { Room::Free })
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), Closed> {
        assert!(!self.is_full, "no step starts while the sink is full");
        self.bytes.write(bytes)
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_slot_export_runs_beside_bgsave() {
    let orders = (0..6).map(|seed| {
        let mut world = World::new(seed, "");
        let digest = world.ask(SOURCE, "DEBUG DIGEST");
        assert_eq!(world.ask(SOURCE, "BGSAVE"), "+Background saving started\r\n");
        let save_ended_first = world.export_beside(Kind::Dump);
        assert_ne!(world.ask(SOURCE, "DEBUG DIGEST"), digest);
        let dump = world.processes[0].disk.look(Path::new("dump.rdb")).expect("it was saved");
        let restored = world.start("", Some(dump));
        assert_eq!(world.ask(restored, "DEBUG DIGEST"), digest, "seed {seed}");
        save_ended_first
    });
    let orders: Vec<bool> = orders.collect();
    assert!(orders.contains(&true) && orders.contains(&false), "either snapshot ends first in some universe");
}

#[test]
fn a_slot_export_runs_beside_a_full_sync() {
    for seed in 0..4 {
        let mut world =
            World::new(seed, if seed % 2 == 0 { "repl-diskless-sync yes" } else { "repl-diskless-sync no" });
        let replica = world.start(NODE, None);
        let id = world.ask(SOURCE, "CLUSTER MYID").lines().nth(1).expect("an id").to_owned();
        world.ask(replica, &format!("CLUSTER MEET {} 6379", address(SOURCE)));
        world.until(|world| world.ask(replica, &format!("CLUSTER REPLICATE {id}")) == "+OK\r\n");
        let limit = world.u.now + 10_000_000;
        while world.source().persistence.running().is_none() && world.u.now < limit {
            world.pass(500);
        }
        world.export_beside(Kind::Sync);
        let end = world.source().journal.end();
        world.until(|world| world.processes[replica.index()].server().is_some_and(|it| it.position().1 >= end));
        assert_eq!(world.ask(replica, "DEBUG DIGEST"), world.ask(SOURCE, "DEBUG DIGEST"), "seed {seed}");
        assert!(world.ask(SOURCE, "INFO stats").contains("sync_full:1\r"));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn exports_with_slow_sinks_interleave_and_resume() {
    for seed in 0..3 {
        let mut world = World::new(seed, "");
        let scopes = [Scope::Keyspace, Scope::Slots(filter(&["a", "c"])), Scope::Slots(filter(&["a", "b"]))];
        let begin =
            |scope: &Scope| (world.begin(scope.clone(), Records::Commands).expect("it starts"), Valve::default());
        let mut exports: Vec<_> = scopes.iter().map(begin).collect();
        assert_eq!(world.begin(Scope::Keyspace, Records::Commands).err(), Some(ExportError::Busy));
        assert!(world.ask(SOURCE, "BGSAVE").starts_with("-ERR Another child process is active"));
        assert_eq!(world.ask(SOURCE, "BGSAVE SCHEDULE"), "+Background saving scheduled\r\n");
        let mut scanning = exports.len();
        while scanning > 0 {
            world.write();
            for (export, sink) in &mut exports {
                let start = sink.bytes.len();
                sink.is_full = world.u.random.chance(300);
                scanning -= usize::from(world.step(export, sink) == Step::SnapshotDone);
                let mut scanner = Scanner::new(0);
                scanner.feed(&sink.bytes[start..]);
                while scanner.next().expect("commands").is_some() {}
                assert_eq!(scanner.offset() as usize, sink.bytes.len() - start, "a step ends between two commands");
            }
        }
        world.until(|world| world.source().persistence.status().history.saves == 1);
        for ((scope, (mut export, sink)), tags) in
            scopes.into_iter().zip(exports).zip([&TAGS[..], &["a", "c"], &["a", "b"]])
        {
            let mut bytes = sink.bytes;
            let position = world.drain(&mut export, &mut bytes).expect("it goes on");
            assert_eq!(export.backlog(), 0);
            drop(export);
            (0..20).for_each(|_| world.write());
            let mut export = world.source().persistence.exports.resume(scope, position).expect("the backlog has it");
            assert!(export.backlog() > 0);
            world.drain(&mut export, &mut bytes).expect("it goes on");
            world.check(&bytes, tags);
        }
        assert_eq!(world.source().persistence.exports.memory(), 0);
    }
}

#[test]
fn slots_in_rdb_form_are_followed_by_their_changes() {
    let mut world = World::new(1, "");
    let form = Records::Rdb(Form { version: Version::COMMON, compress: true });
    let (mut export, mut dump) = (world.begin(Scope::Slots(filter(&["a", "b"])), form).expect("it starts"), Vec::new());
    while world.step(&mut export, &mut dump) != Step::SnapshotDone {
        world.write();
    }
    assert_eq!(world.ask(SOURCE, "overwrite {b}renamed 0 x"), ":1\r\n");
    let mut commands = Vec::new();
    world.drain(&mut export, &mut commands).expect("it goes on");
    let target = world.start("", Some(dump));
    world.replay(target, &commands);
    assert_eq!(world.content(target, &TAGS), world.content(SOURCE, &["a", "b"]));
}

#[test]
fn a_slot_export_fails_on_what_its_receiver_cannot_get() {
    let mut world = World::new(2, "");
    let accepts = Arc::new(|row: &command::row::Row, _: &resp::Args<'_>| row.fullname != "append");
    let picky = SlotFilter { refused_types: RdbFeatures::STREAMS, accepts, ..filter(&["b"]) };
    let mut outcome = |before: &str, after: &str| {
        world.ask(SOURCE, before);
        let mut export = world.begin(Scope::Slots(picky.clone()), Records::Commands).expect("it starts");
        let result = world.drain(&mut export, &mut Vec::new()).and_then(|_| {
            world.ask(SOURCE, after);
            world.drain(&mut export, &mut Vec::new())
        });
        result.err().map_or_default(|error| error.to_string())
    };
    assert_eq!(outcome("XADD {c}s * f v", "APPEND {c}1 x"), "");
    assert_eq!(outcome("PING", "APPEND {b}1 x"), "the receiver does not support 'APPEND'");
    assert_eq!(outcome("XADD {b}s * f v", "PING"), "the receiver does not support the type of '{b}s' (db 0)");
    assert_eq!(outcome("DEL {b}s", "FLUSHALL"), "the data were flushed");
}

#[test]
fn a_slot_waits_for_a_long_script_and_not_for_an_export_that_was_dropped() {
    let mut world = World::new(3, "");
    let (map, mut sink) = (world.source().engine.map, Vec::new());
    let mut dropped = world.begin_slots(&["a"]);
    (0..5).for_each(|_| assert_ne!(world.step(&mut dropped, &mut Vec::new()), Step::Blocked));
    let mut export = world.begin_slots(&["a"]);
    world.step(&mut export, &mut sink);
    assert_eq!(world.step(&mut export, &mut sink), Step::Blocked, "the other export has the shard's snapshot id");
    drop(dropped);
    let key = map.key(b"{a}1");
    world.shards().lock(map.of(key.hash)).kept.keep(key.hash, 7);
    assert_eq!(world.step(&mut export, &mut sink), Step::Blocked);
    world.shards().lock(map.of(key.hash)).kept.release(7);
    world.drain(&mut export, &mut sink).expect("it goes on");
    world.check(&sink, &["a"]);
}
