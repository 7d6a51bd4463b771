//! A cluster as the load generator sees it: its nodes, their slots, and keys that belong to a node.
//!
//! Each connection talks to one node for ever. So that its keys belong there, `{tag}` in a request is replaced by a hash
//! tag of three characters whose slot the node has; one such tag for each of the 16384 slots is found by trying.
//!
//! ```text
//!   key:{tag}:000000000042 ──► key:{3x9}:000000000042      crc16("3x9") mod 16384 is a slot of the node
//! ```
//!
//! When a node answers that a slot has moved, the thread that hears it first asks for the new distribution; nodes that
//! join later are not used, as connections to them would change what is measured.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use client::{Address, Client};
use discovery::{Error, Member, NodeId, Shard, SlotMap};
use structures::crc16::{SLOTS, crc16};

use crate::options::{Options, ReadFrom};
use crate::screen::complain;
use crate::target::{Settings, Target, settings};
use crate::{Failure, failure};

/// What stands in requests for a hash tag.
pub const PLACEHOLDER: &[u8] = b"{tag}";

/// Characters of a tag; 62³ of them reach every slot.
const LETTERS: &[u8] = b"0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// One node.
#[derive(Debug)]
pub struct Node {
    pub id: NodeId,
    pub target: Target,
    pub is_replica: bool,
    pub settings: Option<Settings>,
}

/// The nodes that are asked, and which slots they have at the moment.
#[derive(Debug)]
pub struct Cluster {
    pub nodes: Vec<Node>,
    slots: RwLock<Vec<Arc<[u16]>>>,
    /// Grows with each new distribution.
    version: AtomicU64,
    refreshing: Mutex<()>,
    /// By slot.
    tags: Vec<[u8; 3]>,
}

/// A node that receives requests, with the slots of its shard.
struct Place {
    member: Member,
    is_replica: bool,
    slots: Arc<[u16]>,
}

impl Cluster {
    /// Asks the server of the options for the cluster that it belongs to, and each node for its settings.
    pub fn fetch(options: &Options, entry: &Address, client: &mut Client) -> Result<Cluster, Failure> {
        let whole = |error: Failure| match error {
            Failure::Line(line) => Failure::Line(format!("{line}\nFailed to fetch cluster configuration from {entry}")),
            other => other,
        };
        let places = ask(client, options).map_err(whole)?;
        if places.is_empty() {
            return Err(failure("Invalid cluster: 0 node(s)."));
        }
        let (mut nodes, mut slots) = (Vec::new(), Vec::new());
        for place in places {
            let Member { id, address: name, .. } = place.member;
            let (target, mut client) = Target::reach(&name, options)?;
            let settings = settings(&name, &mut client)?;
            if settings.is_none() {
                complain!("WARNING: Could not fetch node CONFIG {name}");
            }
            nodes.push(Node { id, target, is_replica: place.is_replica, settings });
            slots.push(place.slots);
        }
        Ok(Cluster {
            nodes,
            slots: RwLock::new(slots),
            version: AtomicU64::new(0),
            refreshing: Mutex::new(()),
            tags: tags(),
        })
    }

    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Relaxed)
    }

    /// The slots of each node, in the order of the nodes.
    pub fn slots(&self) -> Vec<Arc<[u16]>> {
        self.slots.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// A hash tag of that slot.
    pub fn tag(&self, slot: u16) -> [u8; 3] {
        self.tags[usize::from(slot)]
    }

    /// Asks for the new distribution, unless someone did since `version`.
    pub fn refresh(&self, version: u64, options: &Options) -> Result<(), Failure> {
        let _one_at_a_time = self.refreshing.lock().unwrap_or_else(PoisonError::into_inner);
        if self.version() != version {
            return Ok(());
        }
        complain!("WARNING: Cluster slots configuration changed, fetching new one...");
        let (_, mut client) = Target::reach(&self.nodes[0].target.name, options)?;
        let mut slots = vec![Arc::default(); self.nodes.len()];
        for place in ask(&mut client, options)? {
            let id = place.member.id;
            let Some(at) = self.nodes.iter().position(|node| node.id == id) else {
                return Err(failure(format!(
                    "Failed to update cluster slots configuration: could not find node with ID {id} in current \
                     configuration."
                )));
            };
            slots[at] = place.slots;
        }
        *self.slots.write().unwrap_or_else(PoisonError::into_inner) = slots;
        self.version.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

fn ask(client: &mut Client, options: &Options) -> Result<Vec<Place>, Failure> {
    let reply = client.call(&["CLUSTER", "SLOTS"]).map_err(|error| failure(format!("CLUSTER SLOTS ERROR: {error}")))?;
    match SlotMap::from_slots(&reply, &options.server.host) {
        Ok(map) => Ok(map.shards().iter().flat_map(|shard| places(shard, options.read_from)).collect()),
        Err(Error::Server(text)) => Err(failure(format!("CLUSTER SLOTS ERROR: {text}"))),
        Err(Error::Malformed(_)) => Err(failure("Unexpected CLUSTER SLOTS reply format.")),
    }
}

/// The nodes of a shard that receive requests.
fn places(shard: &Shard, read_from: ReadFrom) -> Vec<Place> {
    let slots: Arc<[u16]> = shard.slots.iter().map(|slot| slot.number()).collect();
    let primary = (!matches!(read_from, ReadFrom::Replicas)).then_some((&shard.primary, false));
    let replicas = shard.replicas.iter().filter(|_| !matches!(read_from, ReadFrom::Primaries));
    let members = primary.into_iter().chain(replicas.map(|replica| (replica, true)));
    members.map(|(member, is_replica)| Place { member: member.clone(), is_replica, slots: slots.clone() }).collect()
}

/// A tag for each slot.
fn tags() -> Vec<[u8; 3]> {
    let mut tags = vec![[0; 3]; usize::from(SLOTS)];
    let mut missing = tags.len();
    for &a in LETTERS {
        for &b in LETTERS {
            for &c in LETTERS {
                let tag = &mut tags[usize::from(crc16(&[a, b, c]) % SLOTS)];
                if *tag == [0; 3] {
                    *tag = [a, b, c];
                    missing -= 1;
                }
                if missing == 0 {
                    return tags;
                }
            }
        }
    }
    tags
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_slot_has_a_tag_of_its_own() {
        for (slot, tag) in tags().iter().enumerate() {
            assert!(tag.iter().all(u8::is_ascii_alphanumeric), "{slot}");
            assert_eq!(usize::from(crc16(tag) % SLOTS), slot);
        }
    }

    #[test]
    fn read_from_selects_the_nodes_of_a_shard() {
        let member = |port| Member { id: NodeId::new(""), address: Address::tcp("h", port), online: true };
        let shard = Shard { primary: member(1), replicas: vec![member(2)], slots: Default::default() };
        let seen = |read_from| -> Vec<_> {
            places(&shard, read_from).into_iter().map(|place| (place.member, place.is_replica)).collect()
        };
        assert_eq!(seen(ReadFrom::Primaries), [(member(1), false)]);
        assert_eq!(seen(ReadFrom::Replicas), [(member(2), true)]);
        assert_eq!(seen(ReadFrom::All), [(member(1), false), (member(2), true)]);
    }
}
