//! Sends a cluster node's catalog to the other primaries, whenever the catalog or the set of primaries has changed.
//!
//! So a new node has the indexes before it has keys, and a node that missed a change catches up without a query.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::NodeId;
use cluster_driver::fanout::peers;
use node::handle::Handle;
use parking_lot::Mutex;

use crate::catalog::{Catalog, Stamp};

/// A request that has failed is repeated after this time.
const RETRY_MS: u64 = 1000;

#[derive(Default)]
pub struct Announcer(Arc<Mutex<BTreeMap<NodeId, Sent>>>);

/// The last request to a node.
struct Sent {
    /// The catalog, and whether the node owned slots.
    subject: (Stamp, bool),
    at_ms: u64,
    /// `None` while it is in flight.
    is_delivered: Option<bool>,
}

impl Announcer {
    pub fn tick(&self, server: &Handle<'_>, catalog: &Catalog, stamp: &Stamp) {
        let (control, now) = (server.control.load(), server.monotonic_ms());
        let Some(view) = control.cluster.as_ref().filter(|_| *catalog != Catalog::default() && !control.loading) else {
            return;
        };
        let owners = peers::owners(view);
        if !owners.contains(&view.my_index()) {
            return self.0.lock().clear();
        }
        let others = || view.nodes().iter().filter(|node| node.is_primary && !node.failed && node.id != view.me().id);
        self.0.lock().retain(|id, _| others().any(|node| node.id == *id));
        for node in others() {
            let subject = (stamp.clone(), owners.iter().any(|owner| view.node(*owner).id == node.id));
            let is_due = self.0.lock().get(&node.id).is_none_or(|sent| match sent.is_delivered {
                None => false,
                Some(true) => sent.subject != subject,
                Some(false) => now >= sent.at_ms + RETRY_MS,
            });
            if is_due {
                self.0.lock().insert(node.id, Sent { subject, at_ms: now, is_delivered: None });
                let (all, id) = (self.0.clone(), node.id);
                let request = peers::request(&control, node, &[b"FT._SYNC", &catalog.encode()], 0);
                server.host.ask(
                    request,
                    Box::new(move |reply| {
                        let is_delivered = reply.is_ok_and(|reply| reply.as_error().is_none());
                        all.lock().entry(id).and_modify(|sent| sent.is_delivered = Some(is_delivered));
                    }),
                );
            }
        }
    }
}
