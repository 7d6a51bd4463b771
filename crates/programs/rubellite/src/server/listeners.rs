//! The TCP ports of a server. A start opens what [`all`] lists, and `--check` tries the same.

use config::Config;
use runtime::listen::{self, Refused, TcpOptions};
use runtime::log;

/// What a server can listen for.
#[derive(Clone, Copy, PartialEq)]
pub enum Port {
    Plain,
    Tls,
    Bus,
    Group,
    /// That of a group member's Sentinel.
    Sentinel,
    Metrics,
    Console,
}

/// A port and its addresses, as a configuration gives them.
pub struct Listener {
    pub port: Port,
    pub number: u16,
    /// In the syntax of `bind`.
    pub addresses: Vec<String>,
    is_wanted: bool,
    options: TcpOptions,
}

/// Every listener of a server with this configuration.
pub fn all(config: &Config) -> impl Iterator<Item = Listener> {
    Port::ALL.into_iter().filter_map(|port| port.wanted(config))
}

impl Port {
    pub const ALL: [Port; 7] =
        [Port::Plain, Port::Tls, Port::Bus, Port::Group, Port::Sentinel, Port::Metrics, Port::Console];

    /// Its name for users, which is its directive if it has one.
    pub fn name(self) -> &'static str {
        match self {
            Port::Plain => "port",
            Port::Tls => "tls-port",
            Port::Bus => "cluster-port",
            Port::Group => "group-port",
            Port::Sentinel => "Sentinel port",
            Port::Metrics => "metrics-port",
            Port::Console => "console-port",
        }
    }

    /// `None` if a server with this configuration does not listen there.
    pub fn wanted(self, config: &Config) -> Option<Listener> {
        Some(self.listener(config)).filter(|listener| listener.is_wanted)
    }

    /// Also if it is not wanted yet, as the ports of a server that is about to join a group.
    pub fn listener(self, config: &Config) -> Listener {
        let network = &config.network;
        let (number, bind) = match self {
            Port::Plain => (network.port, &network.bind),
            Port::Tls => (config.tls.port, &network.bind),
            Port::Bus => (node::cluster::settings(config).listening_bus_port(), &network.bind),
            Port::Group => (config.group_port().unwrap_or_default(), &network.bind),
            Port::Sentinel => (config.group_sentinel_port().unwrap_or_default(), &network.bind),
            Port::Metrics => (network.metrics_port, &network.metrics_bind),
            Port::Console => (network.console_port, &network.console_bind),
        };
        let is_wanted = match self {
            Port::Bus => config.cluster.enabled,
            Port::Group | Port::Sentinel => config.membership.is_some(),
            Port::Plain | Port::Tls | Port::Metrics | Port::Console => number != 0 && !bind.is_empty(),
        };
        let mut addresses = Vec::from_iter(bind.iter().map(|it| String::from_utf8_lossy(it).into_owned()));
        // For HTTP, `::` alone means both IP versions. In `bind` it means only IPv6.
        if matches!(self, Port::Metrics | Port::Console) && addresses == ["::"] {
            addresses.push("-0.0.0.0".to_owned());
        }
        let options = TcpOptions { backlog: network.tcp_backlog as i32, mark: network.socket_mark_id };
        Listener { port: self, number, addresses, is_wanted, options }
    }
}

impl Listener {
    /// The sockets, and a warning for each optional address that this host lacks. Only a member may do without any.
    pub fn bind(&self) -> Result<(Vec<listen::Listener>, Vec<String>), Refused> {
        let (sockets, warnings) = listen::tcp(&self.addresses, self.number, &self.options)?;
        match sockets.is_empty() && !matches!(self.port, Port::Group | Port::Sentinel) {
            true => Err(Refused { warnings }),
            false => Ok((sockets, warnings)),
        }
    }

    /// The same, with the warnings in the log.
    pub fn open(&self) -> Option<Vec<listen::Listener>> {
        let (sockets, warnings) = self.bind().map_or_else(|it| (None, it.warnings), |it| (Some(it.0), it.1));
        warnings.iter().for_each(log::warning);
        sockets
    }

    /// The same for a member's port, whose addresses have been logged for another port.
    pub fn open_for_member(&self) -> Result<Vec<listen::Listener>, String> {
        self.bind().map(|(sockets, _)| sockets).map_err(|refused| {
            let (name, why) = (self.port.name(), refused.warnings.join(". "));
            format!("the {name} {} of this group member is not free. {why}", self.number)
        })
    }
}
