//! The table of directives, one file per subject, and the [`Config`] that they make up.
//!
//! Someone who looks for a directive guesses its file: `replica-priority` is in `replication.rs`. A row reads
//!
//! ```text
//!   /// What it does.
//!   field: Type = default => "name" | "other-name", kind(limits), [flags], takes EFFECT;
//! ```
//!
//! where `takes` names what has to happen when the value changes ([`crate::effect`]); most rows have none, and are read where
//! they are needed. With `accepted REASON` in its place the directive is known and does nothing; `docs/reference/directives.md`
//! repeats the reason, and `cargo xtask tidy` finds a row that nobody reads, or one that says so and is read.
//! The flags give its scope: `shared` for a value that `shared-config` distributes, `per_host` for one that may differ
//! between nodes, and `per_process` if `adopt` must not even copy it to a successor on the same host. A row with none
//! is set on each node and should be equal on all, which `doctor` checks.
//! Names that mean something only as lines of a file (`include`, `user`, `rename-command`, …) are in
//! [`mod@crate::load`].

use crate::directive::Directive;
use crate::effect::Effect;

macro_rules! sections {
    ($( $(#[doc = $doc:literal])* $file:ident: $Section:ident ),+ $(,)?) => {
        $( pub mod $file; )+

        /// Everything that can be configured, as the server reads it. Make it with [`crate::load()`], share it in an
        /// `Arc`, change it with [`crate::set`].
        #[derive(Clone, Debug, Default, PartialEq)]
        pub struct Config {
            $( $(#[doc = $doc])* pub $file: $file::$Section, )+
            /// Where it was read from, for who writes it back.
            pub sources: $crate::sources::Sources,
            /// Set while the server is a member of its `group`. No directive gives it.
            pub membership: Option<group::Membership>,
            /// The bytes of memory and swap that the server's container may use, or 0. No directive gives it.
            pub container_memory: u64,
            /// What the challenges of this process share. No directive gives it.
            pub challenges: challenge::Context,
        }

        static TABLES: &[&[Directive]] = &[ $( $file::TABLE ),+ ];
    };
}

sections! {
    /// Where it listens.
    network: Network,
    /// TLS on those places.
    tls: Tls,
    /// The process: its title, log, user-visible habits.
    general: General,
    /// The threads that run commands.
    threads: Threads,
    /// Who may connect and do what.
    security: Security,
    /// What one client may use.
    clients: Clients,
    /// What all of the data may use.
    memory: Memory,
    /// What is freed in the background.
    lazyfree: Lazyfree,
    /// RDB files.
    snapshot: Snapshot,
    /// The append-only file.
    aof: Aof,
    /// Continuous backups.
    archive: Archive,
    /// Primary and replica.
    replication: Replication,
    /// Groups.
    group: Group,
    /// Slots, gossip, failover.
    cluster: Cluster,
    /// Active-active replication.
    site: Site,
    /// What `rubellite proxy` forwards to, and how.
    proxy: Proxy,
    /// EVAL and FUNCTION.
    scripting: Scripting,
    /// Queries of indexes.
    search: Search,
    /// New time series and filters.
    types: Types,
    /// Slow and large commands.
    commandlog: Commandlog,
    /// Latency figures.
    latency: Latency,
    /// Keyspace notifications.
    events: Events,
    /// When compact encodings give way.
    encodings: Encodings,
    /// Start, end and life in the operating system.
    process: Process,
}

/// All directives, by subject.
pub fn all() -> impl Iterator<Item = &'static Directive> {
    TABLES.iter().copied().flatten()
}

/// The directive called `name`, or known by it as another name, in any case.
pub fn find(name: &[u8]) -> Option<&'static Directive> {
    all().find(|directive| directive.names().any(|known| known.as_bytes().eq_ignore_ascii_case(name)))
}

impl Config {
    /// `dbfilename` as a file, a flag or `CONFIG SET` has given it.
    pub fn configured_dbfilename(&self) -> &[u8] {
        self.sources.own_snapshot.as_ref().map_or(&self.snapshot.dbfilename, |(configured, _)| configured)
    }

    /// Changes the effective `dbfilename`. `CONFIG REWRITE` keeps the configured one, because servers may share their file.
    pub fn use_snapshot(&mut self, name: Vec<u8>) {
        let configured = self.configured_dbfilename().to_vec();
        self.sources.own_snapshot = (configured != name).then(|| (configured, name.clone()));
        self.snapshot.dbfilename = name;
    }

    /// The port by which people know this server: that for plain connections, or else that for TLS.
    pub fn main_port(&self) -> u16 {
        if self.network.port == 0 { self.tls.port } else { self.network.port }
    }

    /// The port at which other servers of its group reach it.
    pub fn link_port(&self) -> u16 {
        if self.tls.replication && self.tls.port != 0 { self.tls.port } else { self.network.port }
    }
}

/// Directives without effect that `config` gives another value than the default: what was set in vain.
pub fn in_vain(config: &Config) -> Vec<&'static str> {
    let default = Config::default();
    let in_vain =
        |directive: &&Directive| matches!(directive.effect, Effect::None(_)) && !directive.same(config, &default);
    all().filter(in_vain).map(|directive| directive.name).collect()
}

/// The directives that need a restart and differ between the configuration at startup and the `current` one.
pub fn pending_restart(startup: &Config, current: &Config) -> Vec<&'static str> {
    let is_pending = |directive: &&Directive| directive.effect == Effect::Restart && !directive.same(startup, current);
    all().filter(is_pending).map(|directive| directive.name).collect()
}

/// Directives of the past that are read with one value and forgotten, as the peers do. They are not shown.
pub const OBSOLETE: &[&str] =
    &["list-max-ziplist-entries", "list-max-ziplist-value", "lua-replicate-commands", "events-per-io-thread"];

const INT_MAX: i128 = i32::MAX as i128;
const UINT_MAX: i128 = u32::MAX as i128;
const LONG_MAX: i128 = i64::MAX as i128;
/// The largest size that fits a signed 64-bit integer, in bytes.
const SIZE_MAX: u64 = i64::MAX as u64;
const MB: u64 = 1 << 20;
const GB: u64 = 1 << 30;

const OTHER_MIGRATION: &str = "Atomic slot migration uses Valkey's protocol and directives.";
const NO_RDMA: &str = "RDMA is not supported.";
const NO_FORK: &str = "The server does not fork.";

#[cfg(test)]
mod tests;
