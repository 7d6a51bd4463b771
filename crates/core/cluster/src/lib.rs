//! The cluster bus protocol, as a state machine without I/O.
//!
//! ```text
//!   packets, links, timer, offsets ──► Cluster::handle ──► Outbox: packets, connects, nodes.conf, role changes, view
//!   CLUSTER commands ───────────────► Cluster::meet …  ──►
//!   data plane ◄── Arc<View> (owners, migrating, importing, state)
//!   CLUSTER NODES / SHARDS / INFO / LINKS ◄── Cluster::nodes_text …
//! ```
//!
//! A [`Cluster`] is one node's view of the cluster. It has no clock, socket, thread or entropy: time is a parameter,
//! randomness comes from a seed, and requested actions go to an [`Outbox`]. Tests therefore run many nodes over a simulated
//! network.
//!
//! Each call is given both clocks ([`Now`]). Timers use only the monotonic one, so the wall clock may step in either direction.
#![forbid(unsafe_code)]

mod action;
mod cluster;
mod codec;
mod complaints;
mod config;
mod crash;
mod describe;
mod detection;
mod durability;
mod election;
mod epoch;
mod health;
mod heartbeat;
mod id;
mod links;
mod load;
mod login;
mod manual;
mod membership;
mod migration;
mod node;
mod nodes_conf;
mod ownership;
mod packets;
mod ping;
mod publish;
mod recovery;
mod replica_migration;
mod resign;
mod role;
mod seek;
mod sightings;
mod slot_commands;
mod slots;
mod spread;
mod stats;
mod successor;
mod taken;
#[cfg(test)]
mod testing;
mod tick;
mod turn;
mod upstream;
mod view;
mod vote;
mod voters;

pub use action::{
    Action, Direction, Due, Event, FailoverMode, Fitness, Keys, Outbox, PrimaryLink, Replication, SetSlot,
};
pub use cluster::{Cluster, Debug, Saved};
pub use config::{Config, Endpoint};
pub use describe::{Asker, Link, Shard, ShardNode};
pub use durability::{Candidacy, Participation};
pub use heartbeat::AnnouncedClaim;
pub use id::{Epoch, LinkId, NAME_LEN, NodeId, ShardId};
pub use login::Login;
pub use migration::{
    Barrier, CAPABILITY, Handover, Hold, JobInfo, JobName, JobState, MigrationConfig, OpenImport, Record, Report,
    RunningJob, SavedSlots, SlotRanges, SlotWait, TYPES_CAPABILITY, Task, WaitKind,
};
pub use newtypes::{Slot, SlotSet};
pub use node::Announced;
pub use nodes_conf::is_unsupported;
pub use ownership::{SlotLog, SlotOutcome, Ticket};
pub use recovery::Loaded;
pub use turn::Now;
pub use upstream::Precedence;
pub use view::{NodeIndex, View, ViewNode};
