//! Commands that go to every primary, or to every node.

use resp::Args;

use super::merge::merge;
use super::task::{Flow, Task, encoded, start};
use crate::class::Merge;
use crate::client::Client;
use crate::frame;
use crate::part::{Part, Target, Via};
use crate::router::Router;

/// One target for each shard, which follows the shard through a failover.
pub fn shards(router: &Router) -> Vec<Target> {
    match &router.topology.shards[..] {
        [] => vec![Target::Home],
        shards => shards.iter().map(|shard| Target::Slot(shard.first_slot)).collect(),
    }
}

pub fn primaries(args: Args<'_>, how: Merge, writes: bool, via: Via) -> Flow {
    let request = encoded(args);
    start(move |router, client| {
        let mut targets = shards(router);
        if how == Merge::Random {
            let turn = client.first.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 33;
            let len = targets.len();
            targets.rotate_left(turn as usize % len);
        }
        send(router, client, &request, targets, how, writes, via)
    })
}

/// `SCRIPT FLUSH`. The proxy forgets its own copies once a server has allowed it.
pub fn flush_scripts(args: Args<'_>) -> Flow {
    let request = encoded(args);
    start(move |router, client| {
        let (targets, via) = (shards(router), client.via());
        let task = send(router, client, &request, targets, Merge::First, false, via)?;
        Some(Task::new(|router, client, parts| {
            if parts.iter().any(|part| frame::error(part.reply()).is_none()) {
                *router.shared.scripts.lock() = Default::default();
            }
            (task.step)(router, client, parts)
        }))
    })
}

/// Replicas that are reported as down are left out.
pub fn nodes(args: Args<'_>, how: Merge, writes: bool) -> Flow {
    let request = encoded(args);
    start(move |router, client| {
        let topology = &router.topology;
        let serves_slots = |node: usize| topology.shards.iter().any(|shard| shard.primary == node);
        let others = (0..topology.nodes.len()).filter(|&node| !serves_slots(node) && !topology.nodes[node].is_failed);
        let targets = shards(router).into_iter().chain(others.map(Target::Node)).collect();
        send(router, client, &request, targets, how, writes, Via::Shared)
    })
}

fn send(
    router: &mut Router,
    client: &mut Client,
    request: &[u8],
    targets: Vec<Target>,
    how: Merge,
    writes: bool,
    via: Via,
) -> Option<Task> {
    for target in targets {
        router.submit(client, Part::new(request.to_vec(), target, writes).via(via).for_task());
    }
    Some(Task::new(move |_, client, parts| {
        let replies: Vec<&[u8]> = parts.iter().map(Part::reply).collect();
        client.answer(|reply| merge(how, &replies, &[], writes, reply));
        None
    }))
}
