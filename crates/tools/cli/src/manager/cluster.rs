//! The cluster as it is found: a picture, and a connection to each node of it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, ToSocketAddrs};
use std::thread;
use std::time::Duration;

use arguments::Login;
use client::{Address, Client, Family, Value};
pub use cluster_admin::execute::Refusal;
use cluster_admin::execute::block_on;
use cluster_admin::{Node, NodeId, Picture, Slot};
use discovery::Fields;

use super::{FAILED, Manager, Voice};
use crate::failure::Failure;
use crate::screen::complain;

/// After how long a silence a connection is probed: moving slots may take long, and dead nodes are to be noticed.
const KEEPALIVE: Duration = Duration::from_secs(15);

/// How long a node may think about who it is. Later commands may take any time: a `MIGRATE` of large keys, a `SAVE`.
const PATIENCE: Duration = Duration::from_secs(60);

/// How often a cluster that is changing is looked at again, and after what time.
const ROUNDS: usize = 100;
const PAUSE: Duration = Duration::from_millis(100);

/// Nodes and connections.
pub struct Cluster<'a> {
    pub manager: &'a Manager,
    pub picture: Picture,
    pub links: BTreeMap<NodeId, Client>,
    /// What a check has found wrong.
    pub errors: usize,
    /// Some nodes do not get to know each other, and nobody waits for it any more.
    pub are_strange: bool,
}

impl Manager {
    /// Connects and authenticates; standard error says why that failed.
    pub fn connect(&self, host: &str, port: u16) -> Option<Client> {
        let options = client::Options {
            connect_timeout: self.options.connect_timeout,
            read_timeout: Some(PATIENCE),
            keepalive: Some(KEEPALIVE),
            family: self.options.family,
            multipath: self.options.server.multipath,
            ..client::Options::new(self.options.server.security.clone())
        };
        let mut link = match Client::connect(&Address::tcp(host, port), &options) {
            Ok(link) => link,
            Err(error) => {
                complain!("Could not connect to {} at {host}:{port}: {error}", self.words.server);
                return None;
            }
        };
        match self.options.server.log_in(&mut link).unwrap_or_else(|error| Login::Refused(error.to_string())) {
            Login::Done => {}
            Login::Needless(_) => {
                if self.without_password.lock().insert((host.to_owned(), port)) {
                    complain!("Warning: {host}:{port} does not require a password.");
                }
            }
            Login::Refused(text) => {
                let _ = self.error(&refused(&format!("{host}:{port}"), &text));
                return None;
            }
        }
        Some(link)
    }

    /// How `MIGRATE` shall authenticate at the receiver: as we do. A password that the receiver does not need would make it fail.
    pub fn credentials(&self, receiver: &Node) -> Vec<Vec<u8>> {
        let is_needless = self.without_password.lock().contains(&(receiver.host.clone(), receiver.port));
        match (&self.options.server.user, self.options.server.password.as_ref().filter(|_| !is_needless)) {
            (Some(user), Some(password)) => vec![b"AUTH2".to_vec(), user.clone(), password.clone()],
            (None, Some(password)) => vec![b"AUTH".to_vec(), password.clone()],
            (_, None) => Vec::new(),
        }
    }

    /// The address that `CLUSTER MEET` wants in place of a host name.
    pub fn resolve(&self, host: &str) -> Option<String> {
        let found: Vec<SocketAddr> = (host, 0).to_socket_addrs().map_or_default(Iterator::collect);
        let is_wanted = |address: &&SocketAddr| match self.options.family {
            Some(Family::V4) => address.is_ipv4(),
            Some(Family::V6) => address.is_ipv6(),
            None => true,
        };
        found.iter().find(is_wanted).or(found.first()).map(|address| address.ip().to_string())
    }

    /// One node as it tells of itself, and a connection to it. `friends` are the others that it knows.
    pub fn meet(&self, host: &str, port: u16) -> Result<(Node, Client, Vec<Node>), Failure> {
        let mut link = self.connect(host, port).ok_or(FAILED)?;
        let place = format!("{host}:{port}");
        let is_cluster = match call(&mut link, &["INFO"]) {
            Ok(info) => Fields::of_info(&info).is_cluster(),
            Err(refusal) => return self.fail(&format!("[ERR] Node {place} {}\n", refusal.text())),
        };
        if !is_cluster {
            return self.fail(&format!("[ERR] Node {place} is not configured as a cluster node.\n"));
        }
        let nodes = match call(&mut link, &["CLUSTER", "NODES"]) {
            Ok(reply) => Node::parse_all(&reply).unwrap_or_default(),
            Err(refusal) => return self.fail(&refused(&place, refusal.text())),
        };
        let (mut myself, friends): (Vec<Node>, Vec<Node>) = nodes.into_iter().partition(|node| node.has_flag("myself"));
        let Some(mut node) = myself.pop() else {
            complain!("Error: invalid CLUSTER NODES reply");
            return Err(FAILED);
        };
        // A node may not know its own address yet, and the way by which it was reached is good.
        node.host = host.to_owned();
        node.port = port;
        Ok((node, link, friends))
    }
}

impl<'a> Cluster<'a> {
    pub fn new(manager: &'a Manager) -> Self {
        Cluster { manager, picture: Picture::default(), links: BTreeMap::new(), errors: 0, are_strange: false }
    }

    /// Asks a node whom it knows, and each of those what it says of itself. Nodes that do not answer or are said to be failed are
    /// left out, unless `with_unreachable`: then they are in the picture with what is said of them.
    pub fn load(manager: &'a Manager, host: &str, port: u16, with_unreachable: bool) -> Result<Cluster<'a>, Failure> {
        let mut cluster = Cluster::new(manager);
        let (node, link, friends) = manager.meet(host, port)?;
        cluster.add(node, link);
        for mut friend in friends {
            if let Some((node, link)) = cluster.call_on(&friend)? {
                cluster.add(node, link);
                continue;
            }
            if !friend.is_replica() {
                cluster.picture.unreachable_primaries += 1;
            }
            if with_unreachable {
                friend.reachable = false;
                cluster.picture.nodes.push(friend);
            }
        }
        let known: BTreeSet<&NodeId> = cluster.picture.nodes.iter().map(|node| &node.id).collect();
        for node in &cluster.picture.nodes {
            if let Some(primary) = node.primary.as_ref().filter(|primary| !known.contains(primary)) {
                manager.warn(&format!(
                    "*** WARNING: {} claims to be {} of unknown node ID {primary}.\n",
                    node.address(),
                    manager.words.replica,
                ))?;
            }
        }
        Ok(cluster)
    }

    /// What a node that another one knows says of itself.
    fn call_on(&self, friend: &Node) -> Result<Option<(Node, Client)>, Failure> {
        if friend.port == 0 || friend.host.is_empty() {
            return Ok(None);
        }
        let Some(mut link) = self.manager.connect(&friend.host, friend.port) else { return Ok(None) };
        let nodes = call(&mut link, &["CLUSTER", "NODES"]).map_or_default(|reply| Node::parse_valid(&reply));
        let Some(own) = nodes.into_iter().find(|node| node.has_flag("myself")) else {
            self.manager.error(&format!("[ERR] Unable to load info for node {}\n", friend.address()))?;
            return Ok(None);
        };
        let is_away = |node: &Node| ["noaddr", "disconnected", "fail"].iter().any(|flag| node.has_flag(flag));
        if is_away(friend) || is_away(&own) {
            return Ok(None);
        }
        Ok(Some((Node { host: friend.host.clone(), port: friend.port, ..own }, link)))
    }

    /// Looks until two rounds tell the same ([`Picture::look_again`]).
    pub fn settle(&mut self) -> Result<(), Failure> {
        for _ in 0..ROUNDS {
            let mut picture = std::mem::take(&mut self.picture);
            let is_same =
                picture.look_again(|id| self.nodes(id).ok()?.into_iter().find(|node| node.has_flag("myself")));
            self.picture = picture;
            if is_same {
                return Ok(());
            }
            thread::sleep(PAUSE);
        }
        self.manager.fail("[ERR] The cluster configuration keeps changing and cannot be checked.\n")
    }

    /// Takes up a node that has told who it is, and waits for its answers from now on as long as its host lives.
    pub fn add(&mut self, node: Node, link: Client) {
        // This fails only where the connection is broken, which the next command tells.
        let _ = link.stream().set_timeouts(None, None);
        self.links.insert(node.id.clone(), link);
        self.picture.nodes.push(node);
    }

    /// Drops a node from the picture.
    pub fn remove(&mut self, id: &NodeId) {
        self.links.remove(id);
        self.picture.nodes.retain(|node| node.id != *id);
    }

    /// `host:port` of a node of the picture.
    pub fn address(&self, id: &NodeId) -> String {
        self.picture.address(id)
    }

    /// Sends a command to a node.
    pub fn ask<S: AsRef<[u8]>>(&mut self, id: &NodeId, words: &[S]) -> Result<Value, Refusal> {
        match self.links.get_mut(id) {
            Some(link) => call(link, words),
            None => Err(Refusal::Lost("not connected".to_owned())),
        }
    }

    pub fn link(&mut self, id: &NodeId) -> Option<&mut Client> {
        self.links.get_mut(id)
    }

    /// What a node answers to `CLUSTER NODES`.
    pub fn nodes(&mut self, id: &NodeId) -> Result<Vec<Node>, Refusal> {
        Ok(Node::parse_valid(&self.ask(id, &["CLUSTER", "NODES"])?))
    }

    pub fn ids(&self) -> Vec<NodeId> {
        self.picture.nodes.iter().map(|node| node.id.clone()).collect()
    }

    /// Counts the keys of these slots on every primary that answers, in all its databases.
    pub fn count_keys(&mut self, slots: &[Slot]) -> Result<(), Failure> {
        let primaries: Vec<NodeId> = self.picture.reachable_primaries().map(|node| node.id.clone()).collect();
        for id in &primaries {
            let counts = block_on(self.executor(Voice::Quiet).count_keys(id, slots));
            let counts = counts.or_else(|error| self.manager.fail(&refused(&error.address, error.refusal.text())))?;
            slots.iter().zip(counts).for_each(|(slot, count)| self.picture.set_keys(*slot, id, count));
        }
        Ok(())
    }
}

/// Sends a command; an error reply is a refusal.
pub fn call<S: AsRef<[u8]>>(link: &mut Client, words: &[S]) -> Result<Value, Refusal> {
    let value = link.call(words).map_err(|error| Refusal::Lost(error.to_string()))?;
    Refusal::of(&value).map_or(Ok(value), Err)
}

/// How an error reply is told.
pub fn refused(place: &str, text: &str) -> String {
    format!("Node {place} replied with error:\n{text}\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::{Request, Words};
    use crate::options::Options;
    use crate::vocabulary::Vocabulary;
    use std::net::TcpListener;

    #[test]
    fn only_the_first_answers_are_due_in_time() {
        let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let vocabulary = Vocabulary::of("redis-cli");
        let manager = Manager {
            options: Options::new(false),
            request: Request::default(),
            vocabulary,
            words: Words::of(&vocabulary),
            has_colours: false,
            is_silent: false,
            without_password: Default::default(),
        };
        let patience = |link: &Client| link.stream().read_timeout().unwrap();
        let port = listener.local_addr().unwrap().port();
        let link = manager.connect("127.0.0.1", port).unwrap();
        assert_eq!(patience(&link), Some(PATIENCE));
        let node = Node::new(NodeId::new("a"), "127.0.0.1", port);
        let mut cluster = Cluster::new(&manager);
        cluster.add(node.clone(), link);
        assert_eq!(patience(cluster.link(&node.id).unwrap()), None);
    }
}
