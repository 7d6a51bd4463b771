//! Commands that go to every primary, or to every node.

use std::sync::atomic::Ordering;

use discovery::Refusal;
use resp::Args;
use resp::error::proxy as errors;

use super::merge::merge;
use super::task::{Flow, Task, encoded, fail, start};
use crate::class::Merge;
use crate::client::Client;
use crate::frame;
use crate::part::{Part, State, Target, Via};
use crate::router::Router;
use crate::topology::{Node, Topology};

/// One target for each shard, which follows the shard through a failover.
pub fn shards(router: &Router) -> Vec<Target> {
    match &router.topology.shards[..] {
        [] => vec![Target::Home],
        shards => shards.iter().map(|shard| Target::Slot(shard.first_slot)).collect(),
    }
}

pub fn is_live(router: &Router, target: Target) -> bool {
    let Target::Slot(slot) = target else { return true };
    router.topology.shard_of(slot).is_some_and(|shard| router.topology.nodes[shard.primary].is_healthy())
}

/// The shards with a working primary, for state that the proxy restores on the others later. There is at least one.
pub fn live_shards(router: &Router) -> Vec<Target> {
    let live: Vec<Target> = shards(router).into_iter().filter(|&target| is_live(router, target)).collect();
    if live.is_empty() { vec![Target::Home] } else { live }
}

/// The matching nodes that are not the primary of a slot.
fn others(router: &Router, matches: impl Fn(&Node) -> bool) -> Vec<Target> {
    let topology = &router.topology;
    let serves_slots = |node: usize| topology.shards.iter().any(|shard| shard.primary == node);
    (0..topology.nodes.len())
        .filter(|&node| !serves_slots(node) && matches(&topology.nodes[node]))
        .map(Target::Node)
        .collect()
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
        if writes {
            // A primary without slots is about to get some. A failed one has been replaced, and returns as a replica.
            targets.extend(others(router, |node| !node.is_replica && !node.is_failed));
        }
        send(router, client, &request, targets, how, writes, via)
    })
}

/// `SCRIPT LOAD`. A shard that is down gets the script before its first call.
pub fn load_script(args: Args<'_>) -> Flow {
    let request = encoded(args);
    start(move |router, client| send(router, client, &request, live_shards(router), Merge::First, false, client.via()))
}

/// `PUBSUB`. A node that is down has no subscribers.
pub fn subscribers(args: Args<'_>, how: Merge) -> Flow {
    let request = encoded(args);
    start(move |router, client| {
        let targets = [live_shards(router), others(router, Node::is_healthy)].concat();
        send(router, client, &request, targets, how, false, Via::Shared)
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
                router.shared.script_flushes.fetch_add(1, Ordering::Relaxed);
            }
            (task.step)(router, client, parts)
        }))
    })
}

/// A read leaves out the replicas that are down. A change fails on them, and says so.
pub fn nodes(args: Args<'_>, how: Merge, writes: bool) -> Flow {
    let request = encoded(args);
    start(move |router, client| {
        let targets = [shards(router), others(router, |node| writes || node.is_healthy())].concat();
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
    let topology = router.topology.clone();
    Some(Task::new(move |_, client, mut parts| {
        parts.retain(|part| !is_irrelevant(part));
        if writes && let Some(error) = partial_failure(&topology, &parts) {
            return fail(client, &error);
        }
        let replies: Vec<&[u8]> = parts.iter().map(Part::reply).collect();
        client.answer(|reply| merge(how, &replies, &[], writes, reply));
        None
    }))
}

/// A change of users or directives, for all nodes. With `shared-config yes` one success is enough, because that node
/// has confirmed the change for the deployment.
pub fn configure(args: Args<'_>, how: Merge) -> Flow {
    let request = encoded(args);
    start(move |router, client| {
        for target in [shards(router), others(router, |_| true)].concat() {
            router.submit(client, Part::new(request.to_vec(), target, true).via(Via::Shared).for_task());
        }
        let topology = router.topology.clone();
        let answer = move |client: &mut Client, parts: &[Part]| {
            let replies: Vec<&[u8]> = parts.iter().map(Part::reply).collect();
            client.answer(|reply| merge(how, &replies, &[], true, reply));
            None
        };
        Some(Task::new(move |router, client, mut parts| {
            parts.retain(|part| !is_irrelevant(part));
            let Some(error) = partial_failure(&topology, &parts) else { return answer(client, &parts) };
            parts.retain(|part| frame::error(part.reply()).is_none());
            let question = crate::link::request(&["CONFIG", "GET", "shared-config"]);
            router.submit(client, Part::new(question, parts[0].target, false).via(Via::Shared).for_task());
            Some(Task::new(move |_, client, asked| match asked[0].reply().ends_with(b"\r\nyes\r\n") {
                true => answer(client, &parts),
                false => fail(client, &error),
            }))
        }))
    })
}

/// The error for a write that has succeeded on some nodes only.
fn partial_failure(topology: &Topology, parts: &[Part]) -> Option<resp::Error> {
    let failed: Vec<&Part> = parts.iter().filter(|part| frame::error(part.reply()).is_some()).collect();
    let first = failed.first().filter(|_| failed.len() < parts.len())?;
    let nodes = failed.iter().filter_map(|part| match part.target {
        Target::Node(node) => Some(node),
        Target::Slot(slot) => topology.shard_of(slot).map(|shard| shard.primary),
        _ => None,
    });
    let nodes: Vec<String> = nodes.map(|node| topology.nodes[node].address.to_string()).collect();
    Some(errors::not_on_all_nodes(nodes.join(", "), frame::error(first.reply()).unwrap_or_default()))
}

/// Whether a node without slots has failed in a way that leaves the result complete: it cannot be read, it has become a
/// replica, or it never had the library that is being deleted.
fn is_irrelevant(part: &Part) -> bool {
    let is_moot = |error| Refusal::parse(error) == Some(Refusal::ReadOnly) || errors::is_missing_library(error);
    matches!(part.target, Target::Node(_))
        && ((part.state == State::Failed && !part.writes) || frame::error(part.reply()).is_some_and(is_moot))
}
