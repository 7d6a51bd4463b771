//! Everything that may forbid a command, as one immutable value.
//!
//! Role, pause, loading, users, the authority and the configuration are read by every command on every thread and changed
//! by few. They are one [`Control`], published whole while its publisher has the global lock (no operation runs), and read behind the
//! gate. So when the reply to REPLICAOF or CLIENT PAUSE leaves, no command that was decided under the old value can still
//! run.

use std::collections::BTreeMap;
use std::sync::Arc;

use acl::Users;
use authority::{Authority, Situation};
use command::context::{CursorMark, DefaultRule, Defaults, Env, FilterDefaults, Interceptor, SeriesDefaults};
use config::directives::replication::Durability;
use config::directives::snapshot::{RdbCompatibleWith, RdbVersionCheck};
use config::{Config, Endpoint};
use keyspace::{ShardMap, UnixMillis};
use session::pubsub::Subscriber;
use structures::hint::unlikely_some;
use value::Limits;

pub use replication::Role;

/// The name that clients look for in LOADING and MISCONF texts.
pub const PRODUCT: &str = "Redis";

/// CLIENT PAUSE.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Pause {
    /// Everything runs.
    #[default]
    None,
    /// Whatever may write waits, expiry and eviction too.
    Writes,
    /// Every command of a client waits.
    All,
}

/// Why clients are paused. Each reason has its own pause; the strongest counts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PauseReason {
    /// CLIENT PAUSE.
    Client,
    /// SHUTDOWN waits for replicas.
    Shutdown,
    /// FAILOVER waits for its target.
    Failover,
    /// A script is debugged on the data itself.
    Debugger,
}

impl PauseReason {
    /// All of them, in the order in which INFO prefers to name one.
    pub const ALL: [PauseReason; 4] =
        [PauseReason::Client, PauseReason::Shutdown, PauseReason::Failover, PauseReason::Debugger];

    /// As `INFO` names it.
    pub fn name(self) -> &'static str {
        match self {
            PauseReason::Client => "client_pause",
            PauseReason::Shutdown => "shutdown_in_progress",
            PauseReason::Failover => "failover_in_progress",
            PauseReason::Debugger => "script_debugger",
        }
    }
}

/// The pause of one reason.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Paused {
    /// What waits.
    pub what: Pause,
    /// Until when.
    pub until: UnixMillis,
}

/// A change of the control value that is to be made as soon as somebody has the global lock.
pub struct Change(Box<dyn FnOnce(&mut Control) + Send>);

impl Change {
    /// A change; it is made once.
    pub fn new(f: impl FnOnce(&mut Control) + Send + 'static) -> Self {
        Change(Box::new(f))
    }

    /// Makes it.
    pub fn apply(self, control: &mut Control) {
        (self.0)(control);
    }
}

/// See the head of this file.
#[derive(Clone)]
pub struct Control {
    /// The configuration.
    pub config: Arc<Config>,
    /// The directives that `CONFIG SETLOCAL` overrides, each with the value that it would have otherwise.
    pub overridden: BTreeMap<&'static str, Vec<u8>>,
    /// What commands may depend on, taken from the configuration.
    pub env: Arc<Env>,
    /// The same inside MULTI, where nothing blocks.
    pub env_no_block: Arc<Env>,
    /// The same for what our primary has sent and for what a file holds.
    pub env_obeying: Arc<Env>,
    /// The users.
    pub users: Arc<Users>,
    /// Primary or replica.
    pub role: Role,
    /// Who owns which slot; `None` outside of a cluster.
    pub cluster: Option<Arc<::cluster::View>>,
    /// The slots that this node has gained last.
    pub unsaved_slots: Option<Arc<UnsavedSlots>>,
    /// Whether a subcommand of DEBUG may be used where the configuration restricts that; none before a server has its commands.
    pub is_harmless: fn(&[u8]) -> bool,
    /// Whether a data set is being loaded, so that there are none to be served.
    pub loading: bool,
    /// Whether that is what this server had when it ended. Until it is there nothing else may come, whoever is followed.
    pub recovering: bool,
    /// This member of a group has loaded nothing, because a file is damaged. Its files must stay until another member leads.
    pub is_damaged: bool,
    /// It has lost the shared users, and those of its own files may have been revoked.
    pub lacks_users: bool,
    /// Whether one is being loaded beside the present one, which is served meanwhile.
    pub async_loading: bool,
    /// The strongest of the pauses.
    pub pause: Pause,
    /// The pause of each reason, in the order of [`PauseReason::ALL`].
    pub pauses: [Paused; 4],
    /// Whether the server may serve, and if not, why.
    pub authority: Authority,
    /// The clock is in doubt, so keys and fields count as alive whatever their expiry is.
    pub holds_expiry: bool,
    /// The last save failed; what that forbids is told by [`Control::refuses_unsaved`].
    pub snapshot_failed: bool,
    /// The AOF cannot be written; the error's text.
    pub aof_failed: Option<Arc<str>>,
    /// The last sync of the AOF once a second failed; the error's text.
    pub aof_unsynced: Option<Arc<str>>,
    /// MONITOR clients: id and thread.
    pub monitors: Arc<[Subscriber]>,
}

/// Slots whose replies wait until `nodes.conf` shows them as this node's.
pub struct UnsavedSlots {
    pub slots: ::cluster::SlotSet,
    pub pass: u64,
    pub disk: Arc<platform::DiskThread>,
}

impl UnsavedSlots {
    /// `None` once the file is durable.
    #[inline]
    pub(crate) fn get(&self) -> Option<&::cluster::SlotSet> {
        (self.disk.done() < self.pass).then_some(&self.slots)
    }
}

impl Control {
    /// The configuration without the overrides of `CONFIG SETLOCAL`.
    pub fn lasting_config(&self) -> Arc<Config> {
        let mut lasting = self.config.clone();
        for (name, value) in &self.overridden {
            if let Some(directive) = config::directives::find(name.as_bytes()) {
                // The directive has had this value before.
                let _ = directive.set_shown(Arc::make_mut(&mut lasting), value);
            }
        }
        lasting
    }

    /// The value of a server that has just started with this configuration.
    pub fn new(config: Arc<Config>, users: Arc<Users>) -> Self {
        let env = Arc::new(env_of(&config));
        let env_no_block = Arc::new(Env { deny_blocking: true, ..(*env).clone() });
        let env_obeying = obeying(&env_no_block, false, false);
        let guard_ms = config.replication.sentinel_guard_ms;
        Control {
            overridden: BTreeMap::new(),
            config,
            env,
            env_no_block,
            env_obeying,
            users,
            role: Role::Primary,
            cluster: None,
            unsaved_slots: None,
            is_harmless: |_| false,
            loading: false,
            recovering: false,
            is_damaged: false,
            lacks_users: false,
            async_loading: false,
            pause: Pause::None,
            pauses: Default::default(),
            authority: Authority::new(guard_ms > 0),
            holds_expiry: false,
            snapshot_failed: false,
            aof_failed: None,
            aof_unsynced: None,
            monitors: Arc::new([]),
        }
    }

    /// Whether writes are refused because the last snapshot has failed. Asked at each command, so that both directives take
    /// effect with the next one.
    pub fn refuses_unsaved(&self) -> bool {
        self.snapshot_failed && self.config.snapshot.failure_stops_writes()
    }

    /// Why the AOF, if there is one, can take no more writes: the last one or the last sync failed.
    pub fn aof_fault(&self) -> Option<&Arc<str>> {
        self.aof_failed.as_ref().or(self.aof_unsynced.as_ref()).filter(|_| self.config.aof.appendonly)
    }

    /// The same under another configuration.
    pub fn with_config(&self, config: Arc<Config>) -> Self {
        let env = Arc::new(env_of(&config));
        let env_no_block = Arc::new(Env { deny_blocking: true, ..(*env).clone() });
        let env_obeying = obeying(&env_no_block, self.env_obeying.is_canonical, self.env_obeying.is_from_later_redis);
        let mut control = Control { config, env, env_no_block, env_obeying, ..self.clone() };
        control.skip_checksums(self.env.skip_checksum);
        control.intercept(self.env.interceptor.clone());
        control
    }

    /// Sets what runs the commands of clients. Those of a primary or a file are not intercepted.
    pub fn intercept(&mut self, interceptor: Option<Arc<dyn Interceptor>>) {
        for env in [&mut self.env, &mut self.env_no_block] {
            Arc::make_mut(env).interceptor.clone_from(&interceptor);
        }
    }

    /// DEBUG SET-SKIP-CHECKSUM-VALIDATION.
    pub fn skip_checksums(&mut self, on: bool) {
        for env in [&mut self.env, &mut self.env_no_block, &mut self.env_obeying] {
            Arc::make_mut(env).skip_checksum = on;
        }
    }

    /// Begins or lengthens a pause. A pause under way is neither weakened nor shortened by another of the same reason.
    pub fn begin_pause(&mut self, reason: PauseReason, what: Pause, until: UnixMillis) {
        let paused = &mut self.pauses[reason as usize];
        paused.what = paused.what.max(what);
        paused.until = paused.until.max(until);
        self.strongest_pause();
    }

    /// Ends the pause of a reason.
    pub fn end_pause(&mut self, reason: PauseReason) {
        self.pauses[reason as usize] = Paused::default();
        self.strongest_pause();
    }

    /// Ends the pauses whose time is over.
    pub fn end_pauses(&mut self, now: UnixMillis) {
        for paused in &mut self.pauses {
            if paused.until <= now {
                *paused = Paused::default();
            }
        }
        self.strongest_pause();
    }

    /// The clock was set back by `ms`: the pauses keep their remaining time.
    pub fn shift_pauses(&mut self, ms: i64) {
        for paused in self.pauses.iter_mut().filter(|paused| paused.until.0 != i64::MAX) {
            paused.until.0 = paused.until.0.saturating_sub(ms);
        }
    }

    /// When the first of the pauses is over.
    pub fn first_pause_end(&self) -> Option<UnixMillis> {
        self.pauses.iter().filter(|paused| paused.what != Pause::None).map(|paused| paused.until).min()
    }

    fn strongest_pause(&mut self) {
        self.pause = self.pauses.iter().map(|paused| paused.what).max().unwrap_or_default();
    }

    /// Shows the authority the role, the loading state and the cluster view. It is done for every value that is published.
    pub(crate) fn update_authority(&mut self) {
        let cluster = self.cluster.as_ref().map_or_default(|view| view.state());
        self.authority.follow(Situation { is_replica: self.is_replica(), is_loading: self.loading, cluster });
    }

    /// Whether nothing may change data by the clock or for want of memory: writes are paused, or the role is in doubt.
    pub fn keeps_still(&self) -> bool {
        self.pause != Pause::None || !self.authority.allows_own_writes()
    }

    /// Whether an atomic slot migration holds back the writes to some slot.
    #[inline]
    pub fn holds_slots(&self) -> bool {
        unlikely_some(self.cluster.as_ref()).is_some_and(|view| view.jobs().iter().any(|job| job.hold.is_some()))
    }

    /// Has accesses of keys counted as the configuration says.
    pub fn count_accesses(&self, engine: &engine::Engine) {
        let memory = &self.config.memory;
        engine.count_accesses(
            self.env.lfu,
            memory.maxmemory_policy.is_lrm(),
            memory.lfu_log_factor,
            memory.lfu_decay_time,
        );
    }

    /// How keys are divided among so many shards.
    pub fn shard_map(&self, shards: usize) -> ShardMap {
        if self.env.cluster { ShardMap::by_slot(shards) } else { ShardMap::new(shards) }
    }

    /// Whether this server follows another.
    pub fn is_replica(&self) -> bool {
        matches!(self.role, Role::Replica { .. })
    }
}

fn obeying(env: &Env, is_canonical: bool, is_from_later_redis: bool) -> Arc<Env> {
    let defaults = if is_canonical { Arc::default() } else { env.defaults.clone() };
    Arc::new(Env { obey: true, is_canonical, is_from_later_redis, defaults, interceptor: None, ..env.clone() })
}

impl Control {
    /// Says who writes the commands of the primary and the AOF.
    pub fn expect_commands(&mut self, is_canonical: bool, is_from_later_redis: bool) {
        self.env_obeying = obeying(&self.env_no_block, is_canonical, is_from_later_redis);
    }
}

fn defaults_of(config: &Config) -> Defaults {
    let types = &config.types;
    let series = SeriesDefaults {
        retention_ms: types.ts_retention_policy,
        chunk_size: types.ts_chunk_size_bytes.next_multiple_of(8),
        duplicate_policy: types.ts_duplicate_policy.name(),
        ignore_ms: types.ts_ignore_max_time_diff,
        ignore_value: types.ts_ignore_max_val_diff,
        compresses: types.ts_encoding == config::directives::types::Encoding::Compressed,
    };
    let filters = FilterDefaults {
        bloom_capacity: types.bf_initial_size,
        bloom_error_rate: types.bf_error_rate,
        bloom_expansion: types.bf_expansion_factor,
        cuckoo_capacity: types.cf_initial_size,
        cuckoo_bucket_size: types.cf_bucket_size,
        cuckoo_max_iterations: types.cf_max_iterations,
        cuckoo_expansion: types.cf_expansion_factor,
        cuckoo_max_sub_filters: types.cf_max_expansions,
    };
    Defaults { series, filters, rules: DefaultRule::parse_all(&types.ts_compaction_policy).unwrap_or_default() }
}

/// With a `hash-seed`, servers and their restarts share one order, and so one mark.
fn cursor_mark_of(config: &Config) -> CursorMark {
    let order = structures::hash::hash(&structures::hash::name());
    if config.process.hash_seed.as_ref().is_some_and(|seed| !seed.is_empty()) {
        return CursorMark::seeded(order);
    }
    let name = |it: &Endpoint| (it.host.to_ascii_lowercase(), it.port);
    let (own, members) = (config.member_address().map(name), config.group.list.iter().flat_map(|list| &list.members));
    let rank = members.clone().filter(|it| Some(name(it)) < own).count();
    CursorMark::new(order, rank, members.count())
}

/// What commands may depend on, taken out of the configuration.
fn env_of(config: &Config) -> Env {
    let e = &config.encodings;
    let limits = Limits {
        hash_listpack_entries: e.hash_max_listpack_entries as usize,
        hash_listpack_value: e.hash_max_listpack_value as usize,
        list_listpack_size: e.list_max_listpack_size,
        list_compress_depth: e.list_compress_depth,
        set_intset_entries: e.set_max_intset_entries as usize,
        set_listpack_entries: e.set_max_listpack_entries as usize,
        set_listpack_value: e.set_max_listpack_value as usize,
        zset_listpack_entries: e.zset_max_listpack_entries as usize,
        zset_listpack_value: e.zset_max_listpack_value as usize,
        stream_node_bytes: e.stream_node_max_bytes as usize,
        stream_node_entries: e.stream_node_max_entries as usize,
        hll_sparse_bytes: e.hll_sparse_max_bytes as usize,
    };
    Env {
        limits,
        max_string: config.clients.proto_max_bulk_len as usize,
        max_memory: config.memory_limit(),
        evicts: config.memory.maxmemory_policy != config::directives::memory::MaxmemoryPolicy::Noeviction,
        idmp_limits: (e.stream_idmp_duration, e.stream_idmp_maxsize),
        defaults: Arc::new(defaults_of(config)),
        notify: config.events.notify_keyspace_events.bits(),
        databases: match config.cluster.enabled {
            true => config.cluster.databases.min(1 << 14) as u16,
            false => config.general.databases as u16,
        },
        cluster: config.cluster.enabled,
        cursor_mark: cursor_mark_of(config),
        offsets_by_key: config.aof.appendonly || config.replication.durability == Durability::Replicated,
        lfu: config.memory.maxmemory_policy.is_lfu(),
        lazy_user_del: config.lazyfree.lazy_user_del,
        lazy_server_del: config.lazyfree.lazy_server_del,
        lazy_expire: config.lazyfree.lazy_expire,
        lazy_user_flush: config.lazyfree.lazy_user_flush,
        rdb_version: u32::from(persistence::version::newest_rdb(config.snapshot.rdb_compatible_with.reader()).0),
        for_redis_8_8: matches!(
            config.snapshot.rdb_compatible_with.reader(),
            RdbCompatibleWith::Redis88 | RdbCompatibleWith::Redis812
        ),
        rdb_relaxed: config.snapshot.rdb_version_check == RdbVersionCheck::Relaxed,
        rdb_compression: config.snapshot.rdbcompression.is_on(),
        ..Env::default()
    }
}
