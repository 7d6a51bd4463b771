//! What a server consists of.

mod clients;
mod compression;
pub mod counted_memory;
mod data_offset;
pub mod files;
mod leadership;
pub mod memory;
mod replicas;
mod serving;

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

/// Faults that are met again and again, and told now and then.
#[derive(Default)]
pub struct Complaints {
    /// The append-only file cannot be written.
    pub aof_write: Complaint,
    /// It cannot be synced.
    pub aof_sync: Complaint,
    /// The file of keys that were set aside cannot be written.
    pub aside: Complaint,
    /// A disk call is slow.
    pub slow_disk: Complaint,
    /// A replica of an unsupported release is refused.
    pub old_replica: Complaint,
    /// A module command was called and logged.
    pub module_command: OnceLock<()>,
}

/// One server, shared by its threads.
pub struct Server {
    /// The data plane.
    pub engine: Engine,
    /// The one log of changes.
    pub journal: Arc<Journal>,
    /// Discards writes that must not be propagated.
    pub quiet: NoLog,
    /// Names of commands.
    pub registry: Registry,
    /// What serves them.
    pub handlers: Handlers,
    /// What may forbid a command.
    pub control: Published<Control>,
    /// Who is connected, and what they take.
    pub clients: Clients,
    /// Subscriptions.
    pub pubsub: PubSub,
    /// What is counted and measured.
    pub stats: Stats,
    /// Snapshots and the append-only file.
    pub persistence: Persistence,
    /// Replicas, and the link to a primary.
    pub replication: Replication,
    /// Its part in `durability replicated`.
    pub durability: Durability,
    /// The clock of its platform; put in before the server is shared.
    pub clock: Arc<CheckedClock>,
    /// The Sentinels that monitor this server.
    pub watched: Watched,
    /// The offset by which a restarted primary is compared with its replicas.
    pub data_offset: data_offset::DataOffset,
    /// Libraries of functions. They change only inside a global operation, or while a file is loaded.
    pub functions: Functions,
    /// The cache of scripts.
    pub scripts: Scripts,
    /// Operations that run for long.
    pub busy: Busy,
    /// What the threads share to enforce `maxmemory`.
    pub pressure: Pressure,
    /// Shards whose active expiry is overdue.
    pub missed_expiry: Missed,
    /// The configuration at startup.
    pub startup_config: Arc<Config>,
    /// Keys on their way to another server.
    pub frozen: Frozen,
    /// Its start, its place among others, and its end.
    pub life: Life,
    /// What is told of faults that last.
    pub complaints: Complaints,
    /// The files.
    pub disk: Arc<dyn Disk>,
    /// The thread that writes state files.
    pub files: Files,
    /// The thread that fsyncs the AOF.
    pub aof_sync: AofSync,
    /// The process, its threads and sockets.
    pub host: Arc<dyn Host>,
    /// The node of a cluster that this server is, if it is one; put in before the server is shared.
    pub cluster: Option<ClusterNode>,
    /// What is attached to the core.
    pub features: Features,
}

impl Server {
    /// Puts a server together. `io_threads` workers, each with one that stands in for it while a script runs for long; further
    /// executors are background threads.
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
        };
        server.clients.memory.configure(&config);
        server.stats.configure(&config);
        server.configure_compression(&config);
        server
    }

    /// A fault has been met. Whether to say so: it was not said of late.
    pub fn may_complain(&self, complaint: &Complaint) -> bool {
        complaint.is_due((self.engine.clock().nanos() / 1_000_000) as i64)
    }

    /// The same, and it is said.
    pub fn complain(&self, complaint: &Complaint, text: &str) {
        if self.may_complain(complaint) {
            self.host.log(LogLevel::Warning, text);
        }
    }

    /// It is over. That is logged if the log says that it is there.
    pub fn relieve(&self, complaint: &Complaint, text: &str) {
        if complaint.ends() {
            self.host.log(LogLevel::Notice, text);
        }
    }

    /// The parts that features may use.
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

    /// Reports to the atomic slot migrations. The control thread carries out what follows.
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

    /// Whether the server is to end.
    pub fn is_over(&self) -> bool {
        self.life.is_over()
    }

    /// Whether nothing may be told any more.
    pub fn is_mute(&self) -> bool {
        self.life.is_mute()
    }

    /// Ends the server: every thread finishes its turn.
    pub fn stop(&self, exit_code: i32) {
        self.life.stop(exit_code);
        self.recheck();
        self.replication.wake_link();
        self.persistence.jobs.wake();
        self.persistence.comparisons.wake();
        self.notify(Event::Stopping);
        self.host.wake_control();
    }

    /// Tells every thread that what its clients wait for may have come.
    pub fn recheck(&self) {
        self.handle().recheck();
    }

    /// `CONFIG RESETSTAT`.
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
