//! `--cluster apply <file>`: what is left of a plan.
//!
//! The plan tells its nodes' addresses. What is left is told by the cluster as it is now, so a plan may be applied any number of
//! times, by anybody, after any interruption. Where somebody else has changed what the plan was made for, nothing is done.

use std::fs;

use cluster_admin::{Node, Plan, Step, Transfer};

use super::Manager;
use super::cluster::Cluster;
use super::progress::Style;
use crate::failure::{Failure, fatal};

const NOBODY: &str = "No node in the plan is reachable.";

pub fn run(manager: &Manager) -> Result<(), Failure> {
    let path = manager.word(0);
    let text = fs::read_to_string(&path)
        .map_err(|error| fatal(format_args!("Can't open file '{path}': {}", client::os_text(&error))))?;
    let plan = Plan::parse(&text).map_err(|error| fatal(format_args!("{path}: {error}")))?;
    let mut cluster = assemble(manager, &plan)?;
    let left = match plan.remaining(&cluster.picture) {
        Ok(left) => left,
        Err(obstacle) => {
            return manager.fail(&format!("[ERR] The cluster has changed since the plan was made: {obstacle}.\n"));
        }
    };
    manager.info(&format!(
        ">>> {} of the {} steps of the {} plan are left\n",
        left.steps.len(),
        plan.steps.len(),
        plan.name
    ))?;
    let (moves, others): (Vec<Step>, Vec<Step>) =
        left.steps.iter().cloned().partition(|step| plan.name != "fix" && matches!(step, Step::Move { .. }));
    let transfers = Transfer::group(&moves);
    let sizes = cluster.check_capacity(&transfers, None).or_else(|error| manager.abort(error))?;
    let style = if plan.name == "rebalance" { Style::Transfers } else { Style::Slots };
    if !manager.announce(&left)? || left.steps.is_empty() {
        return Ok(());
    }
    if !manager.confirm("Apply the remaining steps?", false)? {
        return Err(super::FAILED);
    }
    cluster.must_execute_batched(&Vec::from_iter(others.iter().filter(|step| step.slot().is_some())))?;
    let rest = others.into_iter().filter(|step| step.slot().is_none()).collect();
    cluster.execute_all(&Plan { steps: rest, ..plan })?;
    cluster.transfer_and_show(&transfers, &sizes, style)?;
    if !moves.is_empty() && style == Style::Slots {
        manager.print("\n")?;
    }
    manager.good("[OK] The plan is complete.\n")
}

/// The cluster that the plan is about. Where nodes come or go, not everybody knows everybody, so each node is asked.
fn assemble<'a>(manager: &'a Manager, plan: &Plan) -> Result<Cluster<'a>, Failure> {
    let places: Vec<(String, u16)> = plan.nodes.iter().filter_map(|(_, address)| super::address_of(address)).collect();
    let has = |is_wanted: fn(&Step) -> bool| plan.steps.iter().any(is_wanted);
    let joins = has(|step| matches!(step, Step::Meet { .. }));
    let leaves = has(|step| matches!(step, Step::Forget { .. } | Step::Reset { .. }));
    if joins || leaves {
        let mut cluster = Cluster::new(manager);
        let mut hearsay = Vec::new();
        for (host, port) in &places {
            let (node, link, friends) = match manager.meet(host, *port) {
                Ok(found) => found,
                Err(failure) if joins => return Err(failure),
                // Who leaves may be dead.
                Err(_) => continue,
            };
            friends.iter().for_each(|friend| cluster.picture.set_known(&node.id, &friend.id));
            cluster.add(node, link);
            hearsay.extend(friends);
        }
        if cluster.picture.nodes.is_empty() {
            return Err(fatal(NOBODY));
        }
        for friend in hearsay.into_iter().filter(|_| leaves) {
            if cluster.picture.node(&friend.id).is_none() {
                cluster.picture.nodes.push(Node { reachable: false, ..friend });
            }
        }
        return Ok(cluster);
    }
    for (host, port) in &places {
        if let Ok(mut cluster) = Cluster::load(manager, host, *port, false) {
            // Nodes may still be at the last commands of a manager that was killed.
            cluster.await_migrations()?;
            let repaired = plan.repaired_slots();
            if !repaired.is_empty() {
                cluster.insist_on_all_primaries("slots")?;
                cluster.count_keys(&repaired)?;
            }
            return Ok(cluster);
        }
    }
    Err(fatal(NOBODY))
}
