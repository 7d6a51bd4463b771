//! Several Sentinels in a make-believe world: commands, groups, failovers.

mod commands;
mod crash;
mod election;
mod failover;
mod groups;
mod identity;
mod member;
mod planned;
mod sources;
mod universe;
