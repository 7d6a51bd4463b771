//! The loss of a whole host or zone, which must turn out as `doctor` has predicted.

use std::time::{Duration, Instant};

use e2e::{Output, Program};

use super::{failures, restarts};
use crate::operations::checks::health;
use crate::operations::checks::status::Prediction;
use crate::operations::deployment::{Domain, Kind, Level, Node};
use crate::operations::finding::{Checked, ensure, eventually};
use crate::operations::scene::Scene;

/// An outage is confirmed if a client is without service in the second half of this time, which follows the failure timeout.
const OUTAGE: Duration = Duration::from_secs(12);

/// Makes one domain a single point of failure and loses it. Then repairs that as `doctor` says, and loses a domain with a primary.
pub fn lose(scene: &mut Scene, level: Level) -> Checked {
    let (weak, check) = weaken(scene, level)?;
    eventually(|| {
        let prediction = Prediction::of(&scene.nodes)?;
        let is_reported = prediction.is_fatal(weak) && prediction.commands(check).is_some();
        ensure!(Status, is_reported, "doctor does not report {check} for {weak}");
        Ok(())
    })?;
    expect_outage(scene, weak)?;
    repair(scene, check)?;

    let prediction = eventually(|| Prediction::of(&scene.nodes))?;
    let mut domains = scene.nodes.primaries().into_iter().map(|id| level.of(&scene.nodes[id]));
    match domains.find(|domain| !prediction.is_fatal(*domain)) {
        Some(domain) => expect_survival(scene, domain),
        // Earlier steps can leave a cluster in too few zones.
        None => expect_outage(scene, level.of(&scene.nodes[scene.primary()?])),
    }
}

/// Returns the domain, and the check that must report it.
fn weaken(scene: &mut Scene, level: Level) -> Checked<(Domain, &'static str)> {
    let nodes = &scene.nodes;
    if nodes.is_cluster() {
        let has_replica = |domain: Domain, id| nodes.replicas_of(id).iter().any(|it| domain.contains(&nodes[*it]));
        let mut primaries = nodes.primaries();
        let lacking = |domain: &Domain| {
            primaries.iter().filter(|id| !domain.contains(&nodes[**id]) && !has_replica(*domain, **id)).count()
        };
        let domain = nodes.all(Kind::Server).map(|node| level.of(node)).min_by_key(lacking).expect("there are nodes");
        primaries.retain(|id| !domain.contains(&nodes[*id]) && has_replica(domain, *id));
        primaries.into_iter().try_for_each(|primary| restarts::demote(scene, primary))?;
        return Ok((domain, "majority-at-risk"));
    }
    let primary = scene.primary()?;
    let domain = level.of(&nodes[primary]);
    if level == Level::Zone {
        // Each zone has one of the three Sentinels.
        nodes.all(Kind::Sentinel).try_for_each(|sentinel| sentinel.run("SENTINEL SET myprimary quorum 3"))?;
        return Ok((domain, "majority-at-risk"));
    }
    nodes.replicas_of(primary).into_iter().try_for_each(|id| nodes[id].run("CONFIG SET replica-priority 0"))?;
    for sentinel in nodes.all(Kind::Sentinel) {
        eventually(|| {
            let replicas = sentinel.query("SENTINEL REPLICAS myprimary")?;
            let knows = replicas.items().iter().all(|replica| replica.field("slave-priority") == "0");
            ensure!(Health, knows, "{sentinel} does not see the priority");
            Ok(())
        })?;
    }
    Ok((domain, "no-successor"))
}

/// The domain drops off the network, so that it still has its data when it returns.
fn expect_outage(scene: &mut Scene, domain: Domain) -> Checked {
    println!("      doctor predicts an outage without {domain}");
    let victims = scene.nodes.select(|node| domain.contains(node));
    failures::fail(scene, Kind::Server, &victims, Node::freeze)?;
    let (start, timeout) = (Instant::now(), scene.nodes.setup.failure_timeout());
    let wait_until = |elapsed: Duration| {
        eventually(|| {
            ensure!(Status, start.elapsed() > elapsed, "the outage is not confirmed yet");
            Ok(())
        })
    };
    // The remaining shards of a cluster serve their keys until they notice the failure.
    wait_until(timeout + OUTAGE / 2)?;
    let since = scene.workload.position();
    wait_until(timeout + OUTAGE)?;
    let is_served = scene.workload.has_progressed(Kind::Server, &since).is_ok();
    ensure!(Status, !is_served, "doctor predicted an outage without {domain}, but every client is served");
    failures::start(scene, &victims);
    scene.settle()
}

fn expect_survival(scene: &mut Scene, domain: Domain) -> Checked {
    println!("      doctor predicts survival without {domain}");
    let victims = scene.nodes.select(|node| domain.contains(node));
    failures::fail(scene, Kind::Server, &victims, Node::kill)?;
    failures::start_after_outage(scene, &victims)
}

/// Runs the commands that `doctor` gives for a check, until it gives no more.
fn repair(scene: &Scene, check: &str) -> Checked {
    eventually(|| {
        health::is_healthy(&scene.nodes)?;
        let prediction = Prediction::of(&scene.nodes)?;
        let commands = prediction.commands(check).unwrap_or_default();
        // Failovers must not overlap.
        for line in commands.iter().take(if scene.nodes.is_cluster() { 1 } else { commands.len() }) {
            println!("      {line}");
            let mut command = Program::ours().by_own_name();
            command.args(line.split(' ').skip(1)).env("REDISCLI_AUTH", &scene.nodes.secrets.password);
            Output::of(command);
        }
        ensure!(Status, commands.is_empty(), "{commands:?} does not repair {check}");
        Ok(())
    })
}
