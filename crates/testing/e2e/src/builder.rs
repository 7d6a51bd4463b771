//! Starts the deployments of tests: replica groups, Sentinel groups and clusters, or their processes one by one.
//!
//! ```text
//!   let group = Builder::ours().password("secret").tls().durable().group(2, 3);
//!   let cluster = Builder::of(&Program::valkey()).failure_timeout_ms(2000).cluster(3, 1);
//!   let replica = Builder::ours().config("threads 1; appendonly yes").replica_of(&primary);
//! ```

use std::net::SocketAddr;

use crate::sentinels::NAME;
use crate::{Access, Cluster, Group, Host, Hosts, Members, Program, Server, ports, tls, wait, words};

/// The options of a deployment. Each method that starts something returns when that is ready for clients.
#[derive(Clone)]
pub struct Builder {
    /// The servers of a deployment take these in turn, and so do its Sentinels and hosts.
    programs: Vec<Program>,
    sentinel_programs: Vec<Program>,
    hosts: Vec<Host>,
    /// One directive on each line.
    config: String,
    sentinel_config: String,
    has_config_file: bool,
    arguments: Vec<String>,
    variables: Vec<(String, String)>,
    access: Access,
    is_durable: bool,
}

impl Builder {
    pub fn ours() -> Builder {
        Builder::of(&Program::ours())
    }

    pub fn of(program: &Program) -> Builder {
        Builder::mixed(std::slice::from_ref(program))
    }

    /// The servers and the Sentinels run these programs in turn.
    pub fn mixed(programs: &[Program]) -> Builder {
        Builder {
            programs: programs.to_vec(),
            sentinel_programs: programs.to_vec(),
            hosts: Vec::new(),
            config: String::new(),
            sentinel_config: String::new(),
            has_config_file: false,
            arguments: Vec::new(),
            variables: Vec::new(),
            access: Access::default(),
            is_durable: false,
        }
    }

    /// The Sentinels run these programs in turn.
    pub fn sentinel_programs(self, programs: &[Program]) -> Builder {
        Builder { sentinel_programs: programs.to_vec(), ..self }
    }

    /// The servers and the Sentinels run on these hosts in turn.
    pub fn on(self, hosts: &Hosts) -> Builder {
        Builder { hosts: hosts.all().to_vec(), ..self }
    }

    /// Adds directives for the servers, separated by `; `.
    pub fn config(self, directives: &str) -> Builder {
        Builder { config: self.config + &lines(directives), ..self }
    }

    /// Adds directives for the Sentinels, separated by `; `.
    pub fn sentinel_config(self, directives: &str) -> Builder {
        Builder { sentinel_config: self.sentinel_config + &lines(directives), ..self }
    }

    /// The servers get their directives from `server.conf`, which they can rewrite, instead of the command line.
    pub fn config_file(self) -> Builder {
        Builder { has_config_file: true, ..self }
    }

    /// Adds to the command line of the servers.
    pub fn arguments(mut self, arguments: &[&str]) -> Builder {
        self.arguments.extend(arguments.iter().map(|word| word.to_string()));
        self
    }

    /// Sets an environment variable of the servers.
    pub fn variable(mut self, name: &str, value: &str) -> Builder {
        self.variables.push((name.to_owned(), value.to_owned()));
        self
    }

    /// How long a server may be silent before the cluster or its Sentinels replace it.
    pub fn failure_timeout_ms(self, timeout: u32) -> Builder {
        self.config(&format!("cluster-node-timeout {timeout}")).sentinel_config(&format!(
            "sentinel down-after-milliseconds {NAME} {timeout}; sentinel failover-timeout {NAME} 10000"
        ))
    }

    /// The servers require this password. The Sentinels know it, and require none.
    pub fn password(mut self, password: &str) -> Builder {
        self.access.login = Some(("default", password.to_owned()));
        self.config(&format!("requirepass {password}; masterauth {password}"))
            .sentinel_config(&format!("sentinel auth-pass {NAME} {password}"))
    }

    /// `shared-config yes`. The servers, the Sentinels and the test log in as `_member` with this password.
    pub fn shared(mut self, password: &str) -> Builder {
        self.access.login = Some(("_member", password.to_owned()));
        let directive = format!("member-password {password}");
        self.config("shared-config yes").config(&directive).sentinel_config(&directive)
    }

    /// The servers and the Sentinels speak mutual TLS and nothing else.
    pub fn tls(mut self) -> Builder {
        let [certificate, key, authority] = ["server.crt", "server.key", "authority.crt"].map(tls::file);
        let files = format!("tls-cert-file '{certificate}'; tls-key-file '{key}'; tls-ca-cert-file '{authority}'");
        let directives = format!("port 0; tls-port PORT; tls-replication yes; tls-auth-clients yes; {files}");
        self.access.tls = true;
        self.config(&directives).config("tls-cluster yes").sentinel_config(&directives)
    }

    /// `durability replicated`. A group or cluster is ready when every replica is in the in-sync set.
    pub fn durable(self) -> Builder {
        Builder { is_durable: true, ..self.config("durability replicated") }
    }

    /// A server on its own.
    pub fn server(&self) -> Server {
        self.start_server(0, "")
    }

    /// A replica that has synced.
    pub fn replica_of(&self, primary: &Server) -> Server {
        self.start_replica(0, primary)
    }

    /// The same, once the primary lists it as online too. Until then, a change of the shared configuration does not
    /// wait for it.
    pub fn online_replica_of(&self, primary: &Server) -> Server {
        let replica = self.replica_of(primary);
        let entry = format!(",port={},state=online,", replica.port());
        wait::until("the replica to be online", || primary.read("INFO replication").text().contains(&entry));
        replica
    }

    /// A server in cluster mode that knows no other.
    pub fn node(&self) -> Server {
        self.nodes(1).remove(0)
    }

    pub fn nodes(&self, count: usize) -> Vec<Server> {
        (0..count).map(|index| self.start_server(index, "cluster-enabled yes")).collect()
    }

    /// A Sentinel that has not necessarily reached its primary yet.
    pub fn sentinel_of(&self, primary: &Server, quorum: usize) -> Server {
        self.start_sentinel(0, primary, quorum)
    }

    /// The directives with which a Sentinel monitors a primary, for a test that writes the file or starts the process itself.
    pub fn monitor(&self, primary: SocketAddr, quorum: usize) -> String {
        format!("sentinel monitor {NAME} {} {} {quorum}\n{}", primary.ip(), primary.port(), self.sentinel_config)
    }

    /// A primary with this many replicas and Sentinels. The quorum is a majority.
    pub fn group(&self, replicas: usize, sentinels: usize) -> Group {
        let primary = self.server();
        let mut servers: Vec<Server> = (1..=replicas).map(|index| self.start_replica(index, &primary)).collect();
        let sentinels = (0..sentinels).map(|index| self.start_sentinel(index, &primary, sentinels / 2 + 1)).collect();
        servers.insert(0, primary);
        let group = Group { servers, sentinels };
        group.settle();
        self.wait_for_copies(&group.servers, 1 + replicas);
        group
    }

    /// A group of this many members, all in sync.
    pub fn members(&self, count: usize) -> Members {
        let mut members = self.plan_members(count);
        members.servers.iter_mut().for_each(Server::boot);
        members.settle();
        members
    }

    /// The same without the processes.
    pub fn plan_members(&self, count: usize) -> Members {
        let mut members = Members { servers: (0..count).map(|index| self.plan_member(index)).collect() };
        let list = members.list();
        members.servers.iter_mut().for_each(|server| server.add_arguments(&["--group", &list]));
        members
    }

    /// A server that has the ports of a member, but no `group` line and no process yet.
    pub fn plan_member(&self, index: usize) -> Server {
        self.plan_server(index, "", Some(ports::claim_member_row(1)))
    }

    /// A cluster of this many shards, each with this many replicas.
    pub fn cluster(&self, shards: usize, replicas: usize) -> Cluster {
        let cluster = Cluster::create(self.nodes(shards * (1 + replicas)), replicas);
        self.wait_for_copies(&cluster.nodes, 1 + replicas);
        cluster
    }

    fn wait_for_copies(&self, servers: &[Server], copies: usize) {
        for server in servers.iter().filter(|_| self.is_durable) {
            server.wait_for_info("durability_copies", &copies.to_string());
            server.wait_for_info("durability_member", "1");
        }
    }

    fn start_replica(&self, index: usize, primary: &Server) -> Server {
        let replica = self.start_server(index, &format!("replicaof {} {}", primary.address().ip(), primary.port()));
        replica.wait_for_sync();
        replica
    }

    fn start_server(&self, index: usize, role: &str) -> Server {
        let mut server = self.plan_server(index, role, None);
        server.boot();
        server
    }

    fn plan_server(&self, index: usize, role: &str, port: Option<u16>) -> Server {
        let program = &self.programs[index % self.programs.len()];
        let config = format!("{}{}{role}\n", self.listening(index), self.config);
        let config = port.map_or(config.clone(), |port| config.replace("PORT", &port.to_string()));
        let mut server = if self.has_config_file {
            let defaults = lines("save \"\"; enable-debug-command yes; repl-diskless-sync-delay 0");
            Server::prepare_file(program, "server.conf", &(defaults + &config))
        } else {
            let mut server = Server::prepare(program, &[]);
            for line in config.replace("PORT", &server.port().to_string()).lines().filter(|line| !line.is_empty()) {
                let words = words::split(&format!("--{line}")).expect("matching quotes");
                words.iter().for_each(|word| server.add_arguments(&[&String::from_utf8_lossy(word)]));
            }
            server
        };
        self.arguments.iter().for_each(|word| server.add_arguments(&[word]));
        self.variables.iter().for_each(|(name, value)| server.set_variable(name, value));
        server.port = port.unwrap_or(server.port);
        self.place(index, server, self.access.clone())
    }

    fn start_sentinel(&self, index: usize, primary: &Server, quorum: usize) -> Server {
        let program = &self.sentinel_programs[index % self.sentinel_programs.len()];
        let config = self.listening(index) + &self.monitor(primary.address(), quorum);
        let access = Access { login: None, ..self.access };
        let mut sentinel = self.place(index, Server::prepare_sentinel(program, &config), access);
        sentinel.boot();
        sentinel
    }

    fn host(&self, index: usize) -> Option<&Host> {
        self.hosts.iter().cycle().nth(index)
    }

    fn listening(&self, index: usize) -> String {
        let on_host = |host: &Host| format!("port PORT; bind {} 127.0.0.1; protected-mode no", host.ip);
        lines(&self.host(index).map_or("port PORT; bind 127.0.0.1".to_owned(), on_host))
    }

    fn place(&self, index: usize, mut process: Server, access: Access) -> Server {
        self.host(index).into_iter().for_each(|host| process.move_to(host));
        process.access = access;
        process
    }
}

fn lines(directives: &str) -> String {
    directives.replace("; ", "\n") + "\n"
}
