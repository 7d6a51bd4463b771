//! What counts against `maxmemory`. Everything else is working memory, which never evicts a key or refuses a write.
//!
//! | Owner | Declared |
//! |---|---|
//! | The empty server and a fixed reserve, up to a size that does not depend on the threads | At startup |
//! | The keyspace | In the ledger, by each operation; a client's transaction or script declares growth at its end |
//! | Normal and Pub/Sub clients | In the ledger, after each of their turns |
//! | The texts of cached scripts | When the cache changes |
//! | The replication backlog up to its size, function libraries, compression dictionaries, what features declare | By [`sample`], on each tick |

use journal::Backlog;
use keyspace::Account;

use crate::feature::Event;
use crate::server::{LogLevel, Server};

/// The reserve stands for the buffers and statistics that a server allocates on first use and keeps. With it, `used_memory` of a
/// quiet, full cache is `maxmemory`, as on Redis.
const RESERVE: usize = 384 << 10;
const RESERVE_PER_THREAD: usize = 96 << 10;
const MOST_RESERVE: usize = 1 << 20;

/// An empty server counts with no more than this, about what an empty Redis uses. Its threads and shards take more on a host with
/// more CPUs, and the same `maxmemory` must hold the same data there.
const MOST_BASE: u64 = 768 << 10;

/// On a server that does not replicate, this much of the journal is the buffer of the AOF, the archive and slot exports. It is the
/// default `repl-backlog-size`: a larger setting counts, so that it cannot take the process far beyond `maxmemory`.
const LOCAL_JOURNAL: u64 = 10 << 20;

/// What counts without any data or clients.
pub(crate) fn base(server: &Server) -> u64 {
    empty_server(server).min(MOST_BASE)
}

/// The rest of an empty server. `used_memory` leaves it out too, because users and monitors compare that with `maxmemory`.
pub(super) fn beyond_base(server: &Server) -> u64 {
    empty_server(server).saturating_sub(MOST_BASE)
}

fn empty_server(server: &Server) -> u64 {
    let reserve = RESERVE + RESERVE_PER_THREAD * server.clients.mailboxes.len();
    (server.stats.startup_memory + reserve.min(MOST_RESERVE)) as u64
}

/// What counts apart from clients.
pub fn stored(server: &Server) -> u64 {
    let tombstones = server.features.shadows.as_ref().map_or(0, |owner| owner.tombstone_bytes());
    base(server)
        + server.engine.ledger.bytes(Account::Keyspace).saturating_sub(tombstones)
        + server.scripts.source_bytes()
        + server.pressure.sampled()
}

/// The bytes that count. Takes no lock.
pub(crate) fn counted(server: &Server) -> u64 {
    let stored = stored(server);
    let clients = server.engine.ledger.bytes(Account::Clients).saturating_sub(server.clients.transient_bytes());
    // Client buffers can refer to long values and to shared messages, which exist only once.
    let allocated = (server.host.used_memory() as u64).saturating_sub(stored + beyond_base(server));
    server.host.counted_memory(stored + clients.min(allocated))
}

/// The same if that is above `limit`, and otherwise a figure between it and `limit`, which is faster to find.
pub(crate) fn level(server: &Server, limit: u64) -> u64 {
    let most = server.host.counted_memory(stored(server) + server.engine.ledger.bytes(Account::Clients));
    if most <= limit { most } else { counted(server) }
}

/// The part of the journal's memory that counts. Redis has no backlog before its first replica.
pub(super) fn of_journal(server: &Server, journal: Backlog) -> u64 {
    let replicates = server.persistence.aof.replicates() || server.control.load().is_replica();
    let local = if replicates { 0 } else { LOCAL_JOURNAL };
    journal.memory.min(journal.size).saturating_sub(local)
}

/// Updates the owners whose size takes a lock to read.
pub fn sample(server: &Server) {
    let backlog = server.journal.backlog().map_or(0, |backlog| of_journal(server, backlog));
    let (_, functions) = server.functions.code_size();
    let features: usize = server.features.iter().map(|feature| feature.counted_memory()).sum();
    // Compression must never cost a key, even while a dictionary has saved less than its own size.
    let totals = &server.engine.compression.compressor.totals;
    let dictionaries = totals.dictionary_bytes.get().min(totals.saved_bytes.get());
    server.pressure.set_sampled(backlog + dictionaries + (functions + features) as u64);
    server.engine.ledger.void_marks();
    let limit = server.control.load().config.memory_limit();
    server.notify(Event::MemorySampled { counted: counted(server), limit });
}

/// Logs the limit that follows from the cgroup's, or that `maxmemory` is too near that, once for each pair of the two.
pub fn check_cgroup_limit(server: &Server, maxmemory: u64) {
    let Some(limit) = server.host.memory_limit() else { return };
    let config = server.control.load().config.clone();
    let is_current = config.container_memory == limit.saturating_add(server.host.swap_limit());
    if !is_current || !server.pressure.are_new_limits(config.memory_limit(), limit) {
        return;
    }
    if maxmemory == 0 {
        server
            .host
            .log(LogLevel::Notice, &log_text::process::cgroup_limit_without_maxmemory(limit, config.memory_limit()));
    } else if maxmemory > limit / 10 * 9 {
        server.host.log(LogLevel::Warning, &log_text::process::maxmemory_near_cgroup_limit(maxmemory, limit));
    }
}
