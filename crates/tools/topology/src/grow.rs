//! A cluster takes in new nodes: as primaries until there are as many as were asked for, then as replicas of the smallest shards.
//!
//! The planner of `rubellite cluster` joins them and moves the slots, with their keys and under load. The next `up` resumes it.

use cluster_admin::planner::{self, Next};
use operate::interrupt::Interrupt;

use crate::Error;
use crate::node::{Files, Node};
use crate::shape::{Sizes, cluster};

/// Adds the nodes from `members` on.
pub fn grow(
    sizes: &Sizes,
    nodes: &[Node],
    files: &[Files],
    members: usize,
    interrupt: &Interrupt,
) -> Result<(), Error> {
    let mut admin = cluster::connect(nodes, files)?;
    let shards = shards(&admin.picture.nodes, members, sizes.primaries.into());
    // More replicas alone leave the slots as they are.
    let has_new_shard = shards.iter().any(|shard| shard.iter().all(|at| *at >= members));
    admin.converge(&shards, |cluster| {
        cluster.is_balance_manual = !has_new_shard;
        Some(if interrupt.came() { Next::Done } else { planner::next(cluster) })
    })?;
    Ok(interrupt.check()?)
}

/// The indexes of the nodes of each shard, beginning with its primary.
fn shards(nodes: &[cluster_admin::Node], members: usize, primaries: usize) -> Vec<Vec<usize>> {
    let mut shards: Vec<Vec<usize>> = Vec::new();
    let mut rest = Vec::new();
    for (at, node) in nodes.iter().enumerate() {
        match !node.is_replica() && (at < members || !node.slots.is_empty() || shards.len() < primaries) {
            true => shards.push(vec![at]),
            false => rest.push(at),
        }
    }
    // Those that have a primary come first, so that a rerun counts them.
    rest.sort_by_key(|at| !nodes[*at].is_replica());
    for at in rest {
        let is_other = |shard: &[usize]| nodes[at].primary.as_ref() != Some(&nodes[shard[0]].id);
        shards.iter_mut().min_by_key(|shard| (is_other(shard), shard.len())).into_iter().for_each(|it| it.push(at));
    }
    shards
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_nodes_become_primaries_and_then_replicas_of_the_smallest_shards() {
        // Each node is the index of its primary, `s` if it has slots, or `-`.
        for (roles, primaries, expected) in [
            ("sss012--", 4, "[[0, 3], [1, 4], [2, 5], [6, 7]]"),
            ("3sss12s6", 4, "[[1, 4], [2, 5], [3, 0], [6, 7]]"),
            ("sss012---", 3, "[[0, 3, 6], [1, 4, 7], [2, 5, 8]]"),
            ("sss012-0-", 3, "[[0, 3, 7], [1, 4, 6], [2, 5, 8]]"),
        ] {
            let node = |(at, role): (usize, char)| {
                let line = match role {
                    's' => format!("master - 0 0 1 connected {at}"),
                    '-' => "master - 0 0 1 connected".to_owned(),
                    primary => format!("slave {primary} 0 0 1 connected"),
                };
                cluster_admin::Node::parse(&format!("{at} h:1@2 {line}")).unwrap()
            };
            let nodes = Vec::from_iter(roles.chars().enumerate().map(node));
            assert_eq!(format!("{:?}", shards(&nodes, 6, primaries)), expected, "{roles}");
        }
    }
}
