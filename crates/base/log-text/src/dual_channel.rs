//! Dual-channel full sync. Valkey's tests and log filters match on parts of these lines.

/// The primary has answered `PSYNC` with `+DUALCHANNELSYNC`.
pub fn offered(replica: &str) -> String {
    format!("Dual channel replication: replica {replica} needs a full sync, which continues on an RDB channel")
}

/// The replica has got that answer.
pub const OPENING: &str = "Dual channel replication: PSYNC is not possible, opening the RDB channel";

/// The replica's buffer for the stream is full.
pub fn buffer_full(limit: u64) -> String {
    format!(
        "Dual channel replication: Replication buffer limit reached ({limit} bytes), stopping buffering. The primary keeps \
         the rest of the stream. See replica-full-sync-buffer-limit"
    )
}

/// The replica has applied that buffer.
pub const APPLIED: &str = "Dual channel replication: the buffered stream is applied";

/// A replica has not asked for the stream that follows its snapshot, in time or before the backlog was full.
pub fn no_psync(replica: &str) -> String {
    format!(
        "Dual channel replication: Replica main channel failed to establish PSYNC within the grace period. The stream is no \
         longer kept for {replica}"
    )
}
