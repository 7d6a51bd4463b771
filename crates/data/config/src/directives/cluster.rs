//! The gossip cluster.

use super::{Config, INT_MAX, LONG_MAX, OTHER_MIGRATION};
use crate::kind::{Seed, YES_NO, choice, int, is_name, memory, optional_text, seeds, signed_memory, slot_stats, text};
use crate::reason::{self, Reason};
use std::net::{Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

choice! {
    /// How nodes are named to clients.
    EndpointType {
        Ip = "ip",
        Hostname = "hostname",
        /// Not at all: the client goes on using the address that it knows.
        Unknown = "unknown-endpoint",
    }
}

choice! {
    /// Whether a node may go on when it cannot write its file.
    ConfigSaveBehavior {
        Sync = "sync",
        BestEffort = "best-effort",
    }
}

choice! {
    /// When a replica is not promoted automatically.
    NoFailover {
        No = "no",
        Yes = "yes",
        /// While it has received nothing from its primary.
        IfEmpty = "if-empty",
    }
}

section! {
    /// The cluster.
    Cluster in cluster;

    /// The name of a cluster with the guarantees and defaults of a group. It sets `cluster-enabled` and `durability replicated`.
    name: Option<Vec<u8>> = None => "cluster", optional_text(cluster_name), [immutable, restatable];
    /// Run as a cluster node.
    enabled: bool = false => "cluster-enabled", YES_NO, [immutable];
    /// File in which the node stores its cluster state.
    config_file: Vec<u8> = b"nodes.conf".to_vec() => "cluster-config-file", text(not_empty), [immutable, per_process];
    /// Whether the node keeps running (`best-effort`) when it cannot write `cluster-config-file`.
    config_save_behavior: ConfigSaveBehavior = ConfigSaveBehavior::Sync => "cluster-config-save-behavior", choice();
    /// Number of databases in cluster mode.
    databases: u32 = 1 => "cluster-databases", int(1, INT_MAX), [immutable];
    /// Milliseconds a node may be unreachable before it is marked PFAIL.
    node_timeout: u64 = 15000 => "cluster-node-timeout", int(0, LONG_MAX), [shared];
    /// Milliseconds a crashed primary may refuse connections before a current replica replaces it; 0 waits for `cluster-node-timeout`.
    dead_grace_ms: u32 = 1000 => "cluster-dead-grace-ms" | "dead-grace-ms", int(0, INT_MAX), [shared];
    /// Milliseconds between cluster bus pings; 0 derives it from `cluster-node-timeout`.
    ping_interval: u64 = 0 => "cluster-ping-interval", int(0, LONG_MAX), [hidden, shared];
    /// Cluster bus port; 0 means the client port plus 10000.
    port: u16 = 0 => "cluster-port", int(0, 65535), [immutable, per_process];
    /// Refuse to run as a cluster node unless the bus is authenticated: by `tls-cluster`, or in a named cluster by `member-password`.
    bus_port_protected_mode: bool = false => "cluster-bus-port-protected-mode", YES_NO;
    /// Never promote this replica automatically (`yes`), or not until it has received data from its primary (`if-empty`).
    replica_no_failover: NoFailover = NoFailover::No => "cluster-replica-no-failover" | "cluster-slave-no-failover",
        choice(), [per_host];
    /// Rank among replicas with the same offset in an election; the lowest is first.
    election_priority: u32 = 0 => "cluster-replica-priority", int(0, INT_MAX), [per_host],
        accepted "Replicas with the same offset have no preferred order.";
    /// A replica disconnected from its primary for more than this many node timeouts is not promoted; 0 disables the check.
    replica_validity_factor: u32 = 10 => "cluster-replica-validity-factor" | "cluster-slave-validity-factor",
        int(0, INT_MAX), [shared];
    /// Replicas a primary must keep before one may migrate to a primary that has none.
    migration_barrier: u32 = 1 => "cluster-migration-barrier", int(0, INT_MAX), [shared];
    /// Let replicas migrate to primaries that have none.
    allow_replica_migration: bool = true => "cluster-allow-replica-migration", YES_NO, [shared];
    /// Let this replica take over by a planned failover when a zone or host has half of the primaries or more.
    spread_primaries: bool = false => "cluster-spread-primaries", YES_NO, [shared];
    /// Reject commands while any slot is not served.
    require_full_coverage: bool = true => "cluster-require-full-coverage", YES_NO, [shared];
    /// Serve reads while the cluster is down.
    allow_reads_when_down: bool = false => "cluster-allow-reads-when-down", YES_NO, [shared];
    /// Serve sharded Pub/Sub while the cluster is down.
    allow_pubsubshard_when_down: bool = true => "cluster-allow-pubsubshard-when-down", YES_NO, [shared];
    /// Send buffer size at which a cluster bus link is closed; 0 means no limit.
    link_sendbuf_limit: u64 = 0 => "cluster-link-sendbuf-limit", memory(0, u64::MAX), [shared];
    /// Timeout of a manual failover, in milliseconds.
    manual_failover_timeout: u32 = 5000 => "cluster-manual-failover-timeout", int(1, INT_MAX), [shared];
    /// Seconds for which a node cannot rejoin through gossip after `CLUSTER FORGET`.
    blacklist_ttl: u64 = 60 => "cluster-blacklist-ttl", int(0, LONG_MAX), [shared];
    /// Percentage of known nodes included in each gossip message.
    message_gossip_perc: u32 = 10 => "cluster-message-gossip-perc", int(1, 100), [hidden, shared];
    /// Kind of endpoint given to clients in redirections and `CLUSTER SLOTS`.
    preferred_endpoint_type: EndpointType = EndpointType::Ip => "cluster-preferred-endpoint-type", choice(), [shared];
    /// IP address announced to other nodes.
    announce_ip: Option<Vec<u8>> = None => "cluster-announce-ip", optional_text(announced_address),
        [per_process, announces];
    /// IPv4 address announced to clients.
    announce_client_ipv4: Option<Vec<u8>> = None => "cluster-announce-client-ipv4", optional_text(ipv4), [per_host];
    /// IPv6 address announced to clients.
    announce_client_ipv6: Option<Vec<u8>> = None => "cluster-announce-client-ipv6", optional_text(ipv6), [per_host];
    /// Hostname announced to clients.
    announce_hostname: Option<Vec<u8>> = None => "cluster-announce-hostname", optional_text(hostname), [per_host];
    /// Readable node name, for logs.
    announce_human_nodename: Option<Vec<u8>> = None => "cluster-announce-human-nodename", optional_text(node_name),
        [per_host];
    /// Client port announced to other nodes; 0 announces `port`.
    announce_port: u16 = 0 => "cluster-announce-port", int(0, 65535), [per_process, announces];
    /// TLS port announced to other nodes; 0 announces `tls-port`.
    announce_tls_port: u16 = 0 => "cluster-announce-tls-port", int(0, 65535), [per_process, announces];
    /// Cluster bus port announced to other nodes; 0 announces the real one.
    announce_bus_port: u16 = 0 => "cluster-announce-bus-port", int(0, 65535), [per_process, announces];
    /// Port announced to clients; 0 announces the real one.
    announce_client_port: u16 = 0 => "cluster-announce-client-port", int(0, 65535),
        [per_process, announces];
    /// TLS port announced to clients; 0 announces the real one.
    announce_client_tls_port: u16 = 0 => "cluster-announce-client-tls-port", int(0, 65535),
        [per_process, announces];
    /// Addresses (`host:port[@busport]`) to contact while a known node is unreachable, so that nodes find each other after
    /// their addresses change.
    seeds: Vec<Seed> = Vec::new() => "cluster-seeds", seeds(), [per_host];
    /// Seconds to keep the keys of a slot that another node took without a migration; 0 keeps them indefinitely.
    set_aside_ttl: u64 = 604_800 => "cluster-set-aside-ttl", int(0, LONG_MAX), [shared];
    /// Availability zone reported to clients.
    availability_zone: Vec<u8> = Vec::new() => "availability-zone", text(zone), [per_host];
    /// Collect per-slot CPU and network statistics for `CLUSTER SLOT-STATS`.
    slot_stats_enabled: bool = false => "cluster-slot-stats-enabled", slot_stats(), [shared];
    /// Maximum lag of the target at which atomic slot migration pauses writes.
    slot_migration_handoff_max_lag_bytes: u64 = 1 << 20 => "cluster-slot-migration-handoff-max-lag-bytes",
        memory(0, super::SIZE_MAX), accepted OTHER_MIGRATION;
    /// Maximum write pause of an atomic slot migration, in milliseconds.
    slot_migration_write_pause_timeout: u64 = 10_000 => "cluster-slot-migration-write-pause-timeout", int(0, LONG_MAX),
        accepted OTHER_MIGRATION;
    /// Milliseconds for which the target of an atomic slot migration may apply buffered writes.
    slot_migration_drain_timeout: u64 = 60_000 => "cluster-slot-migration-sync-buffer-drain-timeout", int(0, LONG_MAX),
        [hidden], accepted OTHER_MIGRATION;
    /// Number of finished tasks of `CLUSTER MIGRATION` to remember.
    slot_migration_max_archived_tasks: u32 = 32 => "cluster-slot-migration-max-archived-tasks", int(1, INT_MAX),
        [hidden], accepted OTHER_MIGRATION;
    /// Number of finished atomic slot migrations to remember.
    slot_migration_log_max_len: u64 = 1000 => "cluster-slot-migration-log-max-len", int(0, LONG_MAX), [shared];
    /// Bytes of changes that may be unsent when an atomic slot migration pauses writes; -1 means no limit.
    slot_migration_max_failover_repl_bytes: i64 = 0 => "slot-migration-max-failover-repl-bytes", signed_memory(-1),
        [shared];
    /// Percentage of commands checked for cluster compatibility.
    compatibility_sample_ratio: u32 = 0 => "cluster-compatibility-sample-ratio", int(0, 100),
        accepted "Commands are not sampled.";
}

impl Config {
    /// Enforces `cluster-bus-port-protected-mode`. The error names the directive at fault.
    pub(crate) fn check_cluster_bus(&self) -> Result<(), (&'static str, Reason)> {
        const OPEN: &str = "cluster-bus-port-protected-mode is on, but the cluster bus is not authenticated. Set tls-cluster yes, \
                            or firewall the bus port and set cluster-bus-port-protected-mode no";
        let has_login = self.cluster.name.is_some() && self.security.member_password.is_some();
        let is_authenticated = self.tls.cluster || has_login && !self.is_challenge_optional();
        let is_allowed = is_authenticated || !self.cluster.enabled || !self.cluster.bus_port_protected_mode;
        is_allowed.ok_or(("cluster-bus-port-protected-mode", Reason::fixed(OPEN)))
    }
}

fn cluster_name(name: &[u8]) -> Result<(), Reason> {
    match &name.to_ascii_lowercase()[..] {
        b"yes" | b"no" => Err(Reason::fixed("cluster takes a name: did you mean 'cluster-enabled'?")),
        _ if is_name(name) => Ok(()),
        _ => Err(Reason::fixed("cluster takes a name of up to 64 letters, digits, '-', '_' and '.'")),
    }
}

fn not_empty(name: &[u8]) -> Result<(), Reason> {
    if name.is_empty() { Err(reason::CLUSTER_FILE_EMPTY) } else { Ok(()) }
}

/// Whether `text` may stand in a line of the nodes' file, whose marks it must not contain.
fn fits_nodes_file(text: &[u8]) -> bool {
    text.iter().all(|byte| *byte > b',' && *byte != 0x7f && !b";<=>?@[]^{|}~\\".contains(byte))
}

fn node_name(name: &[u8]) -> Result<(), Reason> {
    fits_nodes_file(name).ok_or(reason::NODE_NAME)
}

fn zone(name: &[u8]) -> Result<(), Reason> {
    fits_nodes_file(name).ok_or(reason::ZONE)
}

fn announced_address(address: &[u8]) -> Result<(), Reason> {
    match address {
        _ if address.len() >= 46 => Err(reason::ANNOUNCE_IP_LONG),
        _ if !fits_nodes_file(address) => Err(reason::ANNOUNCE_IP),
        _ => Ok(()),
    }
}

fn hostname(name: &[u8]) -> Result<(), Reason> {
    match name {
        _ if name.len() >= 256 => Err(reason::HOSTNAME_LONG),
        _ if name.iter().any(|byte| !byte.is_ascii_alphanumeric() && !b"-.".contains(byte)) => Err(reason::HOSTNAME),
        _ => Ok(()),
    }
}

fn ipv4(address: &[u8]) -> Result<(), Reason> {
    if address.is_empty() || spelled::<Ipv4Addr>(address) { Ok(()) } else { Err(reason::IPV4) }
}

fn ipv6(address: &[u8]) -> Result<(), Reason> {
    if address.is_empty() || spelled::<Ipv6Addr>(address) { Ok(()) } else { Err(reason::IPV6) }
}

fn spelled<T: FromStr>(text: &[u8]) -> bool {
    std::str::from_utf8(text).is_ok_and(|text| text.parse::<T>().is_ok())
}
