//! A server without a runtime, for tests and fuzzers: a clock that is set, a host that takes notes, and clients that are byte strings.
//!
//! ```text
//!   let mut node = Node::start("maxclients 10");
//!   let a = node.connect();
//!   assert_eq!(node.say(a, "PING"), "+PONG\r\n");
//! ```
//!
//! All workers run on the test's thread, one after the other, so every history is the same each time.

use std::collections::{BTreeMap, BTreeSet};
use std::io::IoSlice;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use acl::Users;
use command::registry::{Mode, Registry};
use config::{Config, Directive, Reason};
use engine::Clock;
use journal::ReplId;
use keyspace::{Db, UnixMillis};
use node::cluster::ClusterNode;
use node::server::{LogLevel, Server};
use node::worker::Worker;
use node::worker::{NoTurn, Turn};
use parking_lot::Mutex;
use platform::background::Parallelism;
use platform::disk::Disk;
use platform::process::{CpuFacts, Crash, MemoryFacts, ProcessFacts};
use platform::sockets::{Order, Sent};
use platform::{Background, Platform, Process, Sockets};
use resp::args::OwnedArgs;
use session::{Client, ClientInfo};
use value::Value;

use crate::drive::cron;
use crate::shared::SharedConfig;

#[cfg(test)]
mod cluster;
mod disk;

pub use disk::MemoryDisk;

/// Where the configuration file is, in tests that put one there.
pub const CONFIG_FILE: &str = "redis.conf";

/// When every test begins.
pub const START_MS: i64 = 1_700_000_000_000;

/// A clock that stands still until it is moved, or goes on a little at every look.
#[derive(Default)]
pub struct TestClock(AtomicI64, AtomicI64);

impl Clock for TestClock {
    fn unix_micros(&self) -> i64 {
        self.0.load(Ordering::Relaxed) * 1000
    }

    fn nanos(&self) -> u64 {
        self.0.fetch_add(self.1.load(Ordering::Relaxed), Ordering::Relaxed) as u64 * 1_000_000
    }
}

/// What a test's host has seen and is to say.
#[derive(Default)]
pub struct Notes {
    /// Log lines.
    pub log: Mutex<Vec<String>>,
    /// What `used_memory` answers.
    pub memory: AtomicUsize,
    /// The container's limits of memory and swap.
    pub container: Mutex<Option<(u64, u64)>>,
    /// Computes bytes that are added to `memory`.
    pub data_memory: Mutex<Option<Box<dyn Fn() -> usize + Send>>>,
    /// How many unread bytes each socket reports.
    pub unread: AtomicUsize,
    /// Whether the control thread was woken.
    pub control_woken: AtomicBool,
    /// The directive of which `config_changed` is to say that it fails.
    pub refuse: Mutex<Option<&'static str>>,
    /// How long the host was to sleep.
    pub slept: Mutex<Vec<Duration>>,
    /// What was written at once to sockets of other threads; nothing can be while this is `None`.
    pub sent: Mutex<Option<BTreeMap<i32, Vec<u8>>>>,
    /// Sockets that were hung up.
    pub hung_up: Mutex<Vec<i32>>,
    /// Migrations that wait for their target.
    pub migrations: Mutex<Vec<Begun>>,
    /// The threads between which work is divided, if not 2.
    pub threads: Mutex<Option<usize>>,
    /// The most parts that a job has had.
    pub most_parts: AtomicUsize,
    drawn: AtomicU64,
}

/// A migration, and whom to tell how it went.
pub type Begun = (Order, Box<dyn FnOnce(Sent) + Send>);

struct TestHost {
    notes: Arc<Notes>,
    disk: MemoryDisk,
    /// Without a configuration file, and with one.
    facts: [ProcessFacts; 2],
}

impl Process for TestHost {
    fn log(&self, _: LogLevel, text: &str) {
        self.notes.log.lock().push(text.to_owned());
    }

    fn config_changed(
        &self,
        _: &Config,
        _: &mut Config,
        changed: &[&'static Directive],
    ) -> Result<(), (&'static Directive, Reason)> {
        match changed.iter().find(|directive| Some(directive.name) == *self.notes.refuse.lock()) {
            Some(directive) => Err((directive, config::reason::CANNOT_LISTEN)),
            None => Ok(()),
        }
    }

    fn process(&self) -> &ProcessFacts {
        &self.facts[usize::from(self.disk.len(CONFIG_FILE.as_ref()).is_some())]
    }

    fn entropy(&self) -> u64 {
        self.notes.drawn.fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::Relaxed)
    }

    fn secret(&self) -> [u8; 32] {
        [1; 32]
    }

    fn used_memory(&self) -> usize {
        self.notes.memory.load(Ordering::Relaxed) + self.notes.data_memory.lock().as_ref().map_or(0, |bytes| bytes())
    }

    fn counted_memory(&self, _: u64) -> u64 {
        self.used_memory() as u64
    }

    fn memory_limit(&self) -> Option<u64> {
        self.notes.container.lock().map(|(memory, _)| memory)
    }

    fn swap_limit(&self) -> u64 {
        self.notes.container.lock().map_or(0, |(_, swap)| swap)
    }

    fn memory(&self) -> MemoryFacts {
        MemoryFacts { used: 1 << 20, peak: 2 << 20, rss: 3 << 20, ..MemoryFacts::default() }
    }

    fn note_memory(&self) {}

    fn cpu(&self) -> CpuFacts {
        CpuFacts { user: 1_500_000, ..CpuFacts::default() }
    }

    fn sleep(&self, time: Duration) {
        self.notes.slept.lock().push(time);
    }

    fn crash(&self, how: Crash) -> ! {
        panic!("{how:?}");
    }
}

impl Background for TestHost {
    fn free(&self, garbage: Vec<Value>) {
        drop(garbage);
    }

    fn free_dbs(&self, dbs: Vec<Db>) {
        drop(dbs);
    }

    fn parallelism(&self) -> Parallelism {
        Parallelism { threads: self.notes.threads.lock().unwrap_or(2), grain: 4 }
    }

    fn run_parts(&self, parts: usize, work: &(dyn Fn(usize) + Sync)) {
        self.notes.most_parts.fetch_max(parts, Ordering::Relaxed);
        (0..parts).rev().for_each(work);
    }

    fn wake_control(&self) {
        self.notes.control_woken.store(true, Ordering::Relaxed);
    }
}

impl Sockets for TestHost {
    fn send_now(&self, socket: i32, pieces: &[IoSlice<'_>]) -> Option<usize> {
        let mut sent = self.notes.sent.lock();
        let to = sent.as_mut()?.entry(socket).or_default();
        pieces.iter().for_each(|piece| to.extend_from_slice(piece));
        Some(pieces.iter().map(|piece| piece.len()).sum())
    }

    fn unread(&self, _: i32) -> usize {
        self.notes.unread.load(Ordering::Relaxed)
    }

    fn hang_up(&self, socket: i32) {
        self.notes.hung_up.lock().push(socket);
    }

    fn has_hung_up(&self, socket: i32, _is_watched: &mut bool) -> bool {
        self.notes.hung_up.lock().contains(&socket)
    }

    fn migrate(&self, order: Order) -> Sent {
        Sent::new(vec![true; order.keys], Ok(()))
    }

    fn migrate_later(&self, order: Order, done: Box<dyn FnOnce(Sent) + Send>) {
        self.notes.migrations.lock().push((order, done));
    }

    fn migration_sockets(&self) -> usize {
        0
    }
}

/// A client of a [`Node`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Peer {
    /// Its worker.
    pub thread: usize,
    /// Its token there.
    pub token: usize,
    /// Its id.
    pub id: u64,
}

/// A server and its workers.
pub struct Node<'s> {
    /// The server.
    pub server: &'s Server,
    /// What its host has seen.
    pub notes: Arc<Notes>,
    /// Its files.
    pub disk: MemoryDisk,
    clock: Arc<TestClock>,
    workers: Vec<Option<Worker<'s>>>,
    arrivals: Vec<(Peer, Vec<u8>)>,
    leavers: Vec<Peer>,
    attempts: Option<cron::Attempts>,
    tokens: usize,
    is_flush_stalled: bool,
    are_files_stalled: bool,
}

impl Node<'static> {
    /// One thread, one shard. Under `cluster-enabled yes` it is a node that knows no other, and has no bus.
    pub fn start(config: &str) -> Self {
        Self::with_threads(config, 1, 1)
    }

    /// The same with these files in its directory.
    pub fn with_files(config: &str, files: &[(&str, &[u8])]) -> Self {
        let disk = MemoryDisk::default();
        files.iter().for_each(|(path, bytes)| disk.put(path, bytes));
        let (server, machine) = build(config, 1, 1, disk);
        Node::on(Box::leak(Box::new(server)), machine)
    }

    /// So many threads over so many shards. `config` is the text of a configuration file.
    pub fn with_threads(config: &str, threads: usize, shards: usize) -> Self {
        let (server, machine) = build(config, threads, shards, MemoryDisk::default());
        Node::on(Box::leak(Box::new(server)), machine)
    }

    /// The same for the time of `work`; afterwards nothing is left of it.
    pub fn lend(config: &str, threads: usize, shards: usize, work: impl FnOnce(Node<'_>)) {
        let (server, machine) = build(config, threads, shards, MemoryDisk::default());
        work(Node::on(&server, machine));
    }
}

/// What a server has of a test.
struct Machine {
    notes: Arc<Notes>,
    disk: MemoryDisk,
    clock: Arc<TestClock>,
}

/// The configuration that this text of a file gives.
pub fn config(text: &str) -> Config {
    config::load(text.as_bytes(), config::Mode::Server, &mut NoFiles).expect("a good configuration").config
}

fn build(config: &str, threads: usize, shards: usize, disk: MemoryDisk) -> (Server, Machine) {
    let clock = Arc::new(TestClock(AtomicI64::new(START_MS), AtomicI64::new(0)));
    let notes = Arc::new(Notes::default());
    let with_file = ProcessFacts { config_file: Some(CONFIG_FILE.into()), ..ProcessFacts::default() };
    let facts = [ProcessFacts::default(), with_file];
    let host = Arc::new(TestHost { notes: notes.clone(), disk: disk.clone(), facts });
    let mut platform = Platform { disk: Arc::new(disk.clone()), clock: clock.clone(), host };
    let monitor = platform::disk_monitor::DiskMonitor::install(&mut platform);
    let config = Arc::new(self::config(config));
    let users = Users::with_password(config.security.requirepass.as_deref().unwrap_or_default());
    let (users, registry) = (node::users::with_member(&users, &config), Registry::new(Mode::Server));
    let stored = node::server::files::Stored { config: config.clone(), users: Arc::new(users) };
    let (shared, mut control) = SharedConfig::open(&stored, false, &registry, &platform).expect("no file");
    let member = config.cluster.enabled.then(|| ClusterNode::join(&config, &platform).expect("a new node"));
    control.cluster = member.as_ref().map(ClusterNode::view);
    let mut server = crate::features::attach(control, shards, &platform, |control| {
        Server::new(control, threads, threads + 1, shards, platform.clone(), registry, &crate::commands::ALL)
    });
    server.features.attach(Arc::new(shared));
    server.features.attach(Arc::new(crate::group::port::GroupPort::default()));
    server.cluster = member;
    server.files.monitor = monitor;
    *server.files.stored.get_mut() = stored;
    (server, Machine { notes, disk, clock })
}

impl<'s> Node<'s> {
    fn on(server: &'s Server, Machine { notes, disk, clock }: Machine) -> Self {
        let workers = (0..server.clients.mailboxes.len())
            .map(|i| Some(Worker::new(server, crate::commands::table(), i)))
            .collect();
        Node {
            server,
            notes,
            disk,
            clock,
            workers,
            arrivals: Vec::new(),
            leavers: Vec::new(),
            attempts: None,
            tokens: 0,
            is_flush_stalled: false,
            are_files_stalled: false,
        }
    }

    pub(crate) fn worker(&mut self, thread: usize) -> &mut Worker<'s> {
        self.workers[thread].as_mut().expect("the worker is not at work")
    }

    /// Turns the append-only file on; with `first_base` it is worth nothing before a rewrite is complete.
    pub fn open_aof(&self, first_base: bool) {
        self.server.journal.wake(ReplId::parse(&[b'a'; 40]).expect("an id"));
        let config = self.server.control.load().config.clone();
        self.server.persistence.aof.open(&config, aof::Manifest::default(), first_base).expect("there is room");
    }

    /// Stops the flush thread, as a stalled fsync would, or lets it go on.
    pub fn stall_flush(&mut self, stalled: bool) {
        self.is_flush_stalled = stalled;
        self.settle();
    }

    /// The same for the thread that writes state files.
    #[cfg(test)]
    pub(crate) fn stall_files(&mut self, stalled: bool) {
        self.are_files_stalled = stalled;
        self.settle();
    }

    /// Lets every look at the clock take so many milliseconds.
    pub fn looks_take(&mut self, millis: i64) {
        self.clock.1.store(millis, Ordering::Relaxed);
    }

    /// Bytes that arrive while an operation runs that lets the loop make turns.
    pub fn arrives(&mut self, who: Peer, bytes: &[u8]) {
        self.arrivals.push((who, bytes.to_vec()));
    }

    /// A connection that ends while an operation runs, if that lets the loop make turns.
    pub fn leaves(&mut self, who: Peer) {
        self.leavers.push(who);
    }

    /// A connection from this host to the first worker.
    pub fn connect(&mut self) -> Peer {
        self.connect_to(0, "127.0.0.1:5000")
    }

    /// A connection to a worker, from an address.
    pub fn connect_to(&mut self, thread: usize, from: &str) -> Peer {
        self.connect_with(thread, from, &[])
    }

    /// The same for a connection that has these flags from the start.
    pub(crate) fn connect_with(&mut self, thread: usize, from: &str, flags: &[session::Flag]) -> Peer {
        self.connect_as(thread, from, |info| flags.iter().for_each(|flag| info.set(*flag, true)))
    }

    pub(crate) fn connect_as(&mut self, thread: usize, from: &str, prepare: impl FnOnce(&mut ClientInfo)) -> Peer {
        let id = self.server.clients.next_id();
        let token = self.tokens;
        self.tokens += 1;
        let mut info = ClientInfo::new(id, thread, 8 + token as i32, self.server.engine.now().0);
        let from: SocketAddr = from.parse().expect("an address");
        info.addr = Some(SocketAddr::new(from.ip(), from.port() + token as u16));
        info.laddr = Some("127.0.0.1:6379".parse().expect("an address"));
        info.line.open(info.fd);
        prepare(&mut info);
        self.worker(thread).accepted(token, info);
        self.settle();
        Peer { thread, token, id }
    }

    /// Reports the common name in the certificate of a new client.
    #[cfg(test)]
    pub(crate) fn show_certificate(&mut self, who: Peer, name: &str) {
        self.worker(who.thread).recognize(who.token, Some(name.as_bytes()), &[]);
    }

    /// Closes a connection from the client's side.
    pub fn close(&mut self, who: Peer) {
        self.worker(who.thread).closed(who.token);
        self.settle();
    }

    /// Reports that a client has closed, as the reactor does while the connection still has commands or replies.
    #[cfg(test)]
    pub(crate) fn hang_up(&mut self, who: Peer) {
        self.worker(who.thread).peer_closed(who.token);
        self.settle();
    }

    /// The client as its worker sees it; `None` when the server has closed it.
    pub fn client(&mut self, who: Peer) -> Option<&mut Client> {
        self.worker(who.thread).client(who.token)
    }

    /// Sends an inline command and returns all that has arrived when everything has come to rest.
    pub fn say(&mut self, who: Peer, line: &str) -> String {
        self.send(who, format!("{line}\r\n").as_bytes());
        self.heard(who)
    }

    /// Sends bytes, and lets everything come to rest.
    pub fn send(&mut self, who: Peer, bytes: &[u8]) {
        self.feed(who, bytes);
        self.settle();
    }

    /// Sends bytes; the turn of the worker does not end yet.
    pub fn feed(&mut self, who: Peer, bytes: &[u8]) {
        if let Some(client) = self.client(who) {
            client.input.extend_from_slice(bytes);
            let mut worker = self.workers[who.thread].take().expect("a worker is not at work yet");
            let _event_loop = platform::event_loop::enter();
            worker.received(who.token, &mut TestTurn { node: self, thread: who.thread });
            self.workers[who.thread] = Some(worker);
        }
    }

    /// What has left the server for a client since the last time.
    pub fn heard(&mut self, who: Peer) -> String {
        self.heard_bytes(who).map_or("(closed)".to_owned(), |bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    /// The same as it is; `None` when the server has closed the client.
    pub fn heard_bytes(&mut self, who: Peer) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        loop {
            let client = self.client(who)?;
            if client.sendable_len() == 0 {
                self.worker(who.thread).rest(who.token);
                return Some(bytes);
            }
            let sent = client.out.bytes.copy(0..client.sendable_len());
            self.worker(who.thread).sent(who.token, sent.len());
            bytes.extend(sent);
            self.worker(who.thread).timeout(&mut NoTurn);
            self.settle();
        }
    }

    /// Lets one worker read its mailbox once.
    #[cfg(test)]
    pub(crate) fn read_mailbox(&mut self, thread: usize) {
        self.worker(thread).read_mailbox(&mut NoTurn);
    }

    /// Ends the turn of one worker: what its commands have for others is to be with them then.
    pub fn end_turn(&mut self, thread: usize) {
        self.worker(thread).end_of_turn();
    }

    /// The tokens of the clients that a worker has worked on since the last call.
    pub fn take_touched(&mut self, thread: usize) -> BTreeSet<usize> {
        let mut tokens = Vec::new();
        self.worker(thread).take_touched(&mut tokens);
        tokens.into_iter().collect()
    }

    /// When a worker's next timer is due.
    pub fn next_timer(&mut self, thread: usize) -> Option<UnixMillis> {
        self.worker(thread).deadline()
    }

    /// What other threads have sent to a client by themselves since the last time.
    pub fn told(&mut self, who: Peer) -> String {
        let socket = self.client(who).map_or(0, |client| client.info.fd);
        let told = self.notes.sent.lock().as_mut().and_then(|sent| sent.remove(&socket)).unwrap_or_default();
        String::from_utf8_lossy_owned(told)
    }

    /// What a replica is sent of the stream, once all before it has been heard.
    pub fn streamed(&mut self, who: Peer) -> String {
        let mut all = Vec::new();
        let worker = self.worker(who.thread);
        let _event_loop = platform::event_loop::enter();
        while worker.refill(who.token) {
            if let Some(client) = worker.client(who.token) {
                all.extend(client.out.bytes.copy_from(0));
                client.out.bytes.clear();
            }
        }
        String::from_utf8_lossy_owned(all)
    }

    /// Turns all workers until none has a message left, then closes whom the server wants closed.
    pub fn settle(&mut self) {
        for _ in 0..100 {
            for thread in 0..self.workers.len() {
                let Some(mut worker) = self.workers[thread].take() else { continue };
                let _event_loop = platform::event_loop::enter();
                worker.read_mailbox(&mut TestTurn { node: self, thread });
                worker.end_of_turn();
                self.workers[thread] = Some(worker);
            }
            if !self.are_files_stalled {
                self.server.write_files();
            }
            if !self.is_flush_stalled {
                crate::drive::flush::step(self.server);
                self.server.sync_aof();
            }
            if self.server.clients.mailboxes.iter().all(|mailbox| mailbox.is_empty()) {
                return;
            }
        }
        panic!("the workers send each other letters without end");
    }

    /// Whether the server wants this client closed.
    pub fn is_closing(&mut self, who: Peer) -> bool {
        self.client(who).is_none_or(|client| client.close_asap || client.close_after_reply)
    }

    /// Moves the clock; no thread runs.
    pub fn pass_idle(&self, millis: i64) {
        self.clock.0.fetch_add(millis, Ordering::Relaxed);
    }

    /// Sets the memory outside the keyspace that counts against `maxmemory`, as if the control thread had just sampled it.
    pub fn set_other_memory(&self, bytes: usize) {
        self.notes.memory.store(bytes, Ordering::Relaxed);
        self.server.engine.ledger.void_marks();
    }

    /// Moves the clock and runs the workers' timers, but not the periodic work of the control thread.
    pub fn run_timers(&mut self, millis: i64) {
        self.clock.0.fetch_add(millis, Ordering::Relaxed);
        self.workers.iter_mut().flatten().for_each(|worker| worker.timeout(&mut NoTurn));
        self.settle();
    }

    /// Moves the clock and lets happen what is due.
    pub fn pass(&mut self, millis: i64) {
        self.pass_idle(millis);
        let now = UnixMillis(self.clock.0.load(Ordering::Relaxed));
        for worker in self.workers.iter_mut().flatten() {
            worker.timeout(&mut NoTurn);
        }
        let executor = &mut self.workers[0].as_mut().expect("the worker is not at work").executor;
        let attempts = self.attempts.get_or_insert_with(|| cron::Attempts::new(executor));
        cron::tick(executor, attempts, now);
        self.settle();
    }
}

/// The loop of a worker whose operation runs: what arrives meanwhile reaches it and the others.
struct TestTurn<'n, 's> {
    node: &'n mut Node<'s>,
    thread: usize,
}

impl<'s> Turn<'s> for TestTurn<'_, 's> {
    fn serve(&mut self, worker: &mut Worker<'s>) {
        for who in std::mem::take(&mut self.node.leavers) {
            worker.closed(who.token);
        }
        for (who, bytes) in std::mem::take(&mut self.node.arrivals) {
            if who.thread == self.thread {
                if let Some(client) = worker.client(who.token) {
                    client.input.extend_from_slice(&bytes);
                    worker.received_meanwhile(who.token);
                }
            } else {
                let other = self.node.worker(who.thread);
                if let Some(client) = other.client(who.token) {
                    client.input.extend_from_slice(&bytes);
                    other.received(who.token, &mut NoTurn);
                }
            }
        }
        worker.end_of_turn_meanwhile();
        for other in self.node.workers.iter_mut().flatten() {
            other.read_mailbox(&mut NoTurn);
            other.end_of_turn();
        }
    }
}

struct NoFiles;

impl config::Surroundings for NoFiles {
    fn include(&mut self, _: &[u8]) -> Result<Vec<config::Included>, config::Reason> {
        Err(config::Reason::fixed("no files here"))
    }

    fn enter(&mut self, path: &[u8]) -> Result<Vec<u8>, config::Reason> {
        Ok(path.to_vec())
    }
}

/// The words of a line as the arguments of a request.
pub fn args(line: &str) -> OwnedArgs {
    let words: Vec<&str> = line.split(' ').collect();
    OwnedArgs::from_slices(&words)
}
