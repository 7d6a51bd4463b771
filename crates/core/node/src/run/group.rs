//! A group: consecutive requests of a pipeline whose shards are locked together, and whose keys are prefetched under those locks.
//!
//! ```text
//!   GET a │ SET b │ INCR c │ EVAL … d │ GET e │ SET f │ PUBLISH …
//!   ├────────────────── locked together ──────────────┤
//!   ├───── one commit ─────┤          ├── one commit ─┤
//!   leader  followers        leader    leader  follower
//! ```
//!
//! A *leader* is admitted and locked like any command, and may be refused or parked (`client.rs`). Then the shards of the next
//! requests are tried, in request order, up to the first that is taken. Data commands right after a data command are its
//! *followers* if they can run at once. They share its view of the keyspace and its append to the journal. Any other request is
//! simply the next leader, so nothing here refuses or waits.
//!
//! Invariants
//! 1. Each command is its own atomic operation for the journal's readers, subscribers, statistics and errors.
//! 2. No shard is unlocked before the commit, which appends.
//! 3. A command that fails, blocks, serves a blocked client, is slow or fills the output is the last of its commit.
//! 4. An operation that waits for a group's shard waits for at most one check interval (`plan.rs`) and one command.

use std::sync::atomic::Ordering;

use command::registry::RowId;
use command::row::{Flags, Row};
use engine::operation::Operation;
use keyspace::shadow::shadows_of;
use keyspace::{DbIndex, Key};
use session::{Client, Flag, ReplyMode};
use smallvec::SmallVec;
use stats::add;
use stats::commandlog::Thresholds;

use super::accounts::{LONG_NANOS, Tally};
use super::admission::{Admission, Circumstances, asked, judge};
use super::allowance::Allowance;
use super::hooks::NodeHooks;
use super::plan::{Cursor, Planned};
use super::{Executor, Running, limits, throttle};
use crate::cluster::route;
use crate::control::Control;
use crate::handlers::Role;

/// A group has at most this many keys, unless its first request has more. Each locked shard may stop another thread's group.
const MOST_KEYS: usize = 32;

/// A database with at most this many keys stays in the CPU cache.
const CACHED_KEYS: usize = 1024;

impl Executor<'_> {
    /// Locks the shards of the requests after the one in progress, which is admitted and has its own, and finds its followers.
    #[inline(always)]
    pub(super) fn form_group(&mut self, client: &mut Client, control: &Control, cursor: &mut Cursor<'_>) {
        cursor.followers = 0;
        let is_worth = match cursor.requests {
            [] | [Planned { role: Role::Alone, .. }, ..] => false,
            [only] => cursor.keys_of(only).len() > 1,
            [Planned { role, .. }, ..] => cursor.in_group == 0 || matches!(role, Role::Data(..)),
        };
        if is_worth && self.lease.global().is_none() {
            self.lock_group(client, control, cursor);
        }
    }

    #[inline(never)]
    fn lock_group(&mut self, client: &mut Client, control: &Control, cursor: &mut Cursor<'_>) {
        let (server, map, leader) = (self.server, self.server.engine.map, &cursor.requests[0]);
        let (is_new, first_key) = (cursor.in_group == 0, leader.keys.0);
        let fits = |next: &&Planned<'_>| !matches!(next.role, Role::Alone) && next.keys.1 - first_key <= MOST_KEYS;
        let most = if is_new { 1 + cursor.requests[1..].iter().take_while(fits).count() } else { cursor.in_group };
        let requests = &cursor.requests[..most];
        if is_new {
            let keys = &cursor.keys[leader.keys.1..requests[most - 1].keys.1];
            keys.iter().for_each(|key| server.engine.shards.prefetch_lock(map.of(key.hash)));
        }
        let mut admission = self.admission_of_followers(client, control, leader);
        // A command that is queued in a transaction has not locked its own shards.
        let (mut locked, mut followers) = (usize::from(client.multi.is_none()), 0);
        'requests: for next in &requests[locked..] {
            if admission.is_none() && !is_new {
                break;
            }
            let mut is_awaited = false;
            for key in cursor.keys_of(next) {
                let Some(shard) = self.lease.lock_ahead(map.of(key.hash), &mut client.request.attempt) else {
                    break 'requests;
                };
                is_awaited |= !shard.waiting.is_empty();
            }
            locked += 1;
            match admission.as_mut().is_some_and(|it| it.admits(self, client, control, next, is_awaited)) {
                true => followers += 1,
                false => admission = None,
            }
        }
        // Keys are frozen, or kept by a long script, under their shard's lock.
        if server.frozen.is_empty() && server.busy.queue.is_idle() {
            cursor.followers = followers;
        }
        if is_new && locked > 0 {
            let keys = &cursor.keys[first_key..requests[locked - 1].keys.1];
            self.prefetch(client.db, keys);
            if server.features.shadows.is_some() && requests[..locked].iter().any(may_write) {
                self.prefetch(shadows_of(client.db), keys);
            }
            self.begin_run();
            let now = self.start_clock();
            self.turn.last_end = Some(now);
            cursor.begin_group(locked, now);
        }
    }

    /// `None` if the commands after this leader need more than a look at their row.
    fn admission_of_followers(&self, client: &Client, control: &Control, leader: &Planned<'_>) -> Option<Admitted> {
        let server = self.server;
        let is_plain = matches!(leader.role, Role::Data(..))
            && is_ordinary(client)
            && self.op.needs_committed_data.is_none()
            && control.monitors.is_empty()
            && !server.stats.hot_keys.runs()
            && !(control.cluster.is_some() && control.config.cluster.slot_stats_enabled)
            && !route::has_open_slots(control);
        leader.id.filter(|_| is_plain).map(|id| Admitted {
            rows: [id; 4],
            how: Circumstances { out_of_memory: self.op.lacks_memory, ..Circumstances::default() },
            may_write: None,
            goes_by_row: control.cluster.is_none() && server.features.shadows.is_none(),
            is_free: control.users.is_free(client.user),
        })
    }

    fn prefetch(&self, db: DbIndex, keys: &[Key<'_>]) {
        let map = self.server.engine.map;
        let place = |key: &Key<'_>| Some((self.lease.shard_of_group(map.of(key.hash))?.db(db), key.hash));
        // Keys are spread evenly, so one shard shows the size of all.
        if keys.len() > 1 && place(&keys[0]).is_some_and(|(part, _)| part.len() * map.shards() > CACHED_KEYS) {
            keyspace::prefetch(keys.iter().filter_map(place));
        }
    }

    /// Goes to the next request, and unlocks the group's shards if that is not part of it.
    #[inline]
    pub(crate) fn advance(&mut self, cursor: &mut Cursor<'_>) {
        cursor.advance();
        if cursor.in_group == 0 || cursor.gives_way(self.turn.end, || self.lease.is_contended()) {
            self.lease.end_group();
        }
    }
}

fn may_write(request: &Planned<'_>) -> bool {
    !matches!(request.role, Role::Data(row, _) if !row.has(Flags::WRITE))
}

/// What is known about the followers of one leader. The gate is not left between them, and a data command does not change its client.
struct Admitted {
    /// The latest commands that were admitted.
    rows: [RowId; 4],
    how: Circumstances,
    /// Whether no write has to wait; `None` before the first.
    may_write: Option<bool>,
    /// Only the ACL check depends on a command's arguments.
    goes_by_row: bool,
    /// The user passes every ACL check.
    is_free: bool,
}

impl Admitted {
    /// Whether a request can run at once. `is_awaited`: clients are blocked on keys of its shards, which are locked.
    #[inline(always)]
    fn admits(
        &mut self,
        executor: &Executor<'_>,
        client: &Client,
        control: &Control,
        next: &Planned<'_>,
        is_awaited: bool,
    ) -> bool {
        let (Role::Data(row, _), Some(id)) = (next.role, next.id) else { return false };
        // Serving blocked clients may need their other shards.
        let needs_more = is_awaited && executor.server.engine.map.shards() > 1;
        if row.has(Flags::WRITE) && (needs_more || !self.may_write(executor, control)) {
            return false;
        }
        let is_known = self.goes_by_row && (self.rows[0] == id || self.rows.contains(&id));
        is_known && self.is_free || self.judge(executor, client, control, (id, row), next, is_known)
    }

    #[inline(always)]
    fn may_write(&mut self, executor: &Executor<'_>, control: &Control) -> bool {
        *self.may_write.get_or_insert_with(|| {
            self.how.lease_has_expired = executor.server.lease_has_expired(control);
            executor.allowance.is_granted(control) && !throttle::is_on(executor.server)
        })
    }

    #[inline(never)]
    fn judge(
        &mut self,
        executor: &Executor<'_>,
        client: &Client,
        control: &Control,
        (id, row): (RowId, &'static Row),
        next: &Planned<'_>,
        is_known: bool,
    ) -> bool {
        if is_known {
            return control.users.check(client.user, &asked(control, client, id, row, next.args)).is_ok();
        }
        self.rows = [id, self.rows[0], self.rows[1], self.rows[2]];
        matches!(judge(executor.server, control, client, id, row, next.args, &self.how), Admission::Run)
    }
}

/// The commands of one commit that have handed over to a follower.
pub(super) struct Finished {
    commands: u64,
    nanos: u64,
    /// Where the reads before the first write begin that reveal a later journal offset than those before them, and that offset.
    holds: SmallVec<[(usize, u64); 4]>,
    /// The replies from here on wait for the commit.
    rest: usize,
    /// A command that reaches one of these needs more than counting.
    logged: Thresholds,
}

impl Finished {
    /// None yet; the first reply begins at `from`.
    #[inline(always)]
    pub fn new(control: &Control, from: usize) -> Self {
        let logged = Thresholds::of(&control.config);
        let logged = Thresholds { nanos: logged.nanos.min(LONG_NANOS), ..logged };
        Finished { commands: 0, nanos: 0, holds: SmallVec::new(), rest: from, logged }
    }
}

impl Executor<'_> {
    /// Counts the commands before the last of a commit, and holds all replies until what they reveal is durable.
    #[inline(never)]
    pub(super) fn settle_group(&mut self, client: &mut Client, finished: &Finished, hold: u64) {
        add(&self.counters.processed, finished.commands);
        add(&self.counters.command_nanos, finished.nanos);
        crate::clients::count(&client.info.commands, finished.commands);
        self.turn.commands += finished.commands;
        self.lease.renew_now();
        for &(start, offset) in finished.holds.iter().chain(&[(finished.rest, hold)]).filter(|hold| hold.1 != 0) {
            self.hold_output(client, start, offset);
        }
    }
}

impl Running<'_> {
    /// Finishes a data command without a commit, so that a follower can run. Returns false if it has to be the last.
    #[inline(always)]
    pub(super) fn hand_over(
        &mut self,
        operation: &mut Operation<'_>,
        client: &Client,
        hooks: &mut NodeHooks<'_>,
        allowance: &Allowance,
        cursor: &mut Cursor<'_>,
        finished: &mut Finished,
    ) -> bool {
        let NodeHooks { server, control, counters, .. } = *hooks;
        let (engine, writes, len) = (&server.engine, self.ready.row.has(Flags::WRITE), client.out.len());
        let end = engine.clock().nanos();
        let nanos = end.saturating_sub(self.start);
        let logged = &finished.logged;
        if nanos >= logged.nanos
            || len - self.from >= logged.reply
            || self.ready.args.raw().is_none_or(|request| request.len() >= logged.request)
            || client.out.error_at(self.from).is_some()
            || limits::has_enough(client)
            || limits::may_have_too_much(server, client)
            || client.info.is(Flag::CloseAsap)
            || cursor.gives_way(end, || engine.is_wanted(operation.space.shard_ids()))
            || !operation.end_command(writes, hooks)
            || writes && !allowance.lasts(control, &engine.ledger)
        {
            return false;
        }
        if let Some(offset) = operation.revealed() {
            if offset > finished.holds.last().map_or(0, |(_, offset)| *offset) {
                finished.holds.push((finished.rest, offset));
            }
            finished.rest = len;
        }
        Tally::one(nanos).add_to_command(counters, self.ready.id);
        finished.commands += 1;
        finished.nanos += nanos;
        (self.start, self.from) = (end, len);
        true
    }
}

/// Client flags that need no work between two commands.
const HANDLED_FLAGS: u32 = Flag::Unix as u32
    | Flag::Tls as u32
    | Flag::PubSub as u32
    | Flag::NoEvict as u32
    | Flag::NoTouch as u32
    | Flag::ReadOnly as u32
    | Flag::CapaRedirect as u32
    | Flag::ImportSource as u32;

/// Whether the client uses no feature that needs work before or after each command.
#[inline]
fn is_ordinary(client: &Client) -> bool {
    client.auth.is_valid()
        && client.multi.is_none()
        && client.tracks.is_none()
        && client.fieldsets.is_none()
        && client.reply_mode == ReplyMode::On
        && !client.asking
        && !client.debugs
        && client.input.throttled.is_none()
        && client.request.progress().is_none()
        && !client.request.attempt.is_queued()
        && client.info.flags.load(Ordering::Relaxed) & !HANDLED_FLAGS == 0
}
