//! Several Sentinels in a make-believe world: commands, groups, failovers.

mod commands;
mod crash;
mod election;
mod failover;
mod groups;
mod identity;
mod planned;
mod universe;
