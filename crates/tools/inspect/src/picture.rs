//! The model of a deployment: what its servers reported in one survey, and how they are related. It does no I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use client::Address;
use cluster_admin::Picture as Cluster;
use discovery::sentinel::Instance;
use discovery::{Fields, Kind, Node, Unready};

use crate::access::Failure;
use crate::acl::User;
use crate::facts::{Histogram, Slow};
use crate::group;
use crate::login::Login;
use crate::renames::Hidden;
use crate::text::{shell_word, shown};
use crate::traffic::OwnCalls;

/// The servers that belong together, the one that was named first.
#[derive(Clone, Debug, Default)]
pub struct Picture {
    pub servers: Vec<Server>,
    /// This machine, if one of them runs on it: `overcommit`, `somaxconn`, `clocksource`, `total`, `available`.
    pub machine: Option<Fields>,
    /// Servers that were named by others, and were too many to be asked.
    pub left_out: usize,
}

/// One server, in its own words.
#[derive(Clone, Debug)]
pub struct Server {
    pub address: Address,
    /// Other addresses at which it has answered.
    pub aliases: Vec<Address>,
    /// What those addresses resolved to.
    pub ips: Vec<IpAddr>,
    /// The tool that talks to it, with all flags but those that say where it is.
    pub tool: String,
    /// Why it could not be asked, or not to the end.
    pub away: Option<Failure>,
    /// It was not sent the password, because its address goes back to a Sentinel hello message, which any client can publish.
    pub is_unverified: bool,
    /// Questions that it does not answer, or not to this user, and its reason.
    pub unseen: Vec<(String, String)>,
    pub info: Fields,
    /// How much of the load in `info` came from this tool.
    pub own_calls: OwnCalls,
    /// CONFIG GET, with digests in place of secrets.
    pub config: Fields,
    /// The settings that the profile gives it. See [`crate::access::Access::profile`].
    pub profile: Arc<Fields>,
    /// The lines of CLIENT LIST.
    pub clients: Vec<Fields>,
    /// The lines of ACL LIST, with the password hashes masked.
    pub users: Vec<String>,
    /// As whom it logs in at its peers; empty if that is unknown.
    pub logins: Vec<Login>,
    /// Its renamed and disabled commands, if they are known.
    pub hidden: Option<Hidden>,
    /// A digest of the code of each function library, if they are known.
    pub libraries: Option<BTreeMap<String, String>>,
    pub slow: Vec<Slow>,
    pub histograms: BTreeMap<String, Histogram>,
    /// LATENCY LATEST: what took long, and for how many milliseconds at worst.
    pub events: Vec<(String, i64)>,
    /// The bytes in each of its slots. Measured only if the shards are uneven.
    pub slot_memory: Option<Vec<(cluster_admin::Slot, u64)>>,
    /// The cluster as this node sees it.
    pub nodes: Vec<Node>,
    /// Of a primary with `durability replicated`: the names of its witnesses, and whether each is up.
    pub witnesses: Vec<(String, bool)>,
    /// Of a Sentinel: what it watches. Besides its own words `usable` has its answer to CKQUORUM.
    pub watched: Vec<Fields>,
    /// Of a Sentinel: the primary, the other Sentinels and the replicas of each group, with the name of the group.
    pub instances: Vec<(String, Instance)>,
    /// Of a group's member: the reading of its Sentinel port.
    pub sentinel: Option<Box<Server>>,
    /// Of a group's member that knows a primary: what has answered at its group port.
    pub front: Option<Box<Server>>,
    /// The DNS names and IP addresses in the certificate that it has presented.
    pub certified: Option<Vec<String>>,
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
    /// Those that hold data and answer. A removed member of a group is no part of the deployment.
    pub fn data(&self) -> impl Iterator<Item = &Server> {
        self.servers.iter().filter(|it| !it.info.is_empty() && it.holds_data() && !group::is_removed(&it.info))
    }

    pub fn sentinels(&self) -> impl Iterator<Item = &Server> {
        self.servers.iter().filter(|server| server.is_sentinel())
    }

    /// The members of a group, as its primary lists them, or else the first member. Empty for other deployments.
    pub fn listed(&self) -> Vec<Address> {
        let best = self.data().filter(|server| server.is_member()).min_by_key(|server| !server.leads_group());
        best.into_iter().flat_map(|server| group::list(&server.info)).collect()
    }

    /// Whether a server is a replica of a group that does not list it. It never votes, delays a commit or takes over.
    pub fn is_standby(&self, server: &Server) -> bool {
        let listed = self.listed();
        let is_listed = server.is_member() || server.addresses().any(|address| listed.contains(address));
        server.is_replica() && !listed.is_empty() && !is_listed
    }

    /// Whether a server is no member of the group, cannot be connected to, and no longer acknowledges. A primary lists
    /// such a replica until `repl-timeout`.
    pub fn has_vanished(&self, server: &Server) -> bool {
        let listed = self.listed();
        let is_silent = matches!(server.away, Some(Failure::NotListening | Failure::Connection(_) | Failure::TimedOut));
        let links = self.data().flat_map(|it| it.info.replicas()).filter(|link| link.address == server.address);
        // A replica acknowledges once a second.
        let is_late = links.map(|link| link.lag_seconds).min().is_some_and(|lag| lag > 1);
        !listed.is_empty() && !listed.contains(&server.address) && server.info.is_empty() && is_silent && is_late
    }

    /// Whether a server replicates from a group or a named cluster, but is not known to run Rubellite, such as a Valkey replica that
    /// is kept as a way back. It need not have the deployment's login, and no task manages it.
    pub fn is_foreign(&self, server: &Server) -> bool {
        let is_it = |address: &Address| server.addresses().any(|own| own == address);
        let peers = || self.data().filter(|it| it.is_peer());
        let is_node = |it: &Server| it.nodes.iter().any(|node| is_it(&Address::tcp(&node.host, node.port)));
        let is_standby = |it: &Server| group::addresses(&it.info, "group_standbys").any(|address| is_it(&address));
        server.program().0 != "Rubellite"
            && peers().flat_map(|it| it.info.replicas()).any(|link| is_it(&link.address))
            && !(peers().any(is_node) || self.listed().iter().any(is_it) || peers().any(is_standby))
    }

    /// The `INFO` of each node in a server's group or named cluster, including its own. Empty for any other server.
    pub fn peers_of(&self, server: &Server) -> Vec<&Fields> {
        self.data().filter(|it| it.is_peer() && server.is_peer()).map(|it| &it.info).collect()
    }

    /// The `site-name` of the first server that has one.
    pub fn site_name(&self) -> Option<&str> {
        self.data().find_map(|server| server.info.get("site_name"))
    }

    /// The index of the server that has answered at an address, or was tried there.
    pub fn position(&self, address: &Address) -> Option<usize> {
        self.servers.iter().position(|server| server.addresses().any(|own| own == address))
    }

    pub fn find(&self, address: &Address) -> Option<&Server> {
        self.position(address).map(|at| &self.servers[at])
    }

    /// The server that a replica replicates from, even if the replica calls it by a name that does not work from here.
    pub fn primary_of(&self, replica: &Server) -> Option<&Server> {
        let id = replica.myself().and_then(|node| node.primary.as_ref());
        let by_id = id.and_then(|id| self.data().find(|other| other.myself().is_some_and(|node| node.id == *id)));
        by_id.or_else(|| {
            let address = replica.info.primary()?;
            let named = self.find(&address);
            let by_history = || {
                let history = replica.info.get("master_replid").filter(|_| replica.info.is_linked())?;
                let has_port = |other: &Server| other.addresses().any(|own| order(own).1 == order(&address).1);
                let alike = self.data().filter(|it| it.info.is("master_replid", history) && has_port(it));
                alike.filter(|other| other.address != replica.address).min_by_key(|other| other.is_replica())
            };
            named.filter(|server| !server.info.is_empty()).or_else(by_history).or(named)
        })
    }

    /// The replicas of a server that have answered.
    pub fn replicas_of<'a>(&'a self, primary: &'a Server) -> impl Iterator<Item = &'a Server> {
        let follows = |replica: &&Server| self.primary_of(replica).is_some_and(|it| it.address == primary.address);
        self.data().filter(|server| server.is_replica()).filter(follows)
    }

    /// The Sentinels that monitor a primary, each with its entry of `SENTINEL MASTERS`.
    pub fn monitors<'a>(&'a self, primary: &'a Server) -> impl Iterator<Item = (&'a Server, &'a Fields)> {
        let is_it = |entry: &Fields| {
            entry.get("runid").is_some_and(|id| !id.is_empty() && primary.info.is("run_id", id))
                || entry.address("ip", "port").is_some_and(|address| primary.addresses().any(|own| *own == address))
        };
        self.sentinels().filter_map(move |sentinel| Some((sentinel, sentinel.watched.iter().find(|it| is_it(it))?)))
    }

    /// The cluster, in the words of the first node that told of it.
    pub fn cluster(&self) -> Option<Cluster> {
        let nodes = &self.data().find(|server| !server.nodes.is_empty())?.nodes;
        Some(Cluster::new(nodes.clone()))
    }

    /// The cluster nodes that any node marks FAIL or PFAIL. One that has failed itself is not asked, since it suspects all.
    pub fn suspected_nodes(&self) -> Vec<&Node> {
        let views = || self.data().filter(|server| !server.nodes.is_empty());
        let failed = views().flat_map(|server| &server.nodes).filter(|node| node.has_flag("fail"));
        let failed = Vec::from_iter(failed.map(|node| &node.id));
        let witnesses = views().filter(|server| server.myself().is_none_or(|own| !failed.contains(&&own.id)));
        let marked = witnesses.flat_map(|it| &it.nodes).filter(|node| node.has_flag("fail") || node.has_flag("fail?"));
        BTreeMap::from_iter(marked.map(|node| (&node.id, node))).into_values().collect()
    }
}

impl Server {
    pub fn new(address: Address, tool: String) -> Server {
        Server {
            address,
            aliases: Vec::new(),
            ips: Vec::new(),
            tool,
            away: None,
            is_unverified: false,
            unseen: Vec::new(),
            info: Fields::default(),
            own_calls: OwnCalls::default(),
            config: Fields::default(),
            profile: Arc::default(),
            clients: Vec::new(),
            users: Vec::new(),
            logins: Vec::new(),
            hidden: None,
            libraries: None,
            slow: Vec::new(),
            histograms: BTreeMap::new(),
            slot_memory: None,
            events: Vec::new(),
            nodes: Vec::new(),
            witnesses: Vec::new(),
            watched: Vec::new(),
            instances: Vec::new(),
            sentinel: None,
            front: None,
            certified: None,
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

    /// Whether it gives no answer at all. One that refuses the login is running.
    pub fn is_silent(&self) -> bool {
        self.info.is_empty() && self.failure().is_some_and(|failure| failure.is_down())
    }

    /// Whether it requires the password that was withheld from it.
    pub fn lacks_login(&self) -> bool {
        self.is_unverified && self.info.is_empty() && !self.unseen.is_empty()
    }

    /// Why it could not be read, or not to the end. Forbidden commands other than `INFO` are in `unseen` instead.
    pub fn failure(&self) -> Option<Failure> {
        if self.lacks_login() {
            return Some(Failure::PasswordWithheld);
        }
        let error = || self.unseen.first().map_or_default(|(_, error)| error.clone());
        self.away.clone().or_else(|| self.info.is_empty().then(|| Failure::Info(error())))
    }

    /// Its failure, safe for a terminal.
    pub fn silence(&self) -> String {
        self.failure().map_or_default(|failure| shown(&failure.to_string()))
    }

    pub fn addresses(&self) -> impl Iterator<Item = &Address> {
        [&self.address].into_iter().chain(&self.aliases)
    }

    /// The servers that it names.
    pub fn neighbours(&self) -> Vec<Address> {
        if group::is_embedded_sentinel(&self.info) {
            return Vec::from_iter(self.listed_address());
        }
        let nodes = self.nodes.iter().filter(|node| !node.has_flag("noaddr") && !node.has_flag("myself"));
        let instances = self.instances.iter().map(|(_, instance)| instance.address.clone());
        let all = group::list(&self.info).chain(instances).chain(self.info.upstreams()).chain(self.info.primary());
        let all = all.chain(self.info.replicas().map(|replica| replica.address));
        let is_known =
            |it: &Address| !matches!(it, Address::Tcp { host, port } if *port == 0 || host.is_empty() || host == "?");
        all.chain(nodes.map(|node| Address::tcp(&node.host, node.port))).filter(is_known).collect()
    }

    /// Those of its neighbours that are Sentinels.
    pub(crate) fn named_sentinels(&self) -> impl Iterator<Item = Address> {
        let others = self.instances.iter().filter(|(_, it)| it.has_flag("sentinel")).map(|(_, it)| it.address.clone());
        let upstreams = self.info.numbered("proxy_upstream").filter(|(_, it)| it.is("role", "sentinel"));
        others.chain(upstreams.filter_map(|(_, it)| it.address("host", "port")))
    }

    pub(crate) fn acl_users(&self) -> impl Iterator<Item = User<'_>> {
        self.users.iter().filter_map(|line| Some(User::parse(line)?.with_roles(&self.users)))
    }

    /// Whether it has a password with which to log in at a primary.
    pub fn has_primary_password(&self) -> bool {
        let is_set = |name: &&str| !self.config.text(name).is_empty();
        ["primaryauth", "masterauth"].iter().any(is_set)
            || self.has_member_password()
            || self.logins.iter().any(|login| !login.has_no_password())
    }

    /// Whether `member-password` is set. Only then does `CONFIG GET` omit it, for a user who may not administer ACLs.
    pub fn has_member_password(&self) -> bool {
        self.config.get("shared-config").is_some() && self.config.get("member-password") != Some("")
    }

    /// Whether the shared configuration holds `users`, or a directive.
    pub fn shares(&self, item: &str) -> bool {
        self.info.text("shared_config_items").split(',').any(|it| it == item)
    }

    /// Whether the Sentinels are told never to promote it.
    pub(crate) fn has_priority_zero(&self) -> bool {
        // INFO also shows 0 for a replica outside the in-sync set.
        let reported = || self.info.get("slave_priority").filter(|_| !self.info.is("durability_member", "0"));
        self.config.get("replica-priority").or_else(reported) == Some("0")
    }

    /// Whether it is a primary, or its settings let it become one.
    pub(crate) fn may_lead(&self) -> bool {
        let is_excluded = match self.is_in_cluster() {
            true => self.myself().is_some_and(|node| node.has_flag("nofailover")),
            false => self.has_priority_zero(),
        };
        !self.is_replica() || !is_excluded
    }

    /// Whether it runs with `shared-config yes`.
    pub fn shares_config(&self) -> bool {
        self.info.get("shared_config_version").is_some()
    }

    pub fn kind(&self) -> Option<Kind> {
        self.info.kind()
    }

    pub fn readiness(&self) -> Result<(), Unready> {
        self.info.readiness()
    }

    /// Its own line of `CLUSTER NODES`.
    pub fn myself(&self) -> Option<&Node> {
        self.nodes.iter().find(|node| node.has_flag("myself"))
    }

    /// Whether its process runs on this machine, and not in a container with ports of its own.
    pub fn is_here(&self) -> bool {
        self.process.is("here", "yes")
    }

    pub fn is_sentinel(&self) -> bool {
        self.info.is_sentinel()
    }

    /// Whether it is a member of a group, or waits to become one.
    pub fn is_member(&self) -> bool {
        group::is_member(&self.info)
    }

    /// Whether it is a member of a group, or a node of a named cluster.
    pub fn is_peer(&self) -> bool {
        self.is_member() || self.info.get("cluster_name").is_some()
    }

    /// The address under which its group lists it. It may have been read at another.
    pub fn listed_address(&self) -> Option<Address> {
        group::listed_address(&self.info)
    }

    pub(crate) fn leads_group(&self) -> bool {
        !self.is_replica() && self.listed_address().is_some_and(|own| group::primary(&self.info) == Some(own))
    }

    /// Whether it is neither a Sentinel nor a proxy.
    pub fn holds_data(&self) -> bool {
        !self.is_sentinel() && !self.info.is_proxy()
    }

    pub fn is_replica(&self) -> bool {
        self.kind() == Some(Kind::Replica)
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

    /// Its Rubellite version, if that is too old to run beside this release.
    pub fn unsupported_version(&self) -> Option<&str> {
        self.info.get("rubellite_version").filter(|version| discovery::release::is_too_old(version))
    }

    /// Whether it copies its process to save: ours does not.
    pub fn forks(&self) -> bool {
        self.program().0 != "Rubellite"
    }

    pub fn keys(&self) -> i64 {
        i64::try_from(self.info.keys()).unwrap_or(i64::MAX)
    }

    pub fn role(&self) -> &'static str {
        match self.kind().unwrap_or(Kind::Primary) {
            _ if self.info.is_empty() => "away",
            Kind::Primary if group::is_removed(&self.info) => "removed",
            Kind::Primary if self.info.is("serving_reason", "group-waiting") => "waiting",
            kind => kind.name(),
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
        server.away = Some(Failure::NotListening);
        assert_eq!(server.silence(), "Connection refused");
    }

    #[test]
    fn only_an_unlisted_replica_that_nobody_hears_has_vanished() {
        let has_vanished = |host: &str, lag: u8, away: Failure| {
            let primary = group::recorded::member("a", &format!("slave2:ip={host},port=1,state=online,lag={lag}"));
            let replica = Server { away: Some(away), ..Server::new(Address::tcp(host, 1), String::new()) };
            Picture { servers: vec![primary, replica.clone()], ..Picture::default() }.has_vanished(&replica)
        };
        assert!(has_vanished("d", 5, Failure::TimedOut));
        assert!(!has_vanished("d", 1, Failure::TimedOut), "only this host cannot reach it");
        assert!(!has_vanished("d", 5, Failure::Login("WRONGPASS".to_owned())));
        assert!(!has_vanished("a", 5, Failure::TimedOut), "it is listed");
    }

    #[test]
    fn only_an_unknown_replica_that_may_run_another_program_is_foreign() {
        let is_foreign = |host: &str, info: &str| {
            let primary = group::recorded::member("a", &format!("group_standbys:s:1 slave2:ip={host},port=1"));
            Picture { servers: vec![primary], ..Picture::default() }.is_foreign(&server(host, info))
        };
        assert!(is_foreign("d", "") && is_foreign("d", "valkey_version:9.1.2"));
        assert!(!is_foreign("d", "rubellite_version:1") && !is_foreign("s", "") && !is_foreign("b", ""));
    }

    fn server(host: &str, info: &str) -> Server {
        Server { info: Fields::of_lines(&info.replace(' ', "\n")), ..Server::new(Address::tcp(host, 1), String::new()) }
    }

    #[test]
    fn servers_name_each_other() {
        let primary = server("a", "slave0:ip=b,port=2,state=online slave1:ip=?,port=0 slave_priority:100");
        assert_eq!(primary.neighbours(), [Address::tcp("b", 2)]);
        let mut node = server("a", "master_host:p master_port:9");
        let lines =
            ["i1 c:3@13 master - 0 0 1 connected", "i2 a:1@11 myself,master - 0 0 1 connected", "i3 :0@0 noaddr - 0"];
        node.nodes = lines.iter().filter_map(|line| Node::parse(line)).collect();
        assert_eq!(node.neighbours(), [Address::tcp("p", 9), Address::tcp("c", 3)]);
    }

    #[test]
    fn a_replica_finds_its_primary_under_a_name_that_does_not_resolve_here() {
        let replica = "role:slave master_host:db-0 master_port:1 master_replid:5a master_link_status:up";
        let mut servers = vec![server("b", replica), server("c", replica), server("db-0", "")];
        servers.extend([server("x", "role:master master_replid:6b"), server("a", "role:master master_replid:5a")]);
        let picture = Picture { servers, ..Picture::default() };
        assert_eq!(picture.replicas_of(&picture.servers[4]).count(), 2);
        let unlinked = server("d", &replica.replace(":up", ":down"));
        assert_eq!(picture.primary_of(&unlinked).unwrap().address, Address::tcp("db-0", 1));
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
