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
    let primary = scene.primary()?;
    with_allowed_loss(scene, Kind::Server, |scene| crash(scene, &[primary]))
}

pub fn primary_dies(scene: &mut Scene) -> Checked {
    let primary = scene.primary()?;
    with_allowed_loss(scene, Kind::Server, |scene| outage(scene, &[primary], Node::kill))
}

pub fn primary_hangs(scene: &mut Scene) -> Checked {
    let primary = scene.primary()?;
    with_allowed_loss(scene, Kind::Server, |scene| outage(scene, &[primary], Node::freeze))
}

/// The primary restarts without its data. A cluster node keeps `nodes.conf`, without which it would be a new node.
pub fn primary_loses_disk(scene: &mut Scene) -> Checked {
    let primary = scene.primary()?;
    with_allowed_loss(scene, Kind::Server, |scene| {
        let node = &mut scene.nodes[primary];
        node.kill();
        let path = node.directory().join("nodes.conf");
        let identity = std::fs::read(&path);
        node.wipe();
        if let Ok(identity) = identity {
            std::fs::write(path, identity).unwrap();
        }
        scene.start(primary);
        Ok(())
    })
}

/// The primary and a Sentinel die together.
pub fn host_dies(scene: &mut Scene) -> Checked {
    let host = [scene.primary()?, scene.any(Kind::Sentinel)?];
    with_allowed_loss(scene, Kind::Server, |scene| outage(scene, &host, Node::kill))
}

pub fn replica_dies(scene: &mut Scene) -> Checked {
    let (_, replica) = scene.pair()?;
    outage(scene, &[replica], Node::kill)
}

pub fn all_crash(scene: &mut Scene) -> Checked {
    scene.nodes.data_nodes().try_for_each(backups::wait_for_aof)?;
    with_allowed_loss(scene, Kind::Server, |scene| crash(scene, &scene.nodes.select(|_| true)))
}

pub fn proxy_crashes(scene: &mut Scene) -> Checked {
    crash(scene, &scene.nodes.ids(Kind::Proxy))
}

pub fn site_dies(scene: &mut Scene) -> Checked {
    with_allowed_loss(scene, Kind::Remote, |scene| outage(scene, &scene.nodes.ids(Kind::Remote), Node::kill))
}

fn crash(scene: &mut Scene, victims: &[NodeId]) -> Checked {
    victims.iter().for_each(|id| scene.nodes[*id].kill());
    victims.iter().for_each(|id| scene.start(*id));
    Ok(())
}

fn outage(scene: &mut Scene, victims: &[NodeId], fail: fn(&mut Node)) -> Checked {
    victims.iter().for_each(|id| fail(&mut scene.nodes[*id]));
    scene.wait_for_service()?;
    scene.observe(eventually(|| status::tools_report_outage(&scene.nodes)));
    victims.iter().for_each(|id| scene.start(*id));
    Ok(())
}

/// Runs a failure of a site's primary. If the mode may lose writes, the earlier ones are first seen to be replicated or saved, and only
/// those from then until the recovery are excused. So the bound does not depend on the speed of the machine.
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
    scene.settle()?;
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
