//! Commands that run in steps, and hold no lock in between: queries that take long, or that ask other nodes.
//!
//! ```text
//!   future ─ Task::locked ─► the executor takes the locks and runs the step ─► future ─ … ─► reply
//!          └ compute, ask, sleep ─► the client is parked ─► woken, admitted again ─┘
//! ```
//!
//! The command is a future only so that the compiler keeps its state; there is no async runtime. It is bound with
//! [`stepwise`](super::feature_call::stepwise). So in a transaction, a script or an import it has the global lock, and runs to its end at once.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, Waker};

use command::binding::Class;
use command::row::{Group, Row};
use engine::lease::Taken;
use keyspace::{ShardId, UnixMillis};
use parking_lot::Mutex;
use platform::Platform;
use platform::sockets::{PeerReply, PeerRequest};
use resp::args::OwnedArgs;
use resp::error::{self, Error};
use resp::reply::{Proto, Reply};
use session::{Client, Mailbox, Message, Obstacle};

use super::call::{Call, Done};
use super::feature_call::FeatureCall;
use crate::run::locking;
use crate::run::{Executor, Outcome, Purpose};

/// After so long, the other clients of the thread run before the next step.
const SLICE_NANOS: u64 = 2_000_000;
/// A command that expects a wake is also retried at this interval.
const POLL_MS: u64 = 1000;

/// What a step locks.
pub enum Lock {
    /// No shard. The control value and whatever else needs the global lock stay as they are.
    Nothing,
    /// These shards, ascending, while no long script holds a key in them.
    Shards(Vec<ShardId>),
    /// What this command would lock. Its name is in lower case.
    Like(OwnedArgs),
    /// The global lock.
    Global,
}

type Step = Box<dyn FnOnce(&mut FeatureCall<'_, '_>) + Send>;

/// What a command's future uses to reach the server.
#[derive(Clone)]
pub struct Task(Arc<Shared>);

struct Shared {
    platform: Platform,
    /// The client and its thread's mailbox; `None` if the command cannot be parked.
    client: Option<(u64, Arc<Mailbox>)>,
    proto: Proto,
    reply_limit: usize,
    step: Mutex<Option<(Lock, Step)>>,
    sleep_ms: AtomicU64,
    is_abandoned: AtomicBool,
}

/// A result that another thread or a later step delivers.
pub struct Promise<T>(Arc<Mutex<Option<T>>>);

impl<T> Promise<T> {
    fn new() -> (Self, impl FnOnce(T)) {
        let cell = Arc::new(Mutex::new(None));
        (Promise(cell.clone()), move |value| *cell.lock() = Some(value))
    }
}

impl<T> Future for Promise<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<T> {
        self.0.lock().take().map_or(Poll::Pending, Poll::Ready)
    }
}

impl Task {
    /// Whether the command is part of a larger atomic operation, and so cannot wait.
    pub fn is_atomic(&self) -> bool {
        self.0.client.is_none()
    }

    /// Whether the reply is no longer wanted.
    pub fn is_abandoned(&self) -> bool {
        self.0.is_abandoned.load(Relaxed)
    }

    /// The monotonic time.
    pub fn nanos(&self) -> u64 {
        self.0.platform.clock.nanos()
    }

    /// The same in milliseconds.
    pub fn millis(&self) -> u64 {
        self.nanos() / 1_000_000
    }

    /// An empty reply in the client's protocol.
    pub fn reply(&self) -> Reply {
        Reply { limit: self.0.reply_limit, ..Reply::new(self.0.proto) }
    }

    /// Runs `step` as one atomic operation.
    pub async fn locked<R: Send + 'static>(
        &self,
        lock: Lock,
        step: impl FnOnce(&mut FeatureCall<'_, '_>) -> R + Send + 'static,
    ) -> R {
        let (promise, deliver) = Promise::new();
        *self.0.step.lock() = Some((lock, Box::new(move |call| deliver(step(call)))));
        promise.await
    }

    /// Runs `job` on a background thread if it `is_long` and the command can wait, and otherwise here.
    pub async fn compute<R: Send + 'static>(&self, is_long: bool, job: impl FnOnce() -> R + Send + 'static) -> R {
        if self.is_atomic() || !is_long {
            return job();
        }
        let ((promise, deliver), task) = (Promise::new(), self.clone());
        self.0.platform.host.compute(Box::new(move || {
            deliver(job());
            task.wake();
        }));
        promise.await
    }

    /// Sends a command to another node at once. A command that cannot wait fails when it awaits the reply.
    pub fn ask(&self, request: PeerRequest) -> Promise<PeerReply> {
        let ((promise, deliver), task) = (Promise::new(), self.clone());
        if !self.is_atomic() {
            let done = move |reply| {
                deliver(reply);
                task.wake();
            };
            self.0.platform.host.ask(request, Box::new(done));
        }
        promise
    }

    /// Waits. A command that cannot wait fails.
    pub async fn sleep(&self, millis: u64) {
        let end = self.millis() + millis;
        poll_fn(|_| {
            let left = end.saturating_sub(self.millis());
            self.0.sleep_ms.store(left, Relaxed);
            if left == 0 { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    fn wake(&self) {
        if let Some((client, mailbox)) = self.0.client.as_ref().filter(|_| !self.is_abandoned()) {
            mailbox.post(Message::Wake { client: *client });
        }
    }
}

/// The task of a control command, whose steps may use the executor.
#[derive(Clone)]
pub struct ControlTask(Task);

impl ControlTask {
    /// What it can do besides.
    pub fn task(&self) -> &Task {
        &self.0
    }

    /// Runs `step` under the global lock.
    pub async fn step<R: Send + 'static>(
        &self,
        step: impl FnOnce(&mut Executor<'_>, &mut Client) -> R + Send + 'static,
    ) -> R {
        self.0.locked(Lock::Global, move |call| step(call.executor, call.client)).await
    }
}

impl Call<'_, '_> {
    /// Whether the command has begun to run in steps, so that [`Call::run_task`] will resume it.
    pub fn is_resumed(&self) -> bool {
        began(self.client).is_some()
    }

    /// Like [`FeatureCall::run_task`].
    pub fn run_task<F>(&mut self, start: impl FnOnce(ControlTask) -> F) -> Done
    where
        F: Future<Output = Result<Reply, Error>> + Send + 'static,
    {
        let (args, row, server) = (self.args, self.row, self.executor.server.handle());
        let mut call = FeatureCall { server, client: self.client, args, row, executor: self.executor };
        call.run_task(|_, task| Ok(start(ControlTask(task))))
    }
}

/// A command between two steps.
struct Suspended {
    task: Task,
    future: Pin<Box<dyn Future<Output = Result<Reply, Error>> + Send>>,
    began: u64,
    /// The journal offset that its steps have revealed.
    reply_offset: u64,
}

impl Drop for Suspended {
    fn drop(&mut self) {
        self.task.0.is_abandoned.store(true, Relaxed);
        // A step may own a clone of the task.
        self.task.0.step.lock().take();
    }
}

/// When the client's suspended command began.
pub(crate) fn began(client: &Client) -> Option<u64> {
    client.request.progress()?.task.as_ref()?.downcast_ref::<Suspended>().map(|it| it.began)
}

/// Whether the client's command changes the shared configuration, and has run some of its steps. Only three other
/// commands of its group have steps.
pub(crate) fn is_changing_config(client: &Client, row: &Row) -> bool {
    row.group == Group::Server
        && !matches!(row.fullname, "replconf" | "config|check" | "shutdown")
        && began(client).is_some()
}

impl FeatureCall<'_, '_> {
    /// The whole handler of a command that runs in steps. `start` is called the first time only.
    pub fn run_task<F>(&mut self, start: impl FnOnce(&mut Self, Task) -> Result<F, Error>) -> Done
    where
        F: Future<Output = Result<Reply, Error>> + Send + 'static,
    {
        let state =
            match self.client.request.take(|progress| &mut progress.task).and_then(|state| state.downcast().ok()) {
                Some(state) => state,
                None => {
                    let task = self.new_task();
                    let future = Box::pin(start(self, task.clone())?);
                    Box::new(Suspended { began: task.nanos(), task, future, reply_offset: 0 })
                }
            };
        self.resume(state)
    }

    fn new_task(&self) -> Task {
        let (executor, server) = (&*self.executor, self.executor.server);
        let mailbox = server.clients.mailboxes.get(executor.me).filter(|_| executor.op.purpose == Purpose::Client);
        Task(Arc::new(Shared {
            platform: Platform {
                disk: server.disk.clone(),
                clock: server.engine.shared_clock(),
                host: server.host.clone(),
            },
            client: mailbox.map(|mailbox| (self.client.id(), mailbox.clone())),
            proto: self.client.out.proto,
            reply_limit: self.client.out.limit,
            step: Mutex::default(),
            sleep_ms: AtomicU64::new(0),
            is_abandoned: AtomicBool::new(false),
        }))
    }

    fn resume(&mut self, mut state: Box<Suspended>) -> Done {
        let task = state.task.clone();
        let slice_end = task.nanos() + SLICE_NANOS;
        self.executor.hold(state.reply_offset);
        let interruption = loop {
            if self.executor.lease.global().is_none() {
                self.executor.lease.drop_shards();
            }
            if let Poll::Ready(result) = state.future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                let reply = result?;
                self.client.out.is_cut |= reply.is_cut;
                self.client.out.append(reply);
                return Ok(());
            }
            let Some((lock, step)) = task.0.step.lock().take() else {
                if task.is_atomic() {
                    return Err(error::keys::no_cluster_query(self.row.fullname));
                }
                let sleep_ms = task.0.sleep_ms.swap(0, Relaxed);
                break self.park(if sleep_ms == 0 { POLL_MS } else { sleep_ms });
            };
            let outcome = if task.nanos() > slice_end && !task.is_atomic() {
                task.wake();
                self.park(POLL_MS)
            } else {
                match Outcome::unless_taken(self.take(&lock), self.client) {
                    Ok(()) => {
                        self.run_step(&task, step);
                        continue;
                    }
                    Err(outcome) => outcome,
                }
            };
            *task.0.step.lock() = Some((lock, step));
            break outcome;
        };
        state.reply_offset = self.executor.op.reply_offset;
        self.executor.op.interruption = Some(interruption);
        self.client.request.progress_mut().task = Some(state);
        Ok(())
    }

    fn park(&mut self, millis: u64) -> Outcome {
        self.client.request.attempt.reset();
        Outcome::Park(Obstacle::Step(UnixMillis(self.executor.server.engine.now().0 + millis as i64)))
    }

    fn take(&mut self, lock: &Lock) -> Taken {
        let FeatureCall { executor, client, row, .. } = self;
        match lock {
            _ if executor.op.purpose != Purpose::Client => Taken::Yes,
            Lock::Nothing => Taken::Yes,
            Lock::Global if !row.has(command::row::Flags::READONLY) && !executor.lease.pin_journal() => {
                match executor.lease.take_global_lock(&mut client.request.attempt) {
                    // It has left the gate, so it is admitted again.
                    Taken::Yes => Taken::Again,
                    other => other,
                }
            }
            Lock::Global if executor.lease.global().is_some() => Taken::Yes,
            Lock::Global => executor.lease.take_global_lock_after_all(&mut client.request.attempt),
            Lock::Shards(ids) => executor.take(client, &mut locking::ascending(ids.iter().copied()), &[]),
            Lock::Like(command) => {
                let (registry, args) = (&executor.server.registry, command.as_args());
                let row = registry.row(registry.by_fullname(args.at(0)).expect("a built-in command"));
                let mut shards = executor.plan(row, Class::Keys, args);
                executor.take(client, &mut shards, &[(row, args)])
            }
        }
    }

    fn run_step(&mut self, task: &Task, step: Step) {
        step(self);
        if !task.is_atomic() {
            self.client.request.attempt.reset();
            if !self.executor.scratch.is_empty() {
                let committed = self.executor.commit(self.client.db);
                self.executor.settle(self.client, committed);
                self.executor.scratch.begin();
            }
        }
    }
}
