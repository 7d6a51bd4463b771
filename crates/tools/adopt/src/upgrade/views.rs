//! Whether the nodes of a cluster agree on their roles. Gossip takes time, and a step that is chosen from a stale view fails.

use cluster_admin::Node;
use inspect::picture::Server;

use crate::cluster::members::own;

/// The first difference between what a node reports of itself and what another node believes.
pub fn disagreement(names: &[&str], servers: &[Server]) -> Option<String> {
    let members = names.iter().zip(servers).filter_map(|(name, server)| Some((name, own(&server.nodes)?, server)));
    let members: Vec<_> = members.collect();
    let is_replica = |id| members.iter().any(|(_, node, _)| node.id == id && node.is_replica());
    for (name, node, _) in &members {
        if node.primary.clone().is_some_and(is_replica) {
            return Some(format!("{name} still replicates from a former primary"));
        }
        for (observer, _, server) in &members {
            let what = match server.nodes.iter().find(|seen| seen.id == node.id) {
                Some(seen) if seen.has_flag("fail") || seen.has_flag("fail?") => "still reports a failure of",
                Some(seen) if !has_same_role(seen, node) => "has an outdated view of",
                // An unknown node belongs to the cluster of another site.
                _ => continue,
            };
            return Some(format!("{observer} {what} {name}"));
        }
    }
    None
}

fn has_same_role(one: &Node, other: &Node) -> bool {
    one.primary == other.primary && one.slots == other.slots
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::Address;

    const BEFORE: [&str; 3] = ["master - 0-16383", "slave a", "slave a"];
    const AFTER: [&str; 3] = ["slave b", "master - 0-16383", "slave b"];

    /// Each view has the flags, the primary and the slots of the nodes a, b and c.
    fn check(views: [[&str; 3]; 3]) -> Option<String> {
        let names = ["a", "b", "c"];
        let servers = names.iter().zip(views).map(|(observer, view)| {
            let nodes = names.iter().zip(view).map(|(id, line)| {
                let words: Vec<&str> = line.split(' ').collect();
                let myself = if id == observer { "myself," } else { "" };
                let (role, slots) = (words[..2].join(" "), words[2..].join(" "));
                Node::parse(&format!("{id} h:1@2 {myself}{role} 0 0 1 connected {slots}")).unwrap()
            });
            Server { nodes: nodes.collect(), ..Server::new(Address::tcp("h", 1), String::new()) }
        });
        disagreement(&names, &servers.collect::<Vec<_>>())
    }

    #[test]
    fn a_failover_is_complete_when_every_node_knows_of_it() {
        assert_eq!([check([BEFORE; 3]), check([AFTER; 3])], [None, None]);
        let promoted = ["master -", "master - 0-16383", "slave a"];
        let chained = ["slave b", "master - 0-16383", "slave a"];
        let failed = ["slave,fail b", "master - 0-16383", "slave b"];
        for (views, expected) in [
            ([BEFORE, promoted, BEFORE], "b has an outdated view of a"),
            ([AFTER, AFTER, BEFORE], "c has an outdated view of a"),
            ([chained; 3], "c still replicates from a former primary"),
            ([AFTER, failed, AFTER], "b still reports a failure of a"),
        ] {
            assert_eq!(check(views).as_deref(), Some(expected));
        }
    }
}
