//! Epochs: whose word is newer.
//!
//! ```text
//!   current epoch   the cluster's clock: the largest that this node has heard; an election moves it on
//!   config epoch    of one primary's claim to its slots; a larger one wins
//!   last vote       the epoch of the last election in which this node voted: at most one vote per epoch
//! ```
//!
//! Two primaries must not hold one config epoch, or neither claim would win. An election gives a new one by agreement.
//! A migration takes one without asking ([`Cluster::bump`]), which may collide with another's; then the node with the
//! smaller name takes the next, until all differ.
//!
//! In a durable shard a primary with slots takes an epoch of its own accord only under the read lease of its roster.

use crate::cluster::Cluster;
use crate::codec::header::GUARDED;
use crate::id::Epoch;
use crate::node::Key;
use crate::turn::Turn;

/// The epochs that are this node's own; config epochs stand with the nodes.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Epochs {
    pub current: Epoch,
    pub last_vote: Epoch,
}

impl Cluster {
    /// The largest epoch that this node knows of.
    pub(crate) fn largest_epoch(&self) -> Epoch {
        self.nodes.iter().map(|(_, node)| node.config_epoch).fold(self.epochs.current, Epoch::max)
    }

    /// Takes a new config epoch without asking anybody, unless this node's is already the largest; tells whether it did.
    pub(crate) fn bump(&mut self, t: &mut Turn<'_>) -> bool {
        let (mine, largest) = (self.nodes.myself().config_epoch, self.largest_epoch());
        if mine != Epoch(0) && mine == largest {
            return false;
        }
        self.take_next_epoch();
        t.notice(|| format!("New configEpoch set to {}", self.nodes.myself().config_epoch));
        true
    }

    /// Another primary has this one's config epoch. The one with the smaller name takes the next, unless it is deposed.
    pub(crate) fn resolve_collision(&mut self, t: &mut Turn<'_>, other: Key) {
        let (me, node) = (self.nodes.myself(), &self.nodes[other]);
        if node.config_epoch != me.config_epoch || !node.is_primary() || !me.is_primary() {
            return;
        }
        let cannot_move = self.participation_of(other).is_deposed && node.features.is_some_and(|it| it & GUARDED != 0);
        if node.id <= me.id && !cannot_move || me.owns_slots() && self.lacks_read_lease(t.now) {
            return;
        }
        self.take_next_epoch();
        t.notice(|| {
            let epoch = self.nodes.myself().config_epoch;
            format!("configEpoch collision with node {}. configEpoch set to {epoch}", self.called(other))
        });
    }

    pub(crate) fn take_next_epoch(&mut self) {
        self.epochs.current = self.epochs.current.next();
        self.nodes.myself_mut().config_epoch = self.epochs.current;
        self.todo.save_surely();
        self.todo.broadcast = true;
    }
}
