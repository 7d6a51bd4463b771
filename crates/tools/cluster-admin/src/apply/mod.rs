//! The passes of `rubellite cluster`, over the caller's connections or the simulator's network.
//!
//! ```text
//!   Layout ─► read ─► Survey ─► input rules ─► planner ─► Step ─► Pacer ─► send
//!              ▲                                                            │
//!              └────────────────────────────────────────────────────────────┘
//! ```
//!
//! The input rules run in every pass, so a layout that becomes outdated during a run removes nothing either.

mod drive;
mod input;
mod network;
mod pacer;
mod read;
mod restore;
mod survey;
#[cfg(test)]
mod tests;

use std::net::IpAddr;

use discovery::HostPort;

pub use self::drive::{History, Host, Pass, Stop, converge, drive};
pub use self::input::MIN_SHARDS;
pub use self::network::Network;
pub use self::read::read;
pub use self::survey::{Survey, endpoint};
use crate::Node;
use crate::planner::{self, Kind, Member, Next, Step, step};

impl Survey {
    /// The input rules alone: a blocker, or a wait for the peers' verdict on an unlisted node.
    pub fn refusal(&self, may_remove: bool) -> Option<Next> {
        input::refusal(self, may_remove)
    }

    pub fn next(&self, may_remove: bool) -> Next {
        let next = input::unrelated_data(self)
            .or_else(|| self.refusal(may_remove))
            .or_else(|| self.set_host_names())
            .or_else(|| planner::cancel_overflow(&self.cluster))
            .unwrap_or_else(|| planner::next(&self.cluster));
        match (&next, &self.unread) {
            (Next::Step(step), Some(reason)) if matches!(step.kind, Kind::AssigningSlots | Kind::MovingSlots) => {
                Next::Wait(reason.clone())
            }
            (Next::Step(Step { kind: Kind::Replicating, .. }) | Next::Wait(_), _) => {
                self.await_witness().unwrap_or(next)
            }
            _ => next,
        }
    }

    /// A node whose vote is needed is not forgotten, and so its replacement is not attached yet.
    fn await_witness(&self) -> Option<Next> {
        let mut kept = self.absent.iter().filter(|node| !self.cluster.gone.contains(&node.id));
        let (node, member) = kept.find_map(|node| Some((endpoint(node), self.needs_vote(node)?)))?;
        let remedy = "or DURABILITY FORCE if that is gone for good";
        Some(Next::Wait(format!(
            "the shard of {} lacks a majority of witnesses, and needs {node}, {remedy}",
            member.name
        )))
    }

    /// The nodes that are listed by a name that they do not announce, each with that name.
    fn unannounced(&self) -> impl Iterator<Item = (&Member, &Node, &str)> {
        self.listed().filter_map(|member| {
            let (host, own) = (HostPort::parse(&member.name)?.host, member.node()?);
            let is_tunnel = host == "localhost" && !member.ip.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
            // Servers refuse a name with an underscore, which no certificate can have.
            let is_name = host.parse::<IpAddr>().is_err() && !host.contains('_') && !is_tunnel;
            (is_name && !own.hostname.eq_ignore_ascii_case(host)).then_some((member, own, host))
        })
    }

    /// The nodes that keep another name than the listed one, because clients may depend on it.
    pub fn named_otherwise(&self) -> impl Iterator<Item = &Member> {
        self.unannounced().filter(|(member, own, _)| keeps_name(member, own)).map(|(member, ..)| member)
    }

    /// Makes the nodes announce their listed names, so that redirections match their certificates.
    pub fn set_host_names(&self) -> Option<Next> {
        let unnamed = self.unannounced().filter(|(member, own, _)| !keeps_name(member, own));
        let commands =
            unnamed.map(|(member, _, host)| member.send(&["CONFIG", "SET", "cluster-announce-hostname", host]));
        step(Kind::Naming, "setting host names", commands)
    }
}

fn keeps_name(member: &Member, own: &Node) -> bool {
    !own.hostname.is_empty() && member.knows_slots()
}
