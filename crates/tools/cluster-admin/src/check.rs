//! What is wrong with a cluster.

use std::collections::BTreeMap;

use crate::picture::Picture;
use crate::{Node, NodeId};
use newtypes::{Slot, SlotSet};

/// The slot owners in one node's `CLUSTER NODES`, in a form that can be compared. `None` if no slot has an owner.
pub fn signature(nodes: Vec<Node>) -> Option<BTreeMap<NodeId, SlotSet>> {
    let owners = nodes.into_iter().filter(|node| !node.slots.is_empty()).map(|node| (node.id, node.slots));
    Some(owners.collect::<BTreeMap<_, _>>()).filter(|owners| !owners.is_empty())
}

/// The nodes in a `CLUSTER NODES` reply that the replying node cannot reach.
pub fn disconnected(nodes: &[Node]) -> impl Iterator<Item = &Node> {
    nodes.iter().filter(|node| (!node.connected || node.has_flag("handshake")) && !node.has_flag("myself"))
}

/// Pairs of nodes where the second does not yet know the first as connected and in its current role. `views` has each node's ID and
/// its `CLUSTER NODES`.
///
/// A node refuses to assign a slot to a node that it does not know.
pub fn strangers(views: &[(NodeId, Vec<Node>)]) -> Vec<(NodeId, NodeId)> {
    let is_linked = |node: &Node| {
        node.connected && !["handshake", "noaddr", "fail", "fail?"].iter().any(|flag| node.has_flag(flag))
    };
    let mut strangers = Vec::new();
    for (about, own) in views {
        let own = own.iter().find(|node| node.id == *about);
        for (by, known) in views.iter().filter(|(by, _)| by != about) {
            let known = known.iter().find(|node| node.id == *about);
            if !own.zip(known).is_some_and(|(own, known)| is_linked(known) && known.primary == own.primary) {
                strangers.push((about.clone(), by.clone()));
            }
        }
    }
    strangers
}

/// Slots that some node is about to give or to receive, each with the other side that was named last.
pub fn open_slots(picture: &Picture) -> BTreeMap<Slot, NodeId> {
    let opened = picture.nodes.iter().flat_map(|node| node.migrating.iter().chain(&node.importing));
    opened.cloned().collect()
}

/// Slots that nobody claims.
pub fn uncovered(picture: &Picture) -> SlotSet {
    let covered = picture.covered();
    Slot::all().filter(|slot| !covered.contains(*slot)).collect()
}

/// The primaries that claim the slot or hold keys of it, when there is more than one.
pub fn contested(picture: &Picture, slot: Slot) -> Option<Vec<NodeId>> {
    let owners: Vec<NodeId> = picture
        .primaries()
        .filter(|node| node.slots.contains(slot) || picture.keys(slot, &node.id) > 0)
        .map(|node| node.id.clone())
        .collect();
    (owners.len() > 1).then_some(owners)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{cluster, id, slot};

    const NODES: &str = "bb 127.0.0.1:7001@17001 master - 0 0 2 connected 8192-16383 5\n\
                         aa 127.0.0.1:7000@17000 myself,master - 0 0 1 connected 0-4 [7->-bb]\n\
                         cc 127.0.0.1:7002@17002 slave bb 0 0 2 disconnected\n";

    fn parse(text: &str) -> Vec<Node> {
        text.lines().filter_map(Node::parse).collect()
    }

    #[test]
    fn signatures_ignore_order_and_open_slots() {
        let other: Vec<&str> = NODES.lines().rev().collect();
        assert_eq!(signature(parse(&other.join("\n").replace(" [7->-bb]", ""))), signature(parse(NODES)));
        assert_ne!(signature(parse(&NODES.replace("0-4", "0-3"))), signature(parse(NODES)));
        assert_eq!(signature(parse("aa 127.0.0.1:7000@17000 myself,master - 0 0 0 connected\n")), None);
        assert_eq!(disconnected(&parse(NODES)).map(Node::address).collect::<Vec<_>>(), ["127.0.0.1:7002"]);
    }

    #[test]
    fn a_node_is_known_when_all_say_of_it_what_it_says() {
        let a = "aa h:1@2 myself,master - 0 0 1 connected 0-9\nbb h:2@3 slave aa 0 0 1 connected\n";
        let b = "aa h:1@2 master - 0 0 1 connected 0-9\nbb h:2@3 myself,slave aa 0 0 1 connected\n";
        let (aa, bb) = (NodeId::new("aa"), NodeId::new("bb"));
        let told = |a: &str, b: &str| strangers(&[(aa.clone(), parse(a)), (bb.clone(), parse(b))]);
        assert!(told(a, b).is_empty());
        for wrong in ["master - 0 0 1 connected", "slave aa 0 0 1 disconnected", "fail?,slave aa 0 0 1 connected"] {
            assert_eq!(told(&a.replace("slave aa 0 0 1 connected", wrong), b), [(bb.clone(), aa.clone())], "{wrong}");
        }
        assert_eq!(told(a, "bb h:2@3 myself,slave aa 0 0 1 connected\n"), [(aa.clone(), bb.clone())]);
    }

    #[test]
    fn what_is_wrong_is_found() {
        let mut picture = cluster(3);
        assert!(open_slots(&picture).is_empty() && uncovered(&picture).is_empty());
        picture.nodes[0].slots.remove(slot(3));
        picture.nodes[1].importing.push((slot(9), id(0)));
        assert_eq!(uncovered(&picture).to_string(), "[3]");
        assert_eq!(open_slots(&picture), BTreeMap::from([(slot(9), id(0))]));
        assert_eq!(contested(&picture, slot(9)), None);
        picture.set_keys(slot(9), &id(2), 4);
        assert_eq!(contested(&picture, slot(9)), Some(vec![id(0), id(2)]));
    }
}
