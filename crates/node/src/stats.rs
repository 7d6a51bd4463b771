//! Counters: one set per thread, summed when read.
//!
//! CONFIG RESETSTAT does not write other threads' counters; it remembers their sum, which is subtracted from then on.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use command::registry::RowId;
use config::Config;

use self::rates::Meter;
use self::spikes::Monitor;
use self::times::{Distribution, Times};
use crate::clients::owed::Owed;
use crate::run::eviction::Exceeded;
use crate::server::Server;
use crate::stats::commandlog::CommandLogs;
use crate::stats::hotkeys::HotKeys;
use crate::stats::lifetimes::Lifetimes;

pub mod commandlog;
pub mod hotkeys;
pub mod lifetimes;
pub mod rates;
pub mod spikes;
pub mod times;

/// More different codes than this are not told apart: they come from scripts then, or from an attacker.
pub const MAX_ERROR_CODES: usize = 128;

/// What is counted in their place.
const OTHER_CODES: &[u8] = b"ERRORSTATS_OVERFLOW";

/// Adds to a counter that only its own thread writes.
#[inline]
pub fn add(counter: &AtomicU64, by: u64) {
    counter.store(counter.load(Ordering::Relaxed).wrapping_add(by), Ordering::Relaxed);
}

macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident),* $(,)?) => {
        /// What one thread has counted.
        #[derive(Default)]
        #[repr(align(128))]
        pub struct Counters {
            $($(#[$doc])* pub $name: AtomicU64,)*
            /// Per command, by row.
            pub commands: Box<[CommandCounters]>,
            /// How long commands took, by row.
            pub times: Times,
            /// What its clients take, in bytes, where the memory of all clients is limited. It wraps around.
            pub client_memory: AtomicU64,
            /// Error replies by code.
            pub error_codes: Mutex<BTreeMap<Box<[u8]>, u64>>,
            /// What its commands have for other clients.
            pub owed: Owed,
            /// The most of each since somebody looked.
            pub peaks: Peaks,
        }

        /// A sum over threads.
        #[derive(Clone, Copy, Default, Debug)]
        pub struct Totals {
            $($(#[$doc])* pub $name: u64,)*
        }

        impl Totals {
            /// Sums all threads and takes off what was there at the last reset.
            pub fn sum(threads: &[Counters], baseline: &Totals) -> Self {
                let mut total = Totals::default();
                for t in threads {
                    $(total.$name = total.$name.wrapping_add(t.$name.load(Ordering::Relaxed));)*
                }
                $(total.$name = total.$name.wrapping_sub(baseline.$name);)*
                total
            }
        }
    };
}

counters! {
    /// Commands executed.
    processed,
    /// Changes of the data.
    changes,
    /// Connections accepted.
    connections,
    /// Connections refused because of `maxclients`.
    rejected_connections,
    /// Lookups that found a key.
    hits,
    /// Lookups that found none.
    misses,
    /// Keys deleted because their time had come.
    expired,
    /// Fields of hashes removed or overwritten because their time had come.
    expired_fields,
    /// Keys deleted because memory was short.
    evicted,
    /// Bytes read from clients.
    bytes_in,
    /// Bytes sent to clients.
    bytes_out,
    /// Bytes read from our primary.
    repl_bytes_in,
    /// Bytes sent to replicas.
    repl_bytes_out,
    /// Error replies.
    errors,
    /// Errors that nobody should get: of commands of a primary's stream, and of replicas.
    unexpected_errors,
    /// Clients closed because their output exceeded the limit.
    output_limit_disconnections,
    /// Clients closed because all together took too much memory.
    evicted_clients,
    /// Clients closed because their query buffer exceeded the limit.
    query_limit_disconnections,
    /// Values freed in the background.
    lazy_freed,
    /// Bytes that this thread keeps for scripts.
    script_memory,
    /// Scripts that `lua-memory-limit` has ended.
    scripts_out_of_memory,
    /// Scripts that have ended because their calls lay too deep.
    scripts_too_deep,
    /// Scripts that `lua-kill-after` has ended.
    scripts_out_of_time,
    /// Read events handled.
    reads,
    /// Write events handled.
    writes,
    /// Turns of the loop.
    turns,
    /// Time in which the loop did not wait, in nanoseconds.
    loop_nanos,
    /// Of that, what is done by the clock.
    clock_nanos,
    /// Of that, the expiry cycle.
    expiry_nanos,
    /// Expiry cycles that ended because their time was over.
    expiry_cut_short,
    /// Time spent in commands, in nanoseconds.
    command_nanos,
    /// Replicas that were sent the whole data set.
    sync_full,
    /// Replicas that could go on where they were.
    sync_partial_ok,
    /// Replicas that could not, though they asked to.
    sync_partial_err,
    /// ACL refusals of a command.
    acl_denied_cmd,
    /// ACL refusals of a key.
    acl_denied_key,
    /// ACL refusals of a channel.
    acl_denied_channel,
    /// ACL refusals of a database.
    acl_denied_db,
    /// Failed authentications.
    acl_denied_auth,
    /// Certificates that name no user.
    acl_denied_certificate,
}

/// The most that a thread has seen.
#[derive(Default)]
pub struct Peaks {
    /// Bytes of a client that were read and not yet run.
    pub input: AtomicU64,
    /// Bytes of a client's output.
    pub output: AtomicU64,
    /// Commands in one turn, since the last reset.
    pub commands: AtomicU64,
    /// Nanoseconds of one turn, since the last reset.
    pub turn_nanos: AtomicU64,
}

impl Peaks {
    /// Raises one of them; only the thread itself does.
    pub fn raise(peak: &AtomicU64, to: u64) {
        if to > peak.load(Ordering::Relaxed) {
            peak.store(to, Ordering::Relaxed);
        }
    }
}

/// What one thread has counted of one command.
#[derive(Default)]
pub struct CommandCounters {
    /// Calls.
    pub calls: AtomicU64,
    /// Time spent in it, in nanoseconds.
    pub nanos: AtomicU64,
    /// Refused before it ran.
    pub rejected: AtomicU64,
    /// Ran and answered an error.
    pub failed: AtomicU64,
}

/// The code of an error's text.
pub fn code_of(text: &[u8]) -> &[u8] {
    text.iter().position(|byte| *byte == b' ').map_or(b"ERR", |end| &text[..end])
}

/// What all threads together have counted of one command.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct CommandTotals {
    /// Calls.
    pub calls: u64,
    /// Time spent in it, in nanoseconds.
    pub nanos: u64,
    /// Refused before it ran.
    pub rejected: u64,
    /// Ran and answered an error.
    pub failed: u64,
}

impl CommandTotals {
    /// Sums all threads.
    pub fn sum(threads: &[Counters], index: usize) -> Self {
        let mut total = CommandTotals::default();
        for command in threads.iter().map(|thread| &thread.commands[index]) {
            total.calls += command.calls.load(Ordering::Relaxed);
            total.nanos += command.nanos.load(Ordering::Relaxed);
            total.rejected += command.rejected.load(Ordering::Relaxed);
            total.failed += command.failed.load(Ordering::Relaxed);
        }
        total
    }

    /// What has been counted since `former`.
    pub fn since(&self, former: &Self) -> Self {
        CommandTotals {
            calls: self.calls - former.calls,
            nanos: self.nanos - former.nanos,
            rejected: self.rejected - former.rejected,
            failed: self.failed - former.failed,
        }
    }
}

/// Sums at the last reset.
#[derive(Debug)]
pub struct Baseline {
    /// Of the plain counters.
    pub totals: Totals,
    /// By row.
    pub commands: Box<[CommandTotals]>,
    /// How long commands had taken, by row; of those that had run.
    pub times: BTreeMap<usize, Distribution>,
    /// Scripts that had made room for others.
    pub evicted_scripts: u64,
}

impl Baseline {
    /// All zero, for a registry of `rows` commands.
    pub fn new(rows: usize) -> Self {
        let commands = vec![CommandTotals::default(); rows].into();
        Baseline { totals: Totals::default(), commands, times: BTreeMap::new(), evicted_scripts: 0 }
    }
}

impl Counters {
    /// Adds what the keyspace has counted for a unit.
    #[inline]
    pub fn count_lookups(&self, stats: keyspace::SpaceStats) {
        if stats != keyspace::SpaceStats::default() {
            add(&self.hits, stats.hits);
            add(&self.misses, stats.misses);
            add(&self.expired, stats.expired);
            add(&self.expired_fields, stats.expired_fields);
        }
    }

    /// Counts an error reply under its code.
    pub fn note_error(&self, code: &[u8]) {
        add(&self.errors, 1);
        let mut codes = self.error_codes.lock();
        // Codes of our own, which are capitals, find room behind all that scripts have made up.
        let is_plain = code.iter().all(u8::is_ascii_uppercase);
        let room = if is_plain { 2 * MAX_ERROR_CODES } else { MAX_ERROR_CODES };
        let code = if codes.len() < room || codes.contains_key(code) { code } else { OTHER_CODES };
        match codes.get_mut(code) {
            Some(count) => *count += 1,
            None => _ = codes.insert(code.into(), 1),
        }
    }

    /// Counters for a registry of `rows` commands, of an executor that has connections or none.
    pub fn new(rows: usize, ends_turns: bool) -> Self {
        Counters {
            owed: Owed::new(ends_turns),
            times: Times::new(rows),
            commands: (0..rows).map(|_| CommandCounters::default()).collect(),
            ..Counters::default()
        }
    }
}

/// All that a server counts and measures of itself.
pub struct Stats {
    /// Counters of each executor: I/O threads first.
    pub counters: Box<[Counters]>,
    /// What the counters were at the last CONFIG RESETSTAT.
    pub baseline: Mutex<Baseline>,
    /// What is told per second.
    pub rates: Mutex<Meter>,
    /// What has taken long.
    pub latency: Monitor,
    /// Slow commands, large requests and large replies.
    pub command_logs: CommandLogs,
    /// Which keys cost most.
    pub hot_keys: HotKeys,
    /// How long keys have to live.
    pub lifetimes: Lifetimes,
    /// How long the data have taken more than `maxmemory`.
    pub exceeded: Exceeded,
    /// Bytes in use when the server was put together, before any data.
    pub startup_memory: usize,
}

impl Stats {
    /// The number of changes since startup. Each thread counts its own: a shared counter would move between CPUs with every write.
    pub fn changes(&self) -> u64 {
        self.counters.iter().map(|counters| counters.changes.load(Ordering::Relaxed)).sum()
    }

    /// For a registry of `rows` commands. Of the executors the first `io_threads` have connections.
    pub fn new(rows: usize, io_threads: usize, executors: usize, startup_memory: usize) -> Self {
        Stats {
            counters: (0..executors).map(|at| Counters::new(rows, at < io_threads)).collect(),
            baseline: Mutex::new(Baseline::new(rows)),
            rates: Mutex::default(),
            latency: Monitor::default(),
            command_logs: CommandLogs::default(),
            hot_keys: HotKeys::default(),
            lifetimes: Lifetimes::default(),
            exceeded: Exceeded::default(),
            startup_memory,
        }
    }
}

impl Server {
    /// How long a command took since the last reset.
    pub fn command_times(&self, id: RowId) -> Distribution {
        let sum = Distribution::sum(self.stats.counters.iter().map(|one| &one.times), id.index());
        match self.stats.baseline.lock().times.get(&id.index()) {
            Some(former) => sum.since(former),
            None => sum,
        }
    }

    /// How long commands have taken until now.
    pub(crate) fn all_times(&self) -> BTreeMap<usize, Distribution> {
        let of = |row| Distribution::sum(self.stats.counters.iter().map(|one| &one.times), row);
        (0..self.registry.id_count()).map(|row| (row, of(row))).filter(|(_, times)| times.calls() > 0).collect()
    }

    /// Measures what the configuration wants to know.
    pub(crate) fn measure(&self, config: &Config) {
        self.stats.latency.watch_from(config.latency.monitor_threshold);
        self.stats.counters.iter().for_each(|one| one.times.turn(config.latency.tracking));
    }
}
