//! A group: consecutive requests of a pipeline whose shards are locked together, and whose keys are prefetched under those locks.
//!
//! ```text
//!   GET a │ SET b │ INCR c │ EVAL … d │ GET e │ SET f │ PUBLISH …
//!   ├────────────────── locked together ──────────────┤
//!   ├───── one commit ─────┤          ├── one commit ─┤
//!   leader  followers        leader    leader  follower
//! ```
//!
//! A *leader* is admitted and locked like any command, and may be refused or parked (`dispatch`). Then the shards of
//! the next requests are tried, in request order, up to the first that is taken. Data commands right after a data
//! command are its *followers* if they can run at once. They share its view of the keyspace and its append to the
//! journal. Any other request is simply the next leader, so nothing here refuses or waits.
//!
//! A transaction of data commands leads or follows like one command, if it is whole in the plan and all of it can run
//! at once. It is then never queued. Otherwise its `MULTI` is an ordinary leader (`transaction.rs`).
//!
//! Invariants
//! 1. Each command or transaction is its own atomic operation for the journal's readers and for subscribers.
//! 2. No shard is unlocked before the commit, which appends.
//! 3. A command that fails, blocks, serves a blocked client, is slow or fills the output is the last of its commit,
//!    unless it is inside a transaction, which always runs to its `EXEC`.
//! 4. An operation that waits for a group's shard waits for at most one check interval (`locking/plan.rs`) and one
//!    command or transaction.

use std::sync::atomic::Ordering;

use ::cluster::Slot;
use command::registry::RowId;
use command::row::{Flags, Row};
use engine::lease::Taken;
use keyspace::shadow::shadows_of;
use keyspace::{DbIndex, Key, ShardMap};
use session::{Client, Flag, ReplyMode};

use crate::cluster::route;
use crate::control::Control;
use crate::handlers::Role;
use crate::run::admission::{Admission, Circumstances, asked, judge, throttle};
use crate::run::locking::ascending;
use crate::run::locking::plan::{Cursor, Planned};
use crate::run::locking::watch;
use crate::run::{Executor, Ready};
use crate::server::Server;

/// A group has at most this many keys, unless its first request has more. Each locked shard may stop another thread's group.
const MOST_KEYS: usize = 32;

/// A database with at most this many keys stays in the CPU cache.
const CACHED_KEYS: usize = 1024;

impl Executor<'_> {
    /// Locks the shards of the requests after the one in progress, which is admitted and has its own, and finds its followers.
    #[inline(always)]
    pub(crate) fn form_group(&mut self, client: &mut Client, control: &Control, cursor: &mut Cursor<'_>) {
        cursor.followers = 0;
        let is_worth = match cursor.requests {
            [] | [Planned { role: Role::Alone, .. }, ..] => false,
            [only] => cursor.keys_of(only).len() > 1,
            [Planned { role, .. }, ..] => cursor.in_group == 0 || matches!(role, Role::Data(..) | Role::Multi(_)),
        };
        if is_worth && self.lease.global().is_none() {
            self.lock_group(client, control, cursor);
        }
    }

    #[inline(never)]
    fn lock_group(&mut self, client: &mut Client, control: &Control, cursor: &mut Cursor<'_>) {
        let (server, leader, rest) = (self.server, &cursor.requests[0], cursor.requests[1..].iter());
        let (is_new, first_key) = (cursor.in_group == 0, leader.keys.0);
        let admission = self.admission_of_followers(client, control, leader);
        let most = match admission {
            _ if is_new => rest
                .take_while(|next| !matches!(next.role, Role::Alone) && next.keys.1 - first_key <= MOST_KEYS)
                .count(),
            Some(_) => rest.take(cursor.in_group - 1).take_while(|next| !matches!(next.role, Role::Member(_))).count(),
            None => return,
        };
        let requests = &cursor.requests[..=most];
        // A command that is queued in a transaction has not locked its own shards.
        let from = if client.multi.is_some() { first_key } else { leader.keys.1 };
        let end = from + self.lock_keys(client, &cursor.keys[from..requests[most].keys.1]);
        let locked = requests.iter().rposition(|next| next.keys.1 <= end).map_or(0, |last| last + 1);
        let followers =
            admission.map_or(0, |mut admitted| admitted.followers(self, client, control, cursor, &requests[1..locked]));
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

    /// Locks the shards of these keys, up to the first that is taken. Returns the number of keys before that.
    #[inline(never)]
    fn lock_keys(&mut self, client: &mut Client, keys: &[Key<'_>]) -> usize {
        let (shards, map, db) = (&*self.server.engine.shards, self.server.engine.map, client.db);
        // With one shard, the first key stands for all.
        let distinct = if map.shards() == 1 { &keys[..keys.len().min(1)] } else { keys };
        distinct.iter().for_each(|key| shards.prefetch_lock(map.of(key.hash)));
        let is_taken = |key: &Key<'_>| {
            let shard = self.lease.lock_ahead(map.of(key.hash), &mut client.request.attempt);
            shard.inspect(|shard| shard.prefetch(db)).is_none()
        };
        distinct.iter().position(is_taken).unwrap_or(keys.len())
    }

    /// Prefetches the locked shards of a write. Returns false if clients are blocked in one, because serving them may need others.
    #[inline]
    fn prepare_write(&self, db: DbIndex, keys: &[Key<'_>]) -> bool {
        let map = self.server.engine.map;
        let shards = keys.iter().filter_map(|key| self.lease.shard_of_group(map.of(key.hash)));
        map.shards() == 1 || shards.inspect(|shard| shard.prefetch_for_write(db)).all(|shard| shard.waiting.is_empty())
    }

    /// `None` if the commands after this leader need more than a look at their row.
    fn admission_of_followers(&self, client: &Client, control: &Control, leader: &Planned<'_>) -> Option<Admitted> {
        let server = self.server;
        // The watched keys are checked before the first command. A site may hold `EXEC` back although its commands
        // could run.
        let may_open =
            server.features.shadows.is_none() && (client.watch.is_none() || matches!(leader.role, Role::Multi(_)));
        let transaction = match leader.role {
            Role::Data(..) => Stage::Outside,
            Role::Multi(_) if may_open => Stage::Opened,
            _ => return None,
        };
        let is_plain = is_ordinary(client)
            && self.op.needs_committed_data.is_none()
            && !observes_each_command(server, control)
            && !route::has_open_slots(control);
        leader.id.filter(|_| is_plain).map(|id| Admitted {
            rows: [id; 8],
            transaction,
            may_open,
            how: Circumstances { out_of_memory: self.op.lacks_memory, ..Circumstances::default() },
            may_write: None,
            goes_by_row: !server.has_older_copy() && control.cluster.as_ref().is_none_or(|view| !view.has_handovers()),
            is_unchecked: control.cluster.is_none()
                && server.features.shadows.is_none()
                && control.users.is_free(client.user),
        })
    }

    /// If the leader is a `MULTI` whose transaction follows, ends the client's `WATCH` and returns the first command.
    /// If a watched key has changed or its shard is taken, the transaction is queued after all.
    #[inline(never)]
    pub(crate) fn lead_transaction<'c>(&mut self, client: &mut Client, cursor: &mut Cursor<'c>) -> Option<Ready<'c>> {
        let [Planned { role: Role::Multi(_), .. }, first @ Planned { id: Some(id), .. }, ..] = cursor.requests else {
            return None;
        };
        let map = self.server.engine.map;
        let mut shards = watch::shards(map, client);
        match shards.len() {
            0 => shards.push(map.of(cursor.keys_of(first)[0].hash)),
            1 => {}
            _ => shards = ascending(shards.iter().copied()),
        }
        let attempt = &mut client.request.attempt;
        // Taking shards that are locked ahead only makes them the operation's own, and fixes its time.
        let is_locked = shards.iter().all(|id| self.lease.lock_ahead(*id, attempt).is_some())
            && self.lease.take(&shards, attempt) == Taken::Yes;
        if !is_locked || watch::has_changed(self, client) {
            cursor.followers = 0;
            return None;
        }
        watch::unwatch(self, client);
        Some(self.ready(*id, first.args))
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

/// Whether a feature is on that needs work between two commands.
#[inline]
pub(super) fn observes_each_command(server: &Server, control: &Control) -> bool {
    !control.monitors.is_empty()
        || server.stats.hot_keys.runs()
        || control.config.cluster.slot_stats_enabled && control.cluster.is_some()
}

fn may_write(request: &Planned<'_>) -> bool {
    !matches!(request.role, Role::Data(row, _) if !row.has(Flags::WRITE))
}

/// Where the admission of followers is with regard to a transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Outside,
    /// After `MULTI`.
    Opened,
    /// After commands with this hash slot, which is `None` outside of a cluster.
    Filled(Option<u16>),
}

/// What is known about the followers of one leader. The gate is not left between them, and a data command does not change its client.
struct Admitted {
    /// The latest commands that were admitted.
    rows: [RowId; 8],
    transaction: Stage,
    /// Whether a transaction may follow.
    may_open: bool,
    how: Circumstances,
    /// Whether no write has to wait; `None` before the first.
    may_write: Option<bool>,
    /// Only the ACL check, routing and a site's refusals depend on a command's arguments.
    goes_by_row: bool,
    /// The user passes every ACL check, and nothing is routed or refused.
    is_unchecked: bool,
}

impl Admitted {
    /// How many of these requests, whose shards are locked, can run at once.
    #[inline(never)]
    fn followers(
        &mut self,
        executor: &Executor<'_>,
        client: &Client,
        control: &Control,
        cursor: &Cursor<'_>,
        requests: &[Planned<'_>],
    ) -> usize {
        let mut followers = 0;
        for (before, next) in requests.iter().enumerate() {
            if !self.admits(executor, client, control, cursor, next) {
                break;
            }
            if self.transaction == Stage::Outside {
                followers = before + 1;
            }
        }
        followers
    }

    #[inline(always)]
    fn admits(
        &mut self,
        executor: &Executor<'_>,
        client: &Client,
        control: &Control,
        cursor: &Cursor<'_>,
        next: &Planned<'_>,
    ) -> bool {
        let row = match (next.role, self.transaction) {
            (Role::Data(row, _), Stage::Outside) => Some(row),
            _ => self.step_transaction(control, executor.server.engine.map, next, cursor.keys_of(next)),
        };
        let (Some(row), Some(id)) = (row, next.id) else { return false };
        if row.has(Flags::WRITE)
            && !(executor.prepare_write(client.db, cursor.keys_of(next)) && self.may_write(executor, control))
        {
            return false;
        }
        if self.goes_by_row && (self.rows[0] == id || self.rows.contains(&id)) {
            self.is_unchecked
                || self.check_arguments(executor, client, control, (id, row), (next, cursor.keys_of(next)))
        } else {
            self.judge(executor, client, control, (id, row), next)
        }
    }

    /// Returns the command if it can be the next part of a transaction. Each part is then admitted as if it stood
    /// alone.
    #[inline]
    fn step_transaction(
        &mut self,
        control: &Control,
        map: ShardMap,
        next: &Planned<'_>,
        keys: &[Key<'_>],
    ) -> Option<&'static Row> {
        self.transaction = match (next.role, self.transaction) {
            (Role::Multi(_), Stage::Outside) if self.may_open => Stage::Opened,
            (Role::Data(row, _), stage) if !row.has(Flags::NO_MULTI) => {
                let slot = if control.cluster.is_some() { route::slot_of_keys(map, keys).ok()? } else { None };
                Some(Stage::Filled(slot)).filter(|filled| stage == Stage::Opened || stage == *filled)?
            }
            (Role::Exec(_), Stage::Filled(_)) => Stage::Outside,
            _ => return None,
        };
        next.role.row()
    }

    #[inline(always)]
    fn may_write(&mut self, executor: &Executor<'_>, control: &Control) -> bool {
        *self.may_write.get_or_insert_with(|| {
            self.how.lease_has_expired = executor.server.lease_has_expired(control);
            executor.allowance.is_granted(control) && !throttle::is_on(executor.server)
        })
    }

    /// The checks that remain when the same command has been admitted with other arguments.
    #[inline(never)]
    fn check_arguments(
        &self,
        executor: &Executor<'_>,
        client: &Client,
        control: &Control,
        (id, row): (RowId, &'static Row),
        (next, keys): (&Planned<'_>, &[Key<'_>]),
    ) -> bool {
        if executor.server.features.shadows.as_ref().is_some_and(|owner| owner.refusal(row, &next.args).is_some()) {
            return false;
        }
        if let Some(view) = &control.cluster {
            let Ok(slot) = route::slot_of_keys(executor.server.engine.map, keys) else { return false };
            if let Some(asked) = slot.and_then(Slot::new).map(|slot| route::Asked { slot, flags: row.flags })
                && route::route_slot(control, view, client, row, asked, next.args, self.how.lease_has_expired).is_err()
            {
                return false;
            }
        }
        control.users.is_free(client.user)
            || control.users.check(client.user, &asked(control, client, id, row, next.args)).is_ok()
    }

    #[inline(never)]
    fn judge(
        &mut self,
        executor: &Executor<'_>,
        client: &Client,
        control: &Control,
        (id, row): (RowId, &'static Row),
        next: &Planned<'_>,
    ) -> bool {
        self.rows.copy_within(..7, 1);
        self.rows[0] = id;
        matches!(judge(executor.server, control, client, id, row, next.args, &self.how), Admission::Run)
    }
}

/// Client flags that need no work between two commands. A client of the group port is checked with the first one, and
/// the control value does not change before the last.
const HANDLED_FLAGS: u32 = Flag::Unix as u32
    | Flag::Tls as u32
    | Flag::GroupPort as u32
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use session::ClientInfo;

    use super::*;

    #[test]
    fn pipelines_are_batched_on_every_kind_of_port() {
        let is_batched = |flag| {
            let client = Client::new(Arc::new(ClientInfo::new(1, 0, -1, 0)), true);
            client.info.set(flag, true);
            is_ordinary(&client)
        };
        assert_eq!([Flag::Unix, Flag::Tls, Flag::GroupPort, Flag::Surplus].map(is_batched), [true, true, true, false]);
    }
}
