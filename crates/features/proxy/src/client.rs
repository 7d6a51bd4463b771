//! One client: its connection state, and its queue of parts in request order.

use std::collections::VecDeque;
use std::rc::Rc;

use resp::{Error, OwnedArgs, Reply};
use smallvec::SmallVec;

use crate::cursors::Cursors;
use crate::part::{Delivery, Join, Part, State, Via};
use crate::pool::Pool;
use crate::slab::Key;
use crate::subscription::Subscriptions;
use crate::topology::{Endpoint, Instance};

/// No request is forwarded while so many bytes of requests and replies are buffered.
pub const WINDOW_BYTES: usize = 4 << 20;
/// The number of parts in the queue starts small, because reply sizes are unknown, and grows with each small reply.
const FIRST_WINDOW: usize = 4;
const LARGEST_WINDOW: usize = 256;
/// After a reply of this size a client gets private links, so that its next one delays no other client.
const HUGE_REPLY: usize = 8 << 20;

/// Whether a client may send commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Access {
    /// It is not known yet whether the default user needs a password.
    Unchecked,
    /// No server answered at once. Any request but a diagnostic `INFO` repeats the check, and waits for it.
    DiagnosisOnly,
    /// The check failed. This error answers the requests that have been received.
    Unavailable(Error),
    NeedsAuth,
    Granted,
}

/// The commands after `MULTI`.
#[derive(Default)]
pub struct Transaction {
    /// There are several only if the keys are in several slots.
    pub runs: Vec<Run>,
    /// For each command, how its pieces are joined if it was split.
    pub joins: Vec<Option<Join>>,
    pub bytes: usize,
    pub is_aborted: bool,
    pub calls_scripts: bool,
    /// The encoded `EXEC`, if it has conditions.
    pub conditional_exec: Option<Vec<u8>>,
}

/// Consecutive commands of a transaction that are in one slot.
#[derive(Default)]
pub struct Run {
    /// The slot and the first key, unless no command has one.
    pub place: Option<(u16, Vec<u8>)>,
    pub has_several_keys: bool,
    pub writes: bool,
    pub commands: u32,
    pub requests: Vec<u8>,
}

/// The keys after `WATCH`, which are all in one slot.
pub struct Watch {
    pub key: Vec<u8>,
    /// `None` if the keys were watched on different links, so that `EXEC` has to fail.
    pub link: Option<Key>,
    pub is_asking: bool,
}

/// Client-side caching.
pub struct Tracking {
    /// The `CLIENT TRACKING` commands that every private link is greeted with.
    pub commands: Vec<OwnedArgs>,
    /// Invalidations were dropped, so the whole cache must be invalidated.
    pub owes_flush: bool,
}

/// The state of a client whose parts wait to be retried.
#[derive(Clone, Copy, Default)]
pub struct Recovery {
    /// When its requests began to wait.
    pub since: u64,
    pub retry_at: u64,
    /// When a part last failed because `failover-wait` had passed.
    pub gave_up_at: Option<u64>,
    /// A part was refused while later ones were in flight.
    pub may_be_overtaken: bool,
    /// Retries wait for the client to read its replies.
    pub is_stalled: bool,
    /// The server that last dropped a link with one of its reads.
    pub lost_on: Option<Instance>,
}

/// How an unavailable server affects a client.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    None,
    /// Its requests wait for a failover. If it leaves now it has given them up, and may repeat them elsewhere.
    Held,
    /// It gets the replies that are complete, and is disconnected.
    Fatal,
}

/// A link that has carried writes.
#[derive(Clone, Copy)]
pub struct Written {
    pub link: Key,
    pub endpoint: Endpoint,
    pub instance: Option<Instance>,
}

pub struct Client {
    pub key: Key,
    pub id: u64,
    pub is_local: bool,
    pub access: Access,
    pub pool: Rc<Pool>,
    /// The pool of [`Via::Trial`].
    pub trial: Option<Rc<Pool>>,
    pub out: Reply,

    pub queue: VecDeque<Part>,
    /// The number of the first part in the queue. Parts are numbered consecutively.
    pub first: u64,
    /// The bytes in the queue.
    pub queued_bytes: usize,
    pub in_flight: usize,
    pub waiting: usize,
    window: usize,
    /// The router's epoch in which the parts in flight were sent.
    pub epoch: u64,
    /// The slots of multi-key parts that may be in flight, and whether each writes.
    pub guards: Vec<(u16, bool)>,
    /// The parts in flight went to replicas.
    pub reads_replicas: bool,
    /// Later requests wait until the queue is empty.
    pub is_exclusive: bool,
    pub recovery: Recovery,
    pub outage: Outage,
    /// The finished parts of the running task.
    pub results: Vec<Part>,

    /// The links that belong to this client.
    pub links: Vec<Key>,
    /// The list waiters in whose queues it may be.
    pub awaited: Vec<Key>,
    /// All requests use private links.
    pub is_dedicated: bool,
    /// The links that carried writes since the last `WAIT`.
    pub written: SmallVec<Written, 4>,
    /// The links that the last `WAIT` covered.
    pub waited: Vec<Key>,
    /// A link in `written` was lost.
    pub has_lost_writes: bool,

    pub transaction: Option<Transaction>,
    pub watch: Option<Watch>,
    /// Whether the current request may run, once the servers have been asked about its command or its script.
    pub lookup: Option<Result<(), Error>>,
    pub last_command: Option<&'static str>,
    /// The router's epoch when it first sent a script.
    pub scripts_epoch: Option<u64>,
    /// Scans of other clients may have the same cursors.
    pub cursors: Cursors<4>,
    pub subscriptions: Subscriptions,
    /// The subscriber link whose ordinary messages it receives.
    pub home: Option<Key>,
    /// The cluster node of that link, from its loss until its subscriptions are restored.
    pub lost_home: Option<Endpoint>,
    pub tracking: Option<Tracking>,
    /// `CLIENT CACHING` for the current request, and for the next one.
    pub caching: Option<bool>,
    pub next_caching: Option<bool>,
    /// A subscription is waiting for its confirmations.
    pub is_subscribing: bool,
    /// The input that it has sent so far has waited for other clients' subscriptions.
    pub has_awaited_subscriptions: bool,
    /// Its subscriptions or tracking links may be missing on some node.
    pub needs_restore: bool,

    /// The reply to the current request is dropped.
    pub is_silent: bool,
    pub replies_off: bool,
    pub skips_reply: bool,
    /// It sends no more requests and is closed after its last reply.
    pub is_closing: bool,
    /// It has disconnected, or closed its sending side.
    pub has_left: bool,
    /// It has disconnected, and the writes that it sent are still being forwarded.
    pub is_gone: bool,
}

impl Client {
    pub fn new(key: Key, id: u64, is_local: bool, pool: Rc<Pool>) -> Client {
        Client {
            key,
            id,
            is_local,
            access: Access::Unchecked,
            pool,
            trial: None,
            out: Reply::default(),
            queue: VecDeque::new(),
            first: 0,
            queued_bytes: 0,
            in_flight: 0,
            waiting: 0,
            window: FIRST_WINDOW,
            epoch: 0,
            guards: Vec::new(),
            reads_replicas: false,
            is_exclusive: false,
            recovery: Recovery::default(),
            outage: Outage::None,
            results: Vec::new(),
            links: Vec::new(),
            awaited: Vec::new(),
            is_dedicated: false,
            written: SmallVec::new(),
            waited: Vec::new(),
            has_lost_writes: false,
            transaction: None,
            watch: None,
            lookup: None,
            last_command: None,
            scripts_epoch: None,
            cursors: Cursors::default(),
            subscriptions: Subscriptions::default(),
            home: None,
            lost_home: None,
            tracking: None,
            caching: None,
            next_caching: None,
            is_subscribing: false,
            has_awaited_subscriptions: false,
            needs_restore: false,
            is_silent: false,
            replies_off: false,
            skips_reply: false,
            is_closing: false,
            has_left: false,
            is_gone: false,
        }
    }

    /// The bytes of requests and replies that the proxy holds for this client, apart from its input.
    #[inline]
    pub fn backlog(&self) -> usize {
        self.queued_bytes + self.out.len()
    }

    /// Whether another request may be started.
    #[inline]
    pub fn has_room(&self) -> bool {
        self.waiting == 0
            && self.queue.len() < self.window
            && self.backlog() < WINDOW_BYTES
            && (!self.is_exclusive || self.queue.is_empty())
    }

    /// Adapts the window so that it holds about `WINDOW_BYTES` of replies of this size.
    #[inline]
    pub fn observe_reply(&mut self, len: usize) {
        self.window = (self.window + 1).min(LARGEST_WINDOW);
        if len > WINDOW_BYTES / LARGEST_WINDOW {
            self.window = self.window.min(WINDOW_BYTES / len).max(1);
            if len >= HUGE_REPLY {
                self.dedicate();
            }
        }
    }

    /// Makes its later requests use private links, after those in the queue.
    pub fn dedicate(&mut self) {
        (self.is_dedicated, self.is_exclusive) = (true, true);
    }

    /// Notes that its requests wait for a failover, until those that have started are answered.
    pub fn hold(&mut self) {
        if self.outage == Outage::None {
            (self.outage, self.is_exclusive) = (Outage::Held, true);
        }
    }

    #[inline]
    pub fn has_written_on(&self, link: Key) -> bool {
        self.written.iter().any(|written| written.link == link)
    }

    /// The link that an ordinary request uses.
    #[inline]
    pub fn via(&self) -> Via {
        if self.is_dedicated || self.tracking.is_some() { Via::Private } else { Via::Shared }
    }

    #[inline]
    pub fn delivery(&self) -> Delivery {
        if self.is_silent { Delivery::Discard } else { Delivery::Client }
    }

    /// Changes the state and the reply of the part at `index`, and keeps the counters right.
    #[inline]
    pub fn update(&mut self, index: usize, state: State, change: impl FnOnce(&mut Part)) {
        let part = &mut self.queue[index];
        self.in_flight -= usize::from(part.state == State::Sent);
        self.waiting -= usize::from(part.state == State::Waiting);
        self.queued_bytes -= part.size();
        change(part);
        part.state = state;
        self.queued_bytes += part.size();
        self.in_flight += usize::from(state == State::Sent);
        self.waiting += usize::from(state == State::Waiting);
    }

    /// Appends a part and returns its index.
    #[inline]
    pub fn enqueue(&mut self, part: Part) -> usize {
        self.queued_bytes += part.size();
        self.waiting += usize::from(part.state == State::Waiting);
        self.queue.push_back(part);
        self.queue.len() - 1
    }

    /// Removes the first part, which is done.
    #[inline]
    pub fn dequeue(&mut self) -> Option<Part> {
        let part = self.queue.pop_front()?;
        self.first += 1;
        self.queued_bytes -= part.size();
        Some(part)
    }

    /// Answers the current request, after all earlier ones.
    pub fn answer(&mut self, write: impl FnOnce(&mut Reply)) {
        if self.is_silent {
        } else if self.queue.is_empty() {
            write(&mut self.out);
        } else {
            let mut reply = Reply::new(self.out.proto);
            write(&mut reply);
            self.enqueue(Part::local(reply.bytes.into_vec()));
        }
    }

    pub fn answer_frame(&mut self, frame: &[u8]) {
        self.answer(|reply| reply.raw(frame));
    }

    pub fn answer_error(&mut self, error: &Error) {
        self.answer(|reply| reply.error(error));
    }

    /// Sends a push. It must not overtake a reply that arrived before it: the client could cache that reply after its
    /// invalidation.
    pub fn push(&mut self, frame: &[u8]) {
        if self.queue.len() == self.in_flight + self.waiting {
            self.out.raw(frame);
        } else {
            self.enqueue(Part::local(frame.to_vec()));
        }
    }

    /// Makes a tracking client drop its whole cache.
    pub fn invalidate_all(&mut self) {
        if let Some(tracking) = &mut self.tracking {
            tracking.owes_flush = true;
        }
    }
}
