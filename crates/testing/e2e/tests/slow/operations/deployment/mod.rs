//! The processes of one run. Roles are never remembered: the servers are asked for them.

mod config;
mod hosts;
mod node;

use std::ops::{Index, IndexMut};
use std::process::Command;

use e2e::{Output, Program, tls};

use super::features::{Feature, Setup, Topology};
use super::finding::{Check, Checked, ensure, eventually};
use crate::support::archive::Archive;
use config::{APP_RULES, Secrets};
pub use hosts::{Domain, Level};
pub use node::{Info, Kind, Node};

#[derive(Clone, Copy, PartialEq, Eq)]
pub struct NodeId(usize);

pub struct Deployment {
    pub setup: Setup,
    pub secrets: Secrets,
    /// Removed nodes stay for their logs.
    nodes: Vec<Node>,
    pub archive: Archive,
}

impl Deployment {
    pub fn new(setup: Setup) -> Deployment {
        let secrets =
            Secrets { password: "operator".into(), app_password: "application".into(), certificate: "server" };
        Deployment { setup, secrets, nodes: Vec::new(), archive: Archive::in_directory() }
    }

    /// Starts all nodes. `replicas` applies outside a cluster.
    pub fn create(&mut self, replicas: usize) -> Checked {
        let (servers, sentinels) = match self.setup.topology {
            Topology::Standalone => (1, 0),
            Topology::Replication => (1 + replicas, 0),
            Topology::Sentinel => (1 + replicas, 3),
            Topology::Cluster => (6, 0),
            Topology::Group => (3, 0),
        };
        let [remotes, proxies] = [Feature::Sites, Feature::Proxy].map(|feature| usize::from(self.setup.has(feature)));
        let counts =
            [(Kind::Server, servers), (Kind::Remote, remotes), (Kind::Sentinel, sentinels), (Kind::Proxy, proxies)];
        for kind in counts.into_iter().flat_map(|(kind, count)| vec![kind; count]) {
            self.nodes.push(Node::new(kind, self.host_for(kind, &[]), self.is_group()));
        }
        for id in self.select(|_| true) {
            self.configure(id, NodeId(0));
            self[id].start();
        }
        if self.is_cluster() {
            self.cli(&format!(
                "--cluster create {} --cluster-replicas 1 --cluster-yes",
                self.addresses(Kind::Server).join(" ")
            ))?;
        }
        if self.is_group() && self.setup.has(Feature::Acl) {
            // The application's user is in no file.
            let line = format!("ACL SETUSER app on >{} {APP_RULES}", self.secrets.app_password);
            eventually(|| self[NodeId(1)].shows("group", "group_state:member"))?;
            self[NodeId(1)].run(&line)?;
        }
        Ok(())
    }

    /// Adds a configured node without starting it.
    pub fn add(&mut self, kind: Kind, primary: NodeId) -> NodeId {
        let shard = if kind == Kind::Server { [vec![primary], self.replicas_of(primary)].concat() } else { Vec::new() };
        self.nodes.push(Node::new(kind, self.host_for(kind, &shard), self.is_group()));
        let id = NodeId(self.nodes.len() - 1);
        self.configure(id, primary);
        id
    }

    pub fn is_cluster(&self) -> bool {
        self.setup.topology == Topology::Cluster
    }

    pub fn is_group(&self) -> bool {
        self.setup.topology == Topology::Group
    }

    /// The kind of node from which clients learn the topology.
    pub fn seed_kind(&self) -> Kind {
        if self.setup.topology == Topology::Sentinel { Kind::Sentinel } else { Kind::Server }
    }

    /// The members that meet a condition.
    pub fn select(&self, condition: impl Fn(&Node) -> bool) -> Vec<NodeId> {
        (0..self.nodes.len()).map(NodeId).filter(|id| self[*id].is_member && condition(&self[*id])).collect()
    }

    pub fn ids(&self, kind: Kind) -> Vec<NodeId> {
        self.select(|node| node.kind == kind)
    }

    pub fn members(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| node.is_member)
    }

    pub fn all(&self, kind: Kind) -> impl Iterator<Item = &Node> {
        self.members().filter(move |node| node.kind == kind)
    }

    /// The servers of both sites.
    pub fn data_nodes(&self) -> impl Iterator<Item = &Node> {
        self.members().filter(|node| node.has_data())
    }

    fn addresses(&self, kind: Kind) -> Vec<String> {
        self.all(kind).map(Node::address).collect()
    }

    fn servers_showing(&self, field: &str) -> Vec<NodeId> {
        self.select(|node| node.kind == Kind::Server && node.is_running() && node.shows("replication", field).is_ok())
    }

    pub fn primaries(&self) -> Vec<NodeId> {
        self.servers_showing("role:master")
    }

    pub fn replicas(&self) -> Vec<NodeId> {
        self.servers_showing("role:slave")
    }

    pub fn replicas_of(&self, primary: NodeId) -> Vec<NodeId> {
        self.servers_showing(&format!("master_port:{}", self[primary].port()))
    }

    /// The primary that serves a key.
    pub fn owner(&self, key: &str) -> Checked<NodeId> {
        let owner = self.primaries().into_iter().find(|id| self[*id].query(&format!("EXISTS {key}")).is_ok());
        owner.ok_or_else(|| Check::Service.failed(format!("no primary serves {key}")))
    }

    /// Runs a command that is safe to repeat on the owner of a key, and waits out a failover.
    pub fn send(&self, key: &str, line: &str) -> Checked {
        let reply = eventually(|| {
            let reply = self[self.owner(key)?].pipeline(&[line])?.remove(0);
            ensure!(Service, !reply.is_error() || reply.to_string().contains("OOM"), "{line}: {reply}");
            Ok(reply)
        })?;
        ensure!(Replies, !reply.is_error(), "{line}: {reply}");
        Ok(())
    }

    /// Runs a tool that takes the TLS flags and the password variable of `redis-cli`.
    pub fn tool(&self, mut command: Command, arguments: &str) -> Output {
        if self.setup.has(Feature::Tls) {
            command.args(tls::client_flags());
        }
        if self.is_group() && self.setup.has(Feature::Acl) {
            command.args(["--user", "_member"]);
        }
        command.args(arguments.split(' ')).env_remove("REDISCLI_AUTH").env_remove("VALKEYCLI_AUTH");
        if self.setup.has(Feature::Acl) {
            command.env("REDISCLI_AUTH", &self.secrets.password);
        }
        Output::of(command)
    }

    pub fn cli(&self, arguments: &str) -> Checked {
        println!("      redis-cli {arguments}");
        let output = self.tool(Program::ours().cli(), arguments);
        ensure!(Procedure, output.status.success(), "redis-cli {arguments}: {}{}", output.stdout, output.stderr);
        Ok(())
    }
}

impl Index<NodeId> for Deployment {
    type Output = Node;

    fn index(&self, id: NodeId) -> &Node {
        &self.nodes[id.0]
    }
}

impl IndexMut<NodeId> for Deployment {
    fn index_mut(&mut self, id: NodeId) -> &mut Node {
        &mut self.nodes[id.0]
    }
}
