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

use crate::control::Pause;
use crate::frozen::{Migration, Uncommitted};
use crate::handlers::Bound;
use crate::run::{Executor, Purpose, Shards};

pub use platform::sockets::{Order, Sent};

/// A migration that can begin: the values are encoded.
pub(crate) struct Prepared {
    /// What is to be said.
    pub(crate) order: Order,
    /// The keys, in the order of the RESTOREs.
    pub(crate) names: Vec<Box<[u8]>>,
    /// The keys stay here as well.
    pub(crate) copies: bool,
    /// They move within an active-active site, and leave no tombstones.
    pub(crate) stays_in_site: bool,
}

/// Begins a migration for a client, who waits. The operation has the shards of the keys.
pub(crate) fn begin_migration(executor: &mut Executor<'_>, client: u64, db: DbIndex, prepared: Prepared) {
    let Prepared { order, names, copies, stays_in_site } = prepared;
    if !copies {
        executor.server.frozen.freeze(db, &names);
    }
    let migration = Arc::new(Migration { client, db, names, copies, stays_in_site, sent: OnceLock::new() });
    executor.pending.migrations.push(migration.clone());
    if !executor.control().authority.awaits_commits() {
        return send(executor, migration, order);
    }
    let (offset, epoch) = (executor.server.durability.needed_for(u64::MAX), executor.server.journal.epoch());
    executor.pending.uncommitted.push(Uncommitted { migration, order, offset, epoch, wait: None });
}

/// Sends the migrations whose values are committed, and fails those whose values may never be.
fn send_committed(executor: &mut Executor<'_>) {
    let server = executor.server;
    for mut it in std::mem::take(&mut executor.pending.uncommitted) {
        if let Some(wait) = it.wait {
            server.journal.committed.cancel(wait);
        }
        it.wait =
            server.journal.committed.wait(ReplOffset(it.offset), server.clients.mailboxes[executor.me].clone(), 0);
        if server.journal.epoch() != it.epoch {
            let result = Err(error::client::UNBLOCKED_ROLE_CHANGE);
            let _ = it.migration.sent.set(Sent::new(vec![false; it.order.keys], result));
        } else if it.wait.is_none() {
            send(executor, it.migration, it.order);
        } else {
            executor.pending.uncommitted.push(it);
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
pub(crate) fn end_migrations(executor: &mut Executor<'_>) {
    if !executor.pending.uncommitted.is_empty() {
        send_committed(executor);
    }
    if executor.pending.migrations.iter().all(|migration| migration.sent.get().is_none()) {
        return;
    }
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
pub(crate) fn migrate_now(executor: &mut Executor<'_>, db: DbIndex, prepared: &Prepared) -> Result<(), Error> {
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
    if let (Some(archive), Some((history, offset))) = (&server.archive, &sent.position) {
        archive.note_migrated(history, *offset);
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Node, Peer};

    const MOVE: &str = "MIGRATE host 7000 k 0 100";

    fn answer(node: &mut Node, acknowledged: &[bool], result: Result<(), Error>) {
        let (order, done) = node.notes.migrations.lock().pop().expect("a migration has begun");
        assert_eq!(order.keys, acknowledged.len());
        done(Sent::new(acknowledged.to_vec(), result));
        node.settle();
    }

    /// One or several threads; the second client is on another thread if there is one.
    fn both(test: impl Fn(Node, Peer, Peer)) {
        for (threads, shards) in [(1, 1), (2, 8)] {
            let mut node = Node::with_threads("", threads, shards);
            let (a, b) = (node.connect(), node.connect_to(threads - 1, "127.0.0.1:7000"));
            node.say(a, "SET k v");
            test(node, a, b);
        }
    }

    #[test]
    fn a_key_on_its_way_is_neither_read_nor_written() {
        both(|mut node, a, b| {
            assert_eq!(node.say(a, MOVE), "");
            assert_eq!(node.say(b, "GET other"), "$-1\r\n", "others go on");
            for command in ["GET k", "SET k w", "DEL k", "FLUSHALL", MOVE] {
                let c = node.connect_to(b.thread, "127.0.0.1:7100");
                assert_eq!(node.say(c, command), "", "{command}");
                node.close(c);
            }
            node.send(b, b"MULTI\r\nSET other w\r\nGET k\r\nEXEC\r\n");
            assert_eq!(node.heard(b), "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
            answer(&mut node, &[true], Ok(()));
            assert_eq!(node.heard(a), "+OK\r\n");
            assert_eq!(node.heard(b), "*2\r\n+OK\r\n$-1\r\n");
        });
    }

    #[test]
    fn a_key_on_its_way_is_not_written_from_another_database() {
        for write in ["MULTI\r\nSELECT 0\r\nSET k w\r\nEXEC", "COPY other k DB 0 REPLACE"] {
            both(|mut node, a, b| {
                node.say(b, "SELECT 1");
                node.say(b, "SET other w");
                assert_eq!(node.say(a, MOVE), "");
                node.say(b, write);
                answer(&mut node, &[true], Ok(()));
                assert_eq!(node.heard(a), "+OK\r\n");
                assert_eq!(node.say(a, "GET k"), "$1\r\nw\r\n", "{write}");
            });
        }
    }

    #[test]
    fn what_the_target_refuses_stays() {
        both(|mut node, a, b| {
            node.say(a, "SET l v");
            assert_eq!(node.say(a, "MIGRATE host 7000 \"\" 0 100 KEYS k none l"), "");
            answer(&mut node, &[false, true], Err(error::keys::migrate_target(b"BUSYKEY")));
            assert_eq!(node.heard(a), "-ERR Target instance replied with error: BUSYKEY\r\n");
            assert_eq!(node.say(b, "EXISTS k"), ":1\r\n");
            assert_eq!(node.say(b, "EXISTS l"), ":0\r\n");
        });
    }

    #[test]
    fn copies_freeze_nothing() {
        both(|mut node, a, b| {
            assert_eq!(node.say(a, "MIGRATE host 7000 k 0 100 COPY"), "");
            assert_eq!(node.say(b, "SET k w"), "+OK\r\n");
            answer(&mut node, &[true], Ok(()));
            assert_eq!(node.heard(a), "+OK\r\n");
            assert_eq!(node.say(b, "GET k"), "$1\r\nw\r\n");
        });
    }

    #[test]
    fn a_migration_whose_client_has_gone_is_ended() {
        both(|mut node, a, b| {
            node.say(a, MOVE);
            node.close(a);
            assert_eq!(node.say(b, "GET k"), "");
            answer(&mut node, &[true], Ok(()));
            assert_eq!(node.heard(b), "$-1\r\n");
        });
    }

    #[test]
    fn nothing_is_deleted_while_writes_are_paused() {
        both(|mut node, a, b| {
            node.say(a, MOVE);
            assert_eq!(node.say(b, "CLIENT PAUSE 1000 WRITE"), "+OK\r\n");
            answer(&mut node, &[true], Ok(()));
            assert_eq!(node.heard(a), "");
            assert_eq!(node.say(b, "DBSIZE"), ":1\r\n");
            node.pass(1001);
            assert_eq!(node.heard(a), "+OK\r\n");
            assert_eq!(node.say(b, "DBSIZE"), ":0\r\n");
        });
    }

    #[test]
    fn a_replica_deletes_nothing() {
        both(|mut node, a, b| {
            node.say(a, MOVE);
            assert_eq!(node.say(b, "REPLICAOF 127.0.0.1 1"), "+OK\r\n");
            answer(&mut node, &[true], Ok(()));
            assert!(node.heard(a).starts_with("-UNBLOCKED "));
            assert_eq!(node.say(b, "EXISTS k"), ":1\r\n");
        });
    }

    #[test]
    fn a_waiter_whose_destination_is_on_its_way_makes_the_push_wait() {
        both(|mut node, a, b| {
            let c = node.connect_to(b.thread, "127.0.0.1:7100");
            node.say(a, "LPUSH to x");
            assert_eq!(node.say(c, "BLMOVE from to LEFT LEFT 0"), "");
            assert_eq!(node.say(a, "MIGRATE host 7000 to 0 100"), "");
            assert_eq!(node.say(b, "LPUSH from v"), "");
            answer(&mut node, &[true], Ok(()));
            assert_eq!(node.heard(b), ":1\r\n");
            assert_eq!(node.heard(c), "$1\r\nv\r\n");
            assert_eq!(node.say(b, "LRANGE to 0 -1"), "*1\r\n$1\r\nv\r\n");
        });
    }

    #[test]
    fn a_transaction_migrates_at_once() {
        both(|mut node, a, b| {
            node.send(a, format!("MULTI\r\n{MOVE}\r\nEXISTS k\r\nEXEC\r\n").as_bytes());
            assert_eq!(node.heard(a), "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:0\r\n");
            assert!(node.notes.migrations.lock().is_empty());
            assert_eq!(node.say(b, "EXISTS k"), ":0\r\n");
        });
    }

    #[test]
    fn there_may_be_nothing_to_do() {
        let mut node = Node::start("");
        let a = node.connect();
        assert_eq!(node.say(a, MOVE), "+NOKEY\r\n");
        assert_eq!(node.say(a, "MIGRATE host 7000 k 0 none"), "-ERR value is not an integer or out of range\r\n");
        assert_eq!(node.say(a, "MIGRATE host 7000 k 0 1 KEYS a"), format!("-{}\r\n", error::keys::MIGRATE_KEYS));
    }
}
