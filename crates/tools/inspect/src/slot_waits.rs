//! Slots whose move waits for another node, and the command that ends the wait. `status` and `doctor` report the same.

use std::collections::BTreeMap;
use std::fmt;

use cluster_admin::{NodeId, Slot, SlotSet};

use crate::picture::Server;
use crate::text::{shell_word, shown};

const KEEP_SLOTS: &str = "Restore that node's shard, or the connection to it. Only if the shard is gone for good:";
const FORGET_SHARD: &str =
    "Restore that node's shard, or the connection to it. Only if the shard is gone for good, for each of its nodes:";

/// Some slots of one server.
pub struct SlotWait {
    /// Names the slots and the other node.
    pub fact: String,
    /// When the command is to be run. It ends with a colon.
    pub condition: &'static str,
    pub command: String,
}

impl fmt::Display for SlotWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}. {} {}", self.fact, self.condition, self.command)
    }
}

/// The slots that are not served here until another shard answers.
pub fn in_doubt(server: &Server) -> Vec<SlotWait> {
    let waits = server.info.numbered("cluster_slot_wait").filter_map(|(_, wait)| {
        let (slots, node) = (wait.get("slots")?, NodeId::new(wait.get("node")?));
        let first: u16 = slots.split('-').next()?.parse().ok()?;
        let role = match wait.get("operation")? {
            "import" => "the source of their migration",
            "export" => "the target of their migration",
            "record" => "which must confirm that a forgotten shard is gone",
            _ => "the other end of their move",
        };
        let (condition, words) = match wait.is("operation", "export") {
            true => (KEEP_SLOTS, format!("SETSLOT {first} NODE {}", shell_word(server.myself()?.id.as_str()))),
            false => (FORGET_SHARD, format!("FORGET {}", shell_word(node.as_str()))),
        };
        let fact = format!("slots {} wait for {}, {role}", shown(slots), name(server, &node));
        Some(SlotWait { fact, condition, command: format!("{} CLUSTER {words}", server.command_line()) })
    });
    waits.collect()
}

/// The slots of a durable shard that are served, but cannot move.
pub fn unrecorded(server: &Server) -> Vec<SlotWait> {
    let wait = server.info.family("cluster_slots_unrecorded").next().and_then(|(_, wait)| {
        let node = NodeId::new(wait.get("node")?);
        Some(SlotWait {
            fact: format!("{} slots wait for {}", shown(wait.get("count")?), name(server, &node)),
            condition: "Start that node, or upgrade it. Only if it is gone for good:",
            command: format!("{} CLUSTER FORGET {}", server.command_line(), shell_word(node.as_str())),
        })
    });
    Vec::from_iter(wait)
}

/// The key-by-key moves that are open here, one for each other node and direction.
pub fn open(server: &Server) -> Vec<SlotWait> {
    let Some(own) = server.myself() else { return Vec::new() };
    let mut moves: BTreeMap<(&str, &NodeId), Vec<Slot>> = BTreeMap::new();
    for (verb, marks) in [("migrating to", &own.migrating), ("importing from", &own.importing)] {
        marks.iter().for_each(|(slot, node)| moves.entry((verb, node)).or_default().push(*slot));
    }
    let waits = moves.into_iter().map(|((verb, node), slots)| SlotWait {
        fact: format!("slots {} are {verb} {}", SlotSet::from_iter(slots), name(server, node)),
        condition: "If no reshard is running:",
        command: format!("{} --cluster fix {}", server.tool, shell_word(&server.address.to_string())),
    });
    waits.collect()
}

fn name(server: &Server, id: &NodeId) -> String {
    let node = server.nodes.iter().find(|node| node.id == *id && node.port != 0);
    shown(&node.map_or_else(|| id.to_string(), |node| node.address()))
}

#[cfg(test)]
mod tests {
    use client::Address;
    use cluster_admin::Node;

    use super::*;

    fn server(marks: &str, wait: &str) -> Server {
        let mut server = Server::new(Address::tcp("h", 1), "cli".to_owned());
        let own = format!("a h:1@2 myself,master - 0 0 1 connected 0-16383{marks}");
        server
            .nodes
            .extend([own.as_str(), "b h:2@3 master,fail - 0 0 2 connected"].into_iter().filter_map(Node::parse));
        server.info.set("cluster_slot_wait0", wait);
        server
    }

    #[test]
    fn a_wait_names_its_slots_the_other_node_and_the_command_that_ends_it() {
        for (operation, side, words) in [("export", "target", "SETSLOT 5 NODE a"), ("import", "source", "FORGET b")] {
            let waits = in_doubt(&server("", &format!("operation={operation},slots=5-7 9-9,node=b")));
            assert_eq!(waits[0].fact, format!("slots 5-7 9-9 wait for h:2, the {side} of their migration"));
            assert_eq!(waits[0].command, format!("cli -h h -p 1 CLUSTER {words}"));
        }
        let waits = in_doubt(&server("", "operation=move,slots=5-5,node=b"));
        assert_eq!(waits[0].command, "cli -h h -p 1 CLUSTER FORGET b");
        let waits = open(&server(" [5->-b] [6->-b] [9-<-c]", ""));
        let facts = Vec::from_iter(waits.iter().map(|it| it.fact.as_str()));
        assert_eq!(facts, ["slots [9] are importing from c", "slots [5-6] are migrating to h:2"]);
        assert_eq!(waits[0].command, "cli --cluster fix h:1");
    }
}
