//! What was seen of a deployment, once. Nothing here asks anybody.

use client::Address;
use cluster_admin::{Node, Picture as Cluster};
use discovery::Fields;

use crate::facts::Slow;
use crate::text::{shell_word, shown};

const UNVERIFIED: &str = "the password is not sent to an address found through Sentinel hello messages; give the address of a Sentinel instead";

/// The servers that belong together, the one that was named first.
#[derive(Clone, Debug, Default)]
pub struct Picture {
    pub servers: Vec<Server>,
    /// This machine, if one of them runs on it: `overcommit`, `somaxconn`, `clocksource`, `total`, `available`.
    pub machine: Option<Fields>,
    /// Servers that were named by others, and were too many to be asked.
    pub left_out: usize,
    /// The addresses that were found without Sentinel hello messages, and so may be sent the password.
    pub verified: Vec<Address>,
}

/// One server, in its own words.
#[derive(Clone, Debug)]
pub struct Server {
    pub address: Address,
    /// The tool that talks to it, with all flags but those that say where it is.
    pub tool: String,
    /// Why it could not be asked, or not to the end.
    pub away: Option<String>,
    /// It was not sent the password, because its address goes back to a Sentinel hello message, which any client can publish.
    pub is_unverified: bool,
    /// Questions that it does not answer, or not to this user, and its reason.
    pub unseen: Vec<(String, String)>,
    pub info: Fields,
    pub config: Fields,
    /// The lines of CLIENT LIST.
    pub clients: Vec<Fields>,
    /// The lines of ACL LIST, without hashes of passwords.
    pub users: Vec<String>,
    pub slow: Vec<Slow>,
    /// LATENCY LATEST: what took long, and for how many milliseconds at worst.
    pub events: Vec<(String, i64)>,
    /// The cluster as this node sees it.
    pub nodes: Vec<Node>,
    /// Of a Sentinel: what it watches. Besides its own words `usable` has its answer to CKQUORUM.
    pub watched: Vec<Fields>,
    /// Other servers that a Sentinel names.
    pub named: Vec<Address>,
    /// Milliseconds that its clock is ahead of ours.
    pub clock: Option<i64>,
    /// Its process, if it runs here: `open_files`, `huge_pages`, `swapped`, `disk_free`, `disk_total`.
    pub process: Fields,
}

/// By what servers are sorted: neighbours on a machine stand together.
pub fn order(address: &Address) -> (String, u16) {
    match address {
        Address::Unix(path) => (path.to_string_lossy().into_owned(), 0),
        Address::Tcp { host, port } => (host.clone(), *port),
    }
}

impl Picture {
    /// Those that hold data and answer.
    pub fn data(&self) -> impl Iterator<Item = &Server> {
        self.servers.iter().filter(|server| !server.info.is_empty() && server.holds_data())
    }

    pub fn sentinels(&self) -> impl Iterator<Item = &Server> {
        self.servers.iter().filter(|server| server.is_sentinel())
    }

    /// The `site-name` of the first server that has one.
    pub fn site_name(&self) -> Option<&str> {
        self.data().find_map(|server| server.info.get("site_name"))
    }

    /// For tools that change servers: why the deployment must be found from a Sentinel's address instead.
    pub fn needs_sentinel_address(&self) -> Option<String> {
        let mut unverified = self.servers.iter().filter(|server| server.is_unverified);
        let server =
            unverified.find(|server| server.lacks_login() || !server.info.is_empty() && !server.is_sentinel())?;
        Some(format!("{}: {UNVERIFIED}", shown(&server.address.to_string())))
    }

    /// The cluster, in the words of the first node that told of it.
    pub fn cluster(&self) -> Option<Cluster> {
        let nodes = &self.data().find(|server| !server.nodes.is_empty())?.nodes;
        Some(Cluster::new(nodes.clone()))
    }
}

impl Server {
    pub fn new(address: Address, tool: String) -> Server {
        Server {
            address,
            tool,
            away: None,
            is_unverified: false,
            unseen: Vec::new(),
            info: Fields::default(),
            config: Fields::default(),
            clients: Vec::new(),
            users: Vec::new(),
            slow: Vec::new(),
            events: Vec::new(),
            nodes: Vec::new(),
            watched: Vec::new(),
            named: Vec::new(),
            clock: None,
            process: Fields::default(),
        }
    }

    /// The beginning of a command line that talks to it.
    pub fn command_line(&self) -> String {
        let tool = &self.tool;
        match &self.address {
            Address::Unix(path) => format!("{tool} -s {}", shell_word(&path.to_string_lossy())),
            Address::Tcp { host, port } if host == "127.0.0.1" => format!("{tool} -p {port}"),
            Address::Tcp { host, port } => format!("{tool} -h {} -p {port}", shell_word(host)),
        }
    }

    /// Whether it requires the password that was withheld from it.
    pub fn lacks_login(&self) -> bool {
        self.is_unverified && self.info.is_empty() && !self.unseen.is_empty()
    }

    /// Why nothing is known about it.
    pub fn silence(&self) -> String {
        match (&self.away, self.unseen.first()) {
            _ if self.lacks_login() => UNVERIFIED.to_owned(),
            (Some(why), _) => shown(why),
            (None, Some((_, why))) if why.starts_with("NOAUTH") => {
                "authentication required (use --askpass or set REDISCLI_AUTH)".to_owned()
            }
            (None, Some((_, why))) => format!("INFO failed: {}", shown(why)),
            (None, None) => "INFO returned nothing".to_owned(),
        }
    }

    pub fn is_sentinel(&self) -> bool {
        self.info.is_sentinel()
    }

    /// Whether it is neither a Sentinel nor a proxy.
    pub fn holds_data(&self) -> bool {
        !self.is_sentinel() && !self.info.is_proxy()
    }

    pub fn is_replica(&self) -> bool {
        self.info.is("role", "slave")
    }

    pub fn is_in_cluster(&self) -> bool {
        self.info.is_cluster()
    }

    /// The program and its version.
    pub fn program(&self) -> (&'static str, &str) {
        let names = [
            ("Rubellite", "proxy_version"),
            ("Rubellite", "rubellite_version"),
            ("Valkey", "valkey_version"),
            ("Redis", "redis_version"),
        ];
        names.into_iter().find_map(|(name, field)| Some((name, self.info.get(field)?))).unwrap_or(("a server", ""))
    }

    /// Whether it copies its process to save: ours does not.
    pub fn forks(&self) -> bool {
        self.program().0 != "Rubellite"
    }

    pub fn keys(&self) -> i64 {
        i64::try_from(self.info.keys()).unwrap_or(i64::MAX)
    }

    pub fn role(&self) -> &'static str {
        match self {
            _ if self.info.is_empty() => "away",
            _ if self.is_sentinel() => "sentinel",
            _ if self.info.is_proxy() => "proxy",
            _ if self.is_replica() => "replica",
            _ => "primary",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_can_be_reached_by_hand() {
        for (address, line) in [
            (Address::tcp("127.0.0.1", 7), "cli --tls -p 7"),
            (Address::tcp("$(x)", 7), "cli --tls -h '$(x)' -p 7"),
            (Address::unix("/a b"), "cli --tls -s '/a b'"),
        ] {
            assert_eq!(Server::new(address, "cli --tls".to_owned()).command_line(), line);
        }
    }

    #[test]
    fn who_is_silent_has_a_reason() {
        let mut server = Server::new(Address::tcp("h", 1), String::new());
        server.unseen.push(("INFO all".to_owned(), "NOAUTH Authentication required.".to_owned()));
        assert!(server.silence().contains("--askpass"));
        server.away = Some("Connection refused".to_owned());
        assert_eq!(server.silence(), "Connection refused");
    }

    #[test]
    fn programs_tell_their_own_name() {
        let mut server = Server::new(Address::tcp("h", 1), String::new());
        for (info, program) in [
            ("redis_version:8.0.6", ("Redis", "8.0.6")),
            ("redis_version:7.2.4\nvalkey_version:9.1.2", ("Valkey", "9.1.2")),
            ("redis_version:7.2.4\nrubellite_version:0.1.0", ("Rubellite", "0.1.0")),
        ] {
            server.info = Fields::of_lines(info);
            assert_eq!(server.program(), program);
        }
    }
}
