//! Whether the shards of a cluster hold similar amounts of data.

use cluster_admin::load::{self, Leveling, Loads};
use cluster_admin::{NodeId, Picture as Cluster, Transfer, Weights, capacity};

use super::Gravity::Advice;
use super::{Case, Check, Look};
use crate::picture::Picture;
use crate::shard_memory;
use crate::text::{bytes, shell_word, shown};

pub const CHECKS: &[Check] = &[Check {
    name: "shards-uneven",
    gravity: Advice,
    title: "Shards hold very different amounts of data",
    why: "The largest shard reaches maxmemory first, and takes the longest to save and to replicate.",
    look: Look::All(uneven),
}];

/// Makes the plan that `rebalance` would make. What that cannot improve, such as one very large key, is not a finding.
fn uneven(picture: &Picture) -> Option<Case> {
    let shards = shard_memory::uneven(picture)?;
    let by_size = || shards.iter().map(|(server, _, memory)| (memory.data, *server));
    let ((most, largest), (least, smallest)) = (by_size().max_by_key(|it| it.0)?, by_size().min_by_key(|it| it.0)?);
    let [high, low] = [(largest, most), (smallest, least)]
        .map(|(server, data)| format!("{} has {}", shown(&server.address.to_string()), bytes(data as i64)));
    let case = Case::new(format!("{high}, {low}"));
    let command = format!(
        "{} --cluster rebalance {} --cluster-by memory",
        largest.tool,
        shell_word(&largest.address.to_string())
    );

    let mut loads = Loads::default();
    for (server, ..) in &shards {
        let Some(sizes) = &server.slot_memory else {
            return Some(case.say("To see whether moving slots would help:").run(format!("{command} --dry-run")));
        };
        loads.extend(sizes.iter().copied());
    }
    let cluster = Cluster::new(shards.iter().map(|(_, node, _)| (*node).clone()).collect());
    let weights = Weights { named: Vec::new(), use_empty: false, threshold: load::THRESHOLD };
    let transfers = Leveling::of(&cluster, &weights, &loads).transfers;
    let memory = |id: &NodeId| shards.iter().find(|(_, node, _)| node.id == *id).map_or_default(|it| it.2);
    let size = |transfer: &Transfer| loads.sum(transfer.slots.iter().copied());
    match capacity::check(&transfers, memory, size) {
        Ok(()) => (!transfers.is_empty()).then(|| case.run(command)),
        Err(overflow) => {
            let (node, needed) = (shown(&cluster.address(&overflow.node)), bytes(overflow.needed as i64));
            Some(case.say(format!("An even share would take {needed} on {node}. Raise its maxmemory, or add a shard.")))
        }
    }
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[(
    "shards-uneven",
    "node a h:1@2 myself,master - 0 0 1 connected 0-99; another; used_memory:100000000; \
     node b h:2@3 myself,master - 0 0 2 connected 100-16383",
)];
