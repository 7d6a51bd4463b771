//! Sends an owner's value to the other primaries, whenever the value or the set of primaries has changed.
//!
//! So a new node has it before it has keys, and a node that missed a change catches up by itself. A node that was
//! flushed gets its indexes back only after a delay, in which a client can flush the other shards too.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::NodeId;
use node::handle::Handle;
use parking_lot::Mutex;
use platform::sockets::PeerReply;

use super::{Stamp, Words};
use crate::fanout::peers;

/// A request that has failed is repeated after this time.
const RETRY_MS: u64 = 1000;
/// How long a node that has declined the value is left without it, unless a command needs it.
const GRACE_MS: u64 = 10_000;

/// What each primary has been sent.
#[derive(Default)]
pub struct Announcer(Arc<Mutex<BTreeMap<NodeId, Sent>>>);

/// The last request to a node.
struct Sent {
    /// The value, and whether the node owned slots.
    subject: (Stamp, bool),
    at_ms: u64,
    outcome: Outcome,
}

#[derive(Clone, Copy, PartialEq)]
enum Outcome {
    InFlight,
    Delivered,
    Failed,
    /// The node has kept a lower value, as a flush leaves it.
    Declined,
}

impl Announcer {
    /// Some node has an older value, so earlier deliveries no longer count.
    pub fn repeat(&self) {
        self.0.lock().retain(|_, sent| sent.outcome != Outcome::Delivered);
    }

    /// Sends what is due. `offer` makes the command, and is told whether the node has declined before.
    pub fn tick(&self, server: &Handle<'_>, stamp: &Stamp, offer: impl Fn(bool) -> Words) {
        let (control, now) = (server.control.load(), server.monotonic_ms());
        let Some(view) = control.cluster.as_ref().filter(|_| !control.loading) else {
            return;
        };
        let (config, owners) = (&control.config, peers::owners(view));
        if !owners.contains(&view.my_index()) {
            return self.0.lock().clear();
        }
        let others = || view.nodes().iter().filter(|node| node.is_primary && !node.failed && node.id != view.me().id);
        self.0.lock().retain(|id, _| others().any(|node| node.id == *id));
        for node in others() {
            let subject = (stamp.clone(), owners.iter().any(|owner| view.node(*owner).id == node.id));
            let (is_due, insists) = self.0.lock().get(&node.id).map_or((true, false), |sent| match sent.outcome {
                Outcome::InFlight => (false, false),
                Outcome::Failed => (now >= sent.at_ms + RETRY_MS, false),
                _ if sent.subject != subject => (true, false),
                Outcome::Delivered => (false, false),
                Outcome::Declined => (now >= sent.at_ms + GRACE_MS, true),
            });
            if is_due {
                self.0.lock().insert(node.id, Sent { subject, at_ms: now, outcome: Outcome::InFlight });
                let (all, id, stamp) = (self.0.clone(), node.id, stamp.clone());
                let done = move |reply: PeerReply| {
                    let outcome =
                        match reply.as_ref().ok().filter(|it| it.as_error().is_none()).and_then(|it| it.as_bytes()) {
                            Some(theirs) if *theirs < *stamp => Outcome::Declined,
                            Some(_) => Outcome::Delivered,
                            None => Outcome::Failed,
                        };
                    all.lock().entry(id).and_modify(|sent| sent.outcome = outcome);
                };
                let request = peers::request_to(peers::peer(config, node), &offer(insists), peers::timeout(config));
                server.host.ask(request, Box::new(done));
            }
        }
    }
}
