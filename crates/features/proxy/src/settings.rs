//! The directives that the routing core reads.

use command::{Mode, Registry};
use config::directives::proxy::{CrossSlot, ReadFrom, UnknownOutcome};
use config::{Config, OutputBufferLimits};
use discovery::{Address, HostPort};

use crate::class::Handling;

/// The proxy's configuration, validated.
#[derive(Clone)]
pub struct Settings {
    pub seeds: Vec<Address>,
    /// What `INFO` shows for this process. The caller fills these in.
    pub run_id: String,
    pub config_file: String,
    /// The commands, under the names that the servers give them.
    pub(crate) registry: Registry,
    pub(crate) name: Option<String>,
    /// The arguments of `AUTH` for reading the topology; empty without a password.
    pub(crate) login: Vec<Vec<u8>>,
    /// For that login, if it is `_member`'s.
    pub(crate) context: challenge::Context,
    pub(crate) timeout_ms: Option<u64>,
    pub(crate) failover_wait_ms: u64,
    pub(crate) reads_from_replicas: bool,
    pub(crate) splits: bool,
    pub(crate) closes_on_unknown_outcome: bool,
    pub(crate) protected_mode: bool,
    pub(crate) port: u16,
    pub(crate) max_clients: u64,
    pub(crate) idle_timeout_ms: Option<u64>,
    pub(crate) max_bulk_len: u64,
    pub(crate) max_input: usize,
    pub(crate) max_output: OutputBufferLimits,
    pub(crate) max_memory: Option<u64>,
}

impl Settings {
    /// The error is a message for the operator.
    pub fn new(config: &Config) -> Result<Settings, String> {
        let proxy = &config.proxy;
        if proxy.upstream.is_empty() {
            return Err(
                "No upstream is configured. Name a server, cluster node or Sentinel: --upstream host:port".into()
            );
        }
        if proxy.upstream_user.is_some() && proxy.upstream_password.is_none() {
            return Err("upstream-user needs upstream-password".into());
        }
        let millis = |seconds: u32| (seconds > 0).then_some(u64::from(seconds) * 1000);
        Ok(Settings {
            seeds: proxy.upstream.iter().map(|word| seed(word)).collect::<Result<_, _>>()?,
            run_id: String::new(),
            config_file: String::new(),
            registry: Registry::new(Mode::Server),
            name: proxy.upstream_name.as_deref().map(|name| String::from_utf8_lossy(name).into_owned()),
            login: proxy.upstream_user.iter().chain(&proxy.upstream_password).cloned().collect(),
            context: config.login_context(),
            timeout_ms: millis(proxy.upstream_timeout),
            failover_wait_ms: millis(proxy.failover_wait).unwrap_or(0),
            reads_from_replicas: proxy.read_from == ReadFrom::Replica,
            splits: proxy.cross_slot == CrossSlot::Split,
            closes_on_unknown_outcome: proxy.unknown_outcome == UnknownOutcome::Close,
            protected_mode: config.network.protected_mode,
            port: config.main_port(),
            max_clients: config.clients.maxclients.into(),
            idle_timeout_ms: millis(config.network.timeout),
            max_bulk_len: config.clients.proto_max_bulk_len,
            max_input: usize::try_from(config.clients.client_query_buffer_limit).unwrap_or(usize::MAX),
            max_output: config.clients.client_output_buffer_limit,
            max_memory: config.clients.maxmemory_clients.of(config.memory.maxmemory).filter(|&bytes| bytes > 0),
        })
    }

    /// The same for servers with renamed commands. The error is a message for the operator.
    pub fn with_renames(self, registry: Registry) -> Result<Settings, String> {
        let is_renamed = |name: &str| registry.renames().any(|(own, _)| own == name.as_bytes());
        let needed =
            registry.iter().find(|(_, row)| Handling::of(row).class.needs_own_name() && is_renamed(row.fullname));
        match needed.map(|(_, row)| row.fullname.to_uppercase()) {
            Some(name) => Err(format!("{name} cannot be renamed: the proxy sends it by that name")),
            None => Ok(Settings { registry, ..self }),
        }
    }
}

fn seed(word: &[u8]) -> Result<Address, String> {
    let parse = || {
        let HostPort { host, port } = HostPort::parse(std::str::from_utf8(word).ok()?)?;
        (port > 0 && !host.is_empty() && !host.contains(['/', '@'])).then(|| Address::tcp(host, port))
    };
    parse().ok_or_else(|| format!("upstream: '{}' is not host:port", word.escape_ascii()))
}
