//! The one place where a slot migration waits for its data, or a shard for its slot entries, to be safe.
//!
//! The target waits here before it asks for the slots, because the source then deletes its copy. The source waits here before it
//! grants them, because a promoted replica must know of the grant.
//!
//! Under `durability replicated` the offset must also be committed. On the source, that makes every exported write final.

use ::cluster::{Barrier, View};

use crate::run::Executor;
use crate::server::Server;

/// What a wait needs besides the commit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Safety {
    Commit,
    Replicas,
    ReplicasAndFsync,
}

/// A wait for the journal up to one offset.
pub struct Wait {
    pub barrier: Barrier,
    offset: u64,
    /// The offset to be committed, and the journal epoch in which it has that meaning.
    commit: (u64, u64),
    safety: Safety,
    began: i64,
}

impl Wait {
    /// Waits for the journal's present end.
    pub(super) fn begin(executor: &mut Executor<'_>, barrier: Barrier, safety: Safety) -> Wait {
        let server = executor.server;
        let offset = server.journal.end().0;
        let commit = (server.durability.needed_for(offset), server.journal.epoch());
        let wait = Wait { barrier, offset, commit, safety, began: server.engine.now().0 };
        // Members acknowledge unasked.
        executor.pending.wants_acks |= safety != Safety::Commit;
        if !wait.is_on_disk(server) {
            server.aof_sync.force();
        }
        wait
    }

    /// Whether the offset is safe.
    pub fn is_over(&self, bus: &super::BusHandle<'_>) -> bool {
        let (server, view) = (bus.server, &bus.node.view());
        let is_replicated = || self.safety == Safety::Commit || self.is_on_replicas(server, view);
        self.is_on_disk(server) && is_replicated() && self.is_committed(server)
    }

    /// Whether the offset has lost its meaning.
    pub fn is_superseded(&self, bus: &super::BusHandle<'_>) -> bool {
        bus.server.journal.epoch() != self.commit.1
    }

    /// How long until the next look, in ms: short at first, because writes may be paused.
    pub fn poll_ms(&self, now: i64) -> i64 {
        ((now - self.began) / 4).clamp(1, 50)
    }

    /// After a change of epoch it never is, and the job times out.
    fn is_committed(&self, server: &Server) -> bool {
        let (offset, epoch) = self.commit;
        let is_off = !server.control.load().authority.awaits_commits();
        is_off || server.journal.committed.get().0 >= offset && server.journal.epoch() == epoch
    }

    fn is_on_disk(&self, server: &Server) -> bool {
        self.safety != Safety::ReplicasAndFsync
            || server.persistence.aof.durable_offset().is_none_or(|durable| durable >= self.offset)
    }

    /// Replicas that are disconnected or still loading count too, unless they are marked as failed: they could be promoted.
    fn is_on_replicas(&self, server: &Server, view: &View) -> bool {
        let electable = view.replicas(view.my_index()).filter(|replica| replica.is_electable).count();
        let has_failed =
            |id: [u8; 40]| view.replicas(view.my_index()).any(|node| node.failed && *node.id.as_bytes() == id);
        server.replication.with(|state| {
            // Without a port it is a tool that reads the stream.
            let mut attached = state.replicas().iter().filter(|replica| {
                replica.announced().port != 0 && !replica.announced().node_id.is_some_and(has_failed)
            });
            attached.clone().count() >= electable
                && attached.all(|replica| replica.has_acked() && replica.acked() >= self.offset)
        })
    }
}
