//! A script that runs for long keeps its keys, and nothing else.
//!
//! ```text
//!   runs ─► 5 ms are over: begins again, and notes its keys ─► keeps them, lets go of their shards ─► computes ─► …
//!                                                                    │             ▲
//!                                       others run, on this thread, too, between two looks
//!   its end ─► takes all its shards ─► one append, as ever ─► keeps nothing; whoever has met one of its keys runs again
//! ```
//!
//! Without this, one script of ten seconds would hold up each client of its thread, and one key in a hundred for everybody. So
//! whoever names a key that it has touched waits for its end, or is answered BUSY, and nobody else notices much of it.
//!
//! On its thread the others' commands run between its own, with an executor that stands in for the one that is at work
//! ([`Executor::stand_in`]). A script among them that runs for long itself is taken back: its turn comes when the first is over.
//!
//! Invariants
//! 1. What a keeper has touched is kept, or its shard is held, until it ends (two-phase locking). It waits for shards, but holds
//!    none meanwhile; at a key of another keeper it is taken back. So keepers never wait for each other in a circle.
//! 2. It is registered in the wait queue for as long as it holds a key, and takes no key that an older waiter has claimed.
//!
//! On a replica the primary's stream goes before everything and does not ask who keeps what: there a script goes on holding its shards.
//!
//! Costs: nothing for short scripts. One that turns out to be long loses its first five milliseconds; the next time it is expected.

use command::row::Row;
use engine::wait_queue::{Arrival, Cause, Conflict, Resource};
use keyspace::{ShardId, ShardMap};
use resp::args::Args;
use script::Ended;
use session::Rerun;

use super::{Calls, End};
use crate::run::conflicts::hashes_of;
use crate::run::{Purpose, Ready};

/// After so many looks, which are half a millisecond apart or more, a script runs for long.
pub(super) const LONG: u32 = 10;
/// After so many if it is expected to: it lets others run.
const EXPECTED: u32 = 2;
/// So many keys, some of them twice, are noted for one script: some hundred megabytes.
const MOST_NOTED: usize = 4 << 20;
/// A script that is rolled back at a key this often claims the whole keyspace, because it may need other keys each time.
const MOST_CONFLICTS: u32 = 3;

/// What a script keeps, or is going to.
#[derive(Debug, Default)]
pub(super) struct Keeping {
    /// The shards of all keys that it has touched, ascending.
    shards: Vec<ShardId>,
    /// Hashes of the keys that it has touched since it let go of their shards.
    fresh: Vec<u64>,
    /// How many there have been.
    noted: usize,
    /// When this run began.
    began: Arrival,
    /// It is registered in the wait queue.
    is_known: bool,
    /// It holds its shards all the time.
    holds: bool,
}

impl Keeping {
    fn note(&mut self, map: ShardMap, keys: impl IntoIterator<Item = u64>) {
        for hash in keys {
            if self.fresh.last() != Some(&hash) {
                self.fresh.push(hash);
                self.noted += 1;
            }
            if let Err(place) = self.shards.binary_search(&map.of(hash)) {
                self.shards.insert(place, map.of(hash));
            }
        }
    }
}

impl Calls<'_, '_> {
    /// It is expected to run for long: its keys are noted from the start, the declared ones first.
    pub(crate) fn expect_long(&mut self, row: &Row, args: Args<'_>) {
        let is_alone = self.executor.lease.global().is_some() || self.outer == Purpose::Exec;
        if !self.is_final && !is_alone && self.executor.scripts.beside == 0 && !self.executor.control().is_replica() {
            let server = self.executor.server;
            let keeping = Keeping { began: server.busy.queue.now(), ..Keeping::default() };
            self.keeping.insert(keeping).note(server.engine.map, hashes_of(server.engine.map, row, args));
        }
    }

    /// At a look: if it runs for long, others are let run from now on.
    pub(super) fn make_way(&mut self) -> Result<(), Ended> {
        let steps = if self.keeping.is_some() { EXPECTED } else { LONG };
        if self.watch.steps() < steps || self.is_final || self.is_trial || self.executor.lease.global().is_some() {
            return Ok(());
        }
        if self.executor.scripts.beside != 0 {
            let cause = Cause::Script(self.executor.scripts.beside);
            let conflict = Some(Conflict { cause, claims: vec![Resource::Thread(self.executor.me)] });
            self.ended = Some(End::Again(Rerun { conflict, keeps: true, ..self.rerun() }));
            return Err(Ended);
        }
        if self.keeping.is_none() {
            if !self.executor.control().is_replica() {
                return self.begin_again_to_keep();
            }
            if self.executor.server.engine.map.shards() == 1 {
                return Ok(());
            }
            self.keeping = Some(Keeping { holds: true, ..Keeping::default() });
        }
        self.let_go();
        Ok(())
    }

    /// Whether it lets go of its shards, and has to wait for those that it needs.
    pub(super) fn has_let_go(&self) -> bool {
        self.keeping.as_ref().is_some_and(|keeping| keeping.is_known && !keeping.holds)
    }

    /// Takes the shards of a command, however long it takes. What it has already is held until the next look, if nobody is in the way.
    pub(super) fn take_again(&mut self, shards: &[ShardId]) -> Result<(), Ended> {
        if !shards.iter().all(|id| self.executor.lease.extend(*id)) {
            self.let_go();
            while !self.executor.lease.exchange(shards) {
                self.look()?;
            }
        }
        Ok(())
    }

    /// Notes the keys of a command, if it is to keep them. One that needs very many has everything for itself.
    pub(super) fn note_keys(&mut self, row: &Row, args: &Args<'_>) -> Result<(), Ended> {
        let Some(keeping) = self.keeping.as_mut().filter(|keeping| !keeping.holds) else { return Ok(()) };
        if keeping.noted > MOST_NOTED {
            return self.begin_again(&[], true);
        }
        keeping.note(self.executor.server.engine.map, self.executor.used_keys(self.client.db, row, *args));
        Ok(())
    }

    /// Ends the run if a command needs a key that another script holds, or if this script would hold one that an older waiter has claimed.
    #[inline]
    pub(super) fn check_conflicts(&mut self, ready: &Ready<'_>) -> Result<(), Ended> {
        if self.executor.server.busy.queue.is_idle() {
            return Ok(());
        }
        let Some(conflict) = self.conflict(ready) else { return Ok(()) };
        self.begin_again_after(conflict);
        Err(Ended)
    }

    fn conflict(&self, &Ready { row, args, .. }: &Ready<'_>) -> Option<Conflict> {
        let (executor, me) = (&*self.executor, self.client.id());
        let used = executor.used_keys(self.client.db, row, args);
        let named = || used.iter().copied();
        // The keys of blocked clients are checked at the end of a script that has released its shards.
        let keys =
            if self.has_let_go() { named().collect() } else { executor.needed_keys(self.client.db, &[(row, args)]) };
        executor.held_by_script(&keys, me).or_else(|| {
            let began = self.keeping.as_ref()?.began;
            let mut new = named().filter(|hash| executor.holder(*hash).is_none()).map(Resource::Key).peekable();
            new.peek()?;
            let cause = executor.server.busy.queue.obstacle(me, began, new)?;
            Some(Conflict { cause, claims: named().map(Resource::Key).collect() })
        })
    }

    /// Keeps the keys that it has touched, and lets go of all shards.
    fn let_go(&mut self) {
        let Some(keeping) = &mut self.keeping else { return };
        let (server, me) = (self.executor.server, self.client.id());
        if !keeping.is_known {
            keeping.is_known = true;
            server.busy.queue.begin_script(me);
            self.executor.lease.run_long();
            self.watch.make_way();
        }
        if keeping.holds {
            return;
        }
        for hash in keeping.fresh.drain(..) {
            if let Some(shard) = self.executor.lease.shard_mut(server.engine.map.of(hash)) {
                shard.kept.keep(hash, me);
            }
        }
        self.executor.lease.drop_shards();
    }

    /// It is over, one way or the other: it has all its shards again, and keeps nothing any more.
    pub(super) fn come_home(&mut self) {
        let is_long = self.watch.steps() >= EXPECTED;
        if (self.keeping.is_some() || self.outer == Purpose::Exec) && !is_long && self.habits.runs_long() {
            self.habits.note_length(false);
        }
        if self.keeping.as_ref().is_none_or(|keeping| !keeping.is_known) {
            return;
        }
        self.let_go();
        let Some(keeping) = self.keeping.take() else { return };
        let (server, me) = (self.executor.server, self.client.id());
        if !keeping.holds {
            if self.ended.is_none() && self.executor.scratch.ready().next().is_some() {
                self.take_for_blocked_clients();
            } else {
                self.take_all(&keeping.shards);
            }
            self.executor.lease.all_shards().for_each(|shard| shard.kept.release(me));
        }
        self.executor.lease.end_long();
        server.busy.queue.end_script(me);
    }

    /// The commit will serve blocked clients. If another script holds one of their keys, this one runs again after it.
    fn take_for_blocked_clients(&mut self) {
        self.take_all(&self.executor.every_shard());
        let keys = self.executor.reached_keys(self.executor.scratch.ready().collect());
        if let Some(conflict) = self.executor.held_by_script(&keys, self.client.id()) {
            self.begin_again_after(conflict);
        }
    }

    fn take_all(&mut self, shards: &[ShardId]) {
        while !self.executor.lease.exchange(shards) {
            self.watch.serve(self.executor, self.meanwhile);
        }
    }

    fn begin_again_to_keep(&mut self) -> Result<(), Ended> {
        self.habits.note_length(true);
        let mut rerun = self.rerun();
        rerun.keeps = true;
        self.ended = Some(End::Again(rerun));
        Err(Ended)
    }

    fn begin_again_after(&mut self, mut conflict: Conflict) {
        let mut rerun = self.rerun();
        rerun.conflicts += 1;
        if rerun.conflicts >= MOST_CONFLICTS {
            conflict.claims.push(Resource::Keyspace);
        }
        rerun.conflict = Some(conflict);
        self.ended = Some(End::Again(rerun));
    }
}

#[cfg(test)]
mod tests {
    use journal::ReplOffset;

    use crate::testing::{Node, Peer};

    /// Writes, computes for a while, and reads.
    fn long(key: &str) -> String {
        format!(
            "EVAL \"redis.call('SET', KEYS[1], 'new') for n = 1, 50000 do end return redis.call('GET', KEYS[1])\" 1 {key}"
        )
    }

    /// One thread, and two with `b` on the second.
    fn both(config: &str, test: impl Fn(Node, Peer, Peer)) {
        for (threads, shards) in [(1, 1), (2, 8)] {
            let mut node = Node::with_threads(&format!("appendonly yes\n{config}"), threads, shards);
            node.open_aof(false);
            let (a, b) = (node.connect(), node.connect_to(threads - 1, "127.0.0.1:7000"));
            node.looks_take(1);
            test(node, a, b);
        }
    }

    /// Whether these words stand in the journal in this order.
    fn is_logged(node: &Node, words: &[&str]) -> bool {
        let read = node.server.journal.read(ReplOffset(0), usize::MAX).expect("it is awake");
        let all: Vec<u8> = read.pieces.iter().flat_map(|piece| piece.to_vec()).collect();
        let all = String::from_utf8_lossy(&all);
        let places: Vec<_> = words.iter().map(|word| all.find(&format!("\r\n{word}\r\n"))).collect();
        places.is_sorted() && places.iter().all(Option::is_some)
    }

    #[test]
    fn others_run_beside_a_long_script_and_behind_it_if_they_need_its_keys() {
        both("", |mut node, a, b| {
            let c = node.connect_to(b.thread, "127.0.0.1:7100");
            node.arrives(c, b"GET k\r\nGET other\r\n");
            node.arrives(b, b"SET other 1\r\nMULTI\r\nSET more 2\r\nEXEC\r\nGET k\r\n");
            assert_eq!(node.say(a, &long("k")), "$3\r\nnew\r\n");
            assert_eq!(node.heard(b), "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n$3\r\nnew\r\n");
            assert_eq!(node.heard(c), "$3\r\nnew\r\n$1\r\n1\r\n");
            assert!(is_logged(&node, &["other", "more", "new"]));
            assert!(node.server.busy.queue.is_idle());
        });
    }

    #[test]
    fn only_who_needs_it_is_told_that_it_is_busy() {
        both("busy-reply-threshold 30", |mut node, a, b| {
            let c = node.connect_to(b.thread, "127.0.0.1:7100");
            node.say(a, "SET k old");
            node.arrives(c, b"GET k\r\nSET other 1\r\nSCRIPT KILL\r\n");
            let killed = node.say(a, &long("k").replace("50000", "5000000"));
            assert!(killed.starts_with("-ERR Script killed by user with SCRIPT KILL"), "{killed}");
            let heard = node.heard(c);
            assert!(heard.starts_with("-BUSY") && heard.ends_with("NOSAVE.\r\n+OK\r\n+OK\r\n"), "{heard}");
            assert_eq!(node.say(b, "MGET k other"), "*2\r\n$3\r\nold\r\n$1\r\n1\r\n");
            assert!(!is_logged(&node, &["new"]));
        });
    }

    #[test]
    fn what_others_have_written_beside_it_stays_when_it_is_taken_back() {
        let others: String = (0..300).map(|n| format!("SET other{n} 1\r\nSADD s{} {n}\r\n", n % 7)).collect();
        let prepare = |node: &mut Node, a: Peer| {
            (0..100).for_each(|n| drop(node.say(a, &format!("RPUSH k{n} old"))));
        };
        let mut plain = Node::start("");
        let c = plain.connect();
        prepare(&mut plain, c);
        plain.send(c, others.as_bytes());
        plain.heard(c);
        let expected = plain.say(c, "DEBUG DIGEST");
        both("busy-reply-threshold 60", |mut node, a, b| {
            let c = node.connect_to(b.thread, "127.0.0.1:7100");
            node.looks_take(0);
            prepare(&mut node, a);
            node.looks_take(1);
            node.arrives(b, others.as_bytes());
            node.arrives(c, b"GET k\r\nSCRIPT KILL\r\n");
            let script = "EVAL \"redis.call('GET', 'k') for i = 1, 1e9 do \
                redis.call('RPUSH', 'k' .. i % 100, 'new') redis.call('SET', 'n' .. i, i) redis.call('DEL', 'k' .. i % 100) \
                for n = 1, 1000 do end end\" 1 k";
            let killed = node.say(a, script);
            assert!(killed.starts_with("-ERR Script killed by user"), "{killed}");
            node.looks_take(0);
            assert!(node.heard(c).starts_with("-BUSY"));
            let heard = node.heard(b);
            assert!(!heard.contains('-'), "{heard}");
            assert_eq!(node.say(a, "DBSIZE"), ":407\r\n");
            assert_eq!(node.say(a, "DEBUG DIGEST"), expected);
        });
    }

    #[test]
    fn who_wants_the_global_lock_waits_alone() {
        both("", |mut node, a, b| {
            let c = node.connect_to(b.thread, "127.0.0.1:7100");
            node.arrives(c, b"FLUSHALL\r\n");
            node.arrives(b, b"SET other 1\r\n");
            assert_eq!(node.say(a, &long("k")), "$3\r\nnew\r\n");
            assert_eq!((node.heard(b), node.heard(c)), ("+OK\r\n".to_owned(), "+OK\r\n".to_owned()));
            assert!(is_logged(&node, &["other", "new", "FLUSHALL"]));
        });
    }

    #[test]
    fn long_scripts_of_one_thread_follow_each_other() {
        both("", |mut node, a, _| {
            let b = node.connect();
            for _ in 0..2 {
                // The second time it is known that they are long.
                node.say(a, "DEL first second");
                node.arrives(b, format!("{}\r\n", long("second")).as_bytes());
                assert_eq!(node.say(a, &long("first")), "$3\r\nnew\r\n");
                assert_eq!(node.heard(b), "$3\r\nnew\r\n");
                assert!(is_logged(&node, &["first", "second"]));
            }
        });
    }

    #[test]
    fn a_script_that_comes_to_a_kept_key_begins_again_behind_its_keeper() {
        both("", |mut node, a, b| {
            node.arrives(b, b"EVAL \"redis.call('SET', KEYS[1], 1) return redis.call('GET', 'k')\" 1 other\r\n");
            assert_eq!(node.say(a, &long("k")), "$3\r\nnew\r\n");
            assert_eq!(node.heard(b), "$3\r\nnew\r\n");
            assert!(is_logged(&node, &["new", "other"]));
        });
    }

    #[test]
    fn who_waits_for_what_it_writes_is_served_at_its_end() {
        both("", |mut node, a, b| {
            let mover = node.connect_to(b.thread, "127.0.0.1:7100");
            assert_eq!(node.say(b, "BLPOP l 0"), "");
            assert_eq!(node.say(mover, "BLMOVE m other LEFT LEFT 0"), "");
            let script = long("k").replace("for ", "redis.call('RPUSH', 'l', 'x') redis.call('RPUSH', 'm', 'y') for ");
            assert_eq!(node.say(a, &script), "$3\r\nnew\r\n");
            assert_eq!(node.heard(b), "*2\r\n$1\r\nl\r\n$1\r\nx\r\n");
            assert_eq!(node.heard(mover), "$1\r\ny\r\n");
            assert_eq!(node.say(b, "LRANGE other 0 -1"), "*1\r\n$1\r\ny\r\n");
        });
    }
}
