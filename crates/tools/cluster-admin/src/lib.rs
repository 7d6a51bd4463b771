//! Planning for `redis-cli --cluster` and the operator: create, fix, reshard, rebalance, the [`order`] of restarts,
//! and a planned [`failover`]. The [`planner`] works differently: it names one step at a time towards the wanted shards, and
//! [`apply`] runs it on a [`layout`]. [`health`] and [`defect`] are the verdict that all tools share.
//!
//! ```text
//!   CLUSTER NODES of every node ─► Picture ─► create │ fix │ reshard │ rebalance ─► Plan ─► printed, confirmed
//!                                    ▲                                               │
//!                                    └────────── read again ◄── commands ◄── steps ──┘
//! ```
//!
//! A [`Picture`] is the cluster state that the nodes reported at one moment. A [`Plan`] is a list of [`Step`]s, each a few
//! commands to one or two nodes. The [executor](execute) sends them through the caller's transport: this crate uses no socket or
//! clock.
//!
//! Invariants
//! 1. A step is self-contained, so a saved plan can be executed later by another process.
//! 2. Steps are idempotent. An interrupted plan resumes with [`Plan::remaining`] of a new picture.
//! 3. Each decision of [`fix`] carries a [`Note`](fix::Note) with its reason. An undecidable case yields a note and no
//!    step.
//! 4. [`Picture::apply`] models the effect of steps. Property tests over it show that `fix` repairs any broken picture and
//!    that a reshard moves exactly the requested number of slots.
//!
//! Costs: a picture takes 2 KiB per node plus names; a plan is linear in the slots that it moves.
//!
//! The Redis tool decides and executes in one pass, so it has no preview and cannot resume.

#![forbid(unsafe_code)]

pub mod apply;
pub mod capacity;
pub mod check;
pub mod command;
pub mod create;
pub mod defect;
pub mod execute;
pub mod failover;
pub mod fix;
pub mod health;
pub mod layout;
pub mod load;
pub mod order;
mod picture;
mod plan;
pub mod planner;
pub mod progress;
mod rebalance;
mod remaining;
mod reshard;
mod step;
#[cfg(test)]
mod testing;
mod transfer;
mod zones;

pub use discovery::{Node, NodeId};
pub use newtypes::{Slot, SlotSet};
pub use picture::Picture;
pub use plan::{Plan, PlanError};
pub use rebalance::{Balance, Rebalance, Weights};
pub use remaining::Obstacle;
pub use reshard::{Portion, reshard};
pub use step::Step;
pub use transfer::{Schedule, Transfer};
