//! The directives of `rubellite proxy`. A server refuses to start with them, unless it has `cluster` and so shares its file.

use super::INT_MAX;
use crate::kind::{YES_NO, anything, choice, int, optional_text, upstreams};

choice! {
    /// Which nodes serve read-only commands.
    ReadFrom {
        /// The primary, so every read sees all earlier writes.
        Primary = "primary",
        /// A replica if the shard has one. Reads may be stale.
        Replica = "replica",
    }
}

choice! {
    /// What happens to a transaction or a blocking pop whose keys are in several slots.
    CrossSlot {
        /// It fails with `CROSSSLOT`.
        Refuse = "refuse",
        /// It runs slot by slot, without isolation.
        Split = "split",
    }
}

choice! {
    /// What a client sees when its write was sent and not answered.
    UnknownOutcome {
        /// An error that libraries do not retry.
        Error = "error",
        /// Its connection is closed, as by a failed server.
        Close = "close",
    }
}

section! {
    /// The proxy.
    Proxy in proxy;

    /// The port of a proxy that starts from a node's file with `cluster`. 0 means the node's port plus 20000.
    port: u16 = 0 => "proxy-port", int(0, 65_535), [immutable, hidden, per_process];
    /// The `host:port` addresses of cluster nodes, of Sentinels, or of a standalone server, separated by spaces or
    /// commas. Several lines add up; the command line replaces the file's.
    upstream: Vec<Vec<u8>> = Vec::new() => "upstream", upstreams(), [immutable, hidden];
    /// The name under which the Sentinels monitor the primary. It may be omitted if they monitor only one.
    upstream_name: Option<Vec<u8>> = None => "upstream-name", optional_text(anything), [immutable, hidden];
    /// The ACL user that reads the topology and checks the nodes. Clients' requests never run as this user.
    upstream_user: Option<Vec<u8>> = None => "upstream-user", optional_text(anything), [immutable, hidden];
    /// The password of `upstream-user`, or of the default user.
    upstream_password: Option<Vec<u8>> = None => "upstream-password", optional_text(anything),
        [immutable, hidden, sensitive];
    /// Use TLS for upstream connections, with the certificates of the `tls-*` directives.
    upstream_tls: bool = false => "upstream-tls", YES_NO, [immutable, hidden];
    /// Seconds after which a server that owes a reply and sends nothing is disconnected; 0 disables the timeout. Blocking
    /// commands get their own timeout in addition.
    upstream_timeout: u32 = 30 => "upstream-timeout", int(0, INT_MAX), [immutable, hidden];
    /// Seconds for which a request waits for an unavailable shard before it fails.
    failover_wait: u32 = 20 => "failover-wait", int(0, INT_MAX), [immutable, hidden];
    /// What a client sees when its write was sent and not answered. After `close`, many libraries reconnect and repeat
    /// the write.
    unknown_outcome: UnknownOutcome = UnknownOutcome::Error => "unknown-outcome", choice(), [immutable, hidden];
    /// Which nodes serve read-only commands. Reads from a replica may be stale.
    read_from: ReadFrom = ReadFrom::Primary => "read-from", choice(), [immutable, hidden];
    /// Whether transactions and blocking list pops may span hash slots. `split` gives up the isolation of such a
    /// transaction.
    cross_slot: CrossSlot = CrossSlot::Refuse => "cross-slot", choice(), [immutable, hidden];
}
