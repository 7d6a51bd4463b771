//! Counters. A worker adds to its own copy, and moves that to the shared one at the end of each turn.

use std::sync::atomic::{AtomicI64, Ordering};

macro_rules! stats {
    ($($stat:ident: $field:literal, $kind:literal, $help:literal;)+) => {
        #[derive(Clone, Copy)]
        pub enum Stat { $($stat),+ }

        /// Each counter with its `INFO` field, its Prometheus type and its description.
        pub const ALL: &[(Stat, &str, &str, &str)] = &[$((Stat::$stat, $field, $kind, $help)),+];
    };
}

stats! {
    Clients: "connected_clients", "gauge", "Connected clients.";
    Links: "upstream_connections", "gauge", "Connections to servers.";
    Recovering: "waiting_clients", "gauge", "Clients with a request that waits to be retried.";
    Memory: "client_memory_bytes", "gauge", "Bytes of requests and replies that are buffered for clients.";
    Connections: "connections_received", "counter", "Accepted client connections.";
    Rejected: "connections_rejected", "counter", "Connections refused by maxclients or protected mode.";
    Evicted: "clients_evicted", "counter", "Clients disconnected by a buffer limit or maxmemory-clients.";
    Requests: "requests", "counter", "Requests received from clients.";
    Retries: "retries", "counter", "Requests sent again after a redirection, a refusal or a lost connection.";
    Failed: "requests_failed", "counter", "Requests that failed unexecuted because they could not be retried.";
    Unknown: "unknown_outcomes", "counter", "Writes that were sent and not answered.";
    Abandoned: "clients_abandoned", "counter", "Clients that left during a failover, whose unsent requests were dropped.";
    LinksLost: "upstream_connections_lost", "counter", "Connections to servers that failed or timed out.";
    Topologies: "topology_changes", "counter", "Changes of the primaries or of their slots.";
}

#[derive(Default)]
pub struct Totals([AtomicI64; ALL.len()]);

impl Totals {
    pub fn get(&self, stat: Stat) -> i64 {
        self.0[stat as usize].load(Ordering::Relaxed)
    }

    /// Returns the new value.
    pub fn add(&self, stat: Stat, n: i64) -> i64 {
        self.0[stat as usize].fetch_add(n, Ordering::Relaxed) + n
    }
}

#[derive(Default)]
pub struct Deltas([i64; ALL.len()]);

impl Deltas {
    #[inline]
    pub fn add(&mut self, stat: Stat, n: i64) {
        self.0[stat as usize] += n;
    }

    pub fn flush(&mut self, totals: &Totals) {
        for (delta, total) in self.0.iter_mut().zip(&totals.0).filter(|(delta, _)| **delta != 0) {
            total.fetch_add(std::mem::take(delta), Ordering::Relaxed);
        }
    }
}
