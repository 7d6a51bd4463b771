//! Runs the planner of `cluster-admin` over blocking connections, for `up` and `adopt --shards`.

use std::collections::BTreeMap;
use std::net::ToSocketAddrs;
use std::time::{Duration, Instant};

use client::{Address, Client, Value};
use cluster_admin::apply::{self, Network, Pacer};
use cluster_admin::execute::{Error, Executor, NodeError, Refusal, Transport, Unready, block_on};
use cluster_admin::layout::{Layout, Line};
use cluster_admin::planner::{Cluster, Command, Member, Next};
use cluster_admin::{Node, NodeId, Picture, Step};
use discovery::Fields;

const POLL: Duration = Duration::from_millis(50);

/// Cluster nodes, with a connection to each.
#[derive(Default)]
pub struct Admin {
    /// What the nodes reported when they were added.
    pub picture: Picture,
    links: BTreeMap<NodeId, Client>,
}

struct Links<'a>(&'a mut BTreeMap<NodeId, Client>, Instant);

impl Admin {
    /// Reads a node's slots, role and zone, and the nodes that it knows. The others must reach it at `host` and `port`.
    pub fn add(&mut self, host: &str, port: u16, mut link: Client) -> Result<NodeId, Error> {
        let failed = |refusal| NodeError { address: format!("{host}:{port}"), refusal };
        let replies =
            link.pipeline(&[vec!["CLUSTER", "NODES"], vec!["INFO", "server"]]).map_err(lost).map_err(failed)?;
        let (myself, others): (Vec<_>, Vec<_>) =
            Node::parse_valid(&replies[0]).into_iter().partition(|node| node.has_flag("myself"));
        let invalid = || Refusal::of(&replies[0]).unwrap_or(Refusal::Error("invalid CLUSTER NODES reply".to_owned()));
        let myself = myself.into_iter().next().ok_or_else(|| failed(invalid()))?;
        let id = myself.id.clone();
        others.iter().for_each(|other| self.picture.set_known(&id, &other.id));
        self.picture.set_zone(&id, Fields::of_info(&replies[1]).text("availability_zone"));
        self.picture.nodes.push(Node { host: host.to_owned(), port, ..myself });
        self.links.insert(id.clone(), link);
        Ok(id)
    }

    /// Gives new nodes distinct epochs, as `--cluster create` does.
    pub(crate) fn set_epochs(&mut self) -> Result<(), Error> {
        let steps = (1..).zip(&self.picture.nodes).map(|(epoch, node)| Step::Epoch { at: node.id.clone(), epoch });
        Vec::from_iter(steps).iter().try_for_each(|step| block_on(self.executor().step(step)))
    }

    /// Takes the steps of `rules` until there is none and the nodes of each shard know each other, and returns that state. A shard
    /// lists its nodes by the order in which they were added.
    pub fn converge(
        &mut self,
        shards: &[Vec<usize>],
        timeout: Duration,
        rules: impl Fn(&mut Cluster) -> Option<Next>,
    ) -> Result<Cluster, Error> {
        let addresses = |shard: &[usize]| shard.iter().map(|at| address(&self.picture.nodes[*at])).collect();
        let lines = (1..).zip(shards).map(|(number, shard)| Line { number, addresses: addresses(shard) }).collect();
        let (layout, start, mut pacer) = (Layout { lines, ..Layout::default() }, Instant::now(), Pacer::default());
        loop {
            let mut cluster = Cluster { is_attended: false, ..block_on(apply::read(self, &layout)).cluster() };
            if let Some(Member { name, report, .. }) = cluster.members().find(|member| !member.answers()) {
                return Err(NodeError { address: name.clone(), refusal: Refusal::Lost(report.error.clone()) }.into());
            }
            let unready = match (rules(&mut cluster), cluster.lines.iter().find_map(|line| stranger(line))) {
                (Some(Next::Step(step)), _) => {
                    if pacer.admits(&step, start.elapsed())
                        && let Err(error) = block_on(apply::send(self, &step))
                        // Nodes pass a `CLUSTER FORGET` on to each other.
                        && !error.refusal.text().contains("Unknown node")
                    {
                        return Err(error.into());
                    }
                    Unready::Down(step.commands[0].0.clone())
                }
                (_, Some(unready)) => unready,
                (_, None) => return Ok(cluster),
            };
            if start.elapsed() > timeout {
                return Err(Error::TimedOut(stranger(&cluster.lines.concat()).unwrap_or(unready)));
            }
            std::thread::sleep(POLL);
        }
    }

    /// Waits until all nodes know each other in their roles, and serve.
    pub fn wait_until_ready(&mut self, timeout: Duration) -> Result<(), Error> {
        block_on(self.executor().wait_until_ready(timeout))
    }

    fn executor(&mut self) -> Executor<'_, Links<'_>> {
        Executor::new(Links(&mut self.links, Instant::now()), &self.picture)
    }
}

fn address(node: &Node) -> Address {
    Address::tcp(&node.host, node.port)
}

/// One of these members that another does not know.
fn stranger(members: &[Member]) -> Option<Unready> {
    members.iter().find_map(|member| {
        let id = member.id()?;
        let other = members.iter().find(|other| other.view(id).is_none())?;
        Some(Unready::Unknown { node: member.name.clone(), to: other.name.clone() })
    })
}

/// Nodes that were not added count as unreachable.
impl Network for Admin {
    async fn exchange(&mut self, requests: &[(String, Vec<Command>)]) -> Vec<Result<Vec<Value>, Refusal>> {
        let send = |(name, commands): &(String, Vec<Command>)| {
            let node = self.picture.nodes.iter().find(|node| address(node).to_string() == *name);
            let link = node.and_then(|node| self.links.get_mut(&node.id)).ok_or(client::Error::Closed);
            link.and_then(|link| link.pipeline(commands)).map_err(lost)
        };
        requests.iter().map(send).collect()
    }

    fn resolve(&self, host: &str) -> Option<String> {
        Some((host, 0).to_socket_addrs().ok()?.next()?.ip().to_string())
    }
}

impl Transport for Links<'_> {
    async fn send<S: AsRef<[u8]>>(&mut self, to: &NodeId, commands: &[Vec<S>]) -> Result<Vec<Value>, Refusal> {
        self.0.get_mut(to).ok_or(client::Error::Closed).and_then(|link| link.pipeline(commands)).map_err(lost)
    }

    async fn sleep(&mut self, duration: Duration) {
        std::thread::sleep(duration);
    }

    fn now(&self) -> Duration {
        self.1.elapsed()
    }
}

fn lost(error: client::Error) -> Refusal {
    Refusal::Lost(error.to_string())
}
