//! What can happen to the machine, and what it asks for: two closed enums on one page.
//!
//! ```text
//!   sockets, clock, replication ── Event ──► Cluster ── Action ──► sockets, disk, replication, data plane
//! ```
//!
//! Actions are to be carried out in the order in which they stand. That order is part of the protocol: what was promised
//! (a vote, an epoch) is saved before the packet that tells of it leaves, so [`Action::SaveConfig`] comes first, and
//! [`Action::ViewChanged`] comes before what follows from it.

use crate::id::{LinkId, NodeId};
use crate::migration::Task;
use crate::view::View;
use bytes::Bytes;
use newtypes::UnixMillis;
use newtypes::{LogLevel, Slot, SlotSet};
use std::net::IpAddr;
use std::sync::Arc;

/// What happened.
#[derive(Debug)]
pub enum Event<'a> {
    /// The time of [`crate::Cluster::deadline`] has come (or just some time has passed).
    Timer,
    /// A connection was accepted on the bus port: from this peer, on this address of ours.
    Accepted { link: LinkId, peer: IpAddr, local: IpAddr },
    /// A connection that the machine asked for is established, from this address of ours.
    LinkUp { link: LinkId, peer: IpAddr, local: Option<IpAddr> },
    /// A connection that the machine asked for was refused: the host is up, and nothing listens.
    Refused { link: LinkId },
    /// The peer has closed a connection with a FIN, so everything that it sent has arrived.
    Closed { link: LinkId },
    /// A connection has failed, or was never established. Not reported for links that the machine closed itself.
    LinkDown { link: LinkId },
    /// Bytes arrived, cut anywhere: the machine finds the packets in them.
    Received { link: LinkId, bytes: &'a [u8] },
    /// So many bytes of what was to be sent have left; for the limit of the send buffer and `CLUSTER LINKS`.
    Sent { link: LinkId, bytes: u64 },
    /// How replication stands. To be told before other events, as often as convenient (each turn of the loop).
    Replication(Replication),
    /// The pause asked for by [`Action::PauseWrites`] holds: nothing is written any more, and the offset is this.
    WritesPaused { offset: u64 },
    /// The data plane makes no progress (`true`) or does again. A stalled node does not answer pings, so that the
    /// others may replace it.
    Stalled(bool),
}

/// How replication stands, from this node's point of view.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Replication {
    /// On a primary the journal's end, on a replica how far the primary's stream is applied.
    pub offset: u64,
    /// On a replica: the offset of the last change to the data, which excludes the pings after it.
    pub data_offset: u64,
    /// On a replica: the link to the primary.
    pub link: PrimaryLink,
    /// On a replica: a full sync has taken what was here, and not brought what is to take its place.
    pub hollow: bool,
    /// A shutdown is under way. It may still be aborted.
    pub is_shutting_down: bool,
    /// A digest of the ACL users, which replication does not copy.
    pub users: u16,
    pub fitness: Fitness,
}

/// Whether this node could serve as a primary without evicting keys or refusing writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Fitness {
    /// `maxmemory`; 0 is no limit.
    pub memory_limit: u64,
    /// A number that stands for its `maxmemory-policy`.
    pub memory_policy: u8,
    /// The bytes that count against the limit.
    pub memory_used: u64,
    /// `min-replicas-to-write`.
    pub min_replicas: usize,
    /// Its last snapshot or its AOF has failed.
    pub has_disk_error: bool,
}

/// A replica's link to its primary.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PrimaryLink {
    /// In sync. `heard` changes whenever data arrive.
    Up { heard: UnixMillis },
    /// Not in sync.
    Down,
}

/// What is to be done.
#[derive(Clone, PartialEq, Debug)]
pub enum Action {
    /// Write the file of the configuration: aside, fsync, keep the previous one, rename. When it fails and the
    /// configuration says that this is fatal, nothing after it may be done.
    SaveConfig { bytes: Vec<u8> },
    /// The file is out of date ([`crate::Cluster::saved_config`]), and is to be written by then.
    ConfigChanged { by: Due },
    /// Write the file again if possible. Only the time of a replica's last sync has changed, so a failure is harmless.
    RefreshConfig,
    /// What the data plane decides by has changed.
    ViewChanged(Arc<View>),
    /// Open a connection to a bus port at an IP address or host name; answered by `LinkUp`, `Refused` or `LinkDown`.
    Connect { link: LinkId, host: String, port: u16 },
    /// Close a connection, with what is yet to be sent; no `LinkDown` is wanted.
    Close { link: LinkId },
    /// Send a packet. Broadcasts share the bytes.
    Send { link: LinkId, bytes: Bytes },
    /// Become a replica of this server, or follow it at its new address. With `resync` its history is not ours: the
    /// data are replaced whole; otherwise a partial resync may be tried. `ip` is empty while the address is unknown.
    Follow { ip: Vec<u8>, port: u16, resync: bool },
    /// Stop being a replica. Keys in slots that are not ours are then to be told by [`crate::Cluster::adopt`].
    Lead,
    /// Stop all writes until then, for a manual failover; answered by [`Event::WritesPaused`] when it holds. Nothing may
    /// be appended to the journal meanwhile, pings of replication included.
    PauseWrites { until: UnixMillis },
    /// The failover is over, one way or the other.
    Unpause,
    /// A message came from another node, for local subscribers.
    DeliverPublish { channel: Bytes, message: Bytes, sharded: bool },
    /// A step of an atomic slot migration.
    Migration(Task),
    /// Delete the keys of these slots, including those set aside: they were handed over, or belong to a failed import.
    DropSlotKeys { slots: SlotSet },
    /// These slots went to another node by gossip alone. Their keys, if there are any, are set aside: no longer served
    /// or counted, not yet deleted.
    SetAside { slots: SlotSet, owner: Option<NodeId> },
    /// The same by an entry of a durable shard, so the journal records it.
    JournalSetAside { slots: SlotSet, owner: Option<NodeId> },
    /// Call [`crate::Cluster::settle`], if the roster lets this node append to its journal.
    Settle,
    /// A command that waits for [`crate::Cluster::take_outcome`] may have its outcome.
    Recheck,
    /// Every key is deleted, and the history with them: a reset of a replica, or `REPLICATE NO ONE`.
    FlushAll,
    /// Subscriptions to shard channels of these slots end.
    DropShardChannels { slots: SlotSet },
    /// A line for the log.
    Log { level: LogLevel, text: String },
}

/// By when the file is to be written, where other things may be done before.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Due {
    /// Written and synced within a second: others have told it, and would again. That a slot is on its way is such a word, too,
    /// but it is to be on the disk before the first key that went by it is, or the first client that was sent after one.
    #[default]
    Soon,
    /// Written before the answer to the command, and synced soon.
    Answer,
    /// Synced before that answer, and before any packet that is asked for later.
    Promise,
}

/// Where the machine puts what is to be done.
#[derive(Default, Debug)]
pub struct Outbox(Vec<Action>);

impl Outbox {
    pub fn new() -> Outbox {
        Outbox::default()
    }

    /// Takes everything out, in order.
    pub fn drain(&mut self) -> impl Iterator<Item = Action> {
        self.0.drain(..)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn push(&mut self, action: Action) {
        self.0.push(action);
    }

    pub(crate) fn append(&mut self, actions: Vec<Action>) {
        self.0.extend(actions);
    }

    /// Drops everything but lines for the log.
    pub(crate) fn keep_log(&mut self) {
        self.0.retain(|action| matches!(action, Action::Log { .. }));
    }

    /// What has been put in, without taking it out.
    pub fn actions(&self) -> &[Action] {
        &self.0
    }
}

/// What `CLUSTER SETSLOT` asks for, once its words are understood. On a primary with replicas the command goes to them
/// first and is carried out when they have acknowledged it; that waiting is the caller's.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SetSlot {
    Migrating(NodeId),
    Importing(NodeId),
    Stable,
    Node(NodeId),
}

/// The three kinds of `CLUSTER FAILOVER`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FailoverMode {
    /// With the primary: it pauses, its offset is reached, then an election.
    Plain,
    /// Without asking the primary; with an election.
    Force,
    /// Without asking anybody.
    Takeover,
}

/// Which links `DEBUG CLUSTERLINK KILL` closes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Direction {
    To,
    From,
    All,
}

/// What a command must know of the data.
pub trait Keys {
    /// How many keys the slot holds, over all databases.
    fn count(&self, slot: Slot) -> u64;
    /// Whether there is no key at all.
    fn is_empty(&self) -> bool;
}
