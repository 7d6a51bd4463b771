//! The coordinator: asks nodes for parts until every slot is covered.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use cluster::{NodeIndex, Slot, SlotSet, View};
use node::run::task::Task;
use resp::Error;

use crate::fanout::scope::{Coverage, Scope};
use crate::fanout::{error, peers};

/// How long a query waits for a slot that is between two owners.
const PATIENCE_MS: u64 = 5000;
const MAX_PAUSE_MS: u64 = 50;
/// How often a query that waits for a node checks whether the cluster has marked it as failed.
const CHECK_MS: u64 = 100;

/// The request for a part: `command scope args...`.
pub struct Query<'a> {
    /// Its reply is a bulk string from [`Coverage::encode`].
    pub command: &'a str,
    /// The arguments after the scope.
    pub args: &'a [&'a [u8]],
    /// How long a node may work on it.
    pub work_ms: u64,
}

/// What is still to be covered.
struct Remainder {
    slots: SlotSet,
    /// The IDs of the nodes that the last round has handed slots over to.
    targets: BTreeMap<Slot, Vec<u8>>,
    answered_keys: Arc<BTreeSet<Vec<u8>>>,
}

impl Remainder {
    fn next_round(&mut self, view: &View) -> Result<Vec<(NodeIndex, Scope)>, Error> {
        let (targets, mut round) = (std::mem::take(&mut self.targets), Vec::<(NodeIndex, Scope)>::new());
        let find = |id: &Vec<u8>| view.find(&view.nodes().iter().find(|node| node.id.to_string().as_bytes() == id)?.id);
        for slot in self.slots.iter() {
            let target = targets.get(&slot).and_then(find);
            let Some(node) = target.or(view.owner(slot)) else { return Err(resp::error::cluster::NOT_SERVED) };
            let at = round.iter().rposition(|(asked, _)| *asked == node).unwrap_or_else(|| {
                round.push((node, Scope { excluded: self.answered_keys.clone(), ..Scope::default() }));
                round.len() - 1
            });
            round[at].1.slots.insert(slot);
            if target.is_some() {
                round[at].1.handed_over.insert(slot);
            }
        }
        Ok(round)
    }

    fn subtract(&mut self, coverage: Coverage) {
        self.slots.subtract(&coverage.slots);
        for handover in coverage.handovers {
            self.slots.insert(handover.slot);
            self.targets.insert(handover.slot, handover.target);
            Arc::make_mut(&mut self.answered_keys).extend(handover.keys);
        }
    }
}

/// Disjoint parts that cover every slot, each with the ID of its node. `local` answers the request on this node.
pub async fn gather<F>(
    task: &Task,
    query: Query<'_>,
    local: impl Fn(Scope) -> F,
) -> Result<Vec<(cluster::NodeId, Vec<u8>)>, Error>
where
    F: Future<Output = Result<Vec<u8>, Error>>,
{
    let mut remainder = Remainder { slots: SlotSet::full(), targets: BTreeMap::new(), answered_keys: Arc::default() };
    let (mut parts, mut deadline, mut pause_ms) = (Vec::new(), None, 0);
    loop {
        let (control, view) = peers::current(task).await?;
        let (mut own, mut requests, mut replies) = (None, Vec::new(), Vec::new());
        for (index, scope) in remainder.next_round(&view)? {
            let node = view.node(index);
            if index == view.my_index() {
                own = Some(scope);
            } else if node.failed {
                return Err(resp::error::cluster::DOWN);
            } else {
                let scope = scope.encode();
                let words = [&[query.command.as_bytes(), &scope], query.args].concat();
                requests.push((node.id, peers::ask(task, peers::request(&control, node, &words, query.work_ms))));
            }
        }
        if let Some(scope) = own {
            replies.push((view.me().id, local(scope).await?));
        }
        for (node, request) in requests {
            replies.push((node, unless_failed(task, node, request).await?));
        }
        // Every coordinator merges in the same order, so that pages of a result fit together.
        replies.sort_by_key(|(node, _)| *node);
        for (node, reply) in replies {
            let (coverage, part) = Coverage::decode(&reply).ok_or(error::MALFORMED)?;
            if !coverage.slots.is_empty() {
                parts.push((node, part.to_vec()));
            }
            remainder.subtract(coverage);
        }
        if remainder.slots.is_empty() {
            return Ok(parts);
        }
        if task.millis() > *deadline.get_or_insert(task.millis() + PATIENCE_MS) {
            return Err(error::UNCOVERED);
        }
        task.sleep(pause_ms).await;
        pause_ms = (2 * pause_ms + 1).min(MAX_PAUSE_MS);
    }
}

/// Waits for a reply. The request's own timeout allows for a long query, and so is much longer than the node timeout.
async fn unless_failed(
    task: &Task,
    node: cluster::NodeId,
    reply: impl Future<Output = Result<Vec<u8>, Error>>,
) -> Result<Vec<u8>, Error> {
    let mut reply = pin!(reply);
    loop {
        let mut pause = pin!(task.sleep(CHECK_MS));
        let first = poll_fn(|context| match reply.as_mut().poll(context) {
            Poll::Ready(reply) => Poll::Ready(Some(reply)),
            Poll::Pending => pause.as_mut().poll(context).map(|()| None),
        });
        if let Some(reply) = first.await {
            return reply;
        }
        let (_, view) = peers::current(task).await?;
        if view.find(&node).is_some_and(|index| view.node(index).failed) {
            return Err(resp::error::cluster::DOWN);
        }
    }
}
