//! Setup that the unit tests of several modules share.

use structures::random::Random;

use crate::action::Outbox;
use crate::cluster::{Cluster, Saved};
use crate::codec::Flags;
use crate::config::Config;
use crate::id::NodeId;
use crate::node::Node;

/// A new node that knows one other primary, and the ID of that primary.
pub(crate) fn with_another_primary() -> (Cluster, NodeId) {
    let mut cluster =
        Cluster::new(Config::default(), Saved::default(), 5, crate::Now::at(1), &mut Outbox::new()).unwrap();
    let random = &mut Random::new(3);
    let other = Node::new(NodeId::random(random), NodeId::random(random), Flags::PRIMARY, 0);
    let id = other.id;
    cluster.nodes.add(other).unwrap();
    (cluster, id)
}
