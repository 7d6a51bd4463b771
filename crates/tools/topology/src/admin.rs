//! Runs the plans of `cluster-admin` over blocking connections.
//!
//! ```text
//!   add each node ─► picture ─► Layout::of(..).plan(..), or any other Plan ─► run ─► wait_until_ready
//! ```

use std::collections::BTreeMap;
use std::net::ToSocketAddrs;
use std::time::{Duration, Instant};

use client::{Client, Value};
use cluster_admin::execute::{Error, Executor, NodeError, Refusal, Transport, block_on};
use cluster_admin::{Node, NodeId, Picture, Plan};
use discovery::Fields;

/// Cluster nodes, with a connection to each.
#[derive(Default)]
pub struct Admin {
    /// What the nodes reported when they were added, and the effect of the plans that ran since.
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

    /// Executes every step. Use [`Plan::remaining`] to resume an interrupted plan.
    pub fn run(&mut self, plan: &Plan) -> Result<(), Error> {
        block_on(self.executor().run(plan))?;
        self.picture = self.picture.after(&plan.steps);
        Ok(())
    }

    /// Waits until all nodes know each other in their roles, and serve.
    pub fn wait_until_ready(&mut self, timeout: Duration) -> Result<(), Error> {
        block_on(self.executor().wait_until_ready(timeout))
    }

    fn executor(&mut self) -> Executor<'_, Links<'_>> {
        Executor::new(Links(&mut self.links, Instant::now()), &self.picture)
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

    fn resolve(&self, host: &str) -> Option<String> {
        Some((host, 0).to_socket_addrs().ok()?.next()?.ip().to_string())
    }
}

fn lost(error: client::Error) -> Refusal {
    Refusal::Lost(error.to_string())
}
