//! The end of an operation that is more than one data command: its log, its commit, and what its client waits for.

use command::row::{Flags, Row};
use command::traits::Traits;
use engine::operation::{Committed, Hooks, Operation, Sink};
use keyspace::DbIndex;
use session::Client;

use super::hooks::NodeHooks;
use crate::control::Control;
use crate::run::{Executor, Purpose, admission};

/// Under `durability replicated`, how far publishers may run ahead of the AOF and the replicas.
const MOST_PENDING_BYTES: u64 = 256 << 10;

/// Applies the hold also to what no command has prepared, such as serving blocked clients.
#[inline(always)]
fn hold_expiry(operation: &mut Operation<'_>, control: &Control) {
    if control.holds_expiry {
        operation.space.on_expired = keyspace::OnExpired::Obey;
    }
}

impl<'s> Executor<'s> {
    /// Works on the keyspace as part of the operation in progress.
    pub fn within<R>(&mut self, control: &Control, db: DbIndex, work: impl FnOnce(&mut Operation<'_>) -> R) -> R {
        let sink = self.sink(control);
        self.scratch.cover_shards();
        let mut operation = Operation::resume(self.lease.space(db), sink, &mut self.scratch, &mut self.random);
        hold_expiry(&mut operation, control);
        let result = work(&mut operation);
        operation.suspend(&mut NodeHooks {
            server: self.server,
            control,
            counters: self.counters,
            actor: self.op.actor,
        });
        result
    }

    /// Ends an operation: appends its log, sends its events, and serves the clients that were blocked on its keys.
    pub fn commit(&mut self, db: DbIndex) -> Committed {
        // A command of it may have published another value.
        let control = self.control();
        let sink = self.sink(&control);
        let mut operation = Operation::resume(self.lease.space(db), sink, &mut self.scratch, &mut self.random);
        hold_expiry(&mut operation, &control);
        let hooks: &mut dyn Hooks =
            &mut NodeHooks { server: self.server, control: &control, counters: self.counters, actor: self.op.actor };
        let committed = operation.commit_in_place(hooks);
        self.op.purpose = Purpose::Client;
        committed
    }

    /// Ends the operation of a control command, which has touched no data unless it has said so. A script has read some, and what it
    /// reveals must be durable.
    pub fn commit_control(&mut self, client: &mut Client, row: &Row) {
        if !self.scratch.is_empty() || row.is(Traits::RUNS_SCRIPT) {
            let mut committed = self.commit(client.db);
            if row.has(Flags::PUBSUB) && !self.throttles_publisher(client, committed.hold) {
                // The AOF does not store a message. Its writer only has to step over it.
                self.flush_up_to(std::mem::take(&mut committed.hold));
            }
            self.settle(client, committed);
        } else if self.seen.latest().authority.awaits_commits() && admission::reveals_data(row) {
            let reads_only_keys = row.has(Flags::READONLY) && self.lease.holds_all();
            let offset = if reads_only_keys { self.last_write() } else { self.server.journal.end().0 };
            self.hold(offset);
        }
    }

    /// Whether the reply to a message that ends at `offset` waits for the disk. No guarantee covers a message, but commits
    /// queue behind it. It never waits for a commit, so that Pub/Sub works without replicas too.
    fn throttles_publisher(&self, client: &Client, offset: u64) -> bool {
        let journal = &self.server.journal;
        self.seen.latest().authority.awaits_commits()
            && offset.saturating_sub(journal.written.get().min(journal.committed.get()).0) > MOST_PENDING_BYTES
            // A hello that waited for a bad disk would block the connection on which its Sentinel orders the failover.
            && !crate::watched::is_sentinel(&client.info)
    }

    /// Adds a command to the log of the operation in progress (PUBLISH, FUNCTION LOAD …).
    pub fn log(&mut self, db: DbIndex, args: &[&[u8]], stream_only: bool) {
        let journal = &self.server.journal;
        let is_read = if stream_only { journal.has_backlog() } else { journal.is_awake() };
        if is_read && self.op.purpose.is_logged() && !self.seen.latest().is_replica() {
            self.scratch.log(db, args, stream_only);
        }
    }

    /// Where the log of the operation in progress goes: a replica's journal is its primary's, and what is obeyed stands in one.
    #[inline]
    pub(crate) fn sink(&self, control: &Control) -> &'s dyn Sink {
        match !self.op.purpose.is_logged() || control.is_replica() {
            true => &self.server.quiet,
            false => &*self.server.journal,
        }
    }

    /// Takes note of what a committed operation means for its client: what must be durable before its reply leaves, and
    /// what WAIT waits for.
    #[inline]
    pub fn settle(&mut self, client: &mut Client, committed: Committed) {
        self.hold(committed.hold);
        self.op.cost.logged += committed.logged;
        if let Some(end) = committed.end {
            client.write_offset = end;
        }
    }

    /// Whether what a command has answered from `start` on is an error; then it is counted.
    #[inline(always)]
    pub fn note_failure(&mut self, client: &Client, start: usize) -> bool {
        let text = client.out.error_at(start);
        if let Some(text) = text {
            self.report_error(stats::code_of(text));
        }
        text.is_some()
    }
}
