//! The I/O threads of a simulated server, and contention between them.
//!
//! The universe has one real thread, so each command runs to its end and would never find a lock taken. Contention comes from a
//! *slow command*: a further executor that now and then holds a shard, the global lock, or just its place inside the gate, for a
//! few virtual milliseconds. Meanwhile the workers park their requests, and the control thread queues for the global lock, with
//! the real code. Afterwards the workers are woken in an order that the seed draws.
//!
//! The replication link and snapshots sleep for their locks, which would block the universe. They run only while [`Threads::is_calm`].

use engine::background::Sleeper;
use engine::id::ShardId;
use engine::lease::Taken;
use keyspace::{DbIndex, Space};
use node::run::{Executor, OwnTask};
use node::server::Server;
use node::worker::NoTurn;
use node::worker::Worker;
use service::drive::assemble;

use crate::random::Random;
use crate::world::Micros;

/// The most I/O threads of a server whose configuration names no number.
pub const MOST: u64 = 3;
/// Shards of a server with several threads: few, so that requests meet.
pub const SHARDS: usize = 4;
/// Of a thousand reads from clients, so many meet a slow command.
const SLOW_PER_MILLE: u64 = 100;
/// How long a slow command takes, at least and at most.
const SLOW: (Micros, Micros) = (50, 5_000);

/// The workers of one server. A connection's token says which of them has it.
pub struct Threads<'s> {
    server: &'s Server,
    workers: Vec<Worker<'s>>,
    /// The slow command in progress, and when it ends.
    slow: Option<(Executor<'s>, Micros)>,
}

impl<'s> Threads<'s> {
    /// A worker for each I/O thread of the server.
    pub fn new(server: &'s Server) -> Self {
        let workers = (0..server.clients.mailboxes.len())
            .map(|index| Worker::new(server, service::commands::table(), index))
            .collect();
        Threads { server, workers, slow: None }
    }

    /// The number of the thread that has this connection.
    pub fn index(&self, token: usize) -> usize {
        token % self.workers.len()
    }

    /// The worker that has this connection.
    pub fn of(&mut self, token: usize) -> &mut Worker<'s> {
        let index = self.index(token);
        &mut self.workers[index]
    }

    /// All workers.
    pub fn all(&mut self) -> &mut [Worker<'s>] {
        &mut self.workers
    }

    /// The earliest timer of a worker, on the server's wall clock in ms.
    pub fn deadline(&self) -> Option<i64> {
        self.workers.iter().filter_map(Worker::deadline).min().map(|at| at.0)
    }

    /// Lets each worker read its mailbox and end its turn, in a random order. A deferred flush must be served next.
    pub fn turn(&mut self, random: &mut Random) {
        let count = self.workers.len();
        let first = if count > 1 && self.has_mail() { random.below(count as u64) as usize } else { 0 };
        for index in (0..count).map(|n| (first + n) % count) {
            if !self.server.clients.mailboxes[index].is_empty() {
                self.workers[index].read_mailbox(&mut NoTurn);
            }
            self.workers[index].end_of_turn_before_flush();
        }
    }

    /// Whether a worker has unread messages.
    pub fn has_mail(&self) -> bool {
        self.server.clients.mailboxes.iter().any(|mailbox| !mailbox.is_empty())
    }

    /// May start a slow command, on a server with several threads.
    pub fn contend(&mut self, now: Micros, random: &mut Random) {
        if self.workers.len() == 1 || !random.chance(SLOW_PER_MILLE) || !self.is_calm() {
            return;
        }
        let mut executor = Executor::with_wake(
            self.server,
            service::commands::table(),
            self.workers.len() + assemble::SNAPSHOTS,
            Sleeper::new(),
        );
        let (mut attempt, lease) = (executor.new_attempt(OwnTask::InPassing), &mut executor.lease);
        let taken = match random.below(4) {
            0 => lease.take_global_lock_for_data(&mut attempt),
            1 => lease.enter(&mut attempt),
            _ => {
                assert_eq!(lease.enter(&mut attempt), Taken::Yes);
                lease.take(&[ShardId(random.below(SHARDS as u64) as u16)], &mut attempt)
            }
        };
        assert_eq!(taken, Taken::Yes, "no lock is held between events");
        self.slow = Some((executor, now + random.between(SLOW.0, SLOW.1)));
    }

    /// When the slow command ends, if there is one.
    pub fn slow_until(&self) -> Option<Micros> {
        self.slow.as_ref().map(|(_, until)| *until)
    }

    /// Ends the slow command now; false if there is none.
    pub fn end_slow(&mut self) -> bool {
        self.slow.take().is_some()
    }

    /// Whether no lock is held or waited for.
    pub fn is_calm(&self) -> bool {
        let engine = &self.server.engine;
        self.slow.is_none()
            && (0..engine.shards.count() as u16).all(|id| engine.shards.waiting(ShardId(id)) == 0)
            && engine.gate.is_idle()
    }

    /// The length of a key's value, if it exists, without a trace in the server and whatever is locked.
    pub fn length(&mut self, key: &[u8]) -> Option<usize> {
        self.read_list(key, value::List::len)
    }

    /// Reads a list in the same way. A value of another type gives the default.
    pub fn read_list<R: Default>(&mut self, key: &[u8], read: impl FnOnce(&value::List) -> R) -> Option<R> {
        let engine = &self.server.engine;
        let id = engine.map.of_key(key);
        let mut free = engine::shard::Held::new(&engine.shards);
        let shard = match free.try_resume(&[id]) {
            true => free.get_mut(id),
            false => self.slow.as_mut().and_then(|(executor, _)| executor.lease.shard_mut(id)),
        };
        let shards = [(id, shard.expect("only the slow command holds shards between events"))].into_iter().collect();
        let space = Space::new(engine.map, shards, DbIndex(0), engine.now());
        space.glance(&engine.map.key(key)).map(|view| view.collection::<value::List>().map_or_default(read))
    }
}
