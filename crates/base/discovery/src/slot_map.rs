//! Which node serves each slot of a cluster.
//!
//! A map is immutable, so threads can share it in an `Arc`; a refresh builds a new one. A lookup is one array read. A map
//! takes 32 KiB, and 2 KiB per shard.
//!
//! `CLUSTER SLOTS` omits failed replicas and primaries without slots, although `ASK` can name such a primary.
//! `CLUSTER NODES` lists them.

use newtypes::{Slot, SlotSet};
use resp::Value;

use crate::{Address, Error, Node, NodeId};

/// The owner of a slot that no shard serves.
const UNASSIGNED: u16 = u16::MAX;

/// The shards of a cluster, as one node reported them.
///
/// The constructors take the host that was asked, which stands in for the hosts that the reply leaves unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotMap {
    shards: Vec<Shard>,
    /// For each slot, an index into `shards`.
    owners: Box<[u16]>,
}

/// A primary with its replicas and slots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shard {
    pub primary: Member,
    pub replicas: Vec<Member>,
    pub slots: SlotSet,
}

/// A node of a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub id: NodeId,
    pub address: Address,
    /// The reply does not report it as failed or loading.
    pub online: bool,
}

impl SlotMap {
    /// Parses the reply to `CLUSTER SLOTS`: `[first, last, primary, replica...]` for each range.
    pub fn from_slots(reply: &Value, asked_host: &str) -> Result<SlotMap, Error> {
        let member = |node: &Value| {
            let [host, port, id, ..] = node.as_array()? else { return None };
            let address = endpoint(host.as_str().unwrap_or_default(), port.as_int()?.try_into().ok()?, asked_host);
            Some(Member { id: NodeId::new(id.as_str()?), address, online: true })
        };
        let parse = || {
            let mut shards: Vec<Shard> = Vec::new();
            for range in reply.as_array()? {
                let [first, last, primary, replicas @ ..] = range.as_array()? else { return None };
                let primary = member(primary)?;
                let at = shards.iter().position(|shard| shard.primary.id == primary.id).unwrap_or(shards.len());
                if at == shards.len() {
                    let replicas = replicas.iter().map(member).collect::<Option<_>>()?;
                    shards.push(Shard { primary, replicas, slots: SlotSet::new() });
                }
                insert_range(&mut shards[at].slots, first, last)?;
            }
            Some(SlotMap::new(shards))
        };
        parse().ok_or_else(|| Error::of("CLUSTER SLOTS", reply))
    }

    /// Builds the map from the lines of `CLUSTER NODES`.
    pub fn from_nodes(nodes: &[Node], asked_host: &str) -> SlotMap {
        let known = || nodes.iter().filter(|node| !node.has_flag("handshake"));
        let member = |node: &Node| Member {
            id: node.id.clone(),
            address: endpoint(&node.host, node.port, asked_host),
            online: !node.has_flag("fail") && !node.has_flag("noaddr"),
        };
        let shard = |primary: &Node| Shard {
            primary: member(primary),
            replicas: known().filter(|node| node.primary.as_ref() == Some(&primary.id)).map(member).collect(),
            slots: primary.slots.clone(),
        };
        SlotMap::new(known().filter(|node| !node.is_replica()).map(shard).collect())
    }

    fn new(shards: Vec<Shard>) -> SlotMap {
        let mut owners = vec![UNASSIGNED; Slot::COUNT].into_boxed_slice();
        for (index, shard) in (0..UNASSIGNED).zip(&shards) {
            shard.slots.iter().for_each(|slot| owners[slot.index()] = index);
        }
        SlotMap { shards, owners }
    }

    /// The shard that serves `slot`, as an index into [`shards`](Self::shards).
    #[inline]
    pub fn owner(&self, slot: Slot) -> Option<usize> {
        let index = self.owners[slot.index()];
        (index != UNASSIGNED).then_some(usize::from(index))
    }

    /// The shards, in the order of the reply.
    pub fn shards(&self) -> &[Shard] {
        &self.shards
    }
}

fn endpoint(host: &str, port: u16, asked_host: &str) -> Address {
    Address::tcp(if host.is_empty() || host == "?" { asked_host } else { host }, port)
}

fn insert_range(slots: &mut SlotSet, first: &Value, last: &Value) -> Option<()> {
    let index = |bound: &Value| Some(Slot::at(bound.as_int()?.try_into().ok()?)?.index());
    for slot in (index(first)?..=index(last)?).filter_map(Slot::at) {
        slots.insert(slot);
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::words;

    fn range(first: i64, last: i64, nodes: &[&str]) -> Value {
        let bounds = [Value::Integer(first), Value::Integer(last)];
        Value::Array(bounds.into_iter().chain(nodes.iter().copied().map(words)).collect())
    }

    /// Each shard as its slots and its addresses; `!` marks a node that is not online.
    fn describe(map: &SlotMap) -> Vec<String> {
        let member = |member: &Member| format!(" {}{}", member.address, if member.online { "" } else { "!" });
        let replicas = |shard: &Shard| shard.replicas.iter().map(member).collect::<String>();
        map.shards()
            .iter()
            .map(|shard| format!("{}{}{}", shard.slots, member(&shard.primary), replicas(shard)))
            .collect()
    }

    #[test]
    fn ranges_are_grouped_by_primary() {
        let ranges = vec![range(0, 1, &["h 1 a", "? 4 d"]), range(2, 2, &[" 2 b"]), range(5, 6, &["h 1 a", "? 4 d"])];
        let map = SlotMap::from_slots(&Value::Array(ranges), "asked").unwrap();
        assert_eq!(describe(&map), ["[0-1],[5-6] h:1 asked:4", "[2] asked:2"]);
        let owners: Vec<_> = Slot::all().take(6).map(|slot| map.owner(slot)).collect();
        assert_eq!(owners, [Some(0), Some(0), Some(1), None, None, Some(0)]);
    }

    #[test]
    fn malformed_ranges_are_errors() {
        let ranges =
            [range(0, 16384, &["h 1 a"]), range(-1, 1, &["h 1 a"]), range(0, 1, &["h 70000 a"]), range(0, 1, &[])];
        for reply in ranges.map(|range| Value::Array(vec![range])).into_iter().chain([Value::Null, words("1")]) {
            assert_eq!(SlotMap::from_slots(&reply, ""), Err(Error::Malformed("CLUSTER SLOTS")), "{reply:?}");
        }
    }

    #[test]
    fn node_lines_include_primaries_without_slots() {
        let text =
            "a :1@0 myself,master - 0 0 1 connected 0-9\nb h:2@0 slave,fail a\nc h:3@0 master\nd h:4@0 handshake";
        let nodes = Node::parse_all(&Value::Bulk(text.into())).unwrap();
        assert_eq!(describe(&SlotMap::from_nodes(&nodes, "asked")), ["[0-9] asked:1 h:2!", " h:3"]);
    }
}
