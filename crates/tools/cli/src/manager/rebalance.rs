//! `--cluster rebalance`: gives each primary the share of the slots, the memory or the CPU time that its weight asks for.

use std::time::Duration;

use arguments::number::leading_float;
use cluster_admin::load::{self, Leveling, Loads};
use cluster_admin::{NodeId, Plan, Rebalance, Slot, Transfer, Weights, check, fix};

use super::balance_error::BalanceError;
use super::cluster::Cluster;
use super::progress::Style;
use super::shards::Shards;
use super::{Manager, Voice};
use crate::cluster_request::By;
use crate::failure::Failure;

/// The default threshold for slot counts, in percent.
const SLOTS_THRESHOLD: f32 = 2.0;
/// With fewer bytes in the whole cluster, the keys say nothing about where data will grow, and slots are counted instead.
const LITTLE_DATA: u64 = 256 << 10;
/// A cluster whose commands take less CPU time than this in each second is idle.
const IDLE_MICROS: u64 = 200;

pub fn run(manager: &Manager) -> Result<(), Failure> {
    let (host, port) = manager.place(&manager.request.words)?;
    let request = &manager.request;
    let mut cluster = Cluster::load(manager, &host, port, request.by != By::Slots)?;
    let weights = Weights {
        named: cluster.weights(request.weights.as_deref().unwrap_or_default())?,
        use_empty: request.use_empty,
        threshold: request.threshold.unwrap_or(if request.by == By::Slots { SLOTS_THRESHOLD } else { load::THRESHOLD }),
    };
    if request.by != By::Slots
        && !weights.named.is_empty()
        && weights.of(&cluster.picture).iter().all(|(_, weight)| *weight == 0.0)
    {
        return manager.refuse("*** All weights are 0, so no node could take the slots.");
    }
    let planned = cluster.prepare().and_then(|()| match request.by {
        By::Slots => cluster.plan_by_slots(&weights),
        By::Memory | By::Cpu => cluster.plan_by_load(&weights),
    });
    let Planned { transfers, shards, sizes, is_even } = planned.or_else(|error| manager.abort(error))?;
    cluster.warn_of_missing_users(&transfers)?;
    let plan = Plan::new("rebalance", &cluster.picture, transfers.iter().flat_map(Transfer::steps).collect());
    let proceeds = manager.announce_with(&plan, shards.as_ref().map_or_default(Shards::json))?;
    let threshold = weights.threshold;
    if transfers.is_empty() {
        return manager.warn(&match is_even {
            true => format!("*** No rebalancing needed! All nodes are within the {threshold:.2}% threshold.\n"),
            false => "*** No slots were moved: moving slots would not make the shards more even.\n".to_owned(),
        });
    }
    if proceeds && request.simulate {
        for Transfer { from, to, slots } in &transfers {
            let (from, to, count) = (cluster.address(from), cluster.address(to), slots.len());
            manager.print(&format!("Moving {count} slots from {from} to {to}\n{}\n", "#".repeat(count)))?;
        }
    } else if proceeds {
        cluster.transfer_and_show(&transfers, &sizes, Style::Transfers)?;
    }
    Ok(())
}

/// Transfers for which the targets have room.
struct Planned {
    transfers: Vec<Transfer>,
    /// The shards before and after, if a load was measured.
    shards: Option<Shards>,
    sizes: Loads,
    /// Whether all shards end within the threshold.
    is_even: bool,
}

impl Cluster<'_> {
    /// `node=weight`, where a node is named by its id or the beginning of it.
    fn weights(&self, words: &[String]) -> Result<Vec<(NodeId, f32)>, Failure> {
        let mut weights = Vec::new();
        for word in words {
            let parsed = word.split_once('=').and_then(|(name, weight)| Some((name, amount(weight.as_bytes())?)));
            let Some((name, weight)) = parsed else {
                return self.manager.refuse(&format!("*** invalid input {word}"));
            };
            let Some(node) = self.picture.node_by_prefix(name) else {
                return self.manager.refuse(&format!("*** No such {} node {name}", self.manager.words.primary));
            };
            weights.push((node.id.clone(), weight));
        }
        Ok(weights)
    }

    /// Finishes what an interrupted run has left, and checks the cluster.
    fn prepare(&mut self) -> Result<(), BalanceError> {
        let unreachable = self.picture.nodes.iter().filter(|node| !node.reachable);
        let unreachable: Vec<String> = unreachable.map(|node| node.address()).collect();
        if !unreachable.is_empty() {
            return Err(BalanceError::Unreachable(unreachable));
        }
        self.await_migrations()?;
        // By slots, an open slot is refused, as in Redis.
        let request = &self.manager.request;
        if request.by != By::Slots && !request.dry_run && !request.simulate {
            self.close_open_slots()?;
        }
        self.check(true)?;
        if self.errors > 0 { Err(BalanceError::Unhealthy) } else { Ok(()) }
    }

    fn close_open_slots(&mut self) -> Result<(), BalanceError> {
        let open: Vec<Slot> = check::open_slots(&self.picture).into_keys().collect();
        if open.is_empty() {
            return Ok(());
        }
        self.manager.info(&format!(">>> Closing {} slots that an interrupted move left open\n", open.len()))?;
        self.count_keys(&open)?;
        let repairs: Vec<_> = open.iter().map(|slot| fix::open_slot(&self.picture, *slot)).collect();
        let steps: Vec<_> = repairs.iter().flat_map(|repair| repair.steps().cloned()).collect();
        self.check_capacity(&Transfer::group(&steps), None)?;
        for step in &steps {
            self.execute(step, Voice::Quiet)?;
        }
        self.await_propagation();
        Ok(self.settle()?)
    }

    fn plan_by_slots(&mut self, weights: &Weights) -> Result<Planned, BalanceError> {
        let manager = self.manager;
        let mut transfers = Vec::new();
        if let Some(rebalance) = Rebalance::of(&self.picture, weights) {
            let (nodes, weight) = (rebalance.balances.len(), rebalance.total_weight);
            manager.info(&format!(">>> Rebalancing across {nodes} nodes. Total weight = {weight:.2}\n"))?;
            for balance in rebalance.balances.iter().filter(|_| manager.options.verbose) {
                manager.print(&format!("{} balance is {} slots\n", self.address(&balance.node), balance.slots))?;
            }
            transfers = rebalance.transfers;
        }
        let sizes = self.check_capacity(&transfers, None)?;
        Ok(Planned { transfers, shards: None, sizes, is_even: true })
    }

    fn plan_by_load(&mut self, weights: &Weights) -> Result<Planned, BalanceError> {
        let (manager, by) = (self.manager, self.manager.request.by);
        let seconds = manager.request.sample_seconds;
        let (loads, leveling) = if by == By::Memory {
            manager.info(">>> Measuring the memory of each slot...\n")?;
            let loads = self.memory_loads()?;
            let leveling = if loads.total() < LITTLE_DATA {
                manager.warn("*** The cluster has very little data, so slots are counted instead.\n")?;
                let transfers = Rebalance::of(&self.picture, weights).map_or_default(|it| it.transfers);
                Leveling { transfers, hot: Vec::new(), is_even: true }
            } else {
                Leveling::of(&self.picture, weights, &loads)
            };
            (loads, leveling)
        } else {
            manager.info(&format!(">>> Measuring the CPU time of each slot for {seconds} s...\n"))?;
            let mut loads = self.cpu_loads(Duration::from_secs(seconds))?;
            if loads.total() < IDLE_MICROS * seconds {
                manager.warn("*** The cluster is idle, so there is no load to balance.\n")?;
                loads = Loads::default();
            }
            let leveling = Leveling::of(&self.picture, weights, &loads);
            (loads, leveling)
        };
        let shards = Shards::new(&manager.request, &self.picture, &loads, &leveling);
        manager.print(&shards.table())?;
        shards.warnings().try_for_each(|line| manager.warn(&line))?;
        let Leveling { transfers, is_even, .. } = leveling;
        let sizes = self.check_capacity(&transfers, (by == By::Memory).then_some(&loads))?;
        Ok(Planned { transfers, shards: Some(shards), sizes, is_even })
    }
}

/// A weight or a threshold. Redis reads a word that is no number as 0, which would drain the node.
pub fn amount(text: &[u8]) -> Option<f32> {
    let digits = text.trim_ascii_start();
    let digits = digits.trim_prefix(b"+");
    let is_number = digits.trim_prefix(b".").first().is_some_and(u8::is_ascii_digit);
    Some(leading_float(text) as f32).filter(|amount| is_number && *amount < 1e30)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_weight_is_a_number_that_is_not_negative() {
        for (text, weight) in [("0", 0.0), ("2.5", 2.5), (".5", 0.5), ("+3", 3.0), ("5%", 5.0)] {
            assert_eq!(amount(text.as_bytes()), Some(weight));
        }
        for text in ["", "two", "-1", "nan", "inf", "1e99", "."] {
            assert_eq!(amount(text.as_bytes()), None, "{text}");
        }
    }
}
