//! What the data plane decides by: one immutable picture of the cluster.
//!
//! ```text
//!   slot ──► owner (an index into the nodes) ──► endpoint, port, replicas
//!        └─► migrating to / importing from
//! ```
//!
//! The machine makes a new picture when something in it changed and hands it out behind an `Arc`; threads read it
//! without a lock. Looking up an owner is one load. A picture costs 32 KiB and its nodes; pictures are made on changes
//! of the cluster, not per packet.

use crate::codec::Flags;
use crate::config::Endpoint;
use crate::id::{Epoch, NodeId, ShardId};
use crate::migration::{Hold, RunningJob, SavedSlots};
use crate::node::Key;
use crate::ownership::State;
use newtypes::{Slot, SlotSet};
use std::collections::BTreeMap;

/// A node within one [`View`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NodeIndex(pub(crate) u16);

pub(crate) const NOBODY: u16 = u16::MAX;

/// The cluster as this node sees it at one moment.
#[derive(Clone, PartialEq, Debug)]
pub struct View {
    pub(crate) myself: u16,
    pub(crate) nodes: Vec<ViewNode>,
    pub(crate) owners: Box<[u16]>,
    pub(crate) migrating: BTreeMap<Slot, u16>,
    pub(crate) importing: BTreeMap<Slot, u16>,
    /// The open slots whose keys are being moved back to the source.
    pub(crate) returning: SlotSet,
    /// The slots that have an import mark and no entry.
    pub(crate) marked: SlotSet,
    pub(crate) jobs: Vec<RunningJob>,
    /// The slots that wait for an entry.
    pub(crate) waits: Vec<(SlotSet, Hold)>,
    pub(crate) ok: bool,
    /// This is a restarted primary whose data set may be older than a replica's. Nothing may rely on its keys.
    pub(crate) has_unverified_data: bool,
    pub(crate) counts_all_nodes: bool,
    pub(crate) preferred: Endpoint,
}

/// One node of a [`View`].
#[derive(Clone, PartialEq, Debug)]
pub struct ViewNode {
    pub id: NodeId,
    pub shard: ShardId,
    /// Empty when it is not known yet.
    pub ip: Vec<u8>,
    pub port: u16,
    pub tls_port: u16,
    pub bus_port: u16,
    pub client_ipv4: Vec<u8>,
    pub client_ipv6: Vec<u8>,
    pub client_port: u16,
    pub client_tls_port: u16,
    pub hostname: Vec<u8>,
    pub availability_zone: Vec<u8>,
    pub is_primary: bool,
    pub failed: bool,
    /// Not failed, and with data: what `CLUSTER SLOTS` lists.
    pub available: bool,
    /// A replica that could win an election: it has data, has not failed, and does not refuse to.
    pub is_electable: bool,
    pub config_epoch: Epoch,
    pub(crate) primary: Option<u16>,
    pub(crate) replicas: Vec<u16>,
}

impl View {
    /// What is seen before the first picture is made.
    pub(crate) fn empty() -> View {
        View {
            myself: 0,
            nodes: Vec::new(),
            owners: vec![NOBODY; Slot::COUNT].into(),
            migrating: BTreeMap::new(),
            importing: BTreeMap::new(),
            returning: SlotSet::new(),
            marked: SlotSet::new(),
            jobs: Vec::new(),
            waits: Vec::new(),
            ok: false,
            has_unverified_data: false,
            counts_all_nodes: false,
            preferred: Endpoint::Ip,
        }
    }

    pub fn me(&self) -> &ViewNode {
        &self.nodes[usize::from(self.myself)]
    }

    /// The nodes of this node's shard, including itself.
    pub fn my_shard(&self) -> impl Iterator<Item = &ViewNode> {
        self.nodes.iter().filter(|node| node.shard == self.me().shard)
    }

    pub fn my_index(&self) -> NodeIndex {
        NodeIndex(self.myself)
    }

    /// Whether the cluster serves: all slots covered (if that is required), and this node among the majority.
    pub fn is_ok(&self) -> bool {
        self.ok
    }

    /// Whether every node of a shard with slots is a voter, and not only its primary.
    pub fn counts_all_nodes(&self) -> bool {
        self.counts_all_nodes
    }

    /// The evidence for the authority.
    pub fn state(&self) -> authority::ClusterState {
        let is_replaceable = self.nodes.len() > 1 && self.me().is_primary;
        authority::ClusterState { is_down: !self.ok, has_unverified_data: self.has_unverified_data, is_replaceable }
    }

    pub fn node(&self, index: NodeIndex) -> &ViewNode {
        &self.nodes[usize::from(index.0)]
    }

    pub fn nodes(&self) -> &[ViewNode] {
        &self.nodes
    }

    pub fn find(&self, id: &NodeId) -> Option<NodeIndex> {
        self.nodes.iter().position(|node| node.id == *id).and_then(|at| u16::try_from(at).ok()).map(NodeIndex)
    }

    /// Who owns a slot.
    pub fn owner(&self, slot: Slot) -> Option<NodeIndex> {
        let owner = self.owners[slot.index()];
        (owner != NOBODY).then_some(NodeIndex(owner))
    }

    /// Whether a slot is this node's own.
    pub fn is_mine(&self, slot: Slot) -> bool {
        self.owners[slot.index()] == self.myself
    }

    /// The primary whose slots this node serves: itself, or the primary that it follows.
    pub fn my_primary(&self) -> Option<NodeIndex> {
        if self.me().is_primary { Some(self.my_index()) } else { self.me().primary.map(NodeIndex) }
    }

    /// Whether a slot belongs to this node's shard.
    pub fn is_my_shards(&self, slot: Slot) -> bool {
        self.owner(slot).is_some() && self.owner(slot) == self.my_primary()
    }

    /// To whom a slot is being given.
    pub fn migrating_to(&self, slot: Slot) -> Option<NodeIndex> {
        self.migrating.get(&slot).copied().map(NodeIndex)
    }

    /// From whom a slot is being taken.
    pub fn importing_from(&self, slot: Slot) -> Option<NodeIndex> {
        self.importing.get(&slot).copied().map(NodeIndex)
    }

    /// Whether any slot is being given or taken: the common case in which a command needs no further look.
    pub fn has_open_slots(&self) -> bool {
        !self.migrating.is_empty() || !self.importing.is_empty()
    }

    /// The slots being given (`true`) or taken, with the names of the other nodes; the body of the snapshot field
    /// `cluster-slot-states`.
    pub fn open_slots(&self) -> impl Iterator<Item = (Slot, bool, &NodeId)> {
        let name = |at: u16| &self.nodes[usize::from(at)].id;
        let importing = self.importing.iter().map(move |(slot, at)| (*slot, false, name(*at)));
        importing.chain(self.migrating.iter().map(move |(slot, at)| (*slot, true, name(*at))))
    }

    /// The atomic slot migrations that are running.
    pub fn jobs(&self) -> &[RunningJob] {
        &self.jobs
    }

    /// Whether the source of this open slot has the last word on a missing key. The target then sends such a request back.
    pub fn is_returning(&self, slot: Slot) -> bool {
        self.returning.contains(slot)
    }

    /// Whether `MIGRATE` may send keys of this slot away, although it is neither this node's nor open.
    pub fn is_marked(&self, slot: Slot) -> bool {
        self.marked.contains(slot)
    }

    /// Whether a job is running or a slot waits for an entry. Otherwise no slot has a [`View::hold`].
    #[inline]
    pub fn has_handovers(&self) -> bool {
        !self.jobs.is_empty() || !self.waits.is_empty()
    }

    /// Whether the same clients wait, and the same keys are hidden.
    pub fn has_same_handovers(&self, other: &View) -> bool {
        self.jobs == other.jobs && self.waits == other.waits
    }

    /// What the clients of a slot wait for because its next entry is missing. They are not redirected meanwhile.
    pub fn entry_hold(&self, slot: Slot) -> Option<Hold> {
        self.waits.iter().find(|(slots, _)| slots.contains(slot)).map(|(_, hold)| *hold)
    }

    /// What a move makes the clients of a slot wait for.
    #[inline]
    pub fn hold(&self, slot: Slot) -> Option<Hold> {
        self.entry_hold(slot).or_else(|| self.jobs.iter().find(|job| job.slots.contains(slot))?.hold)
    }

    /// Whether writes to some slot wait for an atomic migration.
    #[inline]
    pub fn pauses_writes(&self) -> bool {
        self.jobs.iter().any(|job| job.hold.is_some_and(|hold| hold != Hold::Refused))
    }

    /// The atomic imports that a snapshot must record.
    pub fn open_imports(&self) -> SavedSlots {
        self.jobs.iter().filter_map(|job| job.import.clone()).collect()
    }

    pub fn replicas(&self, index: NodeIndex) -> impl Iterator<Item = &ViewNode> {
        self.node(index).replicas.iter().map(|at| &self.nodes[usize::from(*at)])
    }

    pub fn primary_of(&self, index: NodeIndex) -> Option<&ViewNode> {
        self.node(index).primary.map(|at| &self.nodes[usize::from(at)])
    }

    /// The slots that a node owns.
    pub fn slots_of(&self, index: NodeIndex) -> SlotSet {
        Slot::all().filter(|slot| self.owners[slot.index()] == index.0).collect()
    }

    /// Runs of slots with one owner, in order: the lines of `CLUSTER SLOTS`.
    pub fn ranges(&self) -> Vec<(Slot, Slot, NodeIndex)> {
        let mut end = 0;
        let runs = self.owners.chunk_by(|one, next| one == next).map(|run| {
            let first = end;
            end += run.len();
            (Slot::at(first), Slot::at(end - 1), run[0])
        });
        runs.filter_map(|(first, last, owner)| Some((first?, last?, (owner != NOBODY).then_some(NodeIndex(owner))?)))
            .collect()
    }

    /// What `cluster-preferred-endpoint-type` says.
    pub fn preferred_endpoint(&self) -> Endpoint {
        self.preferred
    }

    /// The host of a redirection: the address, the hostname (`?` when there is none), or nothing.
    pub fn endpoint<'a>(&self, node: &'a ViewNode, ipv6: bool) -> &'a [u8] {
        match self.preferred {
            Endpoint::Ip => node.ip_for(ipv6),
            Endpoint::Hostname if node.hostname.is_empty() => b"?",
            Endpoint::HostnameOrIp if node.hostname.is_empty() => node.ip_for(ipv6),
            Endpoint::Hostname | Endpoint::HostnameOrIp => &node.hostname,
            Endpoint::Unknown => b"",
        }
    }
}

impl ViewNode {
    /// False if another node has taken its address and its new one is not known.
    pub fn has_address(&self) -> bool {
        self.port != 0 || self.tls_port != 0
    }

    /// The address for clients that came over IPv6, or over IPv4.
    pub fn ip_for(&self, ipv6: bool) -> &[u8] {
        let announced = if ipv6 { &self.client_ipv6 } else { &self.client_ipv4 };
        if announced.is_empty() { &self.ip } else { announced }
    }

    /// The port for clients that came over TLS, or not.
    pub fn port_for(&self, tls: bool) -> u16 {
        match (tls, self.client_tls_port, self.client_port) {
            (true, 0, _) => self.tls_port,
            (true, announced, _) => announced,
            (false, _, 0) => self.port,
            (false, _, announced) => announced,
        }
    }
}

impl crate::cluster::Cluster {
    /// The picture as it is now.
    pub(crate) fn picture(&self) -> View {
        let index: BTreeMap<_, u16> = self.nodes.iter().zip(0..NOBODY).map(|((key, _), index)| (key, index)).collect();
        let at = |key| index.get(&key).copied();
        let nodes = self.nodes.iter().map(|(key, node)| {
            let (address, announced) = (node.address.clone(), node.announced.clone());
            ViewNode {
                id: node.id,
                shard: node.shard,
                ip: address.ip,
                port: address.port,
                tls_port: address.tls_port,
                bus_port: address.bus_port,
                client_ipv4: announced.client_ipv4,
                client_ipv6: announced.client_ipv6,
                client_port: announced.client_port,
                client_tls_port: announced.client_tls_port,
                hostname: announced.hostname,
                availability_zone: announced.availability_zone,
                is_primary: node.is_primary(),
                failed: node.has_failed(),
                available: !node.has_failed() && self.offset_of(key) != 0,
                is_electable: node.is_replica()
                    && !node.is(Flags::FAIL | Flags::NOFAILOVER)
                    && self.offset_of(key) != 0,
                config_epoch: self.nodes.epoch_of(key),
                primary: node.replica_of.and_then(at),
                replicas: node.replicas.iter().filter_map(|replica| at(*replica)).collect(),
            }
        });
        let open = |table: &BTreeMap<Slot, Key>, is_leaving: bool| {
            let shared = self.shared_slots().filter(|(_, leaves, _)| *leaves == is_leaving);
            let open = table.iter().map(|(slot, key)| (*slot, *key)).chain(shared.map(|(slot, _, key)| (slot, key)));
            open.filter_map(|(slot, key)| Some((slot, at(key)?))).collect()
        };
        let mut owners = vec![NOBODY; Slot::COUNT];
        for ((_, node), index) in self.nodes.iter().zip(0..NOBODY).filter(|((_, node), _)| node.slot_count > 0) {
            for (first, last) in node.slots.ranges() {
                owners[first.index()..=last.index()].fill(index);
            }
        }
        View {
            myself: at(self.nodes.me).unwrap_or(0),
            nodes: nodes.collect(),
            owners: owners.into(),
            migrating: open(&self.slots.migrating, true),
            importing: open(&self.slots.importing, false),
            returning: self.ownership.routes.table.slots(|entry| entry.state == State::Returning),
            marked: self.import_marks().map(|(slot, _)| slot).collect(),
            waits: self.held_slots(),
            jobs: self.migrations.running_jobs(),
            ok: self.health.ok,
            has_unverified_data: self.has_unverified_data(),
            counts_all_nodes: self.voters.counts_all,
            preferred: self.config.preferred_endpoint,
        }
    }
}
