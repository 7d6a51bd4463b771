//! From the first line to serving clients.

/// `sentinel-guard-ms`.
pub fn guarded(ms: u64) -> String {
    format!("Rejecting writes until REPLICAOF assigns this server's role, or for {ms} ms (sentinel-guard-ms)")
}

pub const UNGUARDED: &str = "No other role was assigned to this server: accepting writes";

/// Sentinels have monitored this server before.
pub const WAITS_FOR_SENTINELS: &str =
    "Holding writes until the Sentinels confirm that this server is still the primary";

pub const CONFIRMED: &str = "The Sentinels have confirmed that this server is the primary: accepting writes";

/// The process did not run for `ms`.
pub fn stalled(ms: i64) -> String {
    format!("This server was unresponsive for {ms} ms and may have been replaced. {WAITS_FOR_SENTINELS}")
}

pub const REPLACED: &str =
    "A Sentinel names another server as the primary: holding writes until this server is reconfigured";

pub const STALE: &str = "A replica has data that this restarted primary lacks: holding writes and refusing full syncs until a \
                         replica is promoted. To keep this server's data instead, run REPLICAOF NO ONE here and repeat \
                         REPLICAOF on each replica";

/// `why` is the system's reason.
pub fn watchers_not_kept(file: &str, why: &str) -> String {
    format!(
        "Cannot write {file}: {why}. After a restart this server will not wait for its Sentinels to confirm its role"
    )
}

pub const CONFIGURATION_LOADED: &str = "Configuration loaded";
pub const INITIALIZED: &str = "Server initialized";
/// With the kind of connection behind it: `tcp`, `unix`, `tls`.
pub const READY: &str = "Ready to accept connections";

/// The first line: `oO0OoO0OoO0Oo <name> is starting oO0OoO0OoO0Oo`.
pub fn starting(name: &str) -> String {
    format!("oO0OoO0OoO0Oo {name} is starting oO0OoO0OoO0Oo")
}

pub fn version(name: &str, version: &str, bits: usize, pid: u32) -> String {
    format!("{name} version={version}, bits={bits}, pid={pid}, just started")
}

/// `mode` is `standalone`, `cluster` or `sentinel`.
pub fn mode(mode: &str, port: u16) -> String {
    format!("Running mode={mode}, port={port}.")
}

/// `kind` is `tcp`, `unix` or `tls`.
pub fn ready(kind: &str) -> String {
    format!("{READY} {kind}")
}

/// `kind` is `tcp`, `unix` or `tls`.
pub fn no_listener(port: u16, kind: &str) -> String {
    format!("Failed listening on port {port} ({kind}), aborting.")
}

/// `unixsocketgroup` names a group that this host does not have.
pub fn no_such_group(name: &str) -> String {
    format!("unixsocketgroup: there is no group '{name}' on this host, aborting.")
}

pub const NOWHERE: &str = "Configured to not listen anywhere, exiting.";

/// Follows the line with the file and the reason.
pub const TLS_FAILED: &str = "Failed to configure TLS. Check logs for more info.";

pub const BY_SYSTEMD: &str = "Supervised by systemd. Please make sure you set appropriate values for TimeoutStartSec and \
                              TimeoutStopSec in your service unit.";
pub const NO_SYSTEMD: &str = "systemd supervision error: NOTIFY_SOCKET not found!";
pub const BY_UPSTART: &str = "supervised by upstart, will stop to signal readiness.";
pub const NO_UPSTART: &str = "upstart supervision requested, but UPSTART_JOB not found!";

/// The gem, with what people and tools look for beside it.
pub fn logo(version: &str, mode: &str, port: u16, pid: u32) -> String {
    format!(
        r"
      .-------.      Rubellite {version} (64 bit)
    .'  /   \  '.    Running in {mode} mode
   /___/_____\___\   Port: {port}
   \   \     /   /   PID: {pid}
    '.  \   /  .'
      '. \ / .'
         '-'

"
    )
}

pub fn default_config(name: &str) -> String {
    format!(
        "Warning: no config file specified, using the default config. In order to specify a config file use {name} \
         /path/to/redis.conf"
    )
}

pub const SENTINEL_WITHOUT_FILE: &str = "Sentinel needs config file on disk to save state. Exiting...";

/// sentinel.conf cannot be written; `why` is the operating system's text.
pub fn sentinel_file(path: &str, why: &str) -> String {
    format!("Sentinel config file {path} is not writable: {why}. Exiting...")
}

pub fn config_file(path: &str, why: &str) -> String {
    format!("Fatal error, can't open config file '{path}': {why}")
}

/// The last line on standard error when a server fails to start after `daemonize yes` has taken effect.
pub const DAEMON_FAILED: &str = "The server failed to start.";
