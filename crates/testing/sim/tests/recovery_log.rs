//! One server with save points and no AOF, whose threads run in a random order. It is killed, or loses power, between any two
//! disk calls, and its disk fails meanwhile.
//!
//! Each start must have data that the server has had, and no older ones than it has promised:
//!
//! | Promise | After a kill | After a power failure |
//! |---|---|---|
//! | A reply while the log's state is `ok` | yes | when the state is still `ok` a second later |
//! | A snapshot that has succeeded | yes | yes |
//!
//! A log that cannot be written cannot name a snapshot either. One that was running then replaces the log, and its promises.
//!
//! `SIM_SEEDS` is the number of seeds, and `SIM_SEED` the first.

use std::collections::BTreeMap;
use std::panic::catch_unwind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use command::registry::{Mode, Registry};
use node::server::Server;
use node::worker::{NoTurn, Worker};
use persistence::recovery::{Cause, State};
use platform::disk::Disk;
use roster::weaken::{self, Rule};
use service::drive::assemble::{Parts, SNAPSHOTS, assemble, recover};
use service::drive::control::ServerCron;
use service::drive::{flush, snapshot};
use session::ClientInfo;
use sim::disk::SimDisk;
use sim::process::host::{Desk, platform};
use sim::random::Random;
use sim::world::Clock;

const CONFIG: &str = "databases 2\nsave 3600 1\nstop-writes-on-bgsave-error no\nenable-debug-command yes\n";
const DUMP: &str = "dump.rdb";
/// Each is a database and a list in it. `DEBUG POPULATE` creates the last, as a string.
const KEYS: [(u8, &str); 5] = [(0, "a"), (0, "b"), (1, "a"), (1, "c"), (0, "key:0")];

/// The length and the deadline of each key.
type Data = BTreeMap<(u8, &'static str), (u64, Option<i64>)>;

/// What outlasts a process.
struct Machine {
    random: Random,
    disk: SimDisk,
    micros: Arc<AtomicU64>,
    /// The data after each write since the last start.
    history: Vec<Data>,
    /// The last longer history that a start has cut short, and where. A power failure can undo the removal of its log.
    former: Option<(Vec<Data>, usize)>,
    /// The earliest of them that a start may have after a kill, and after a power failure.
    written: usize,
    synced: usize,
    /// A snapshot file, and its data.
    backup: Option<(Vec<u8>, Data)>,
    is_sick: bool,
    /// How many starts have had writes that no snapshot had.
    recoveries: u32,
}

struct Process<'s> {
    machine: &'s mut Machine,
    server: &'s Server,
    worker: Worker<'s>,
    cron: ServerCron<'s>,
    tokens: usize,
    /// The clients that wait for a reply, and the write that it acknowledges.
    waiting: Vec<(usize, usize)>,
    /// The write at which the running snapshot has begun.
    saving: Option<usize>,
}

impl Process<'_> {
    fn now(&self) -> i64 {
        self.server.engine.now().0
    }

    fn send(&mut self, text: &str) -> usize {
        let token = self.tokens;
        self.tokens += 1;
        let mut info = ClientInfo::new(self.server.clients.next_id(), 0, -1, self.now());
        info.addr = Some("127.0.0.1:5000".parse().unwrap());
        self.worker.accepted(token, info);
        self.worker.client(token).unwrap().input.extend_from_slice(format!("{text}\r\n").as_bytes());
        self.worker.received(token, &mut NoTurn);
        self.turn();
        token
    }

    /// An iteration of the event loop, in which the replies that may leave do so.
    fn turn(&mut self) {
        self.worker.read_mailbox(&mut NoTurn);
        self.worker.end_of_turn();
        let is_promise = self.is_ok();
        for (token, write) in std::mem::take(&mut self.waiting) {
            if !self.worker.client(token).unwrap().replies.is_empty() {
                self.waiting.push((token, write));
            } else if is_promise {
                self.machine.written = self.machine.written.max(write);
            }
        }
    }

    fn is_ok(&self) -> bool {
        self.server.persistence.recovery.status().0 == State::Ok && !self.machine.disk.is_dark()
    }

    fn read(&mut self) -> Data {
        let mut data = Data::new();
        for (db, key) in KEYS {
            let length = if key == "key:0" { "EXISTS" } else { "LLEN" };
            let token = self.send(&format!("SELECT {db}\r\n{length} {key}\r\nPEXPIRETIME {key}"));
            let text = String::from_utf8(self.worker.client(token).unwrap().out.bytes.copy_from(0)).unwrap();
            let numbers = Vec::from_iter(text.lines().skip(1).map(|line| line[1..].parse::<i64>().expect(&text)));
            data.extend(
                (numbers[0] > 0).then_some(((db, key), (numbers[0] as u64, Some(numbers[1]).filter(|at| *at > 0)))),
            );
        }
        data
    }

    /// Sends a command that does so to the data.
    fn write(&mut self, command: &str, change: impl FnOnce(&mut Data)) {
        let mut data = alive(self.machine.history.last().unwrap(), self.now());
        change(&mut data);
        self.machine.history.push(data);
        let token = self.send(command);
        self.waiting.push((token, self.machine.history.len() - 1));
        self.note_save();
        self.turn();
    }

    fn note_save(&mut self) {
        let is_running = self.server.persistence.status().running.is_some();
        self.saving = self.saving.or(is_running.then_some(self.machine.history.len() - 1));
    }

    fn save(&mut self) {
        let Some(job) = self.server.persistence.jobs.take() else { return };
        let (disk, before) = (self.machine.disk.clone(), self.server.persistence.status());
        let has_failed = || matches!(self.server.persistence.recovery.status().0, State::Ended(Cause::Failed(_)));
        let (had_failed, file) = (has_failed(), disk.stamp(Path::new(DUMP)));
        snapshot::work(self.server, 1 + SNAPSHOTS, job);
        let (after, write) = (self.server.persistence.status().history, self.saving.take().unwrap());
        let fails_now = has_failed() && (!disk.is_dark() || self.machine.is_sick);
        if (had_failed || fails_now) && disk.stamp(Path::new(DUMP)) != file {
            let machine = &mut *self.machine;
            (machine.written, machine.synced) = (machine.written.min(write), machine.synced.min(write));
        }
        let is_cancelled = before.running.unwrap().is_cancelled;
        if after.saves > before.history.saves && after.last_ok && !is_cancelled && disk.is_writable() && !disk.is_dark()
        {
            let machine = &mut *self.machine;
            (machine.written, machine.synced) = (machine.written.max(write), machine.synced.max(write));
            if machine.backup.is_none() || machine.random.chance(300) {
                machine.backup = Some((disk.look(Path::new(DUMP)).unwrap(), machine.history[write].clone()));
            }
        }
    }

    fn tick(&mut self) {
        self.machine.micros.fetch_add(100_000, Ordering::Relaxed);
        self.cron.tick();
        self.note_save();
        self.turn();
    }

    fn run_disk_threads(&mut self) {
        self.server.write_files();
        flush::step(self.server);
        self.server.sync_aof();
        self.turn();
    }

    fn step(&mut self) {
        let (random, disk) = (&mut self.machine.random, self.machine.disk.clone());
        let ((db, key), deadline) = (*random.pick(&KEYS[..4]), random.between(1, 30) as i64 * 100 + 50);
        let (choice, is_broken, deadline) = (random.below(100), random.chance(300), self.now() + deadline);
        match choice {
            0..30 => {
                self.write(&format!("SELECT {db}\r\nRPUSH {key} x"), |data| data.entry((db, key)).or_default().0 += 1)
            }
            30..38 => self.write(&format!("SELECT {db}\r\nPEXPIREAT {key} {deadline}"), |data| {
                data.entry((db, key)).and_modify(|value| value.1 = Some(deadline));
            }),
            38..44 => self.write(&format!("SELECT {db}\r\nPERSIST {key}"), |data| {
                data.entry((db, key)).and_modify(|value| value.1 = None);
            }),
            44 => self.write("FLUSHALL", Data::clear),
            45 => self.write("DEBUG POPULATE 1", |data| _ = data.insert(KEYS[4], (1, None))),
            46..52 => {
                self.send("BGSAVE");
                self.note_save();
            }
            52..60 => self.save(),
            60..76 => _ = flush::step(self.server),
            76..82 => self.run_disk_threads(),
            82..92 => self.tick(),
            92..96 => {
                let written = self.machine.written;
                for _ in 0..11 {
                    self.tick();
                    self.run_disk_threads();
                }
                self.machine.synced = self.machine.synced.max(if self.is_ok() { written } else { 0 });
            }
            96 => disk.fill(is_broken),
            97 => disk.fail_writes(is_broken),
            98 => {
                disk.sicken(is_broken);
                self.machine.is_sick = is_broken;
            }
            _ => disk.crowd(is_broken),
        }
        self.turn();
    }
}

fn alive(data: &Data, now: i64) -> Data {
    let mut data = data.clone();
    data.retain(|_, (_, deadline)| deadline.is_none_or(|at| at >= now));
    data
}

impl Machine {
    /// Starts the server, checks that it has the data from `earliest` on, and runs it until it dies.
    fn live(&mut self, earliest: usize) {
        let (desk, clock) = (Desk::new(self.random.fork(), false), Clock::new(self.micros.clone()));
        let (config, registry) = (Arc::new(service::testing::config(CONFIG)), Registry::new(Mode::Server));
        let parts = Parts { config, declared: Vec::new(), registry, threads: 1, shards: 1 };
        let server = &assemble(parts, platform(desk.clone(), &self.disk, clock)).unwrap();
        recover(server, 1 + SNAPSHOTS).expect("a log stops no start");
        self.recoveries += u32::from(server.persistence.recovery.recovered().is_some());
        let (worker, cron) = (Worker::new(server, service::commands::table(), 0), ServerCron::new(server, 1, desk));
        let mut process = Process { machine: self, server, worker, cron, tokens: 0, waiting: Vec::new(), saving: None };
        let (data, now) = (process.read(), process.now());
        let machine = &mut *process.machine;
        let find = |history: &[Data]| history.iter().rposition(|past| alive(past, now) == data);
        if find(&machine.history).is_none()
            && let Some((former, _)) = machine.former.take_if(|(_, fork)| earliest <= *fork)
        {
            machine.history = former;
        }
        let found = find(&machine.history);
        assert!(found.is_some(), "the server has never had {data:?}");
        assert!(found >= Some(earliest), "it has {data:?}, and has promised {:?}", machine.history[earliest]);
        // The files that it has loaded are synced within a second, like its own.
        if found.unwrap() + 1 < machine.history.len() {
            machine.former = Some((machine.history.clone(), found.unwrap()));
        }
        machine.history.truncate(found.unwrap() + 1);
        (machine.written, machine.synced) = (found.unwrap(), machine.synced.min(found.unwrap()));
        let (steps, fuse_at) = (machine.random.between(5, 120), machine.random.below(150));
        for step in 0..steps {
            if step == fuse_at {
                process.machine.disk.light(process.machine.random.between(1, 12));
            }
            let size = server.persistence.recovery.status().1;
            process.step();
            let (state, size_after) = server.persistence.recovery.status();
            if size_after < size && matches!(state, State::Ended(Cause::Failed(why)) if why.contains("disk space")) {
                // A save on a full disk has taken the log's space, or the server has died while it removed the files.
                (process.machine.written, process.machine.synced) = (0, 0);
            }
            if process.machine.disk.is_dark() {
                break;
            }
        }
    }
}

/// Returns how many starts have replayed a log.
fn run(seed: u64) -> u32 {
    let mut machine = Machine {
        random: Random::new(seed),
        disk: SimDisk::default(),
        micros: Arc::default(),
        history: vec![Data::new()],
        former: None,
        written: 0,
        synced: 0,
        backup: None,
        is_sick: false,
        recoveries: 0,
    };
    machine.disk.reorder_writes();
    let mut earliest = 0;
    for _ in 0..12 {
        machine.live(earliest);
        let disk = machine.disk.clone();
        // No start can know of a failed fsync that the server could not record. Only a power failure shows what it has dropped.
        let hides_failed_sync = std::mem::take(&mut machine.is_sick) && (disk.is_dark() || !disk.is_writable());
        for repair in [SimDisk::fill, SimDisk::fail_writes, SimDisk::sicken, SimDisk::crowd] {
            repair(&disk, false);
        }
        disk.restart();
        earliest = machine.written;
        if machine.random.chance(400) || hides_failed_sync {
            disk.lose(&mut machine.random);
            earliest = machine.synced;
        }
        machine.micros.fetch_add(machine.random.below(20) * 100_000, Ordering::Relaxed);
        // The operator restores a backup. The power does not fail before the next start has seen that.
        if let Some((file, data)) = machine.backup.clone().filter(|_| machine.random.chance(150))
            && disk.look(Path::new(DUMP)).is_none_or(|present| present != file)
        {
            disk.place(DUMP, file);
            (machine.history, machine.former, machine.synced, earliest) = (vec![data], None, 0, 0);
        }
    }
    machine.recoveries
}

fn seeds(count: u64) -> std::ops::Range<u64> {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().expect(name));
    let first = number("SIM_SEED", 1);
    first..first + number("SIM_SEEDS", count)
}

#[test]
fn a_start_has_all_that_was_promised_wherever_the_server_died() {
    let seeds = seeds(if cfg!(long_tests) { 200 } else { 20 });
    let run = |seed| catch_unwind(|| run(seed)).unwrap_or_else(|_| panic!("SIM_SEED={seed} SIM_SEEDS=1 fails"));
    let recoveries: u32 = seeds.clone().map(run).sum();
    assert!(u64::from(recoveries) >= 3 * (seeds.end - seeds.start), "only {recoveries} starts have replayed a log");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn each_weakened_rule_of_the_log_is_caught() {
    for rule in [Rule::LogNaming, Rule::LogFingerprint, Rule::LogExpiry, Rule::LogEnd] {
        weaken::set(Some(rule));
        let caught = (1..2000).find(|seed| catch_unwind(|| run(*seed)).is_err());
        weaken::set(None);
        println!("{rule:?} is caught by seed {}", caught.unwrap_or_else(|| panic!("{rule:?} is not caught")));
    }
}
