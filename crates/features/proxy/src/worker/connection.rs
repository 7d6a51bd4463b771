//! A client together with its input and its task, and the loop that moves its requests and replies along.

use resp::RequestLimits;
use smallvec::SmallVec;

use super::input::Input;
use crate::client::{Access, Client, Outage, WINDOW_BYTES};
use crate::commands::merge::merge;
use crate::commands::task::{Flow, Task};
use crate::commands::{self, session};
use crate::part::{Delivery, Form, Part, State};
use crate::router::Router;
use crate::settings::Settings;
use crate::shared::Activity;
use crate::stats::Stat;

/// More input than this is read only from a client that may be unable to read before it has written everything, and
/// from a blocked one, whose disconnection must be noticed.
pub const READ_AHEAD: usize = 1 << 20;
/// The same during a failover. The end of a connection is seen only after its input.
const HELD_READ_AHEAD: usize = 16 << 20;
/// The pause between attempts to restore subscriptions.
const RESTORE_MS: u64 = 50;

const INVALIDATE_ALL: &[u8] = b">2\r\n$10\r\ninvalidate\r\n_\r\n";

pub struct Connection {
    pub client: Client,
    /// `None` after the client has disconnected.
    pub token: Option<usize>,
    pub input: Input,
    pub task: Option<Task>,
    /// The next request has waited for a preliminary task, such as the access check, and has not started yet.
    is_deferred: bool,
    pub restore_at: u64,
    pub is_scheduled: bool,
    pub is_corked: bool,
    /// The socket did not take all output.
    pub is_backed_up: bool,
    /// It has its last reply and is to be closed.
    pub is_finished: bool,
    /// The earliest of its entries in the worker's timers.
    pub timer: Option<u64>,
    pub active_at: u64,
    pub over_soft_limit_since: Option<u64>,
    /// What the statistics include of it.
    pub counted_memory: usize,
    pub counted_as_waiting: bool,
    /// What its info shows.
    pub shown: Activity,
}

impl Connection {
    pub fn new(client: Client, token: usize, now: u64) -> Connection {
        Connection {
            client,
            token: Some(token),
            input: Input::default(),
            task: None,
            is_deferred: false,
            restore_at: 0,
            is_scheduled: false,
            is_corked: false,
            is_backed_up: false,
            is_finished: false,
            timer: None,
            active_at: now,
            over_soft_limit_since: None,
            counted_memory: 0,
            counted_as_waiting: false,
            shown: Activity::default(),
        }
    }

    #[inline]
    pub fn wants_input(&self, settings: &Settings) -> bool {
        let is_wanted =
            self.input.len() < READ_AHEAD || self.input.is_starved() || self.is_backed_up || self.is_blocked();
        (is_wanted && !self.client.is_closing)
            || (self.client.outage == Outage::Held && self.input.len() < HELD_READ_AHEAD.min(settings.max_input / 2))
    }

    /// Whether every request that it has sent is answered, or never will be.
    #[inline]
    pub fn is_idle(&self) -> bool {
        self.client.outage == Outage::Fatal
            || (self.client.queue.is_empty()
                && self.task.is_none()
                && (self.client.is_closing || !self.input.has_more()))
    }

    #[inline]
    pub fn owes_replies(&self) -> bool {
        !self.is_idle() && (self.client.has_left || !self.is_blocked())
    }

    #[inline]
    pub fn is_blocked(&self) -> bool {
        self.task.as_ref().is_some_and(|task| task.blocks)
    }

    /// The bytes of requests that have not been forwarded.
    #[inline]
    pub fn input_bytes(&self) -> usize {
        self.input.len() + self.client.transaction.as_ref().map_or(0, |transaction| transaction.bytes)
    }

    /// Does all that can be done now. Returns whether the last reply of a batch was delivered.
    #[inline]
    pub fn advance(&mut self, router: &mut Router) -> bool {
        let mut ends_batch = false;
        self.input.resume();
        loop {
            ends_batch |= self.deliver(router);
            if self.client.outage != Outage::None && !self.survives_outage(router) {
                return true;
            }
            let client = &mut self.client;
            if client.is_gone {
                client.out.bytes.clear();
            }
            if client.waiting > 0 && router.retry(client) {
                continue;
            }
            if let Some(task) = self.task.take_if(|task| client.queue.is_empty() && router.now >= task.not_before) {
                let results = std::mem::take(&mut client.results);
                self.task = (task.step)(router, client, results);
            } else if self.task.is_some() || !self.dispatch(router) {
                break;
            }
        }
        if self.client.has_left && self.is_blocked() {
            self.end_blocking(router);
            return true;
        }
        let client = &mut self.client;
        if client.needs_restore && !client.is_subscribing && router.now >= self.restore_at {
            self.restore_at = router.now + RESTORE_MS;
            router.restore(client);
        }
        let has_room = client.backlog() < WINDOW_BYTES;
        if client.tracking.as_mut().is_some_and(|tracking| has_room && std::mem::take(&mut tracking.owes_flush)) {
            client.push(INVALIDATE_ALL);
        }
        ends_batch
    }

    /// Passes the end of the client's input on to the server that has its blocking command. The server replies if it can, and
    /// otherwise closes the link. A command that waits in the proxy itself ends here.
    #[cold]
    fn end_blocking(&mut self, router: &mut Router) {
        let client = &mut self.client;
        if client.queue.is_empty() {
            (client.outage, client.is_closing) = (Outage::Fatal, true);
        }
        let blocked = client.queue.iter().filter(|it| it.state == State::Sent && matches!(it.form, Form::Blocking(_)));
        blocked.filter_map(|part| part.link).for_each(|link| router.half_close(link));
    }

    /// Returns `false` if nothing more is to be sent for this client, and takes back what has not left yet.
    #[cold]
    fn survives_outage(&mut self, router: &mut Router) -> bool {
        let client = &mut self.client;
        if client.outage == Outage::Held {
            if !client.has_left {
                // The queue is also empty before each step of a task, and between a preliminary task and its request.
                if client.queue.is_empty() && self.task.is_none() && !self.is_deferred {
                    client.outage = Outage::None;
                }
                return true;
            }
            router.stats.add(Stat::Abandoned, 1);
        }
        (client.outage, client.is_closing) = (Outage::Fatal, true);
        router.withdraw(client);
        false
    }

    pub fn activity(&self) -> Activity {
        let client = &self.client;
        Activity {
            at: self.active_at,
            command: client.last_command,
            is_blocked: self.is_blocked(),
            multi: client.transaction.as_ref().map(|transaction| (transaction.joins.len(), transaction.bytes)),
            input_bytes: self.input.len(),
            queued_bytes: client.queued_bytes,
            output_bytes: client.out.len(),
        }
    }

    /// When it must advance again even if nothing arrives.
    #[inline]
    pub fn wake_at(&self, now: u64) -> Option<u64> {
        let client = &self.client;
        let retry = (client.waiting > 0).then_some(client.recovery.retry_at);
        let restore = client.needs_restore.then_some(self.restore_at);
        let task = self.task.as_ref().map(|task| task.not_before);
        [retry, restore, task].into_iter().flatten().filter(|&at| at > now).min()
    }

    /// Moves the finished replies at the front of the queue to the output or to the task.
    #[inline]
    fn deliver(&mut self, router: &mut Router) -> bool {
        let client = &mut self.client;
        let mut ends_batch = false;
        while let Some(part) = client.queue.front().filter(|part| part.is_done()) {
            let mut parts = 1;
            match &part.delivery {
                Delivery::Client => client.out.raw(part.reply()),
                Delivery::Discard => {}
                Delivery::Task => {
                    let part = client.dequeue();
                    client.results.extend(part);
                    continue;
                }
                Delivery::Join(join) => {
                    parts = join.parts;
                    if !client.queue.range(..parts).rev().all(Part::is_done) {
                        break;
                    }
                    if !join.is_silent {
                        let replies: SmallVec<&[u8], 16> = client.queue.range(..parts).map(Part::reply).collect();
                        merge(join.merge, &replies, &join.order, part.writes, &mut client.out);
                    }
                }
            }
            for _ in 0..parts {
                let Some(part) = client.dequeue() else { break };
                ends_batch |= part.ends_batch;
                router.recycle(part.into_buffer());
            }
        }
        ends_batch
    }

    /// Starts as many requests as possible. Returns whether that needs another round of the loop.
    #[inline]
    fn dispatch(&mut self, router: &mut Router) -> bool {
        let Connection { client, input, .. } = self;
        let mut requests = 0;
        let mut has_changed = false;
        while self.task.is_none() && !client.is_closing && input.has_more() && client.has_room() {
            // A hold ends at an empty queue, so a held client must not keep its queue filled.
            client.is_exclusive = client.outage == Outage::Held;
            if client.access == Access::Unchecked {
                self.task = Some(Task::new(|router, client, _| session::check_access(router, client)));
                self.is_deferred = true;
                break;
            }
            if !input.has_request() {
                let max_bulk_len = router.shared.settings.max_bulk_len;
                let limits = RequestLimits {
                    max_bulk_len,
                    unauthenticated: client.access == Access::NeedsAuth,
                    replicated: false,
                };
                match input.parse(&limits) {
                    Ok(true) => requests += 1,
                    Ok(false) => {
                        // The input may have been only empty requests.
                        has_changed |= input.len() == 0 && std::mem::take(&mut self.is_deferred);
                        break;
                    }
                    Err(error) => {
                        client.is_silent = false;
                        client.answer_error(&error);
                        (client.is_closing, has_changed) = (true, true);
                        break;
                    }
                }
                client.is_silent = std::mem::take(&mut client.skips_reply) || client.replies_off;
                if client.transaction.is_none() {
                    client.caching = client.next_caching.take();
                }
            }
            let Some(args) = input.args() else { break };
            let flow = commands::dispatch(router, client, args);
            self.is_deferred = matches!(flow, Flow::After(_));
            match flow {
                Flow::Done => input.consume(),
                Flow::Wait => break,
                Flow::Run(task) => {
                    self.task = Some(task);
                    input.consume();
                }
                Flow::After(task) => self.task = Some(task),
            }
            has_changed = true;
        }
        if requests > 0 {
            router.stats.add(Stat::Requests, requests);
            self.active_at = router.now;
            if let Some(last) = client.queue.back_mut() {
                last.ends_batch = true;
            }
        }
        if !input.has_more() && self.task.is_none() {
            if matches!(client.access, Access::Unavailable(_)) {
                client.access = Access::Unchecked;
            }
            if client.queue.is_empty() {
                // Its next request waits for `failover-wait` again.
                client.recovery.gave_up_at = None;
            }
        }
        has_changed || self.task.is_some()
    }
}
