//! Moves slots to new shards and away from those that are leaving, by atomic slot migration.

use super::cluster::{Cluster, Member, is_leaving};
use super::step::{Cause, Kind, Next, step};
use crate::capacity::{self, BRIM, FULL, Memory};
use crate::{NodeId, Picture, Rebalance, Schedule, Slot, SlotSet, Transfer, Weights};

const BATCH_SLOTS: usize = 2048;
const PARALLEL_TRANSFERS: usize = 8;
/// With fewer owners of slots, no election can replace one.
const VOTERS: usize = 3;
const RETRY_SECONDS: u64 = 10;
/// Each attempt fills the target's memory, so these are rare.
const OOM_RETRY_SECONDS: u64 = 900;

pub fn running(cluster: &Cluster) -> Option<Next> {
    let mut jobs = cluster.members().filter(|it| it.is_primary()).flat_map(|it| it.report.running_migrations());
    jobs.next().map(|_| Next::Wait("a slot migration is running".to_owned()))
}

/// A slot that another tool has left half moved.
pub fn open(cluster: &Cluster) -> Option<Next> {
    cluster.members().filter(|member| member.is_primary()).find_map(|member| {
        let (slot, _) = member.node().and_then(|own| own.migrating.first().or(own.importing.first()))?;
        let message = format!(
            "slot {slot} is open on {}. If no other tool is moving it, run redis-cli --cluster fix",
            member.name
        );
        Some(Next::Blocked(Cause::RecoveryNeeded, message))
    })
}

/// All moves that remain. There are none while a shard or a slot has no primary.
pub fn transfers(cluster: &Cluster) -> Vec<Transfer> {
    let (mut nodes, mut named) = (Vec::new(), Vec::new());
    for (line, leader) in cluster.leaders() {
        match leader.and_then(Member::node) {
            Some(node) => {
                named.extend(is_leaving(line).then(|| (node.id.clone(), 0.0)));
                nodes.push(node.clone());
            }
            None if is_leaving(line) => (),
            None => return Vec::new(),
        }
    }
    if cluster.is_balance_manual || nodes.iter().map(|node| node.slots.len()).sum::<usize>() != Slot::COUNT {
        return Vec::new();
    }
    let weights = Weights { named, use_empty: true, threshold: 2.0 };
    Rebalance::of(&Picture::new(nodes), &weights).map_or_default(|it| it.transfers)
}

/// Blocks if some slots would have nowhere to go.
pub fn overflow(cluster: &Cluster, transfers: &[Transfer]) -> Option<Next> {
    let mut drained = cluster.lines.iter().filter(|line| is_leaving(line)).flatten();
    if let Some(member) = drained.find(|member| cluster.is_balance_manual && member.slots() > 0) {
        let remedy = "Move them to other shards, or turn manual balance off";
        let message = format!("{} still has {} slots. {remedy}", member.name, member.slots());
        return Some(Next::Blocked(Cause::DataWouldBeLost, message));
    }
    // A node that has yet to join will get the shared settings.
    let [limit, compression] = ["maxmemory", "value-compression"].map(|name| {
        let mut infos = cluster.owners().map(|owner| &owner.report.info);
        infos.find(|info| info.text("shared_config_items").split(',').any(|item| item == name)).map(Memory::of)
    });
    let memory = |member: &Member| match Memory::of(&member.report.info) {
        own if member.knows_slots() => own,
        own => Memory { limit: limit.unwrap_or(own).limit, compresses: compression.unwrap_or(own).compresses, ..own },
    };
    let memory = |id: &NodeId| cluster.holder(id).map_or_default(memory);
    let full =
        capacity::check(transfers, memory, |it| cluster.holder(&it.from).map_or(0, |from| bytes(from, it))).err()?;
    let message = format!(
        "with {} shards, {} would use over {FULL}% of its maxmemory of {} MiB",
        cluster.lines.iter().filter(|line| !is_leaving(line)).count(),
        cluster.holder(&full.node)?.name,
        full.limit >> 20
    );
    Some(Next::Blocked(Cause::DataWouldNotFit, message))
}

/// Ends a migration whose target is about to evict keys: the estimate was too low, or clients have filled it meanwhile.
pub fn cancel_overflow(cluster: &Cluster) -> Option<Next> {
    cluster.owners().find_map(|source| {
        let job = source.report.running_migrations().find(|job| job.is("operation", "EXPORT"))?;
        let target = cluster.holder(&NodeId::new(job.text("target_node")))?;
        Memory::of(&target.report.info).admit(target.id()?, source.report.info.keys().min(1), BRIM).err()?;
        let message = format!("cancelling the migration to {}, which uses over {BRIM}% of its maxmemory", target.name);
        step(Kind::Cancelling, message, [source.send(&["CLUSTER", "CANCELSLOTMIGRATIONS"])])
    })
}

pub fn move_slots(cluster: &Cluster) -> Option<Next> {
    let mut transfers = transfers(cluster);
    if let Some(blocked) = overflow(cluster, &transfers) {
        return Some(blocked);
    }
    // A single slot is a remainder of rounding, which may vanish once the larger moves are made.
    if transfers.iter().any(|it| it.slots.len() > 1) {
        transfers.retain(|it| it.slots.len() > 1);
    }
    let adds_voter = |it: &Transfer| cluster.owners().count() < VOTERS && !cluster.has_slots(&it.to);
    let needs_voters = transfers.iter().any(adds_voter);
    transfers.retain(|it| !needs_voters || adds_voter(it));
    let batch = if needs_voters { 1 } else { BATCH_SLOTS };
    let (mut schedule, mut routes, mut commands) = (Schedule::new(&transfers), Vec::new(), Vec::new());
    for Transfer { from, to, slots } in std::iter::from_fn(|| schedule.start()).take(PARALLEL_TRANSFERS) {
        let (source, target) = (cluster.holder(from)?, cluster.holder(to)?);
        if let Some(blocked) = recent_failure(cluster, target).or_else(|| recent_failure(cluster, source)) {
            return Some(blocked);
        }
        let slots: SlotSet = slots.iter().copied().take(batch).collect();
        let noun = if slots.len() == 1 { "slot" } else { "slots" };
        routes.push(format!("{} {noun} from {} to {}", slots.len(), source.name, target.name));
        commands.push(source.send(&crate::command::migrate_slots(&slots, to)));
    }
    step(Kind::MovingSlots, format!("moving {}", routes.join(", ")), commands)
}

/// The memory of a transfer's keys if they are of average size; 0 unless they were counted.
fn bytes(source: &Member, transfer: &Transfer) -> u64 {
    let report = &source.report;
    let keys: u64 = transfer.slots.iter().filter_map(|slot| report.slot_keys.get(slot.index())).sum();
    Memory::of(&report.info).data / report.slot_keys.iter().sum::<u64>().max(1) * keys
}

fn recent_failure(cluster: &Cluster, member: &Member) -> Option<Next> {
    let job = member
        .report
        .migrations
        .iter()
        .max_by_key(|job| (job.number("last_update_time"), job.is("state", "failed")))?;
    let age =
        (member.report.info.number("server_time_usec") / 1_000_000).saturating_sub(job.number("last_update_time"));
    let (cause, delay) = match job.text("message").contains("OOM") && !cluster.is_attended {
        true => (Cause::DataWouldNotFit, OOM_RETRY_SECONDS),
        false => (Cause::StepFailed, RETRY_SECONDS),
    };
    let message =
        format!("a slot migration failed on {}, and is retried after {delay} s: {}", member.name, job.text("message"));
    (job.is("state", "failed") && age < delay).then_some(Next::Blocked(cause, message))
}
