//! Whether a node is ready, for `up` and `status` alike.
//!
//! The server's own readiness decides, as for `/readyz`. The shape adds what no server can know: how many others there should be.

use std::fmt;

use discovery::Unready;

use crate::durable;
use crate::node::{Node, Program};
use crate::probe::Answers;
use crate::shape::Recipe;

/// Why a node is not ready. It is printed after the node's name.
#[derive(Debug, PartialEq, Eq)]
pub enum Lack {
    Silent,
    Server(Unready),
    Shape(String),
}

impl fmt::Display for Lack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Lack::Silent => f.write_str("is not responding yet"),
            Lack::Server(Unready::LinkDown { .. }) => f.write_str("is waiting for its primary"),
            Lack::Server(unready) => unready.fmt(f),
            Lack::Shape(text) => f.write_str(text),
        }
    }
}

/// `answers` covers the nodes that have been started, which are the first ones.
pub fn lack(recipe: &Recipe, at: usize, nodes: &[Node], answers: &Answers) -> Option<Lack> {
    let Some(info) = &answers[at] else { return Some(Lack::Silent) };
    match info.readiness().err() {
        _ if nodes[at].program == Program::Proxy && !info.is_proxy() => Some(Lack::Shape("is not a proxy".to_owned())),
        unready if nodes[at].program == Program::Proxy => unready.map(Lack::Server),
        Some(loading @ Unready::Loading { .. }) => Some(Lack::Server(loading)),
        _ if info.is("group_state", "waiting") => (recipe.lacks)(at, nodes, answers).map(Lack::Shape),
        _ if durable::needs_sentinels_first(nodes, answers) => None,
        Some(link @ Unready::LinkDown { .. }) => Some(Lack::Server(link)),
        unready => {
            let own = nodes.iter().take(answers.len()).filter(|node| node.program != Program::Proxy).count();
            let shape =
                (recipe.lacks)(at, &nodes[..own], &answers[..own]).or_else(|| durable::lacks(at, nodes, answers));
            // A primary may wait for Sentinels that start later. An empty one need not wait to learn whether it has any.
            let unready =
                unready.filter(|it| *it != Unready::Starting && !durable::are_sentinels_pending(nodes, answers));
            shape.map(Lack::Shape).or(unready.map(Lack::Server))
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
            (Shape::Cluster, "role:master cluster_state:ok", ""),
            (Shape::ActiveActive, "role:master site_peer_b:state=down,reason=refused", "has no link to b"),
            // The Sentinels have not been started.
            (Shape::Sentinel, "role:master ready:no ready_reason:sentinels", ""),
        ] {
            let recipe = shape.recipe();
            let nodes = (recipe.nodes)(&Sizes { replicas: 0, ..recipe.sizes }).unwrap();
            let lack = lack(recipe, 0, &nodes, &[answer(fields)]);
            assert_eq!(lack.map(|lack| lack.to_string()).unwrap_or_default(), expected, "{fields}");
        }
    }
}
