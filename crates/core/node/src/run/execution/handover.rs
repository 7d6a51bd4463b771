//! What happens between a command and its follower, in place of a commit: counting, and the decision to go on.
//!
//! ```text
//!   SET a │ MULTI  INCR b  LPUSH c  EXEC │ GET d
//!         ▲                              ▲         an operation ends here, and the commit may come next
//! ```
//!
//! Inside a transaction nothing can stop the loop, so what a command would do after its commit is done at once or
//! noted.

use std::sync::atomic::Ordering;

use command::registry::RowId;
use command::row::Flags;
use engine::operation::Operation;
use resp::args::Args;
use session::{Client, Flag};
use smallvec::SmallVec;
use stats::add;
use stats::commandlog::Thresholds;

use super::Running;
use crate::control::Control;
use crate::handlers::Role;
use crate::run::Executor;
use crate::run::admission::limits;
use crate::run::effects::accounts::{LONG_NANOS, Tally};
use crate::run::effects::hooks::NodeHooks;
use crate::run::eviction::allowance::Allowance;
use crate::run::locking::plan::{Cursor, Planned};

/// The commands of one view of the keyspace that have handed over to a follower.
pub(super) struct Finished<'c> {
    commands: u64,
    nanos: u64,
    /// Where the reads before the first write begin that reveal a later journal offset than those before them, and that offset.
    holds: SmallVec<(usize, u64), 4>,
    /// The replies from here on wait for the commit.
    rest: usize,
    /// A command that reaches one of these needs more than counting.
    logged: Thresholds,
    /// Such commands inside transactions, with their time and the size of their reply. They are logged after the
    /// commit.
    notable: Vec<(RowId, Args<'c>, u64, usize)>,
    transaction: Option<Transaction>,
}

/// A transaction that runs from the plan.
struct Transaction {
    /// The time and the place in the output at which its `EXEC` begins.
    start: u64,
    from: usize,
    first_key: usize,
    writes: bool,
}

impl Finished<'_> {
    /// None yet; the first reply begins at `from`.
    #[inline(always)]
    pub fn new(control: &Control, from: usize) -> Self {
        let logged = Thresholds::of(&control.config);
        let logged = Thresholds { nanos: logged.nanos.min(LONG_NANOS), ..logged };
        Finished {
            commands: 0,
            nanos: 0,
            holds: SmallVec::new(),
            rest: from,
            logged,
            notable: Vec::new(),
            transaction: None,
        }
    }

    #[inline(always)]
    pub fn is_in_transaction(&self) -> bool {
        self.transaction.is_some()
    }
}

impl Executor<'_> {
    /// Counts the commands that have handed over.
    #[inline]
    pub(super) fn count_finished(&mut self, client: &Client, finished: &Finished<'_>) {
        add(&self.counters.processed, finished.commands);
        add(&self.counters.command_nanos, finished.nanos);
        crate::clients::count(&client.info.commands, finished.commands);
        self.turn.commands += finished.commands;
        for (id, args, nanos, reply) in &finished.notable {
            self.log_notable(client, *id, args, *nanos, *reply);
        }
    }

    /// The same after their commit. All replies are held until what they reveal is durable.
    #[inline(never)]
    pub(super) fn settle_group(&mut self, client: &mut Client, finished: &Finished<'_>, hold: u64) {
        self.count_finished(client, finished);
        self.lease.renew_now();
        for &(start, offset) in finished.holds.iter().chain(&[(finished.rest, hold)]).filter(|hold| hold.1 != 0) {
            self.hold_output(client, start, offset);
        }
    }
}

impl<'c> Running<'c> {
    /// Finishes a data command of a pipeline without a commit, and goes to the next. Returns false if this command, or
    /// the `EXEC` that it has gone to, has to be the last.
    #[inline(always)]
    pub(super) fn hand_over<'u>(
        &mut self,
        operation: &mut Operation<'u>,
        client: &mut Client,
        hooks: &mut NodeHooks<'_>,
        allowance: &Allowance,
        cursor: &mut Cursor<'c>,
        finished: &mut Finished<'c>,
    ) -> bool
    where
        'c: 'u,
    {
        let NodeHooks { server, control, .. } = *hooks;
        let (engine, mut writes) = (&server.engine, self.ready.row.has(Flags::WRITE));
        let end = if let Some(transaction) = &mut finished.transaction {
            transaction.writes |= writes;
            answer_later(operation, client);
            let end = self.finish_in_transaction(client, hooks, cursor, finished);
            let is_exec = matches!(cursor.requests[0].role, Role::Exec(_));
            let Some(transaction) = finished.transaction.take_if(|_| is_exec) else { return true };
            // From here on `EXEC` stands for all of it.
            (self.start, self.from, writes) = (transaction.start, transaction.from, transaction.writes);
            operation.space.begin_command(&cursor.keys[transaction.first_key..cursor.requests[0].keys.0]);
            if cursor.followers == 0 {
                return false;
            }
            end
        } else {
            engine.clock().nanos()
        };
        if self.is_notable(end, client, finished)
            || client.out.error_at(self.from).is_some()
            || limits::has_enough(client)
            || limits::may_have_too_much(server, client)
            || client.info.is(Flag::CloseAsap)
            || cursor.gives_way(end, || engine.is_wanted(operation.space.shard_ids()))
            || !operation.end_command(writes, hooks)
            || writes && !allowance.lasts(control, &engine.ledger, &mut operation.space)
        {
            return false;
        }
        if let Some(offset) = operation.revealed() {
            if offset > finished.holds.last().map_or(0, |(_, offset)| *offset) {
                finished.holds.push((finished.rest, offset));
            }
            finished.rest = client.out.len();
        }
        self.count_and_advance(end, false, client, hooks, cursor, finished);
        client.info.last_command.store(self.ready.id.index() as u32, Ordering::Relaxed);
        if matches!(cursor.requests[0].role, Role::Multi(_)) {
            self.open_transaction(client, hooks, cursor, finished);
        }
        true
    }

    /// The same inside a larger operation (`sequence.rs`), which continues whatever this returns.
    #[inline(always)]
    pub(super) fn hand_over_part(
        &mut self,
        operation: &mut Operation<'_>,
        client: &mut Client,
        hooks: &NodeHooks<'_>,
        cursor: &mut Cursor<'c>,
        finished: &mut Finished<'c>,
    ) -> bool {
        answer_later(operation, client);
        let end = hooks.server.engine.clock().nanos();
        if self.is_notable(end, client, finished) || client.out.error_at(self.from).is_some() || client.out.overflows()
        {
            return false;
        }
        self.count_and_advance(end, false, client, hooks, cursor, finished);
        true
    }

    /// Answers the `MULTI` at the cursor and the queueing of its commands, and goes to the first of them.
    #[inline(never)]
    pub(super) fn open_transaction(
        &mut self,
        client: &mut Client,
        hooks: &NodeHooks<'_>,
        cursor: &mut Cursor<'c>,
        finished: &mut Finished<'c>,
    ) {
        let [Planned { role: Role::Multi(row), id: Some(id), args, keys }, rest @ ..] = cursor.requests else { return };
        (self.ready.id, self.ready.row, self.ready.args) = (*id, *row, *args);
        let is_unheld = finished.rest == self.from;
        client.out.ok();
        let start = self.finish_in_transaction(client, hooks, cursor, finished);
        let count = rest.iter().take_while(|next| matches!(next.role, Role::Data(..))).count();
        (0..count).for_each(|_| client.out.queued());
        let from = client.out.len();
        if is_unheld {
            finished.rest = from;
        }
        finished.transaction = Some(Transaction { start, from, first_key: keys.1, writes: false });
        client.out.array(count);
        self.from = client.out.len();
    }

    /// Counts a command of a transaction, however it has ended, and goes to the next. Returns the time.
    #[inline(never)]
    fn finish_in_transaction(
        &mut self,
        client: &mut Client,
        hooks: &NodeHooks<'_>,
        cursor: &mut Cursor<'c>,
        finished: &mut Finished<'c>,
    ) -> u64 {
        let end = hooks.server.engine.clock().nanos();
        let failed =
            client.out.error_at(self.from).map(|text| hooks.counters.note_error(stats::code_of(text))).is_some();
        if self.is_notable(end, client, finished) {
            let (nanos, reply) = (end.saturating_sub(self.start), client.out.len() - self.from);
            finished.notable.push((self.ready.id, self.ready.args, nanos, reply));
        }
        if client.out.overflows() {
            client.out.bytes.cut(self.from);
        }
        self.count_and_advance(end, failed, client, hooks, cursor, finished);
        end
    }

    /// Whether the command, which has ended at `end`, may belong in a command log or the latency monitor.
    #[inline(always)]
    fn is_notable(&self, end: u64, client: &Client, finished: &Finished<'_>) -> bool {
        end.saturating_sub(self.start) >= finished.logged.nanos
            || client.out.len() - self.from >= finished.logged.reply
            || self.ready.args.raw().is_none_or(|request| request.len() >= finished.logged.request)
    }

    #[inline(always)]
    fn count_and_advance(
        &mut self,
        end: u64,
        failed: bool,
        client: &Client,
        hooks: &NodeHooks<'_>,
        cursor: &mut Cursor<'c>,
        finished: &mut Finished<'_>,
    ) {
        let nanos = end.saturating_sub(self.start);
        Tally::one(nanos, failed).add_to_command(hooks.counters, self.ready.id);
        finished.commands += 1;
        finished.nanos += nanos;
        (self.start, self.from) = (end, client.out.len());
        cursor.advance();
        cursor.followers -= 1;
        let next = &cursor.requests[0];
        if let (Some(id), Some(row)) = (next.id, next.role.row()) {
            (self.ready.id, self.ready.row, self.ready.args) = (id, row, next.args);
        }
    }
}

/// Completes a reply that its command has left for later.
#[inline(always)]
fn answer_later(operation: &mut Operation<'_>, client: &mut Client) {
    if let Some(later) = operation.take_later() {
        later.answer(&mut client.out);
    }
}
