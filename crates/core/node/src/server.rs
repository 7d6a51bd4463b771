//! [`Server`]: the state that all threads of a server share, like Redis's `struct redisServer`.

mod clients;
mod compression;
pub mod counted_memory;
mod data_offset;
pub mod files;
mod leadership;
pub mod memory;
pub mod older;
mod replicas;
mod serving;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use command::registry::{Mode, Registry};
use config::Config;
use engine::Engine;
use engine::control::Published;
use journal::{History, Journal, ReplOffset};
use log_text::Complaint;
use persistence::Persistence;
use replication::Replication;
use replication::durability::Durability;
use script::{Product, Scripts};
use session::pubsub::PubSub;

use self::files::{AofSync, Files};
pub use self::leadership::Leadership;
use self::replicas::NoLog;
pub use self::serving::Readiness;
use crate::busy::Busy;
use crate::clients::Clients;
use crate::clock::CheckedClock;
use crate::cluster::ClusterNode;
use crate::control::Control;
use crate::feature::{Event, Features};
use crate::frozen::Frozen;
use crate::functions::Functions;
use crate::handle::Handle;
use crate::handlers::Commands;
use crate::handlers::Handlers;
use crate::life::Life;
use crate::maxmemory::{self, Pressure};
use crate::missed_expiry::Missed;
use crate::watched::Watched;
use platform::product::{COMPATIBLE_VALKEY, COMPATIBLE_VERSION};
use platform::{Disk, Host, Platform, replication_id};
use stats::Stats;

pub use platform::LogLevel;

/// Rate limiters for log warnings about recurring errors.
#[derive(Default)]
pub struct Complaints {
    /// A write to the AOF has failed.
    pub aof_write: Complaint,
    /// An fsync of the AOF has failed.
    pub aof_sync: Complaint,
    /// Cluster mode: the `.aside` file cannot be written. When another node claims one of this node's slots, the slot's
    /// keys are saved there instead of being deleted.
    pub aside: Complaint,
    /// A disk operation is slow.
    pub slow_disk: Complaint,
    /// A replica of an unsupported release is refused.
    pub old_replica: Complaint,
    /// Set after the warning that a client has called an unsupported module command, which is logged only once.
    pub module_command: OnceLock<()>,
}

/// The subsystems of one server, shared by all its threads.
pub struct Server {
    /// The sharded keyspace and its locks.
    pub engine: Engine,
    /// The write log, which feeds both the AOF and the replication stream.
    pub journal: Arc<Journal>,
    /// Replaces `journal` for writes that must not be propagated, such as those on a writable replica. Records nothing.
    pub quiet: NoLog,
    /// The command table, with lookup by name.
    pub registry: Registry,
    /// The handler of each command.
    pub handlers: Handlers,
    /// The state that admission checks: role, pauses, ACL users and configuration. It is replaced as a whole.
    pub control: Published<Control>,
    /// The connected clients and their memory usage.
    pub clients: Clients,
    /// Pub/Sub subscriptions.
    pub pubsub: PubSub,
    /// Counters, latency histograms and command logs.
    pub stats: Stats,
    /// RDB snapshots and the AOF.
    pub persistence: Persistence,
    /// The connected replicas, and the link to the primary.
    pub replication: Replication,
    /// The state of synchronous replication (`durability replicated`).
    pub durability: Durability,
    /// The wall clock. With synchronous replication it ignores a jump of the system clock until other nodes confirm the
    /// new time, so that a wrong clock does not expire keys. Set before the server is shared.
    pub clock: Arc<CheckedClock>,
    /// The Sentinels that monitor this server.
    pub watched: Watched,
    /// The offset at which this primary restarted, used to detect a replica with newer data. It stays fixed, and is
    /// discarded when a client writes. The ordinary offset cannot be used: expirations and Pub/Sub advance it, so it
    /// could overtake a replica that still has writes which this primary lost in the restart.
    pub data_offset: data_offset::DataOffset,
    /// The libraries of `FUNCTION LOAD`. They change only under the global lock, or while a file is loaded.
    pub functions: Functions,
    /// The `EVAL` script cache.
    pub scripts: Scripts,
    /// Long-running operations, for `-BUSY` replies and `SCRIPT KILL`.
    pub busy: Busy,
    /// The shared state for enforcing `maxmemory`.
    pub pressure: Pressure,
    /// Keyspace shards in which active expiration is overdue.
    pub missed_expiry: Missed,
    /// The configuration at startup.
    pub startup_config: Arc<Config>,
    /// Keys that `MIGRATE` is sending to another server.
    pub frozen: Frozen,
    /// Start time, run ID, watchdog state and shutdown state.
    pub life: Life,
    /// Rate limiters for recurring warnings.
    pub complaints: Complaints,
    /// File system access.
    pub disk: Arc<dyn Disk>,
    /// The disk thread, which writes state files such as `nodes.conf`.
    pub files: Files,
    /// The thread that fsyncs the AOF.
    pub aof_sync: AofSync,
    /// Operating system access: the process, threads, sockets and logging.
    pub host: Arc<dyn Host>,
    /// The cluster state, or `None` outside cluster mode. Set before the server is shared.
    pub cluster: Option<ClusterNode>,
    /// Optional subsystems that receive the server's events, such as search and continuous backups.
    pub features: Features,
    /// Whether the last tick has found an in-sync copy of the previous release; see [`older`].
    pub has_older_copy: AtomicBool,
}

impl Server {
    /// Creates a server. `executors` is the number of threads that run commands: the `io_threads` workers and the
    /// background threads. The engine gets room for one more per worker, which serves the worker's other clients during
    /// a long script.
    pub fn new(
        mut control: Control,
        io_threads: usize,
        executors: usize,
        shards: usize,
        platform: Platform,
        registry: Registry,
        commands: &Commands,
    ) -> Self {
        let Platform { disk, clock, host } = platform.clone();
        let databases = usize::from(control.env.databases);
        let map = control.shard_map(shards);
        let run_id = (0..3).map(|_| format!("{:016x}", host.entropy())).collect::<String>()[..40].to_owned();
        let rows = registry.id_count();
        let started = clock.unix_millis();
        if !control.loading {
            let guard_ms = control.config.replication.sentinel_guard_ms;
            control
                .authority
                .observe(clock.nanos() / 1_000_000, authority::Evidence::Loaded { guard_ms, has_sentinels: false });
        }
        control.update_authority();
        maxmemory::follow_container(&mut control, maxmemory::container_memory(&*host, &registry));
        control.is_harmless = commands.is_harmless;
        let engine = Engine::new(map, databases, executors + io_threads, clock);
        control.count_accesses(&engine);
        let scripting = Arc::new(script::Engine::new(&Product {
            redis_version: COMPATIBLE_VERSION,
            valkey_version: COMPATIBLE_VALKEY,
            server_name: "valkey",
        }));
        let journal = Journal::new(
            History::new(replication_id(&*host)),
            ReplOffset(0),
            control.config.replication.repl_backlog_size,
        );
        let journal = Arc::new(journal.with_renames(registry.renames().collect()));
        let config = control.config.clone();
        let files = Files::default();
        let server = Server {
            durability: Durability::new(platform.clone(), journal.clone(), files.thread.clone()),
            clock: CheckedClock::new(platform.clock.clone()),
            quiet: NoLog(journal.clone()),
            persistence: Persistence::new(platform.clone(), journal.clone(), files.thread.clone(), started),
            journal,
            handlers: Handlers::new(&registry, commands, map.is_by_slot()),
            registry,
            clients: Clients::new(io_threads, executors),
            pubsub: PubSub::default(),
            stats: Stats::new(rows, executors, host.used_memory()),
            replication: Replication::new(&control.role),
            watched: Watched::default(),
            data_offset: Default::default(),
            control: Published::new(control),
            functions: Functions::new(scripting.clone(), platform),
            scripts: Scripts::new(scripting),
            busy: Busy::default(),
            pressure: Pressure::default(),
            missed_expiry: Missed::new(map.shards()),
            startup_config: config.clone(),
            frozen: Frozen::default(),
            life: Life::new(started, run_id, executors),
            complaints: Complaints::default(),
            engine,
            disk,
            files,
            aof_sync: AofSync::default(),
            host,
            cluster: None,
            features: Features::default(),
            has_older_copy: AtomicBool::new(false),
        };
        server.clients.memory.configure(&config);
        server.stats.configure(&config);
        server.configure_compression(&config);
        server
    }

    /// Records an occurrence of an error, and returns whether the rate limit allows logging it now.
    pub fn may_complain(&self, complaint: &Complaint) -> bool {
        complaint.is_due((self.engine.clock().nanos() / 1_000_000) as i64)
    }

    /// Logs a rate-limited warning.
    pub fn complain(&self, complaint: &Complaint, text: &str) {
        if self.may_complain(complaint) {
            self.host.log(LogLevel::Warning, text);
        }
    }

    /// Logs that an error has cleared, if a warning about it was logged.
    pub fn relieve(&self, complaint: &Complaint, text: &str) {
        if complaint.ends() {
            self.host.log(LogLevel::Notice, text);
        }
    }

    /// The parts of the server that features may use.
    pub fn handle(&self) -> Handle<'_> {
        let Server { engine, journal, control, persistence, clients, life, registry, pubsub, .. } = self;
        let (host, disk, disk_thread, counters) =
            (&*self.host, &*self.disk, &*self.files.thread, &*self.stats.counters);
        Handle {
            host,
            disk,
            disk_thread,
            engine,
            journal,
            control,
            persistence,
            clients,
            life,
            registry,
            pubsub,
            counters,
        }
    }

    /// Reports an event to all features.
    pub fn notify(&self, event: Event<'_>) {
        self.features.iter().for_each(|feature| feature.on_event(&self.handle(), event));
    }

    /// Reports an event to the atomic slot migration state machine. The control thread performs the resulting actions.
    pub fn report_migration(&self, report: ::cluster::Report<'_>) {
        let Some(node) = &self.cluster else { return };
        let has_actions = node.with(|machine, out| {
            machine.report_migration(node.now(), report, out);
            !out.is_empty()
        });
        if has_actions {
            self.host.wake_control();
        }
    }

    /// Whether this server is a Sentinel.
    pub fn is_sentinel(&self) -> bool {
        self.registry.mode() == Mode::Sentinel
    }

    /// Whether the server is stopping.
    pub fn is_over(&self) -> bool {
        self.life.is_over()
    }

    /// Whether the server is exiting after a fatal disk error. It sends no more replies, because they would acknowledge
    /// writes that are not on disk.
    pub fn is_mute(&self) -> bool {
        self.life.is_mute()
    }

    /// Stops the server. Each thread exits after its current iteration.
    pub fn stop(&self, exit_code: i32) {
        self.life.stop(exit_code);
        self.recheck();
        self.replication.wake_link();
        self.persistence.jobs.wake();
        self.persistence.comparisons.wake();
        self.notify(Event::Stopping);
        self.host.wake_control();
    }

    /// Wakes every event loop to recheck what its suspended clients wait for.
    pub fn recheck(&self) {
        self.handle().recheck();
    }

    /// Resets the statistics, for `CONFIG RESETSTAT`.
    pub fn reset_stats(&self) {
        self.stats.reset(self.scripts.evicted());
        self.pressure.reset_stats();
        self.files.monitor.reset_stats();
        self.aof_sync.delayed.store(0, std::sync::atomic::Ordering::Relaxed);
        if let Some(node) = &self.cluster {
            node.stats.reset();
            node.with(|machine, _| machine.reset_stats());
        }
    }
}
