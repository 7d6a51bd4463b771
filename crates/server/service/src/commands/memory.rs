//! MEMORY: what memory is used for, and what may be wrong with it. (MEMORY USAGE, which looks at a key, is a data command.)
//!
//! STATS gives names and numbers. DOCTOR looks at the same numbers and says in words what is out of proportion:
//!
//! | remark | when |
//! |---|---|
//! | limit | the data have reached `maxmemory` |
//! | nothing to judge | less than 5 MB in use |
//! | peak | it was more than one and a half times what is in use now |
//! | fragmentation | the process has 1.4 times what is in use, and 10 MB more |
//! | allocator | 1.1 times, and 10 MB more, in pages that are partly used, or free but not returned |
//! | process | the same beside the allocator |
//! | clients, replicas | 200 kB each on average; 10 MB in all |

use std::collections::BTreeMap;

use config::directives::memory::MaxmemoryPolicy;
use node::server::memory::{Figures, percent};

use super::{Call, ControlBinding, Done, cursor, free};

pub(super) const TABLE: &[ControlBinding] = &[
    free("memory|doctor", doctor),
    free("memory|help", super::help::help),
    free("memory|malloc-stats", malloc_stats),
    free("memory|purge", purge),
    cursor("memory|stats", stats),
];

/// One line of STATS.
enum Value {
    Count(u64),
    Difference(u64, u64),
    Ratio(f64),
}

fn stats(call: &mut Call<'_, '_>) -> Done {
    use Value::{Count, Difference, Ratio};
    let databases = call.executor.control().env.databases;
    // Keys and table bytes of each database.
    let mut sums = BTreeMap::<u16, (u64, u64)>::new();
    let is_complete = call.executor.survey(call.client, |_, shard| {
        for (index, db) in shard.present().take_while(|(index, _)| index.0 < databases) {
            let (keys, bytes) = sums.entry(index.0).or_default();
            *keys += db.len() as u64;
            *bytes += db.overhead() as u64;
        }
    });
    if !is_complete {
        return Ok(());
    }
    let keys: u64 = sums.values().map(|(keys, _)| keys).sum();
    let in_use = sums.into_iter().filter(|(_, (keys, _))| *keys > 0);
    let tables: Vec<(u16, u64)> = in_use.map(|(db, (_, bytes))| (db, bytes)).collect();
    let mut figures = Figures::of(call.executor.server);
    figures.tables = tables.iter().map(|(_, bytes)| bytes).sum();
    let facts = figures.facts;
    let links = call.executor.server.cluster.as_ref().map_or(0, |node| node.ask(::cluster::Cluster::link_memory));
    let server = call.executor.server;
    let scripts = server.scripts.bytes() as u64;
    let functions = server.functions.code_size().1 as u64;
    let before = [
        ("peak.allocated", facts.peak),
        ("total.allocated", facts.used),
        ("startup.allocated", figures.startup),
        ("replication.backlog", figures.backlog),
        ("replicas.repl.buffer", figures.buffered),
        ("clients.slaves", figures.replicas + figures.stream),
        ("clients.normal", figures.clients),
        ("cluster.links", links),
        ("cluster.slot_import", 0),
        ("cluster.slot_export", 0),
        ("aof.buffer", figures.aof),
        ("lua.caches", scripts),
        ("functions.caches", functions),
    ];
    let after = [
        ("overhead.db.hashtable.lut", Count(figures.tables)),
        ("overhead.db.hashtable.rehashing", Count(0)),
        ("overhead.total", Count(figures.overhead())),
        ("db.dict.rehashing.count", Count(0)),
        ("keys.count", Count(keys)),
        ("keys.bytes-per-key", Count(figures.beyond_startup().checked_div(keys).unwrap_or(0))),
        ("dataset.bytes", Count(figures.dataset())),
        ("dataset.percentage", Ratio(percent(figures.dataset(), figures.beyond_startup()))),
        ("peak.percentage", Ratio(percent(facts.used, facts.peak))),
        ("allocator.allocated", Count(facts.allocated)),
        ("allocator.active", Count(facts.active)),
        ("allocator.resident", Count(facts.resident)),
        ("allocator.muzzy", Count(0)),
        ("allocator-fragmentation.ratio", Ratio(figures.fragmentation())),
        ("allocator-fragmentation.bytes", Difference(facts.active, facts.allocated)),
        ("allocator-rss.ratio", Ratio(figures.allocator_rss())),
        ("allocator-rss.bytes", Difference(facts.resident, facts.active)),
        ("rss-overhead.ratio", Ratio(figures.rss_overhead())),
        ("rss-overhead.bytes", Difference(facts.rss, facts.resident)),
        ("fragmentation", Ratio(figures.whole())),
        ("fragmentation.bytes", Difference(facts.rss, facts.used)),
    ];
    let out = &mut call.client.out;
    out.map(before.len() + tables.len() + after.len());
    for (name, count) in before {
        out.bulk(name.as_bytes());
        out.integer(count as i64);
    }
    for (db, bytes) in tables {
        out.bulk(format!("db.{db}").as_bytes());
        out.map(2);
        out.bulk(b"overhead.hashtable.main");
        out.integer(bytes as i64);
        // Expiries stand in the entries: there is no second table.
        out.bulk(b"overhead.hashtable.expires");
        out.integer(0);
    }
    for (name, value) in after {
        out.bulk(name.as_bytes());
        match value {
            Count(n) => out.integer(n as i64),
            Difference(a, b) => out.integer(a as i64 - b as i64),
            Ratio(ratio) => out.double(ratio),
        }
    }
    Ok(())
}

/// Under which nothing can be told from proportions.
const TOO_LITTLE: u64 = 5 << 20;

/// Differences below this are nobody's problem.
const NOTABLE: u64 = 10 << 20;

fn doctor(call: &mut Call<'_, '_>) -> Done {
    let server = call.executor.server;
    let figures = Figures::of(server);
    let control = call.executor.control();
    let memory = &control.config.memory;
    let full = (1..=figures.facts.used).contains(&control.config.memory_limit());
    let limit = full.then_some(match memory.maxmemory_policy {
        MaxmemoryPolicy::Noeviction => NO_EVICTION,
        _ => EVICTION,
    });
    let text = diagnosis(&figures, server.clients.connected.len() as u64, limit);
    call.client.out.verbatim(b"txt", text.as_bytes());
    Ok(())
}

const NO_EVICTION: &str = "Limit: maxmemory is reached and maxmemory-policy is noeviction, so commands that need \
                        memory are rejected (OOM). Raise maxmemory, delete keys, or choose another policy.";

const EVICTION: &str = "Limit: maxmemory is reached and keys are being evicted: see evicted_keys in INFO. If \
                        maxmemory-policy finds no key to evict, commands that need memory are rejected (OOM).";

/// Where the process has memory that is not in use: the largest part, in words.
fn largest_gap(figures: &Figures) -> String {
    let facts = figures.facts;
    let parts = [
        (facts.active.saturating_sub(facts.allocated), "in partially used pages"),
        (facts.resident.saturating_sub(facts.active), "in free pages that the allocator holds"),
        (facts.rss.saturating_sub(facts.resident), "outside the allocator"),
    ];
    let (bytes, place) = parts.into_iter().max_by_key(|(bytes, _)| *bytes).unwrap_or_default();
    format!("Most of it, {}, is {place}.", structures::number::human_bytes(bytes))
}

/// What is out of proportion, in words. `limit` is what is to be said of `maxmemory`.
fn diagnosis(figures: &Figures, clients: u64, limit: Option<&str>) -> String {
    let facts = figures.facts;
    if facts.used < TOO_LITTLE {
        return match limit {
            Some(text) => format!(" * {text}\n"),
            None => "The dataset is too small for a memory analysis.\n".to_owned(),
        };
    }
    let beyond = |more: u64, less: u64| more.saturating_sub(less) > NOTABLE;
    let fragmentation = format!("Fragmentation: RSS is much larger than used memory. {}", largest_gap(figures));
    let remarks = [
        (limit.is_some(), limit.unwrap_or_default()),
        (
            2 * facts.peak > 3 * facts.used,
            "Peak: memory usage was once much higher than it is now. The excess is reused as the dataset grows; \
             MEMORY PURGE returns it to the operating system.",
        ),
        (figures.whole() > 1.4 && beyond(facts.rss, facts.used), &fragmentation),
        (
            figures.fragmentation() > 1.1 && beyond(facts.active, facts.allocated),
            "Allocator: many pages are only partially used, typically after deleting many small values. A restart, \
             or a failover to a replica, removes this fragmentation.",
        ),
        (
            figures.allocator_rss() > 1.1 && beyond(facts.resident, facts.active),
            "Free pages: the allocator holds unused pages. MEMORY PURGE returns them to the operating system.",
        ),
        (
            figures.rss_overhead() > 1.1 && beyond(facts.rss, facts.resident),
            "Process: much of the RSS is outside the allocator.",
        ),
        (
            figures.clients / clients.max(1) > 200 * 1024,
            "Clients: their buffers are large on average. Some may send or receive large values, or read too slowly: see \
             tot-mem in CLIENT LIST, and client-output-buffer-limit.",
        ),
        (
            figures.replicas > NOTABLE,
            "Replicas: their output buffers are large. The replicas or their network links may be too slow.",
        ),
    ];
    let found: Vec<&str> = remarks.iter().filter(|(holds, _)| *holds).map(|(_, text)| *text).collect();
    if found.is_empty() {
        return "No memory problems found.\n".to_owned();
    }
    found.iter().map(|text| format!(" * {text}\n")).collect()
}

fn malloc_stats(call: &mut Call<'_, '_>) -> Done {
    let report = call.executor.server.host.allocator_report();
    call.client.out.verbatim(b"txt", &report);
    Ok(())
}

fn purge(call: &mut Call<'_, '_>) -> Done {
    call.executor.server.host.purge_memory();
    call.client.out.ok();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Node;
    use platform::process::MemoryFacts;

    fn figures(used: u64, peak: u64, rss: u64) -> Figures {
        let facts = MemoryFacts { used, peak, rss, allocated: used, active: used, resident: used };
        Figures {
            facts,
            counted: 0,
            keyspace: 0,
            log_excess: 0,
            startup: 1 << 20,
            clients: 0,
            replicas: 0,
            backlog: 0,
            stream: 0,
            buffered: 0,
            aof: 0,
            tables: 0,
        }
    }

    #[test]
    fn what_is_out_of_proportion_is_said() {
        let mb = 1 << 20;
        assert!(diagnosis(&figures(mb, 90 * mb, 90 * mb), 1, None).contains("too small"));
        assert!(diagnosis(&figures(50 * mb, 50 * mb, 51 * mb), 1, None).contains("No memory problems"));
        let text = diagnosis(&figures(50 * mb, 90 * mb, 80 * mb), 1, None);
        for word in ["Peak", "Fragmentation", "30.00M, is outside the allocator", "Process"] {
            assert!(text.contains(word), "{word}: {text}");
        }
        assert!(!text.contains("Allocator:") && !text.contains("Clients"), "{text}");
        let busy = Figures { clients: mb, ..figures(50 * mb, 50 * mb, 51 * mb) };
        assert!(diagnosis(&busy, 2, None).contains("Clients"));
        assert!(diagnosis(&busy, 100, None).contains("No memory problems"));
    }

    #[test]
    fn a_limit_that_is_reached_comes_first() {
        let mut node = Node::start("maxmemory 1000");
        let a = node.connect();
        assert!(
            node.say(a, "MEMORY DOCTOR").contains(" * Limit: maxmemory is reached and maxmemory-policy is noeviction")
        );
        node.say(a, "CONFIG SET maxmemory-policy volatile-ttl");
        assert!(node.say(a, "MEMORY DOCTOR").contains("evicted_keys"));
        node.set_other_memory(2000);
        for _ in 0..3 {
            assert!(node.say(a, "SET k v").starts_with("-OOM "));
        }
        let said = node.notes.log.lock().iter().filter(|line| line.contains("need memory (OOM)")).count();
        assert_eq!(said, 1, "once, however many are refused");
    }

    #[test]
    fn stats_count_the_tables_of_databases_in_use() {
        let mut node = Node::start("databases 5000");
        let a = node.connect();
        node.say(a, "SELECT 3");
        node.say(a, "SET k v");
        let text = node.say(a, "MEMORY STATS");
        assert!(text.contains("\r\ndb.3\r\n") && !text.contains("db.0"), "{text}");
        assert!(text.contains("$10\r\nkeys.count\r\n:1\r\n"), "{text}");
        node.say(a, "COPY k k DB 4999");
        let text = node.say(a, "MEMORY STATS");
        assert!(text.contains("\r\ndb.4999\r\n") && text.contains("keys.count\r\n:2\r\n"), "{text}");
    }
}
