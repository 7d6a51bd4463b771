//! Whether there is room for the data, and what happens when there is none.

use cluster_admin::capacity::Memory;

use super::Gravity::{Advice, Danger, Warning};
use super::{Case, Check, Look, percent};
use crate::picture::{Picture, Server};
use crate::text::{bytes, several};

const MEGABYTE: i64 = 1 << 20;

pub const CHECKS: &[Check] = &[
    Check {
        name: "memory-full",
        gravity: Danger,
        title: "Memory is close to maxmemory and eviction is disabled",
        why: "At the limit, writes are rejected with an OOM error.",
        look: Look::Data(|server| {
            let (used, limit) = used_of_limit(server)?;
            (server.info.is("maxmemory_policy", "noeviction") && percent(used, limit) >= 90).then(|| {
                let fact = format!("{} of {} used ({} %)", bytes(used), bytes(limit), percent(used, limit));
                with_more(server, limit, Case::new(fact))
                    .say("If this server is a cache: CONFIG SET maxmemory-policy allkeys-lru")
            })
        }),
    },
    Check {
        name: "machine-memory",
        gravity: Danger,
        title: "The server uses most of the available memory",
        why: "When memory runs out, the OOM killer terminates the server.",
        look: Look::Data(|server| {
            let (used, (whole, owner)) = (server.info.int("used_memory")?, available(server)?);
            (percent(used, whole) >= 80).then(|| {
                Case::new(format!("{} of the {owner}'s {} used", bytes(used), bytes(whole)))
                    .say("Add memory, shard the data with a cluster, or set a limit:")
                    .tell(server, &format!("CONFIG SET maxmemory {}mb", whole / MEGABYTE / 10 * 9))
            })
        }),
    },
    Check {
        name: "container-memory",
        gravity: Warning,
        title: "maxmemory does not fit the container's memory limit",
        why: "The OOM killer may terminate the server before it evicts a key or rejects a write.",
        look: Look::Data(|server| {
            let (limit, whole) = (limit(server)?, server.info.int("cgroup_memory_limit")?);
            (whole > 0 && limit > whole / 10 * 9).then(|| {
                Case::new(format!("maxmemory is {}, the container has {}", bytes(limit), bytes(whole)))
                    .tell(server, &format!("CONFIG SET maxmemory {}mb", whole / MEGABYTE * 4 / 5))
            })
        }),
    },
    Check {
        name: "needs-compression",
        gravity: Danger,
        title: "The data fit only compressed, and a server does not compress",
        why: "Replicas and files get plain values. After a failover or a restart, this server would evict keys, reject \
              writes or run out of memory.",
        look: Look::Member(needs_compression),
    },
    Check {
        name: "nothing-to-evict",
        gravity: Warning,
        title: "The eviction policy is volatile, but few keys have a TTL",
        why: "At maxmemory, writes are rejected once no key with a TTL is left to evict.",
        look: Look::Data(|server| {
            let is_volatile = server.info.get("maxmemory_policy")?.starts_with("volatile");
            let expire: i64 = server.info.numbered("db").filter_map(|(_, db)| db.int("expires")).sum();
            let keys = server.keys();
            (is_volatile && keys >= 100 && percent(expire, keys) <= 10).then(|| {
                Case::new(format!("{expire} of {keys} keys have a TTL"))
                    .tell(server, "CONFIG SET maxmemory-policy allkeys-lru")
                    .say("Or set a TTL on the keys that may be evicted.")
            })
        }),
    },
    Check {
        name: "evicts",
        gravity: Warning,
        title: "Keys were evicted",
        why: "Evicted keys are lost. Frequent eviction lowers the cache hit rate.",
        look: Look::Data(|server| {
            let keys = server.info.int("evicted_keys").filter(|keys| *keys > 0)?;
            let (hits, misses) = (server.info.int("keyspace_hits")?, server.info.int("keyspace_misses")?);
            let share = percent(hits, hits + misses);
            // A cache is full by nature; it is too small when much is missed.
            let is_good = server.info.get("maxmemory_policy")?.starts_with("allkeys") && share >= 80;
            let fact = format!("{} since startup; hit rate {share} %", several(keys, "key"));
            (!is_good).then_some(with_more(server, limit(server)?, Case::new(fact)))
        }),
    },
    Check {
        name: "no-eviction-policy",
        gravity: Advice,
        title: "maxmemory is set and the policy is noeviction",
        why: "At the limit, writes are rejected and no keys are evicted. Keep this setting if the data must not be lost.",
        look: Look::Data(|server| {
            let (used, limit) = used_of_limit(server)?;
            let is_near = (50..90).contains(&percent(used, limit));
            (server.info.is("maxmemory_policy", "noeviction") && is_near).then(|| {
                Case::new(format!("{} of {} used", bytes(used), bytes(limit)))
                    .tell(server, "CONFIG SET maxmemory-policy allkeys-lru")
            })
        }),
    },
    Check {
        name: "no-limit",
        gravity: Advice,
        title: "maxmemory is not set",
        why: "The dataset can grow until the OOM killer terminates the server. With a limit, clients get an OOM \
              error instead.",
        look: Look::Data(|server| {
            let (whole, owner) = available(server)?;
            let is_large = percent(server.info.int("used_memory")?, whole) >= 20;
            (limit(server)? == 0 && is_large).then(|| {
                Case::new(format!("maxmemory is 0, the {owner} has {}", bytes(whole)))
                    .tell(server, &format!("CONFIG SET maxmemory {}mb", whole / MEGABYTE * 3 / 4))
            })
        }),
    },
    Check {
        name: "fragmented",
        gravity: Advice,
        title: "Memory fragmentation is high",
        why: "RSS is much larger than used memory, usually after many deletions.",
        look: Look::Data(|server| {
            let ratio = server.info.float("mem_fragmentation_ratio")?;
            let waste = server.info.int("used_memory_rss")? - server.info.int("used_memory")?;
            (ratio > 1.5 && waste > 256 * MEGABYTE).then(|| {
                Case::new(format!("RSS exceeds used memory by {} (ratio {ratio})", bytes(waste)))
                    .tell(server, "MEMORY PURGE")
            })
        }),
    },
    Check {
        name: "clients-memory",
        gravity: Warning,
        title: "Client buffers use a large share of memory",
        why: "Buffers of slow readers and large requests count toward maxmemory and can cause eviction.",
        look: Look::Data(|server| {
            let (buffers, used) = (server.info.int("mem_clients_normal")?, server.info.int("used_memory")?);
            (buffers > 64 * MEGABYTE && percent(buffers, used) >= 20).then(|| {
                Case::new(format!("{} of {} in use", bytes(buffers), bytes(used)))
                    .tell(server, "CONFIG SET maxmemory-clients 10%")
            })
        }),
    },
];

fn needs_compression(picture: &Picture, server: &Server) -> Option<Case> {
    let own = Memory::of(&server.info);
    let limits = [limit(server).filter(|limit| *limit > 0), available(server).map(|(whole, _)| whole / 5 * 4)];
    let room = limits.into_iter().flatten().min()?;
    let sources = picture.primary_of(server).into_iter().chain([server]);
    let needed = sources.filter_map(|source| Memory::of(&source.info).outgrows(own, room as u64)).max()?;
    let case =
        Case::new(format!("the plain data take {}, and there is room for {}", bytes(needed as i64), bytes(room)));
    Some(match server.info.get("value_compression") {
        Some(_) => case.tell(server, "CONFIG SET value-compression yes"),
        None => case.say("This server cannot compress values: give it more memory, or run its primary's release."),
    })
}

/// Suggests 50% more than the limit or the memory in use, whichever is higher, if the machine has that.
fn with_more(server: &Server, limit: i64, case: Case) -> Case {
    let needed = used_of_limit(server).map_or(limit, |(used, _)| used.max(limit));
    let better = needed.saturating_add(needed / 2) / MEGABYTE + 1;
    match available(server) {
        Some((whole, owner)) if better > whole / MEGABYTE / 5 * 4 => {
            case.say(format!("The {owner} has no spare memory: add memory, or shard the data with a cluster."))
        }
        _ => case.tell(server, &format!("CONFIG SET maxmemory {better}mb")),
    }
}

/// The memory that the server can get, and whose limit that is.
fn available(server: &Server) -> Option<(i64, &'static str)> {
    let of = |field, owner| server.info.int(field).filter(|bytes| *bytes > 0).map(|bytes| (bytes, owner));
    of("cgroup_memory_limit", "container").or_else(|| of("total_system_memory", "host"))
}

fn limit(server: &Server) -> Option<i64> {
    server.info.int("maxmemory")
}

fn used_of_limit(server: &Server) -> Option<(i64, i64)> {
    let counted = server.info.int("used_memory")? - server.info.int("mem_not_counted_for_evict").unwrap_or(0);
    Some((counted, limit(server).filter(|limit| *limit > 0)?))
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("memory-full", "maxmemory_policy:noeviction; maxmemory:1050000000"),
    ("machine-memory", "total_system_memory:1100000000"),
    ("machine-memory", "cgroup_memory_limit:1200000000; maxmemory:1050000000"),
    ("container-memory", "cgroup_memory_limit:3000000000"),
    ("needs-compression", "value_compression:no; compression_saved_bytes:3500000000"),
    ("nothing-to-evict", "maxmemory_policy:volatile-lru; db0:keys=1000,expires=10"),
    ("evicts", "evicted_keys:9; keyspace_misses:9000"),
    ("evicts", "evicted_keys:9; maxmemory_policy:volatile-lru"),
    ("no-eviction-policy", "maxmemory_policy:noeviction; maxmemory:1500000000"),
    ("no-limit", "maxmemory:0; total_system_memory:2000000000"),
    ("fragmented", "mem_fragmentation_ratio:2.1; used_memory_rss:2100000000"),
    ("clients-memory", "mem_clients_normal:300000000"),
];
