//! An operation that runs for long, and what others get meanwhile.
//!
//! ```text
//!   thread A                                             thread B
//!   operation runs … looks at its stopwatch                   commands park: the operation holds what they need
//!        │ busy-reply-threshold is over                       │
//!        ├─ it enters itself ──── Recheck ───────────────────►├─ parked commands are answered: BUSY
//!        └─ serve_others: one turn of the loop for            └─ commands that may run meanwhile run without the gate
//!           A's other connections, again and again
//! ```
//!
//! The running connection is taken out of its thread's table and its executor out of the worker; so nothing that runs borrows
//! the loop, and the worker, with a spare executor, can serve a nested turn. A spare executor never enters the gate and
//! never takes a shard: what it may run are control commands that need neither, and that the table marks as allowed
//! (AUTH, HELLO, QUIT, RESET, MULTI, DISCARD, CLIENT …, SCRIPT KILL, SHUTDOWN). Everything else is answered with BUSY at
//! once, and aborts an open transaction. Threads whose commands need nothing of what the operation holds go on as ever.
//!
//! That is so for an operation that has the global lock. A long script that keeps its keys only (`script/keeping.rs`) lets the others of its
//! thread run all commands from the first milliseconds on; after the threshold those are answered BUSY that wait for it.
//!
//! Replies that earlier commands of the turn have left behind go out with the nested turn; so what they promise is
//! made durable first, as at the end of any turn.
//!
//! Redis allows WATCH as well, which needs its key's shard: it is answered with BUSY here if the operation has that.

use std::sync::Arc;

use crate::busy::{About, LongOperation};
use crate::life::shutdown::Stage;
use crate::run::{Executor, Pending};
use crate::server::{LogLevel, Server};

/// The steps in which an operation's length is counted, and the longest that a busy one runs between two turns of the others.
const STEP_NANOS: u64 = 500_000;

/// The shortest: a turn in which nobody wants anything takes a few microseconds.
const SPELL_NANOS: u64 = 100_000;

/// The other clients of an event loop, which a long operation serves while it runs.
pub trait OtherClients {
    /// Serves every other connection of this thread once, without waiting: with what may run beside an operation that has everything.
    fn serve_others(&mut self);
    /// The same with all commands: the operation of `client` has let go of what it does not need. The thread's pending work
    /// goes with them, and is returned.
    fn run_others(&mut self, client: u64, pending: Pending) -> Pending;
}

/// For operations of threads that have no connections.
pub struct NoOtherClients;

impl OtherClients for NoOtherClients {
    fn serve_others(&mut self) {}
    fn run_others(&mut self, _: u64, pending: Pending) -> Pending {
        pending
    }
}

/// Watches over an operation that may run for long.
pub struct Stopwatch<'s> {
    server: &'s Server,
    began: u64,
    /// When others have their next turn.
    next_turn: u64,
    looked: u64,
    /// How many looks there were, counted from one to the next that came half a millisecond later or more: while the processor is
    /// somebody else's there are none.
    steps: u32,
    stepped: u64,
    makes_way: bool,
    threshold: u64,
    /// What others know of it, once it has run for long.
    operation: Option<Arc<LongOperation>>,
}

impl<'s> Stopwatch<'s> {
    /// Begins to measure.
    pub fn start(executor: &mut Executor<'s>) -> Self {
        Self::since(executor.server.engine.clock().nanos(), executor)
    }

    /// The same from a moment that has just been read.
    #[inline]
    pub(crate) fn since(began: u64, executor: &mut Executor<'s>) -> Self {
        let threshold = executor.present().config.scripting.busy_reply_threshold.saturating_mul(1_000_000);
        Stopwatch {
            server: executor.server,
            began,
            next_turn: 0,
            looked: began,
            steps: 0,
            stepped: began,
            makes_way: false,
            threshold,
            operation: None,
        }
    }

    /// For how many half milliseconds or more the operation has run.
    pub fn steps(&self) -> u32 {
        self.steps
    }

    /// For how many milliseconds it had run at the latest look.
    pub fn millis(&self) -> u64 {
        self.looked.saturating_sub(self.began) / 1_000_000
    }

    /// From now on others run beside the operation.
    pub fn make_way(&mut self) {
        self.makes_way = true;
    }

    /// Reads the clock, and returns whether `busy-reply-threshold` has passed.
    pub fn measure(&mut self) -> bool {
        let now = self.server.engine.clock().nanos();
        self.looked = now;
        if now.saturating_sub(self.stepped) >= STEP_NANOS {
            (self.stepped, self.steps) = (now, self.steps + 1);
        }
        self.threshold > 0 && now.saturating_sub(self.began) > self.threshold
    }

    /// The operation calls this every so often, and at least a few thousand times a second. False: it is to end, because somebody has
    /// killed it or the server ends.
    pub fn look(
        &mut self,
        executor: &mut Executor<'s>,
        meanwhile: &mut dyn OtherClients,
        about: &dyn Fn() -> About,
    ) -> bool {
        let server = self.server;
        let (is_long, now) = (self.measure(), self.looked);
        if (is_long || self.makes_way) && now >= self.next_turn {
            if is_long && self.operation.is_none() {
                let about = about();
                let millis = (now - self.began) / 1_000_000;
                server
                    .host
                    .log(LogLevel::Warning, &log_text::process::slow_script(millis, about.is_function, &about.name));
                self.operation = Some(server.busy.add(about, self.began, executor.op.actor, self.makes_way));
                server.recheck();
                executor.start_flush(0);
            }
            if let Some(operation) = &self.operation {
                if self.makes_way && operation.set_shards(executor.lease.shards().collect()) {
                    server.recheck();
                }
                if delays_shutdown(server) && !operation.is_killed() && operation.kill() {
                    server.host.log(
                        LogLevel::Warning,
                        "Killing a slow script that delays the shutdown. Its writes are rolled back.",
                    );
                }
            }
            self.serve(executor, meanwhile);
        }
        !self.is_killed() && !server.is_over()
    }

    /// Lets others be served now.
    pub fn serve(&mut self, executor: &mut Executor<'s>, meanwhile: &mut dyn OtherClients) {
        if self.makes_way {
            executor.pending = meanwhile.run_others(executor.op.actor, std::mem::take(&mut executor.pending));
        } else {
            meanwhile.serve_others();
        }
        // The operation has as much time as the others took: the less they ask, the less they wait.
        let now = self.server.engine.clock().nanos();
        self.next_turn = now + now.saturating_sub(self.looked).clamp(SPELL_NANOS, STEP_NANOS);
    }

    /// Whether it is time for another look, `now` being known.
    pub fn is_due(&self, now: u64) -> bool {
        now.saturating_sub(self.looked) >= SPELL_NANOS
    }

    /// What the operation does cannot be taken back from now on, so it cannot be killed. False: it was killed before.
    pub fn settles(&self) -> bool {
        self.operation.as_ref().is_none_or(|operation| operation.settle())
    }

    /// The operation runs no more, and nobody finds it to kill from now on. False: it was killed before.
    pub fn withdraw(&mut self) -> bool {
        let Some(operation) = self.operation.take() else { return true };
        self.server.busy.remove(&operation);
        !operation.is_killed()
    }

    fn is_killed(&self) -> bool {
        self.operation.as_ref().is_some_and(|operation| operation.is_killed())
    }
}

impl Drop for Stopwatch<'_> {
    fn drop(&mut self) {
        self.withdraw();
    }
}

/// Whether a shutdown needs the global lock for its final snapshot or its failover.
fn delays_shutdown(server: &Server) -> bool {
    server
        .life
        .shutdown
        .progress()
        .is_some_and(|it| matches!(it.stage, Stage::Save | Stage::Saves | Stage::Failover(..)))
}
