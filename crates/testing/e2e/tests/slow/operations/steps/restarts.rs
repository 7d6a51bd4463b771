//! Clean restarts and planned failovers, as in `guide/upgrade.md` and the guide of each topology.

use crate::operations::deployment::{Kind, NodeId};
use crate::operations::features::Topology;
use crate::operations::finding::{Checked, eventually};
use crate::operations::scene::Scene;

pub fn primary(scene: &mut Scene) -> Checked {
    let primary = scene.primary()?;
    scene.restart(primary)
}

pub fn replica(scene: &mut Scene) -> Checked {
    let (_, replica) = scene.pair()?;
    scene.restart(replica)
}

pub fn each(scene: &mut Scene, kind: Kind) -> Checked {
    in_turn(scene, scene.nodes.ids(kind))
}

fn in_turn(scene: &mut Scene, ids: Vec<NodeId>) -> Checked {
    ids.into_iter().try_for_each(|id| scene.restart(id).and_then(|()| scene.wait_for_health()))
}

/// Stops the whole site, the primaries last, and starts it in reverse order.
pub fn all(scene: &mut Scene) -> Checked {
    let nodes = &scene.nodes;
    let order = [nodes.ids(Kind::Proxy), nodes.ids(Kind::Sentinel), nodes.replicas(), nodes.primaries()].concat();
    order.iter().try_for_each(|id| scene.nodes[*id].stop())?;
    order.iter().rev().for_each(|id| scene.start(*id));
    Ok(())
}

/// An upgrade by hand.
pub fn rolling(scene: &mut Scene) -> Checked {
    each(scene, Kind::Sentinel)?;
    in_turn(scene, scene.nodes.replicas())?;
    for primary in scene.nodes.primaries() {
        demote(scene, primary)?;
        in_turn(scene, vec![primary])?;
    }
    Ok(())
}

/// Restarts the Sentinels and one shard in turn, each with a file that lacks what the node had written to it.
pub fn with_regenerated_files(scene: &mut Scene) -> Checked {
    let primary = scene.primary()?;
    for id in [scene.nodes.ids(Kind::Sentinel), scene.nodes.replicas_of(primary), vec![primary]].concat() {
        scene.nodes[id].stop()?;
        scene.nodes.configure(id, primary);
        scene.start(id);
        scene.wait_for_health()?;
    }
    Ok(())
}

pub fn fail_over(scene: &mut Scene) -> Checked {
    let primary = scene.primary()?;
    demote(scene, primary)
}

/// Makes a primary a replica by a planned failover.
pub fn demote(scene: &mut Scene, primary: NodeId) -> Checked {
    let replicas = scene.nodes.replicas_of(primary);
    let successor = scene.pick(&replicas)?;
    let address = format!("127.0.0.1 {}", scene.nodes[successor].port());
    if scene.nodes.is_group() {
        let port = scene.nodes[successor].sentinel_port();
        eventually(|| scene.nodes.cli(&format!("-e -p {port} SENTINEL FAILOVER myprimary COORDINATED")))?;
        eventually(|| scene.nodes[primary].shows("replication", "role:slave master_failover_state:no-failover"))?;
        return scene.wait_for_health();
    }
    let (target, command) = match scene.nodes.setup.topology {
        Topology::Cluster => (successor, "CLUSTER FAILOVER".to_owned()),
        Topology::Sentinel => (scene.any(Kind::Sentinel)?, "SENTINEL FAILOVER myprimary".to_owned()),
        _ => (primary, format!("FAILOVER TO {address}")),
    };
    let nodes = &scene.nodes;
    eventually(|| nodes[target].run(&command))?;
    eventually(|| nodes[primary].shows("replication", "role:slave master_failover_state:no-failover"))?;
    if !nodes.setup.has_failover() {
        replicas
            .iter()
            .filter(|id| **id != successor)
            .try_for_each(|id| nodes[*id].run(&format!("REPLICAOF {address}")))?;
        nodes.all(Kind::Server).try_for_each(|node| node.run("CONFIG REWRITE"))?;
    }
    scene.wait_for_health()
}
