//! CLUSTER, CLUSTERSCAN, ASKING, READONLY, READWRITE.
//!
//! What changes the cluster runs alone: it lets the machine decide (`cluster::Cluster`), carries out what that asks for, and
//! answers; so whoever has the answer finds the data plane in the new state. What only tells of the cluster locks nothing
//! but the machine. Outside of a cluster everything but KEYSLOT answers that there is none: clients and tools ask to find out
//! what they talk to, and look for that error.

mod aside;
mod describe;
mod manage;
mod migration;
mod slot_stats;
mod slots;

use ::cluster::{Cluster, Outbox, Slot};
use node::cluster::ClusterNode;
use node::slot_keys::HeldKeys;
use resp::error::{self, Error};
use session::Flag;
use structures::number;

use super::{Call, ControlBinding, Done, cursor, free, global, slot};

pub(super) const TABLE: &[ControlBinding] = &[
    free("asking", asking),
    free("readonly", |call| reads_anywhere(call, true)),
    free("readwrite", |call| reads_anywhere(call, false)),
    global("cluster|addslots", slots::addslots),
    global("cluster|addslotsrange", slots::addslotsrange),
    free("cluster|aside", aside::aside),
    global("cluster|bumpepoch", manage::bumpepoch),
    global("cluster|cancelslotmigrations", migration::cancelslotmigrations),
    free("cluster|count-failure-reports", describe::count_failure_reports),
    slot("cluster|countkeysinslot", slots::countkeysinslot),
    global("cluster|delslots", slots::delslots),
    global("cluster|delslotsrange", slots::delslotsrange),
    global("cluster|failover", manage::failover),
    global("cluster|flushslot", slots::flushslot),
    global("cluster|flushslots", slots::flushslots),
    global("cluster|forget", manage::forget),
    slot("cluster|getkeysinslot", slots::getkeysinslot),
    free("cluster|getslotmigrations", migration::getslotmigrations),
    free("cluster|help", help),
    free("cluster|info", describe::info),
    free("cluster|keyslot", keyslot),
    free("cluster|links", describe::links),
    global("cluster|meet", manage::meet),
    global("cluster|migrateslots", migration::migrateslots),
    free("cluster|myid", describe::myid),
    free("cluster|myshardid", describe::myshardid),
    free("cluster|nodes", describe::nodes),
    free("cluster|replicas", describe::replicas),
    global("cluster|replicate", manage::replicate),
    global("cluster|reset", manage::reset),
    global("cluster|saveconfig", manage::saveconfig),
    global("cluster|set-config-epoch", manage::set_config_epoch),
    global("cluster|setslot", slots::setslot),
    free("cluster|shards", describe::shards),
    free("cluster|slaves", describe::replicas),
    cursor("cluster|slot-stats", slot_stats::slot_stats),
    free("cluster|slots", describe::slots),
    global("cluster|syncslots", migration::syncslots),
    cursor("clusterscan", clusterscan),
    global("trimslots", migration::trimslots),
];

/// Within a transaction or a script; elsewhere it goes from shard to shard (`run/dispatch/scan.rs`).
fn clusterscan(call: &mut Call<'_, '_>) -> Done {
    call.executor.scan_cluster_at_once(call.client, &call.args)
}

/// The node that this server is.
fn node<'s>(call: &Call<'_, 's>) -> Result<&'s ClusterNode, Error> {
    call.executor.server.cluster.as_ref().ok_or(error::cluster::DISABLED)
}

/// Lets the machine do something, and carries out what it asks for. The lease has the global lock.
fn change<R>(
    call: &mut Call<'_, '_>,
    f: impl FnOnce(&mut Cluster, ::cluster::Now, &dyn ::cluster::Keys, &mut Outbox) -> Result<R, Error>,
) -> Result<R, Error> {
    let node = node(call)?;
    // What was asked for before may bear on what the machine finds.
    node::cluster_actions::carry_out(call.executor);
    let result = {
        let keys = HeldKeys::of(call.executor);
        node.with(|machine, out| f(machine, node.now(), &keys, out))
    };
    node::cluster_actions::carry_out(call.executor);
    result
}

/// A slot as a number among the arguments.
fn slot_at(call: &Call<'_, '_>, at: usize) -> Result<Slot, Error> {
    number::parse_i64(call.args.at(at))
        .and_then(|n| u16::try_from(n).ok())
        .and_then(Slot::new)
        .ok_or(error::cluster::SLOT_OUT_OF_RANGE)
}

/// The arguments are not those of this subcommand.
fn syntax<R>(call: &Call<'_, '_>) -> Result<R, Error> {
    Err(error::common::subcommand_syntax(b"CLUSTER", call.args.at(1)))
}

fn asking(call: &mut Call<'_, '_>) -> Done {
    node(call)?;
    call.client.asking = true;
    call.client.out.ok();
    Ok(())
}

/// Whether a replica may answer reads of this client. It is noted outside of a cluster too, as in the peers, so that
/// clients can say it without asking first.
fn reads_anywhere(call: &mut Call<'_, '_>, on: bool) -> Done {
    call.client.info.set(Flag::ReadOnly, on);
    call.client.out.ok();
    Ok(())
}

/// The hash slot of a key; it is the same everywhere.
fn keyslot(call: &mut Call<'_, '_>) -> Done {
    call.client.out.integer(i64::from(structures::crc16::slot(call.args.at(2))));
    Ok(())
}

fn help(call: &mut Call<'_, '_>) -> Done {
    node(call)?;
    super::help::help(call)
}
