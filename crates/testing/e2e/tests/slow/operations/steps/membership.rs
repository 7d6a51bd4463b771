//! Adding, removing and replacing nodes, as in the guides to Sentinel, clusters and active-active sites.

use super::{backups, restarts};
use crate::operations::checks::{health, index};
use crate::operations::deployment::{Kind, NodeId};
use crate::operations::finding::{Checked, ensure, eventually};
use crate::operations::scene::Scene;

pub fn replace_replica(scene: &mut Scene) -> Checked {
    let (primary, old) = scene.pair()?;
    add_replica(scene, primary)?;
    scene.wait_for_health()?;
    remove(scene, old)
}

pub fn replace_primary(scene: &mut Scene) -> Checked {
    let old = scene.primary()?;
    add_replica(scene, old)?;
    scene.wait_for_health()?;
    restarts::demote(scene, old)?;
    remove(scene, old)
}

pub fn replace_sentinels(scene: &mut Scene) -> Checked {
    let primary = scene.primary()?;
    for old in scene.nodes.ids(Kind::Sentinel) {
        remove(scene, old)?;
        let new = scene.nodes.add(Kind::Sentinel, primary);
        scene.start(new);
        scene.announce()?;
        scene.wait_for_health()?;
    }
    Ok(())
}

/// Takes a replica out for maintenance, and adds it again with its directory.
pub fn remove_and_return(scene: &mut Scene) -> Checked {
    let (primary, replica) = scene.pair()?;
    remove(scene, replica)?;
    scene.wait_for_service()?;
    scene.nodes[replica].is_member = true;
    join(scene, replica, primary)
}

/// Starts a replica from a copy of another one's directory, and later removes the original.
pub fn clone_replica(scene: &mut Scene) -> Checked {
    let (primary, original) = scene.pair()?;
    let clone = stop_and_copy(scene, original, primary)?;
    scene.start(original);
    join(scene, clone, primary)?;
    scene.settle()?;
    remove(scene, original)
}

pub fn change_port(scene: &mut Scene) -> Checked {
    let (primary, old) = scene.pair()?;
    let new = stop_and_copy(scene, old, primary)?;
    scene.nodes[old].is_member = false;
    scene.start(new);
    scene.announce()?;
    eventually(|| scene.nodes[new].shows("replication", "master_link_status:up"))?;
    reset_sentinels(scene)
}

/// Removes the other site, empties it, and adds it again.
pub fn rebuild_site(scene: &mut Scene) -> Checked {
    let remote = scene.any(Kind::Remote)?;
    let delivered = scene.workload.position();
    eventually(|| health::peer_has_everything(&scene.nodes[remote]))?;
    scene.nodes[remote].stop()?;
    scene.nodes.all(Kind::Server).try_for_each(|node| node.set("site-peers \"\""))?;
    scene.wait_for_service()?;
    scene.workload.excuse(Kind::Remote, &delivered);
    scene.nodes[remote].wipe(&[]);
    scene.start(remote);
    scene
        .nodes
        .all(Kind::Server)
        .try_for_each(|node| node.set(&format!("site-peers {}", scene.nodes.site_peers(Kind::Server))))?;
    // Each site has its own index definitions.
    eventually(|| scene.nodes[remote].query(index::CREATE).map(drop))
}

pub fn add_replica(scene: &mut Scene, primary: NodeId) -> Checked<NodeId> {
    let replica = scene.nodes.add(Kind::Server, primary);
    join(scene, replica, primary).map(|()| replica)
}

fn join(scene: &mut Scene, replica: NodeId, primary: NodeId) -> Checked {
    scene.start(replica);
    if scene.nodes.is_cluster() {
        let (new, primary) = (scene.nodes[replica].address(), &scene.nodes[primary]);
        let (seed, id) = (primary.address(), primary.cluster_id()?);
        scene.nodes.cli(&format!("--cluster add-node {new} {seed} --cluster-slave --cluster-master-id {id}"))?;
    }
    announce(scene)
}

/// Gives the current addresses to the clients. A group gets them with one command, and its files are regenerated.
pub fn announce(scene: &mut Scene) -> Checked {
    if scene.nodes.is_group() {
        let primary = scene.primary()?;
        scene.nodes[primary].run(&format!("CONFIG SET group \"{}\"", scene.nodes.list()))?;
        scene.nodes.ids(Kind::Server).into_iter().for_each(|id| scene.nodes.configure(id, primary));
    }
    scene.announce()
}

/// Removes a Sentinel, or a server without slots.
pub fn remove(scene: &mut Scene, id: NodeId) -> Checked {
    scene.nodes[id].is_member = false;
    announce(scene)?;
    if scene.nodes.is_cluster() {
        let seed = scene.primary()?;
        scene.nodes.cli(&format!(
            "--cluster del-node {} {}",
            scene.nodes[seed].address(),
            scene.nodes[id].cluster_id()?
        ))?;
        // The reset can start a new AOF, and like Valkey the server refuses SIGTERM until that has its base file.
        backups::wait_for_aof(&scene.nodes[id])?;
    }
    scene.nodes[id].stop()?;
    reset_sentinels(scene)
}

/// Resets one Sentinel at a time, and waits until it has found the others again.
fn reset_sentinels(scene: &Scene) -> Checked {
    let others = scene.nodes.all(Kind::Sentinel).skip(1).count();
    for sentinel in scene.nodes.all(Kind::Sentinel) {
        sentinel.run("SENTINEL RESET myprimary")?;
        eventually(|| {
            let known = sentinel.query("SENTINEL SENTINELS myprimary")?.items().len();
            ensure!(Health, known == others, "{sentinel} knows {known} of {others} other Sentinels");
            Ok(())
        })?;
    }
    Ok(())
}

fn stop_and_copy(scene: &mut Scene, original: NodeId, primary: NodeId) -> Checked<NodeId> {
    scene.nodes[original].stop()?;
    let copy = scene.nodes.add(Kind::Server, primary);
    scene.nodes[copy].copy_from(scene.nodes[original].directory());
    scene.nodes.configure(copy, primary);
    Ok(copy)
}
