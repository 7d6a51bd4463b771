//! What the runtime does for the node.

use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use config::{Config, Directive, Reason};
use engine::Clock;
use keyspace::{Db, Heap};
use platform::background::Parallelism;
use platform::process::{CpuFacts, Crash, Ended, MemoryFacts, ProcessFacts, StandIn};
use platform::sockets::{Certificates, Order, PeerReply, PeerRequest, Sent};
use platform::{Background, LogLevel, Process, Sockets};
use runtime::background::Lane;
use runtime::crew::Crew;
use runtime::daemon::Supervisor;
use runtime::lazy_free::{self, LazyFree};
use runtime::pool::Pool;
use runtime::usage::{self, Whose};
use runtime::{Waker, alloc, build_id, clock, entropy, log, reactor, signals, stand_in};
use structures::pace;
use value::Value;

use super::migrator::Migrator;
use super::peers::Peers;
use super::settings::Outside;
use super::tls::keys;

/// This many small commands take about as long as waking a thread.
const PARALLEL_GRAIN: usize = 128;
/// Stack of an I/O thread: deep enough for the deepest command, small enough for many idle threads.
pub const STACK: usize = 1 << 20;

/// Our version.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
/// `rubellite_source_id`.
pub const SOURCE: &str = env!("RUBELLITE_SOURCE_ID");

/// `redis_build_id`.
pub fn build() -> String {
    build_id::of_this_program().map_or_else(|| "0".to_owned(), |id| id[..id.len().min(16)].to_owned())
}

/// The system's clocks.
pub struct SystemClock;

impl Clock for SystemClock {
    fn unix_micros(&self) -> i64 {
        clock::unix_us()
    }

    fn nanos(&self) -> u64 {
        clock::monotonic_ns()
    }
}

/// The process as the node's host.
pub struct ProcessHost {
    lazy_free: LazyFree,
    /// Not the migrator's threads: they may all wait for another server's answer, which waits for this.
    elsewhere: Lane,
    backlog: Lane,
    control: Arc<Waker>,
    outside: Arc<Outside>,
    facts: ProcessFacts,
    migrator: Migrator,
    compute: Pool,
    compression: Pool,
    crew: Crew,
    peers: Peers,
    heap: Option<alloc::DefragHeap>,
    is_member: AtomicBool,
}

impl ProcessHost {
    /// A host whose background threads start when they are first needed. Work that is divided gets up to `threads` threads.
    pub fn new(control: Arc<Waker>, outside: Arc<Outside>, config_file: Option<PathBuf>, threads: usize) -> Self {
        let facts = ProcessFacts {
            version: VERSION.to_owned(),
            source: SOURCE.to_owned(),
            build: build(),
            has_pgo: cfg!(pgo),
            pid: std::process::id(),
            os: usage::system_name(),
            compiler: format!("rustc-{}", env!("CARGO_PKG_RUST_VERSION")),
            executable: std::env::current_exe().map_or_default(|path| path.display().to_string()),
            config_file,
            allocator: format!("jemalloc-{}", alloc::version()),
            poll: "epoll".to_owned(),
            supervisor: match outside.supervisor {
                Some(Supervisor::Systemd) => "systemd",
                Some(Supervisor::Upstart) => "upstart",
                None => "",
            },
            system_memory: usage::system_memory(),
            boot_id: usage::boot_id(),
        };
        let (lazy_free, elsewhere, migrator) = (LazyFree::new(alloc::used), Lane::new("elsewhere"), Migrator::new());
        let (heap, backlog) = (alloc::DefragHeap::new(), Lane::new("backlog"));
        // More threads than cores, so that a few long queries do not keep shorter ones in the queue.
        alloc::release_large_c_blocks();
        let compute = Pool::new("compute", 4 + std::thread::available_parallelism().map_or(1, usize::from));
        ProcessHost {
            compute,
            compression: Pool::new("repl-compress", runtime::cores::available()),
            crew: Crew::new(threads.min(runtime::cores::available()), STACK),
            peers: Peers::new(),
            lazy_free,
            elsewhere,
            backlog,
            control,
            outside,
            facts,
            migrator,
            heap,
            is_member: AtomicBool::new(false),
        }
    }

    fn free_later<T: Send + 'static>(&self, count: usize, effort: usize, garbage: T) {
        let caller = std::thread::current().id();
        self.lazy_free.submit(count, effort, move || {
            if std::thread::current().id() != caller {
                pace::set(lazy_free::pace);
            }
            drop(garbage);
        });
    }
}

/// A process in the list that stands for a snapshot.
struct Shown(stand_in::StandIn);

impl StandIn for Shown {
    fn pid(&self) -> u32 {
        self.0.pid()
    }

    fn ended_by(&mut self) -> Option<Ended> {
        self.0.ended_by().map(|signal| Ended { signal, is_unwanted: signal == signals::UNWANTED })
    }
}

impl Process for ProcessHost {
    fn log(&self, level: LogLevel, text: &str) {
        log::line(level, text);
    }

    fn logs_as_member(&self) -> bool {
        self.is_member.load(Ordering::Relaxed)
    }

    fn membership_changed(&self, is_member: bool) {
        self.is_member.store(is_member, Ordering::Relaxed);
    }

    fn role_changed(&self, is_replica: bool) {
        log::set_role(if is_replica { log::Role::Replica } else { log::Role::Primary });
    }

    fn config_changed(
        &self,
        old: &Config,
        new: &mut Config,
        changed: &[&'static Directive],
    ) -> Result<(), (&'static Directive, Reason)> {
        self.outside.change(old, new, changed)
    }

    fn check_group_ports(&self, config: &Config) -> Result<(), Reason> {
        super::member_sentinel::check_ports(config)
    }

    fn process(&self) -> &ProcessFacts {
        &self.facts
    }

    fn entropy(&self) -> u64 {
        entropy::seed()
    }

    fn secret(&self) -> [u8; 32] {
        entropy::key()
    }

    fn used_memory(&self) -> usize {
        alloc::used() as usize
    }

    fn memory_limit(&self) -> Option<u64> {
        runtime::cgroup::memory_limits().map(|limits| limits.memory)
    }

    fn swap_limit(&self) -> u64 {
        runtime::cgroup::memory_limits().map_or(0, |limits| limits.swap)
    }

    fn memory(&self) -> MemoryFacts {
        let (stats, rss) = alloc::sample();
        MemoryFacts {
            used: alloc::used(),
            peak: alloc::peak(),
            rss,
            allocated: stats.allocated,
            active: stats.active,
            resident: stats.resident,
        }
    }

    fn note_memory(&self) {
        alloc::peak();
    }

    fn allocator_report(&self) -> Vec<u8> {
        alloc::report()
    }

    fn purge_memory(&self) {
        alloc::flush_thread_cache();
        alloc::purge();
    }

    fn defrag_heap(&self) -> Option<&dyn Heap> {
        self.heap.as_ref().map(|heap| heap as &dyn Heap)
    }

    fn cpu(&self) -> CpuFacts {
        let (own, children) = (usage::cpu_time(Whose::Process), usage::cpu_time(Whose::Children));
        CpuFacts { system: own.system, user: own.user, system_children: children.system, user_children: children.user }
    }

    fn stand_in(&self, name: &str, config: &Config) -> Option<Box<dyn StandIn>> {
        let title = self.outside.title.of(name, config);
        let started = stand_in::StandIn::start(title.as_deref().unwrap_or(name)).ok()?;
        Some(Box::new(Shown(started)))
    }

    fn sleep(&self, time: Duration) {
        std::thread::sleep(time);
    }

    fn shutdown_aborted(&self) {
        signals::reset();
    }

    fn crash(&self, how: Crash) -> ! {
        match how {
            Crash::Segfault => runtime::crash::segfault(),
            Crash::Recover(delay) => runtime::again::begin(delay),
            Crash::Assertion => panic!("the server ends on purpose: the reason stands above, or it was DEBUG PANIC"),
        }
    }
}

impl Background for ProcessHost {
    fn free(&self, garbage: Vec<Value>) {
        self.free_later(garbage.len(), garbage.iter().map(Value::free_effort).sum(), garbage);
    }

    fn free_dbs(&self, dbs: Vec<Db>) {
        // A few keys may have large values, and the caller has the global lock.
        self.free_later(dbs.iter().map(Db::len).sum(), usize::MAX, dbs);
    }

    fn pending_garbage(&self) -> usize {
        self.lazy_free.pending()
    }

    fn elsewhere(&self, job: Box<dyn FnOnce() + Send>) {
        self.elsewhere.submit(job);
    }

    fn compute(&self, job: Box<dyn FnOnce() + Send>) {
        self.compute.submit(job);
    }

    fn for_compression(&self, job: Box<dyn FnOnce() + Send>) {
        self.compression.submit(job);
    }

    fn parallelism(&self) -> Parallelism {
        Parallelism { threads: self.crew.threads(), grain: PARALLEL_GRAIN }
    }

    fn run_parts(&self, parts: usize, work: &(dyn Fn(usize) + Sync)) {
        self.crew.run(parts, work);
    }

    fn run_beside(&self, main: &mut dyn FnMut(), side: &mut (dyn FnMut() + Send)) {
        self.crew.run_beside(main, side);
    }

    fn for_backlog(&self, job: Box<dyn FnOnce() + Send>) {
        self.backlog.submit(job);
    }

    fn wake_control(&self) {
        self.control.notify();
    }
}

impl Sockets for ProcessHost {
    fn send_now(&self, socket: i32, pieces: &[IoSlice<'_>]) -> Option<usize> {
        match reactor::send_to(socket, pieces) {
            Ok(n) => Some(n),
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => Some(0),
            Err(_) => None,
        }
    }

    fn hang_up(&self, socket: i32) {
        reactor::hang_up(socket);
    }

    fn has_hung_up(&self, socket: i32, is_watched: &mut bool) -> bool {
        reactor::has_hung_up(socket, is_watched)
    }

    fn unread(&self, socket: i32) -> usize {
        runtime::stream::unread(socket)
    }

    fn certificates(&self) -> Certificates {
        keys().report()
    }

    fn is_name_unconfirmed(&self, host: &str) -> bool {
        runtime::resolve::is_unconfirmed(host.as_bytes())
    }

    fn gather_packets(&self, fd: i32) {
        runtime::accept::gather_packets(fd);
    }

    fn migrate(&self, order: Order) -> Sent {
        self.migrator.send(order)
    }

    fn migrate_later(&self, order: Order, done: Box<dyn FnOnce(Sent) + Send>) {
        self.migrator.submit(order, done);
    }

    fn ask(&self, request: PeerRequest, done: Box<dyn FnOnce(PeerReply) + Send>) {
        self.peers.submit(request, done);
    }

    fn migration_sockets(&self) -> usize {
        self.migrator.kept()
    }
}
