//! The reply to `CLUSTER NODES`, which has one line per node.
//!
//! ```text
//!   <id> <host>:<port>@<bus>[,hostname[,aux…]] <flags> <primary or -> <ping> <pong> <epoch> <link> <slot> <a-b> [<s>->-<id>]
//! ```

use std::fmt;
use std::sync::Arc;

use newtypes::{HostPort, Slot, SlotSet};
use resp::Value;

use crate::Error;

/// A node ID, in lower case. Servers use 40 hexadecimal digits, but any text is accepted. Clones share the text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(Arc<str>);

impl NodeId {
    pub fn new(text: &str) -> Self {
        NodeId(text.to_ascii_lowercase().into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A cluster node and the slots that it claims.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    pub id: NodeId,
    pub host: String,
    pub port: u16,
    /// The port of the cluster bus; 0 when not known.
    pub bus_port: u16,
    /// Its `cluster-announce-hostname`, which redirections may name instead of `host`; empty if it has none.
    pub hostname: String,
    /// In the order of the wire, with `myself`.
    pub flags: Vec<String>,
    /// The primary of a replica.
    pub primary: Option<NodeId>,
    pub config_epoch: u64,
    /// The node that replied has a bus link to this one.
    pub connected: bool,
    pub slots: SlotSet,
    /// Slots in the migrating state, with their targets.
    pub migrating: Vec<(Slot, NodeId)>,
    /// Slots in the importing state, with their sources.
    pub importing: Vec<(Slot, NodeId)>,
    /// Whether the node itself replied. Otherwise these are the reports of another node.
    pub reachable: bool,
}

impl Node {
    pub fn new(id: NodeId, host: &str, port: u16) -> Self {
        Node {
            id,
            host: host.to_owned(),
            port,
            bus_port: 0,
            hostname: String::new(),
            flags: Vec::new(),
            primary: None,
            config_epoch: 0,
            connected: true,
            slots: SlotSet::default(),
            migrating: Vec::new(),
            importing: Vec::new(),
            reachable: true,
        }
    }

    /// `host:port`.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    pub fn has_flag(&self, flag: &str) -> bool {
        self.flags.iter().any(|own| own == flag)
    }

    pub fn is_replica(&self) -> bool {
        self.primary.is_some() || self.has_flag("slave") || self.has_flag("replica")
    }

    /// The target of a migrating slot.
    pub fn migrating_to(&self, slot: Slot) -> Option<&NodeId> {
        self.migrating.iter().find(|(open, _)| *open == slot).map(|(_, to)| to)
    }

    /// The source of an importing slot.
    pub fn importing_from(&self, slot: Slot) -> Option<&NodeId> {
        self.importing.iter().find(|(open, _)| *open == slot).map(|(_, from)| from)
    }

    /// Parses a whole reply.
    pub fn parse_all(reply: &Value) -> Result<Vec<Node>, Error> {
        let nodes = reply.as_bytes().and_then(|text| String::from_utf8_lossy(text).lines().map(Node::parse).collect());
        nodes.ok_or_else(|| Error::of("CLUSTER NODES", reply))
    }

    /// The lines of a reply that can be parsed. An error reply has none.
    pub fn parse_valid(reply: &Value) -> Vec<Node> {
        String::from_utf8_lossy(reply.as_bytes().unwrap_or_default()).lines().filter_map(Node::parse).collect()
    }

    /// Parses one line. The ID, address and flags are required; later fields may be missing.
    pub fn parse(line: &str) -> Option<Node> {
        let mut words = line.split(' ');
        let id = NodeId::new(words.next()?);
        let mut names = words.next()?.split(',');
        let (host, port, bus_port) = address(names.next()?)?;
        let hostname = names.next().unwrap_or_default().to_owned();
        let flags: Vec<String> = words.next()?.split(',').map(str::to_owned).collect();
        let mut node = Node { bus_port, hostname, flags, ..Node::new(id, host, port) };
        let primary = words.next().unwrap_or("-");
        if node.is_replica() {
            node.primary = Some(NodeId::new(primary));
        }
        let (_ping, _pong) = (words.next(), words.next());
        node.config_epoch = words.next().and_then(|text| text.parse().ok()).unwrap_or(0);
        node.connected = words.next() != Some("disconnected");
        words.for_each(|word| node.parse_slots(word));
        Some(node)
    }

    fn parse_slots(&mut self, word: &str) {
        if let Some(open) = word.strip_prefix('[') {
            let open = open.trim_suffix(']');
            if let Some((slot, to)) = open.split_once("->-") {
                self.migrating.extend(Slot::parse(slot).map(|slot| (slot, NodeId::new(to))));
            } else if let Some((slot, from)) = open.split_once("-<-") {
                self.importing.extend(Slot::parse(slot).map(|slot| (slot, NodeId::new(from))));
            }
            return;
        }
        let (first, last) = word.split_once('-').unwrap_or((word, word));
        if let (Some(first), Some(last)) = (Slot::parse(first), Slot::parse(last)) {
            (first.index()..=last.index()).filter_map(Slot::at).for_each(|slot| {
                self.slots.insert(slot);
            });
        }
    }
}

/// `host:port@bus`
fn address(text: &str) -> Option<(&str, u16, u16)> {
    let (place, bus) = text.rsplit_once('@').unwrap_or((text, "0"));
    let HostPort { host, port } = HostPort::parse(place)?;
    Some((host, port, bus.parse().unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_a_node() {
        let line = "07C37dfeb2 127.0.0.1:30004@31004,host.example,shard-id=x myself,master - 0 1426238317239 4 connected \
                    0-5 7 [9->-aa] [10-<-bb]";
        let node = Node::parse(line).unwrap();
        assert_eq!(
            (node.id.as_str(), node.address().as_str(), node.bus_port),
            ("07c37dfeb2", "127.0.0.1:30004", 31004)
        );
        assert_eq!((node.slots.to_string(), node.config_epoch), ("[0-5],[7]".to_owned(), 4));
        assert_eq!(node.migrating_to(Slot::at(9).unwrap()), Some(&NodeId::new("aa")));
        assert_eq!(node.importing_from(Slot::at(10).unwrap()), Some(&NodeId::new("bb")));
        assert!(!node.is_replica());
    }

    #[test]
    fn lines_that_say_less_are_taken_as_far_as_they_go() {
        let replica = Node::parse("b ::1:7001@17001 slave,fail a 0 0 1 connected").unwrap();
        assert_eq!((replica.host.as_str(), replica.primary), ("::1", Some(NodeId::new("a"))));
        assert_eq!(Node::parse("a :0@0 master,noaddr - 0 0 0 disconnected").unwrap().host, "");
        for line in ["", "a", "a b", "a 127.0.0.1:1", "a nonsense master", "a host:99999 master"] {
            assert_eq!(Node::parse(line), None, "{line}");
        }
        assert!(Node::parse("a h:1@2 master - 0 0 0 connected 99999 5-3 x-y [7 [8->-").unwrap().slots.is_empty());
    }
}
