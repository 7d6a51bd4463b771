//! Moving slots, as in `guide/cluster-tutorial.md`.

use super::membership;
use crate::operations::checks::health;
use crate::operations::deployment::Kind;
use crate::operations::finding::{Checked, eventually};
use crate::operations::scene::Scene;

pub fn reshard(scene: &mut Scene, options: &str) -> Checked {
    let source = scene.primary()?;
    let others: Vec<_> = scene.nodes.primaries().into_iter().filter(|id| *id != source).collect();
    let target = scene.pick(&others)?;
    let nodes = &scene.nodes;
    let (seed, from, to) = (nodes[source].address(), nodes[source].cluster_id()?, nodes[target].cluster_id()?);
    nodes.cli(&format!(
        "--cluster reshard {seed} --cluster-from {from} --cluster-to {to} --cluster-slots 10 --cluster-yes{options}"
    ))
}

/// Adds a shard, and removes it or an older one.
pub fn scale_out_and_in(scene: &mut Scene) -> Checked {
    let existing = scene.primary()?;
    let seed = scene.nodes[existing].address();
    let new = scene.nodes.add(Kind::Server, existing);
    scene.start(new);
    scene.nodes.cli(&format!("--cluster add-node {} {seed}", scene.nodes[new].address()))?;
    membership::add_replica(scene, new)?;
    scene.nodes.cli(&format!("--cluster rebalance {seed} --cluster-use-empty-masters"))?;
    scene.settle()?;

    let leaving = scene.pick(&[new, existing])?;
    let shard = [scene.nodes.replicas_of(leaving), vec![leaving]].concat();
    scene
        .nodes
        .cli(&format!("--cluster rebalance {seed} --cluster-weight {}=0", scene.nodes[leaving].cluster_id()?))?;
    eventually(|| health::cluster_agrees(&scene.nodes))?;
    shard.into_iter().try_for_each(|id| membership::remove(scene, id))
}
