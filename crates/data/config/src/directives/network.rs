//! Sockets: where the server listens, and how connections are kept.

use super::{INT_MAX, MB, NO_RDMA, UINT_MAX};
use crate::kind::{YES_NO, addresses, anything, int, octal, optional_text};

section! {
    /// Sockets.
    Network in network;

    /// Addresses to listen on. `*` means all IPv4 and `::*` all IPv6 addresses; a `-` prefix makes an address optional; an
    /// empty list disables TCP.
    bind: Vec<Vec<u8>> = vec![b"*".to_vec(), b"-::*".to_vec()] => "bind", addresses(), [per_host], takes Listeners;
    /// TCP port; 0 disables it.
    port: u16 = 6379 => "port", int(0, 65535), [per_process], takes Listeners;
    /// Reject remote clients while the default user has no password. A separate Sentinel admits them, but only for
    /// discovery, hello messages and votes.
    protected_mode: bool = true => "protected-mode", YES_NO;
    /// Length of the TCP listen backlog.
    tcp_backlog: u32 = 511 => "tcp-backlog", int(0, INT_MAX), [immutable, per_host];
    /// Path of a Unix socket.
    unixsocket: Option<Vec<u8>> = None => "unixsocket", optional_text(anything), [immutable, per_process];
    /// Group that owns the Unix socket.
    unixsocketgroup: Option<Vec<u8>> = None => "unixsocketgroup", optional_text(anything), [immutable, per_process];
    /// Permissions of the Unix socket; 0 leaves them to the umask.
    unixsocketperm: u32 = 0 => "unixsocketperm", octal(0o777), [immutable, per_process];
    /// Seconds after which an idle client is disconnected; 0 disables the timeout.
    timeout: u32 = 0 => "timeout", int(0, INT_MAX), [shared];
    /// TCP keepalive interval in seconds; 0 disables it.
    tcp_keepalive: u32 = 300 => "tcp-keepalive", int(0, INT_MAX), [shared], takes Keepalive;
    /// Send frequently read strings of 256 KB to 16 MB with `vmsplice` instead of copying them. Linux only; never with TLS.
    zero_copy_replies: bool = true => "zero-copy-replies", YES_NO, [per_host], takes ZeroCopy;
    /// Source address of outgoing connections to other servers.
    bind_source_addr: Option<Vec<u8>> = None => "bind-source-addr", optional_text(anything), [per_host];
    /// Mark (`SO_MARK`) set on listening sockets, for routing rules.
    socket_mark_id: u32 = 0 => "socket-mark-id", int(0, UINT_MAX), [immutable, per_host];
    /// HTTP port for Prometheus metrics and for health and readiness probes; 0 disables it.
    metrics_port: u16 = 0 => "metrics-port", int(0, 65535), [immutable, restatable, per_host];
    /// Addresses on which `metrics-port` listens.
    metrics_bind: Vec<Vec<u8>> = vec![b"127.0.0.1".to_vec()] => "metrics-bind", addresses(),
        [immutable, restatable, per_host];
    /// HTTP port of the web console, where the server's ACL users log in; 0 disables it.
    console_port: u16 = 0 => "console-port", int(0, 65535), [immutable, restatable, per_host];
    /// Addresses on which `console-port` listens. The traffic is not encrypted.
    console_bind: Vec<Vec<u8>> = vec![b"127.0.0.1".to_vec()] => "console-bind", addresses(),
        [immutable, restatable, per_host];
    /// OpenTelemetry collector that receives slow commands as traces, such as `http://host:4318`.
    otlp_endpoint: Option<Vec<u8>> = None => "otlp-endpoint", optional_text(anything),
        [immutable, restatable, per_host];
    /// Multipath TCP on listening sockets.
    mptcp: bool = false => "mptcp", YES_NO, [immutable], accepted NO_MPTCP;
    /// Multipath TCP on the replication link.
    repl_mptcp: bool = false => "repl-mptcp", YES_NO, [immutable], accepted NO_MPTCP;
    /// Connections accepted per event loop iteration.
    max_new_connections_per_cycle: u32 = 10 => "max-new-connections-per-cycle", int(1, 1000),
        accepted "Accepting connections does not delay other threads, so it is not limited.";
    /// RDMA port; 0 disables it.
    rdma_port: u16 = 0 => "rdma-port", int(0, 65535), [per_host], accepted NO_RDMA;
    /// Addresses for RDMA.
    rdma_bind: Vec<Vec<u8>> = Vec::new() => "rdma-bind", addresses(), [per_host], accepted NO_RDMA;
    /// Size of the RDMA receive buffer.
    rdma_rx_size: u32 = MB as u32 => "rdma-rx-size", int(64 << 10, 16 << 20), [immutable], accepted NO_RDMA;
    /// Completion vector of RDMA; -1 chooses one.
    rdma_completion_vector: i32 = -1 => "rdma-completion-vector", int(-1, 1024), [immutable], accepted NO_RDMA;
}

const NO_MPTCP: &str = "Multipath TCP is not supported.";
