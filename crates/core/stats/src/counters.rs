//! Counters: one set for each executor, summed when they are read.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::times::{Histogram, Times};

/// More different codes than this are not told apart: they come from scripts then, or from an attacker.
pub const MAX_ERROR_CODES: usize = 128;

/// What is counted in their place.
const OTHER_CODES: &[u8] = b"ERRORSTATS_OVERFLOW";

/// A number that one thread writes and any thread reads.
#[derive(Default, Debug)]
pub struct Counter(AtomicU64);

impl Counter {
    /// The current value.
    #[inline]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Replaces the value.
    #[inline]
    pub fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }

    /// Raises it to `value` if it is lower.
    #[inline]
    pub fn raise(&self, value: u64) {
        if value > self.get() {
            self.set(value);
        }
    }

    /// Returns the value and sets it to 0.
    pub(crate) fn take(&self) -> u64 {
        self.0.swap(0, Ordering::Relaxed)
    }
}

/// Adds to a counter of the calling thread. It wraps around.
#[inline]
pub fn add(counter: &Counter, by: u64) {
    counter.set(counter.get().wrapping_add(by));
}

macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident),* $(,)?) => {
        /// What one thread has counted.
        #[derive(Default)]
        #[repr(align(128))]
        pub struct Counters {
            $($(#[$doc])* pub $name: Counter,)*
            /// Per command, by row.
            pub commands: Box<[CommandCounters]>,
            /// How long commands took, by row.
            pub times: Times,
            /// How long held replies waited for the disk and the commit, in microseconds.
            pub reply_waits: Histogram,
            /// Error replies by code.
            pub(crate) error_codes: Mutex<BTreeMap<Box<[u8]>, u64>>,
            /// The executor that writes them.
            pub executor: usize,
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
            pub(crate) fn sum(threads: &[Counters], baseline: &Totals) -> Self {
                let mut total = Totals::default();
                for t in threads {
                    $(total.$name = total.$name.wrapping_add(t.$name.get());)*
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
    /// Allocations that defragmentation has moved.
    defrag_hits,
    /// Allocations that it has examined and left in place.
    defrag_misses,
    /// Keys of which it has moved something.
    defrag_key_hits,
    /// Keys of which it has moved nothing.
    defrag_key_misses,
    /// Time during which it was active, including the pauses between its slices.
    defrag_nanos,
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
    /// Commands of our primary that were applied on several threads.
    applied_in_parallel,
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
    /// The sum of the durations in `reply_waits`.
    reply_wait_micros,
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
    pub input: Counter,
    /// Bytes of a client's output.
    pub output: Counter,
    /// Commands in one turn, since the last reset.
    pub commands: Counter,
    /// Nanoseconds of one turn, since the last reset.
    pub turn_nanos: Counter,
}

/// What one thread has counted of one command.
#[derive(Default)]
pub struct CommandCounters {
    /// Calls.
    pub calls: Counter,
    /// Time spent in it, in nanoseconds.
    pub nanos: Counter,
    /// Refused before it ran.
    pub rejected: Counter,
    /// Ran and answered an error.
    pub failed: Counter,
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
    pub(crate) fn sum(threads: &[Counters], index: usize) -> Self {
        let mut total = CommandTotals::default();
        for command in threads.iter().map(|thread| &thread.commands[index]) {
            total.calls += command.calls.get();
            total.nanos += command.nanos.get();
            total.rejected += command.rejected.get();
            total.failed += command.failed.get();
        }
        total
    }

    /// What has been counted since `former`.
    pub(crate) fn since(&self, former: &Self) -> Self {
        CommandTotals {
            calls: self.calls - former.calls,
            nanos: self.nanos - former.nanos,
            rejected: self.rejected - former.rejected,
            failed: self.failed - former.failed,
        }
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

    /// The counters of an executor, for a registry of `rows` commands.
    pub(crate) fn new(executor: usize, rows: usize) -> Self {
        Counters {
            executor,
            times: Times::new(rows),
            commands: (0..rows).map(|_| CommandCounters::default()).collect(),
            ..Counters::default()
        }
    }
}
