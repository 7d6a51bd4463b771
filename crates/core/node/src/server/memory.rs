//! What memory is used for: the figures that INFO and MEMORY STATS share.
//!
//! ```text
//!   used ─┬─ overhead: what the empty server needed, clients' buffers, the backlog, tables of keys, working memory
//!         └─ dataset:  keys and values
//! ```
//!
//! `used` is what the allocator has given out, without the fixed memory of the threads and shards.
//! The parts of the overhead are estimates, from what clients' info and the
//! journal tell; what tables take only their shards know, so it is asked by an operation that has all of them.

use keyspace::Account;
use session::Flag;

use crate::server::{Server, counted_memory};
use platform::process::MemoryFacts;

/// See the head of this file.
#[derive(Clone, Copy, Debug)]
pub struct Figures {
    /// The process and the allocator.
    pub facts: MemoryFacts,
    /// What counts against `maxmemory`.
    pub counted: u64,
    /// Its part for the keyspace.
    pub keyspace: u64,
    /// In use before there was any data, with the reserve.
    pub startup: u64,
    /// Buffers of ordinary clients.
    pub clients: u64,
    /// Buffers of replicas.
    pub replicas: u64,
    /// The replication backlog.
    pub backlog: u64,
    /// What is kept of the stream beyond it, for replicas that are behind.
    pub stream: u64,
    /// The stream that this replica buffers during a dual-channel sync.
    pub buffered: u64,
    /// The same log, where only the append-only file reads it.
    pub aof: u64,
    /// The part of the log that does not count against `maxmemory`, whatever reads it.
    pub log_excess: u64,
    /// Tables of keys, where they were looked at.
    pub tables: u64,
}

impl Figures {
    /// The figures of this moment.
    pub fn of(server: &Server) -> Figures {
        let (mut clients, mut replicas) = (0, 0);
        server.clients.connected.visit(|info| {
            *(if info.is(Flag::Replica) { &mut replicas } else { &mut clients }) += crate::clients::memory::of(info);
        });
        let log = server.journal.backlog();
        let log_excess = log.map_or(0, |log| log.memory - counted_memory::of_journal(server, log));
        let (log, size) = log.map_or((0, 0), |log| (log.memory, log.size));
        let has_replicas =
            server.replication.with(|state| state.replicas().iter().any(|replica| !replica.is_closing()));
        let (backlog, stream, aof) = match has_replicas {
            true => (log.min(size), log.saturating_sub(size), 0),
            false if server.persistence.aof.is_on() => (0, 0, log),
            false => (log, 0, 0),
        };
        counted_memory::sample(server);
        let (counted, mut facts) = (counted_memory::counted(server), server.host.memory());
        // The reserve counts before it is used, and memory that two keys share counts twice.
        let left_out = counted_memory::beyond_base(server);
        facts.used = facts.used.saturating_sub(left_out).max(counted);
        facts.peak = server.pressure.note_peak(counted).max(facts.peak.saturating_sub(left_out));
        Figures {
            facts,
            counted,
            keyspace: server.engine.ledger.bytes(Account::Keyspace),
            startup: counted_memory::base(server),
            clients,
            replicas,
            backlog,
            stream,
            buffered: server.replication.with(|state| state.link().buffered),
            aof,
            log_excess,
            tables: 0,
        }
    }

    /// What does not count against `maxmemory`.
    pub fn not_counted(&self) -> u64 {
        self.facts.used - self.counted
    }

    /// The same without replication and AOF buffers.
    pub fn working(&self) -> u64 {
        self.not_counted().saturating_sub(self.replicas + self.log_excess + self.buffered)
    }

    /// What is not data.
    pub fn overhead(&self) -> u64 {
        self.facts.used - self.dataset()
    }

    /// What is data.
    pub fn dataset(&self) -> u64 {
        self.keyspace.saturating_sub(self.tables).min(self.facts.used)
    }

    /// What has been added since the start.
    pub fn beyond_startup(&self) -> u64 {
        self.facts.used.saturating_sub(self.startup)
    }

    /// Pages with blocks in use, by what is in use: the allocator's fragmentation.
    pub fn fragmentation(&self) -> f64 {
        ratio(self.facts.active, self.facts.allocated)
    }

    /// Pages that the allocator has, by pages with blocks in use.
    pub fn allocator_rss(&self) -> f64 {
        ratio(self.facts.resident, self.facts.active)
    }

    /// What the process has, by what the allocator has.
    pub fn rss_overhead(&self) -> f64 {
        ratio(self.facts.rss, self.facts.resident)
    }

    /// What the process has, by what is in use.
    pub fn whole(&self) -> f64 {
        ratio(self.facts.rss, self.facts.used)
    }
}

/// A part of a whole, in percent.
pub fn percent(part: u64, whole: u64) -> f64 {
    100.0 * ratio(part, whole)
}

fn ratio(part: u64, whole: u64) -> f64 {
    if whole == 0 { 0.0 } else { part as f64 / whole as f64 }
}
