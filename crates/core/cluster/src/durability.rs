//! The bus's part in `durability replicated`. The protocol itself is in the crate `roster`, and is driven beside this machine.
//!
//! - Its messages travel in a packet of their own, which is sent only to nodes that are known to understand it. In a named
//!   cluster it has the light header, of 16 bytes instead of 2256.
//! - An election chooses who tries. The winner changes its role only when the witnesses have agreed.
//! - Only members stand, and voters of ours refuse all others. A primary that cannot lead is replaced as if it had failed.
//!
//! Each full header says how its sender takes part, in a byte that Redis and Valkey leave zero and ignore.

use std::collections::VecDeque;

use roster::weaken::{Rule, is_weak};

use crate::turn::{Now, ORIGIN_MS, Turn};

use crate::action::Outbox;
use crate::cluster::Cluster;
use crate::codec::{Flags, Header, Kind, packet};
use crate::id::{Epoch, LinkId, NodeId};
use crate::node::Key;

/// The sender can be a witness.
const WITNESS: u8 = 1;
const ACTIVE: u8 = 1 << 1;
const MEMBER: u8 = 1 << 2;
const DEPOSED: u8 = 1 << 3;
// Bit 4 is `header::STOPPING`.
const LOADING: u8 = 1 << 5;
const TAKING_OVER: u8 = 1 << 6;
const IMPAIRED: u8 = 1 << 7;
/// How many messages wait for the driver. The protocol repeats what is dropped.
const MOST_WAITING: usize = 4096;

/// How a node takes part.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Participation {
    /// It knows a roster of its shard that is in force.
    pub is_active: bool,
    pub is_member: bool,
    /// It is a primary that cannot lead.
    pub is_deposed: bool,
    /// It has restarted in the mode, and is loading its data.
    pub is_loading: bool,
    /// It is a primary that waits for the witnesses or the other members before it leads.
    pub is_taking_over: bool,
    /// Its disk or its clock has a fault.
    pub is_impaired: bool,
}

impl Participation {
    pub(crate) fn to_byte(self) -> u8 {
        let bit = |is_set: bool, bit: u8| if is_set { bit } else { 0 };
        WITNESS
            | bit(self.is_active, ACTIVE)
            | bit(self.is_member, MEMBER)
            | bit(self.is_deposed, DEPOSED)
            | bit(self.is_loading, LOADING)
            | bit(self.is_taking_over, TAKING_OVER)
            | bit(self.is_impaired, IMPAIRED)
    }

    /// `None` for a node without the feature.
    pub(crate) fn from_byte(byte: u8) -> Option<Participation> {
        let has = |bit: u8| byte & bit != 0;
        has(WITNESS).then_some(Participation {
            is_active: has(ACTIVE),
            is_member: has(MEMBER),
            is_deposed: has(DEPOSED),
            is_loading: has(LOADING),
            is_taking_over: has(TAKING_OVER),
            is_impaired: has(IMPAIRED),
        })
    }
}

/// This replica has been chosen, and needs the witnesses' agreement.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Candidacy {
    /// The primary has paused for it.
    pub is_planned: bool,
}

#[derive(Default, Debug)]
pub(crate) struct Durability {
    pub own: Participation,
    pub former_ports: Vec<u16>,
    inbox: VecDeque<(NodeId, Vec<u8>)>,
    candidacy: Option<Candidacy>,
    /// The epoch of the election that the last candidacy came from.
    elected_in: Option<Epoch>,
    /// The restarted primary that this replica does not wait for.
    overdue_primary: Option<NodeId>,
    /// The end of the roster's read lease.
    read_lease: i64,
}

impl Durability {
    /// The node follows another primary now.
    pub fn forget_candidacy(&mut self) {
        (self.candidacy, self.elected_in) = (None, None);
    }
}

impl Cluster {
    /// The client ports that `nodes.conf` gave for this node at the start.
    pub fn former_ports(&self) -> &[u16] {
        &self.durability.former_ports
    }

    /// Says how this node takes part.
    pub fn participate(&mut self, now: Now, part: Participation, out: &mut Outbox) {
        let before = std::mem::replace(&mut self.durability.own, part);
        if before != part {
            self.turn(now, out, |cluster, _| {
                // Otherwise the full headers of durability packets report a change of membership.
                cluster.todo.broadcast |=
                    cluster.config.is_named || Participation { is_member: part.is_member, ..before } != part;
                cluster.todo.state = true;
                cluster.ownership.is_due |= cluster.slot_log().is_some();
            });
        }
    }

    /// Reports until when no other node can lead this shard, on the monotonic clock.
    pub fn set_read_lease(&mut self, until: u64) {
        self.durability.read_lease = ORIGIN_MS.saturating_add_unsigned(until);
    }

    /// Whether this node's shard has a roster, or is about to.
    pub(crate) fn has_roster(&self) -> bool {
        self.config.is_named || self.durability.own.is_active || self.durability.own.is_loading
    }

    pub(crate) fn has_read_lease(&self, now: i64) -> bool {
        now < self.durability.read_lease
    }

    /// Whether this node's roster may have replaced it. With a new config epoch, it would displace its successor.
    pub(crate) fn lacks_read_lease(&self, now: i64) -> bool {
        self.has_roster() && !self.has_read_lease(now) && !is_weak(Rule::EpochLease)
    }

    /// This replica's primary, and how that last said it takes part.
    pub fn primary_participation(&self) -> Option<(NodeId, Participation)> {
        let primary = &self.nodes[self.my_primary()?];
        Some((primary.id, primary.participation?))
    }

    /// Makes this replica stand for election in place of a restarted primary, or withdraws that. Returns whether it is a change.
    pub fn set_overdue_primary(&mut self, primary: Option<NodeId>) -> bool {
        std::mem::replace(&mut self.durability.overdue_primary, primary) != primary
    }

    /// Whether a node is known and lacks the flag `nofailover`, for a caller that knows the roster better than the bus does.
    pub fn allows_failover(&self, replica: &NodeId) -> bool {
        self.nodes.find(replica).is_some_and(|key| !self.nodes[key].is(Flags::NOFAILOVER))
    }

    /// Whether a replica may be promoted without an operator's command.
    pub fn is_failover_candidate(&self, replica: &NodeId) -> bool {
        self.nodes.find(replica).is_some_and(|key| self.may_stand(key))
    }

    /// Sends a message of the protocol, if the node is connected and understands it.
    pub fn send_durability(&mut self, now: Now, to: &NodeId, message: &[u8], out: &mut Outbox) {
        let key = self.nodes.find(to).filter(|key| self.nodes[*key].participation.is_some() && self.is_linked(*key));
        if let Some(link) = key.and_then(|key| self.nodes[key].link) {
            self.turn(now, out, |cluster, t| cluster.send_durability_on(t, link, message));
        }
    }

    pub(crate) fn send_durability_on(&mut self, t: &mut Turn<'_>, link: LinkId, message: &[u8]) {
        let header = (!self.links.get(link).is_some_and(|link| link.accepts_light)).then(|| self.header());
        self.send(t, link, Kind::Durability, packet::durability(header.as_ref(), message));
    }

    /// The messages that have arrived, with their senders.
    pub fn take_durability_messages(&mut self) -> VecDeque<(NodeId, Vec<u8>)> {
        std::mem::take(&mut self.durability.inbox)
    }

    /// Whether this replica is to ask the witnesses now. Their agreement leads to [`Cluster::promote`].
    pub fn take_candidacy(&mut self) -> Option<Candidacy> {
        self.durability.candidacy.take()
    }

    /// The roster has made this replica the primary: it takes the slots.
    pub fn promote(&mut self, now: Now, out: &mut Outbox) {
        self.turn(now, out, |cluster, t| match cluster.durability.elected_in.take() {
            _ if cluster.nodes.myself().is_primary() => {}
            Some(epoch) if epoch > cluster.nodes.epoch_of(cluster.nodes.me) => cluster.take_slots(t, epoch),
            _ => {
                cluster.take_next_epoch();
                cluster.replace_primary(t);
            }
        });
    }

    /// Whether keys that move to this node would leave `durability replicated`.
    pub fn would_downgrade(&self, target: &NodeId) -> bool {
        self.durability.own.is_active
            && !self.nodes.find(target).is_some_and(|key| self.participation_of(key).is_active)
    }

    /// Hands a promotion over to the witnesses. False if the shard has no roster.
    pub(crate) fn asks_witnesses(&mut self, elected_in: Option<Epoch>) -> bool {
        let it = &mut self.durability;
        // One attempt per election: a second one could depose the winner of that election.
        if it.own.is_active && (elected_in.is_none() || it.elected_in != elected_in) {
            (it.candidacy, it.elected_in) =
                (Some(Candidacy { is_planned: self.manual.has_paused_primary() }), elected_in);
        }
        it.own.is_active
    }

    pub(crate) fn hear_participation(&mut self, sender: Key, header: &Header) {
        let part = Participation::from_byte(header.durability);
        self.nodes[sender].participation = part;
        self.todo.failover |=
            part.is_some_and(|part| part.is_deposed) && self.nodes.myself().replica_of == Some(sender);
    }

    pub(crate) fn hear_durability(&mut self, sender: Key, message: &[u8]) {
        if let Some(message) = message.strip_prefix(b"slots ") {
            self.receive_slot_message(sender, message);
        } else if self.durability.inbox.len() < MOST_WAITING {
            self.durability.inbox.push_back((self.nodes[sender].id, message.to_vec()));
        }
    }

    pub(crate) fn participation_of(&self, key: Key) -> Participation {
        if key == self.nodes.me { self.durability.own } else { self.nodes[key].participation.unwrap_or_default() }
    }

    pub(crate) fn is_deposed(&self, primary: Key) -> bool {
        self.participation_of(primary).is_deposed || self.durability.overdue_primary == Some(self.nodes[primary].id)
    }

    /// Whether a replica's shard has a roster that does not list it.
    pub(crate) fn is_outside_roster(&self, replica: Key) -> bool {
        let Some(primary) = self.nodes[replica].replica_of else { return false };
        // What a replica said before it failed may be long out of date.
        let alive = self.nodes[primary].replicas.iter().copied().filter(|key| !self.nodes[*key].is(Flags::FAIL));
        !self.participation_of(replica).is_member
            && alive.chain([primary]).any(|key| self.participation_of(key).is_active)
    }
}
