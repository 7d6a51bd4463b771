//! MIGRATE: keys that are on their way to another server.
//!
//! ```text
//!   command: values encoded, keys frozen ─► Sockets::migrate_later ─► a thread of the host talks to the target
//!                      │                                                │
//!        operations that name a frozen key                                   ▼
//!        wait; all others go on                   end of a turn: what was acknowledged is deleted (DEL in
//!                                                 the journal), keys thawed, the client answered
//! ```
//!
//! Redis stands still for as long as the target takes. Here nothing is held while the bytes travel: no shard, no gate, no
//! I/O thread; so two servers that migrate into each other serve each other's RESTORE. What must not happen is that a write
//! falls between the value that was sent and its deletion. Therefore the keys are *frozen*: an operation that names one is put
//! aside like one that meets a pause, and so is an operation that may write without naming keys (FLUSHALL, SWAPDB, a transaction
//! with one of these). Other operations that take the global lock only read, and find the keys as they were.
//!
//! Invariants
//! 1. A key is frozen and looked for under the lock of its shard. So whoever has the shard and finds the key thawed may go
//!    on, and whoever finds it frozen is told when it has thawed ([`crate::server::Server::recheck`]).
//! 2. A migration begun is ended, whatever becomes of its client: the thread that began it keeps it until then.
//! 3. While writes are paused nothing is deleted; the migration waits as any write does. On a replica nothing is deleted at
//!    all: the keys are its primary's now.
//!
//! Inside a transaction there is no later: EXEC sends and waits, as Redis does.
//!
//! Costs: an operation that migrates nothing pays one load of a word that is seldom written.

pub mod conversation;

use std::sync::{Arc, OnceLock};

use engine::lease::Taken;
use engine::operation::Call as OperationCall;
use journal::ReplOffset;
use keyspace::DbIndex;
use keyspace::shadow::Note;
use resp::args::OwnedArgs;
use resp::error::{self, Error};
use resp::reply::{Proto, Reply};
use session::Message;
use structures::hint::unlikely;

use crate::control::Pause;
use crate::feature::Event;
use crate::frozen::{Migration, Unsent};
use crate::handlers::Bound;
use crate::run::{Executor, Purpose, Shards};

pub use platform::sockets::{Order, Sent};

/// A migration that can begin: the values are encoded.
pub struct Prepared {
    /// What is to be said.
    pub order: Order,
    /// The keys, in the order of the RESTOREs.
    pub names: Vec<Box<[u8]>>,
    /// The keys stay here as well.
    pub copies: bool,
    /// They move within an active-active site, and leave no tombstones.
    pub stays_in_site: bool,
}

/// Begins a migration for a client, who waits. The operation has the shards of the keys.
pub fn begin_migration(executor: &mut Executor<'_>, client: u64, db: DbIndex, prepared: Prepared) {
    let Prepared { order, names, copies, stays_in_site } = prepared;
    if !copies {
        executor.server.frozen.freeze(db, &names);
    }
    let migration = Arc::new(Migration { client, db, names, copies, stays_in_site, sent: OnceLock::new() });
    executor.pending.migrations.push(migration.clone());
    let (awaits_commits, file_pass) = (executor.control().authority.awaits_commits(), executor.take_file_pass());
    if !awaits_commits && file_pass.is_none() {
        return send(executor, migration, order);
    }
    let offset = if awaits_commits { executor.server.durability.needed_for(u64::MAX) } else { 0 };
    let (epoch, file_pass) = (executor.server.journal.epoch(), file_pass.unwrap_or(0));
    executor.pending.unsent.push(Unsent { migration, order, offset, epoch, file_pass, wait: None });
}

/// Sends the migrations that wait for nothing more, and fails those whose values may never be committed.
fn send_ready(executor: &mut Executor<'_>) {
    let server = executor.server;
    for mut it in std::mem::take(&mut executor.pending.unsent) {
        if let Some(wait) = it.wait {
            server.journal.committed.cancel(wait);
        }
        it.wait =
            server.journal.committed.wait(ReplOffset(it.offset), server.clients.mailboxes[executor.me].clone(), 0);
        if server.journal.epoch() != it.epoch {
            let result = Err(error::client::UNBLOCKED_ROLE_CHANGE);
            let _ = it.migration.sent.set(Sent::new(vec![false; it.order.keys], result));
        } else if it.wait.is_none() && it.file_pass <= server.files.thread.done() {
            send(executor, it.migration, it.order);
        } else {
            executor.pending.unsent.push(it);
        }
    }
}

fn send(executor: &Executor<'_>, migration: Arc<Migration>, order: Order) {
    let mailbox = executor.server.clients.mailboxes[executor.me].clone();
    executor.server.host.migrate_later(
        order,
        Box::new(move |sent| {
            let _ = migration.sent.set(sent);
            // Any message makes the thread turn, and look at its migrations at the end.
            mailbox.post(Message::Progress);
        }),
    );
}

/// Ends the migrations whose target has answered.
#[inline]
pub(crate) fn end_migrations(executor: &mut Executor<'_>) {
    if unlikely(!executor.pending.unsent.is_empty()) {
        send_ready(executor);
    }
    if unlikely(!executor.pending.migrations.is_empty())
        && executor.pending.migrations.iter().any(|it| it.sent.get().is_some())
    {
        end_answered(executor);
    }
}

#[cold]
fn end_answered(executor: &mut Executor<'_>) {
    let mut attempt = std::mem::take(&mut executor.pending.migrate_attempt);
    let mut migrations = std::mem::take(&mut executor.pending.migrations);
    let (mut thawed, mut parked) = (false, false);
    migrations.retain(|migration| {
        let Some(sent) = migration.sent.get().filter(|_| !parked) else { return true };
        let mut shards: Shards = migration.names.iter().map(|name| executor.server.engine.map.of_key(name)).collect();
        shards.sort_unstable();
        shards.dedup();
        loop {
            let taken = match executor.lease.enter(&mut attempt) {
                Taken::Yes => executor.lease.take(&shards, &mut attempt),
                other => other,
            };
            match taken {
                Taken::Yes => break,
                Taken::Again => {}
                Taken::Parked => {
                    parked = true;
                    return true;
                }
            }
        }
        if executor.control().pause != Pause::None && !migration.copies {
            attempt.reset();
            return true;
        }
        end_migration(executor, migration, sent);
        attempt.reset();
        thawed |= !migration.copies;
        false
    });
    executor.lease.release();
    executor.pending.migrations.append(&mut migrations);
    executor.pending.migrate_attempt = attempt;
    if thawed {
        executor.server.recheck();
    }
}

fn end_migration(executor: &mut Executor<'_>, migration: &Migration, sent: &Sent) {
    let control = executor.control();
    let mut result = sent.result.clone();
    let mut offset = 0;
    if !migration.copies {
        if control.is_replica() {
            result = Err(error::client::UNBLOCKED_ROLE_CHANGE);
        } else {
            executor.begin(Purpose::Client);
            delete(executor, migration.db, &migration.names, sent, migration.stays_in_site);
            let committed = executor.commit(migration.db);
            executor.flush_up_to(committed.hold);
            offset = committed.end.unwrap_or(0);
        }
        executor.server.frozen.thaw(migration.db, &migration.names);
    }
    let message = Message::Answered { client: migration.client, error: result.err(), offset };
    executor.server.clients.mailboxes[executor.me].post(message);
}

/// Sends keys and waits for the target: a transaction has nothing else to do meanwhile.
pub fn migrate_now(executor: &mut Executor<'_>, db: DbIndex, prepared: &Prepared) -> Result<(), Error> {
    let sent = executor.server.host.migrate(prepared.order.clone());
    if !prepared.copies {
        delete(executor, db, &prepared.names, &sent, prepared.stays_in_site);
    }
    sent.result
}

/// Deletes the keys that the target has acknowledged as DEL does, as part of the operation in progress.
fn delete(executor: &mut Executor<'_>, db: DbIndex, names: &[Box<[u8]>], sent: &Sent, stays_in_site: bool) {
    let (server, names) = (executor.server, acknowledged(names, sent));
    let Some(id) = server.registry.by_fullname(b"del") else { return };
    let Bound::Data(handler, _) = server.handlers.bound[id.index()] else { return };
    if names.is_empty() {
        return;
    }
    if let Some((history, offset)) = &sent.position {
        server.notify(Event::KeysMigrated { history, offset: *offset });
    }
    let control = executor.control();
    let words: Vec<&[u8]> = std::iter::once(&b"DEL"[..]).chain(names.iter().copied()).collect();
    let args = OwnedArgs::from_slices(&words);
    // That environment has no interceptor.
    let env = if stays_in_site { &control.env_obeying } else { &control.env_no_block };
    let call = OperationCall { row: server.registry.row(id), handler, args: args.as_args(), env };
    let blocked = executor.within(&control, db, |operation| operation.call(&call, &mut Reply::new(Proto::Resp2)));
    debug_assert!(blocked.is_ok(), "DEL waits for nothing");
    for name in names.iter().filter(|_| stays_in_site) {
        executor.within(&control, db, |operation| operation.space.apply_note(&Note::Remove(name), &env.limits));
        executor.log(db, &journal::Record::command(&Note::removal(name)), false);
    }
}

fn acknowledged<'n>(names: &'n [Box<[u8]>], sent: &Sent) -> Vec<&'n [u8]> {
    names.iter().zip(&sent.acknowledged).filter(|(_, has)| **has).map(|(name, _)| &**name).collect()
}
