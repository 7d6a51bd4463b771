//! Failures, and the writes that each may lose according to `guide/durability.md`.
//!
//! A process that *crashes* is restarted at once. One that *dies* or *hangs* stays away until the clients are served without it.

use super::backups;
use crate::operations::checks::status;
use crate::operations::deployment::{Deployment, Kind, Node, NodeId};
use crate::operations::features::Feature;
use crate::operations::finding::{Checked, ensure, eventually};
use crate::operations::scene::Scene;

pub fn primary_crashes(scene: &mut Scene) -> Checked {
    let victims = [scene.primary()?];
    fail(scene, Kind::Server, &victims, Node::kill).map(|()| start(scene, &victims))
}

pub fn primary_dies(scene: &mut Scene) -> Checked {
    let victims = [scene.primary()?];
    fail(scene, Kind::Server, &victims, Node::kill)?;
    start_after_outage(scene, &victims)
}

pub fn primary_hangs(scene: &mut Scene) -> Checked {
    let victims = [scene.primary()?];
    fail(scene, Kind::Server, &victims, Node::freeze)?;
    start_after_outage(scene, &victims)
}

/// The primary restarts without its data. A cluster node keeps `nodes.conf`, without which it would be a new node. Under Sentinel the
/// server no longer knows its group, and may accept writes until it is reached.
pub fn primary_loses_disk(scene: &mut Scene) -> Checked {
    let primary = scene.primary()?;
    with_allowed_loss(scene, Kind::Server, |scene| {
        let node = &mut scene.nodes[primary];
        node.kill();
        node.wipe(&["nodes.conf"]);
        scene.start(primary);
        if scene.nodes.is_cluster() { Ok(()) } else { scene.wait_for_health() }
    })
}

pub fn replica_dies(scene: &mut Scene) -> Checked {
    let (_, replica) = scene.pair()?;
    scene.nodes[replica].kill();
    start_after_outage(scene, &[replica])
}

pub fn all_crash(scene: &mut Scene) -> Checked {
    scene.nodes.data_nodes().try_for_each(backups::wait_for_aof)?;
    let victims = scene.nodes.select(|_| true);
    fail(scene, Kind::Server, &victims, Node::kill).map(|()| start(scene, &victims))
}

pub fn proxy_crashes(scene: &mut Scene) -> Checked {
    let proxy = scene.any(Kind::Proxy)?;
    scene.nodes[proxy].kill();
    scene.start(proxy);
    Ok(())
}

pub fn site_dies(scene: &mut Scene) -> Checked {
    let victims = scene.nodes.ids(Kind::Remote);
    fail(scene, Kind::Remote, &victims, Node::kill)?;
    start_after_outage(scene, &victims)
}

pub fn start(scene: &mut Scene, victims: &[NodeId]) {
    victims.iter().for_each(|id| scene.start(*id));
}

pub fn start_after_outage(scene: &mut Scene, victims: &[NodeId]) -> Checked {
    scene.wait_for_service()?;
    scene.observe(eventually(|| status::tools_report_outage(&scene.nodes)));
    start(scene, victims);
    Ok(())
}

/// Kills or freezes nodes that include a primary of `site`.
pub fn fail(scene: &mut Scene, site: Kind, victims: &[NodeId], how: fn(&mut Node)) -> Checked {
    with_allowed_loss(scene, site, |scene| {
        victims.iter().for_each(|id| how(&mut scene.nodes[*id]));
        Ok(())
    })
}

/// If the mode may lose writes, the earlier ones are first seen to be replicated or saved. Only those that are sent from then until
/// `failure` returns are excused, so the bound does not depend on the speed of the machine.
fn with_allowed_loss(scene: &mut Scene, site: Kind, failure: impl FnOnce(&mut Scene) -> Checked) -> Checked {
    let has_failover = site == Kind::Server && scene.nodes.setup.has_failover();
    if scene.nodes.setup.has(if has_failover { Feature::Durability } else { Feature::Aof }) {
        return failure(scene);
    }
    let safe = scene.workload.position();
    if has_failover {
        wait_for_replicas(&scene.nodes)?;
    } else {
        scene.nodes.all(site).try_for_each(backups::save)?;
    }
    failure(scene)?;
    scene.workload.excuse(site, &safe);
    Ok(())
}

fn wait_for_replicas(nodes: &Deployment) -> Checked {
    let offset = |id: NodeId| nodes[id].info("replication")?.number("master_repl_offset");
    for primary in nodes.primaries() {
        let written = offset(primary)?;
        for replica in nodes.replicas_of(primary) {
            eventually(|| {
                ensure!(Health, offset(replica)? >= written, "{} does not catch up", nodes[replica]);
                Ok(())
            })?;
        }
    }
    Ok(())
}
