//! What clients may use: connections, buffers, tracked keys.

use super::{GB, INT_MAX, LONG_MAX, MB, SIZE_MAX, UINT_MAX};
use crate::kind::{OutputBufferLimits, Share, anything, buffer_limits, int, memory, only_zero, optional_text, share, text};

const NO_PRIORITY: &str = "Connections have no priorities.";

section! {
    /// Clients.
    Clients in clients;

    /// Maximum number of connected clients.
    maxclients: u32 = 10000 => "maxclients", int(1, UINT_MAX), takes Descriptors;
    /// Maximum clients from one IP address; 0 means no limit. Local clients are exempt.
    per_address: u32 = 0 => "maxclients-per-address", int(0, UINT_MAX), [shared];
    /// Maximum clients authenticated as one ACL user; 0 means no limit. The default user is exempt.
    per_user: u32 = 0 => "maxclients-per-user", int(0, UINT_MAX), [shared];
    /// Limit on all client buffers, in bytes or as a percentage of `maxmemory`. Above it the largest clients are evicted; 0
    /// means no limit.
    maxmemory_clients: Share = Share::Bytes(0) => "maxmemory-clients", share(), [shared];
    /// Output buffer limits per client class: class, hard limit, soft limit, soft seconds.
    client_output_buffer_limit: OutputBufferLimits = OutputBufferLimits::default() => "client-output-buffer-limit",
        buffer_limits(), [shared];
    /// Maximum size of one client's query buffer.
    client_query_buffer_limit: u64 = GB => "client-query-buffer-limit", memory(MB, SIZE_MAX), [shared];
    /// Maximum size of one argument.
    proto_max_bulk_len: u64 = 512 * MB => "proto-max-bulk-len", memory(MB, SIZE_MAX), [shared];
    /// Maximum keys in the invalidation table of client-side caching.
    tracking_table_max_keys: u64 = 1_000_000 => "tracking-table-max-keys", int(0, LONG_MAX), [shared];
    /// Protocol version of new connections.
    client_default_resp: u32 = 2 => "client-default-resp", int(2, 3), [immutable, hidden],
        accepted "Connections start with RESP2; use HELLO to switch.";
    /// Connections of `maxclients` that are reserved for `priority-subnets`.
    reserved: Vec<u8> = b"0".to_vec() => "maxclients-reserved", text(only_zero),
        accepted "Only 0 is accepted. Replicas, Sentinels and local administrators get in beyond `maxclients`.";
    /// Subnets whose clients have priority.
    priority_subnets: Option<Vec<u8>> = None => "priority-subnets", optional_text(anything), accepted NO_PRIORITY;
    /// Microseconds between two polls for events with priority.
    priority_poll_interval_us: u32 = 2000 => "priority-preemptive-poll-interval-us", int(0, INT_MAX),
        accepted NO_PRIORITY;
}
