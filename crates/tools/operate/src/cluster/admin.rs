//! Runs chosen rules of the planner on a list of nodes, for `up`. The caller shows the progress.

use client::Address;
use cluster_admin::apply::{self, Network, Stop, Survey};
use cluster_admin::execute::block_on;
use cluster_admin::layout::Layout;
use cluster_admin::planner::{Cause, Cluster, Kind, Member, Next, command};
use cluster_admin::{Node, Picture, health};
use inspect::access::Access;
use inspect::picture::order;
use inspect::text::shown;

use super::network::Connections;
use crate::error::{Error, Result};
use crate::wait::TIMEOUT;

pub struct Admin {
    /// What the nodes reported at first, in the order of their addresses.
    pub picture: Picture,
    connections: Connections,
}

impl Admin {
    /// Reads each node's slots, role and zone, and the nodes that it knows. The others must reach it at its address.
    pub fn connect(access: &Access, nodes: &[Address]) -> Result<Admin> {
        let (mut connections, mut picture) = (Connections::new(access, None), Picture::default());
        let survey = block_on(apply::read(&mut connections, &Layout::of([nodes.to_vec()])));
        for (member, (host, port)) in survey.listed().zip(nodes.iter().map(order)) {
            let own = member.node().ok_or_else(|| Error::Check(shown(&silence(member))))?;
            let others = member.report.nodes.iter().filter(|other| other.id != own.id);
            others.for_each(|other| picture.set_known(&own.id, &other.id));
            picture.set_zone(&own.id, member.report.info.zone());
            picture.nodes.push(Node { host, port, ..own.clone() });
        }
        Ok(Admin { picture, connections })
    }

    /// Gives new nodes distinct epochs, as `--cluster create` does. A node that has one refuses, and keeps it.
    pub fn set_epochs(&mut self) {
        let request = |at: usize| {
            (self.address(at).to_string(), vec![command(&["CLUSTER", "SET-CONFIG-EPOCH", &(at + 1).to_string()])])
        };
        let requests = Vec::from_fn(self.picture.nodes.len(), request);
        block_on(self.connections.exchange(&requests));
    }

    /// Follows `rules` until they are done, or have nothing to do and the nodes of each shard know each other. Returns that state.
    /// A shard lists its nodes by their index. No node is removed unless the rules mark it as gone.
    pub fn converge(&mut self, shards: &[Vec<usize>], rules: impl Fn(&mut Cluster) -> Option<Next>) -> Result<Cluster> {
        let layout = Layout::of(shards.iter().map(|shard| shard.iter().map(|at| self.address(*at)).collect()));
        let mut cluster = Cluster::default();
        let decide = |survey: &Survey| {
            cluster = Cluster { lines: survey.cluster().lines, ..Cluster::default() };
            cluster.lines.iter_mut().flatten().for_each(|member| member.is_leaving = false);
            if let Some(member) = cluster.members().find(|member| !member.answers()) {
                return Next::Blocked(Cause::RecoveryNeeded, silence(member));
            }
            match (rules(&mut cluster), &survey.unread) {
                (Some(Next::Step(step)), Some(reason)) if step.kind == Kind::MovingSlots => Next::Wait(reason.clone()),
                (Some(next), _) => next,
                (None, _) => cluster.lines.iter().find_map(|line| stranger(line)).map_or(Next::Done, Next::Wait),
            }
        };
        match block_on(apply::converge(&mut self.connections, &layout, TIMEOUT, decide)) {
            Err(Stop::TimedOut { seconds, state }) => {
                let state = shown(&stranger(&cluster.lines.concat()).unwrap_or(state));
                Err(Error::TimedOut { what: "waiting for the cluster".to_owned(), seconds, state })
            }
            result => Ok(result.map(|_| cluster)?),
        }
    }

    fn address(&self, at: usize) -> Address {
        Address::tcp(&self.picture.nodes[at].host, self.picture.nodes[at].port)
    }
}

fn stranger(members: &[Member]) -> Option<String> {
    health::stranger(members.iter().map(Member::named_view))
}

fn silence(member: &Member) -> String {
    format!("{}: {}", member.name, member.report.error)
}
