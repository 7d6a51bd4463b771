//! Whether a node is ready, so that `up` can return.
//!
//! [`cluster_admin::health`] decides. The shape adds what no server can know: how many others there should be.

use std::fmt;

use cluster_admin::health::{self, Fault, Needs, is_durable};
use discovery::Unready;

use crate::durable;
use crate::node::{Node, Program};
use crate::probe::{self, Answers};
use crate::shape::Recipe;

/// Why a node is not ready. It is printed after the node's name.
#[derive(Debug, PartialEq, Eq)]
pub enum Lack {
    Silent,
    Server(Fault),
    Shape(String),
}

impl Lack {
    /// Whether the node has its place, and only reports that it is not ready.
    pub fn has_joined(&self) -> bool {
        matches!(self, Lack::Server(Fault::Unready(Unready::Reported(_))))
    }
}

impl fmt::Display for Lack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Lack::Silent => f.write_str("is not responding yet"),
            Lack::Server(Fault::Unready(Unready::LinkDown { .. })) => f.write_str("is waiting for its primary"),
            Lack::Server(Fault::NoWrites(why)) if matches!(why.as_str(), "taking-over" | "too-few-witnesses") => {
                f.write_str("is waiting for its witnesses")
            }
            Lack::Server(fault) => fault.fmt(f),
            Lack::Shape(text) => f.write_str(text),
        }
    }
}

/// `answers` covers the nodes that have been started, which are the first ones.
pub fn lack(recipe: &Recipe, at: usize, nodes: &[Node], answers: &Answers) -> Option<Lack> {
    let Some(info) = &answers[at] else { return Some(Lack::Silent) };
    let copies = 1 + probe::replicas_of(&nodes[at], answers).filter(|replica| is_durable(replica)).count() as u64;
    // A primary may wait for Sentinels that start later.
    let needs = Needs::of_start(info, (!durable::are_sentinels_pending(nodes, answers)).then_some(copies));
    match health::fault(info, None, needs) {
        _ if nodes[at].program == Program::Proxy && !info.is_proxy() => Some(Lack::Shape("is not a proxy".to_owned())),
        fault if nodes[at].program == Program::Proxy => fault.map(Lack::Server),
        Some(loading @ Fault::Unready(Unready::Loading { .. })) => Some(Lack::Server(loading)),
        _ if info.is("group_state", "waiting") => (recipe.lacks)(at, nodes, answers).map(Lack::Shape),
        _ if durable::needs_sentinels_first(nodes, answers) => None,
        Some(link @ Fault::Unready(Unready::LinkDown { .. })) => Some(Lack::Server(link)),
        fault => {
            let own = nodes.iter().take(answers.len()).filter(|node| node.program != Program::Proxy).count();
            (recipe.lacks)(at, &nodes[..own], &answers[..own]).map(Lack::Shape).or(fault.map(Lack::Server))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::answer;
    use crate::shape::{Shape, Sizes};

    #[test]
    fn a_server_is_ready_only_if_it_says_so() {
        for (shape, fields, expected) in [
            (Shape::PrimaryReplica, "role:master ready:yes", ""),
            (Shape::PrimaryReplica, "role:master ready:undecided", ""),
            (Shape::PrimaryReplica, "role:master ready:no ready_reason:indexing", "is not ready: indexing"),
            (Shape::PrimaryReplica, "role:master loading:1 loading_loaded_perc:37.2", "is loading its data, 37 %"),
            (Shape::PrimaryReplica, "role:slave master_link_status:down", "is waiting for its primary"),
            (Shape::Cluster, "role:master", "is not in cluster mode"),
            (Shape::Cluster, "role:master cluster_state:fail", "is waiting for the cluster"),
            (Shape::Cluster, "role:master cluster_state:ok cluster_slots_assigned:16384", ""),
            (
                Shape::Cluster,
                "role:master cluster_state:ok cluster_slots_assigned:10923",
                "knows no owner for 5461 slots",
            ),
            (Shape::ActiveActive, "role:master site_peer_b:state=down,reason=refused", "has no link to b"),
            // The Sentinels have not been started.
            (Shape::Sentinel, "role:master durability_state:taking-over", ""),
            (Shape::Sentinel, "role:master ready:no ready_reason:sentinels", ""),
        ] {
            let recipe = shape.recipe();
            let nodes = (recipe.nodes)(&Sizes { replicas: 0, ..recipe.sizes }).unwrap();
            let lack = lack(recipe, 0, &nodes, &[answer(fields)]);
            assert_eq!(lack.map_or_default(|lack| lack.to_string()), expected, "{fields}");
        }
    }

    #[test]
    fn a_group_is_ready_when_its_roster_is_complete() {
        const MEMBER: &str = "state:following member:1";
        let server =
            |role: &str, fields: &str| answer(&format!("{role} durability_{}", fields.replace(' ', " durability_")));
        let replica = |fields| server("role:slave master_port:7000 master_link_status:up", fields);
        let recipe = Recipe { lacks: |_, _, _| None, ..*Shape::Sentinel.recipe() };
        let nodes = (recipe.nodes)(&recipe.sizes).unwrap();
        for (primary, second, expected) in [
            ("state:leading copies:3 witnesses_up:3", MEMBER, ""),
            ("state:leading copies:2 witnesses_up:3", "state:off", ""),
            ("state:off", MEMBER, ""),
            // A dropped replica may not know it yet.
            ("state:leading copies:2 witnesses_up:3", MEMBER, "has 2 of 3 copies in the in-sync set"),
            ("state:leading copies:3 witnesses_up:3", "state:following member:0", "is not in the in-sync set"),
            ("state:leading copies:3 witnesses_up:2", MEMBER, "reaches 2 of 3 witnesses"),
            ("state:taking-over", MEMBER, "is waiting for its witnesses"),
            ("state:outside reason:too-few-witnesses", MEMBER, "is waiting for its witnesses"),
            ("state:stalled reason:too-few-copies", MEMBER, "takes no writes: too-few-copies"),
        ] {
            let answers = [server("role:master", primary), replica(MEMBER), replica(second)];
            let lacking: String =
                (0..3).filter_map(|at| lack(&recipe, at, &nodes[..3], &answers)).map(|it| it.to_string()).collect();
            assert_eq!(lacking, expected, "{primary}; {second}");
        }
    }
}
