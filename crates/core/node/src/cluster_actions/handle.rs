//! The handles of the cluster bus.

use std::ops::Deref;

use ::cluster::{Barrier, Report, Slot, SlotSet};
use engine::background::Background;
use engine::lease::{Attempt, Taken};
use keyspace::Shard;
use persistence::export::{Export, ExportError, Request};
use replication::durability::{Durability, State};

use super::{Safety, Wait, carry_out, data_loaded};
use crate::clock::CheckedClock;
use crate::cluster::ClusterNode;
use crate::handle::Handle;
use crate::run::Executor;
use crate::server::Server;

/// A [`Handle`] with the two state machines whose messages the bus carries.
#[derive(Clone, Copy)]
pub struct BusHandle<'s> {
    handle: Handle<'s>,
    pub(super) server: &'s Server,
    pub node: &'s ClusterNode,
    pub durability: &'s Durability,
    pub clock: &'s CheckedClock,
}

impl<'s> Deref for BusHandle<'s> {
    type Target = Handle<'s>;

    fn deref(&self) -> &Handle<'s> {
        &self.handle
    }
}

impl<'s> BusHandle<'s> {
    /// `None` unless the server is a cluster node.
    pub fn new(server: &'s Server) -> Option<Self> {
        Some(BusHandle {
            handle: server.handle(),
            server,
            node: server.cluster.as_ref()?,
            durability: &server.durability,
            clock: &server.clock,
        })
    }

    /// Gives the state machine the present state of protected mode, before it judges a new link.
    pub fn update_protected_mode(&self) {
        let is_protected = crate::run::admission::login::is_protected(&self.server.control.load());
        self.node.with(|machine, _| machine.set_protected(is_protected));
    }

    /// See [`Server::report_migration`].
    pub fn report_migration(&self, report: Report<'_>) {
        self.server.report_migration(report);
    }

    /// See [`Server::enter_shard`].
    pub fn enter_shard(&self, state: &mut State, at: roster::Moment) {
        self.server.enter_shard(state, at);
    }

    /// Closes a client's connection.
    pub fn disconnect(&self, client: u64) {
        if let Some(info) = self.clients.connected.get(client) {
            self.server.kill(&info);
        }
    }

    /// Whether `MIGRATE` is sending a key of these slots.
    pub fn has_frozen_keys(&self, slots: &SlotSet) -> bool {
        self.server.frozen.has_any(|name| slots.contains(Slot::of(name)))
    }

    /// Runs `job` on the thread for state files.
    pub fn submit(&self, job: impl FnOnce(&BusHandle<'_>) + Send + 'static) {
        self.server.files.submit(|server| job(&BusHandle::new(server).expect("it is a cluster node")));
    }
}

/// The work of the bus that needs locks, which it does as the control thread's executor.
pub struct BusLocks<'e, 's> {
    executor: &'e mut Executor<'s>,
    attempt: &'e mut Attempt,
}

impl<'e, 's> BusLocks<'e, 's> {
    /// `attempt` is the place in the queue for the global lock.
    pub fn new(executor: &'e mut Executor<'s>, attempt: &'e mut Attempt) -> Self {
        BusLocks { executor, attempt }
    }

    /// Carries out the actions of the state machine. If they need the global lock or the caller `wants_lock`, `locked` runs under it too.
    pub fn carry_out(&mut self, node: &ClusterNode, wants_lock: bool, locked: impl FnOnce(&mut Self)) -> Taken {
        // A place in the queue blocks those after it, so it is used even if its work is already done.
        if !self.attempt.is_queued() && !node.data_arrived() && carry_out(self.executor) && !wants_lock {
            return Taken::Yes;
        }
        if self.executor.lease.take_global_lock_for_data(self.attempt) != Taken::Yes {
            return Taken::Parked;
        }
        if !self.executor.lease.pin_journal() && !wants_lock && !node.data_arrived() && carry_out(self.executor) {
            self.executor.lease.release();
            self.attempt.reset();
            return Taken::Yes;
        }
        let taken = self.executor.lease.take_global_lock(self.attempt);
        if taken == Taken::Yes {
            if let Some(offset) = node.take_arrival() {
                data_loaded(self.executor, offset);
            }
            locked(self);
            carry_out(self.executor);
            self.executor.lease.release();
            self.attempt.reset();
        }
        taken
    }

    /// Starts an export that follows the journal. It needs the global lock.
    pub fn begin_export(&mut self, request: Request) -> Result<Export, ExportError> {
        let server = self.executor.server;
        let export = server.persistence.exports.begin(&mut self.executor.dataset(), request)?;
        server.replication.with(|state| state.backlog_created(server.engine.now().0));
        Ok(export)
    }

    /// Starts to wait until the journal's present end is safe.
    pub fn await_journal(&mut self, barrier: Barrier, safety: Safety) -> Wait {
        Wait::begin(self.executor, barrier, safety)
    }

    /// Asks the replicas for the acknowledgements that new waits need.
    pub fn ask_for_acks(&mut self) {
        crate::replication::primary::ask_for_acks(self.executor);
        self.executor.lease.release();
    }

    /// Locks single shards.
    pub fn shards(&self) -> Background<'s, Shard> {
        self.executor.background()
    }

    /// Has the AOF written, because actions may have appended to the journal.
    pub fn start_flush(&mut self) {
        self.executor.start_flush(0);
    }
}
