//! What a client has sent, executed request by request.
//!
//! ```text
//!   input ─► look ahead ─►    plan    ─► execute ─ execute ─ execute ─► the rest waits: for more bytes, for a shard, for keys,
//!              ▲                                                  │      for its turn, or for its reader
//!              └──────────────────────────────────────────────────┘
//! ```
//!
//! A client with enough output on its way is sent that first: replies leave in pieces while later requests of the pipeline wait
//! for their turn. A request that is nearly all one long argument gives its memory away: the value that is stored, the journal
//! and the replicas refer to the bytes as the socket has filled them in.

use keyspace::UnixMillis;
use resp::args::{Args, OwnedArgs};
use resp::error::Error;
use resp::request::{Parser, RequestLimits};
use session::{Client, Flag, Message, Wait};
use structures::hint::{unlikely, unlikely_some};

use super::ahead::{LONG, Stop};
use super::{Turn, Worker};
use crate::import::migration;
use crate::run::Executor;
use crate::run::Pending;
use crate::run::admission::limits;
use crate::run::dispatch::busy::answer_busy;
use crate::run::execution::busy::OtherClients;
use crate::run::execution::task;
use crate::run::locking::plan::{Cursor, Plan, Planned};

/// How many arguments memory is kept for between requests.
const LARGE_REQUEST: usize = 1024;

/// A client's turn ends when it has taken this long, but not before so many requests: a short pipeline runs in one
/// piece.
const TURN_NANOS: u64 = 1_000_000;
const TURN_REQUESTS: usize = 64;

/// What the latest client has used of its turn, which may span several reads.
#[derive(Default)]
pub(super) struct TurnUsage {
    client: u64,
    began: u64,
    requests: usize,
}

impl TurnUsage {
    /// Counts requests that have ended at `now`. Returns whether the turn is over; then the next one starts.
    #[inline]
    fn is_over_after(&mut self, client: u64, requests: usize, now: u64) -> bool {
        if self.client != client {
            *self = TurnUsage { client, began: now, requests: 0 };
        }
        self.requests += requests;
        let is_over = self.requests >= TURN_REQUESTS && now.saturating_sub(self.began) >= TURN_NANOS;
        if is_over {
            *self = TurnUsage::default();
        }
        is_over
    }
}

/// A worker whose executor is at work, and its loop: what a running operation may use to serve others.
struct Others<'w, 's> {
    worker: &'w mut Worker<'s>,
    turn: &'w mut dyn Turn<'s>,
    /// Those who were parked before are answered.
    begun: bool,
}

impl<'w, 's> Others<'w, 's> {
    fn new(worker: &'w mut Worker<'s>, turn: &'w mut dyn Turn<'s>) -> Self {
        Others { worker, turn, begun: false }
    }
}

impl OtherClients for Others<'_, '_> {
    fn serve_others(&mut self) {
        let server = self.worker.executor.server;
        let _growth = server.engine.ledger.declare_growth();
        if !std::mem::replace(&mut self.begun, true) {
            self.worker.give_up_hot_lock();
            self.worker.answer_parked(None);
        }
        self.worker.run_resumed(None);
        self.turn.serve(self.worker);
    }

    fn run_others(&mut self, client: u64, pending: Pending) -> Pending {
        let server = self.worker.executor.server;
        let _growth = server.engine.ledger.declare_growth();
        let own = std::mem::replace(&mut self.worker.executor.pending, pending);
        self.worker.executor.scripts.beside = client;
        self.worker.give_up_hot_lock();
        self.turn.serve(self.worker);
        self.worker.executor.scripts.beside = 0;
        std::mem::replace(&mut self.worker.executor.pending, own)
    }
}

/// Executes the request at the cursor, or imports it if its client is the source of a slot migration. Some of the following requests
/// may run with it. The cursor is left after the last that has.
#[inline(always)]
fn execute(executor: &mut Executor<'_>, client: &mut Client, cursor: &mut Cursor<'_>, others: &mut dyn OtherClients) {
    if client.info.is(Flag::SlotImport) {
        let following = cursor.requests[1..].iter().map(|next| next.args).take_while(|args| !args.is_empty());
        let imported = migration::execute(executor, client, cursor.requests[0].args, following, others);
        (1..imported).for_each(|_| cursor.advance());
    } else {
        let server = executor.server;
        let _growth = server.engine.ledger.defer_growth();
        executor.execute(client, cursor, others);
    }
    executor.advance(cursor);
}

impl<'s> Worker<'s> {
    /// Answers a command without the gate, while an operation somewhere runs for long.
    #[cold]
    fn answer(&mut self, client: &mut Client, args: Args<'_>) {
        let start = client.out.len();
        if self.lent > 0 {
            answer_busy(&mut self.executor, client, args);
        } else {
            let mut spare = self.take_spare();
            answer_busy(&mut spare, client, args);
            self.executor.pending.absorb(&mut spare.pending);
            self.spares[0] = Some(spare);
        }
        client.end_request(start);
    }

    /// Answers the parked command of a client in the same way.
    #[cold]
    pub(super) fn answer_parked_command(&mut self, client: &mut Client) {
        if !client.info.is(Flag::SlotImport)
            && client.is_parked()
            && let Some(Wait::Parked(_, args)) = client.resume()
        {
            // The error depends on whether the command has run some of its steps.
            if task::began(client).is_some() {
                client.request.attempt.reset();
            } else {
                client.request.finish();
            }
            self.answer(client, args.as_args());
        }
    }

    /// Executes what is complete in the client's input, until it has to wait. Without a `turn` it is answered as is fit while
    /// an operation runs for long.
    pub(super) fn process(&mut self, client: &mut Client, turn: Option<&mut dyn Turn<'s>>) {
        // An import gets no replies, so it cannot be answered BUSY. It continues at the next wake.
        if unlikely(turn.is_none()) && client.info.is(Flag::SlotImport) {
            return self.executor.server.clients.mailboxes[client.info.thread]
                .post(Message::Post { client: client.id() });
        }
        if turn.is_none() && client.request.attempt.is_waiting() {
            self.answer_parked_command(client);
        }
        // One read may bring megabytes, and with them the end of a request that is too long.
        if unlikely(client.input.len() >= LONG) && client.is_ready() {
            let control = self.executor.control();
            limits::check_input(&mut self.executor, &control, client);
        }
        if unlikely(!client.is_ready()) {
            self.note_wait(client);
            return;
        }
        self.run(client, None, turn);
    }

    /// Executes the command that was parked, if there is one, and what has come behind it, in one run: so that a pipeline
    /// which had to wait for a shard does not have to again for each of its commands.
    pub(super) fn run(&mut self, client: &mut Client, parked: Option<OwnedArgs>, mut turn: Option<&mut dyn Turn<'s>>) {
        let (server, control) = (self.executor.server, self.executor.control());
        let mut input = std::mem::take(&mut *client.input);
        let mut ranges = std::mem::take(&mut client.input.ranges);
        let mut ahead = std::mem::take(&mut self.ahead);
        let mut at = 0;
        client.input.want = 0;
        client.out.limit = limits::longest_output(&control, client);
        if unlikely(client.input.is_owned()) {
            client.note_input(input.len(), input.capacity());
        }
        let mut lent = turn.is_some().then(|| self.lend_core());
        if let Some(executor) = &mut lent {
            match self.arrival.take() {
                Some(now) => executor.lease.begin_run_at(now),
                None => executor.lease.begin_run(),
            }
            executor.begin_run();
            if let (Some(args), Some(turn)) = (unlikely_some(parked), &mut turn) {
                self.run_parked(executor, client, args, &mut **turn);
            }
        }
        while client.is_ready() && at < input.len() {
            // A command before this one may have been AUTH, or RESET.
            let limits = RequestLimits {
                max_bulk_len: control.config.clients.proto_max_bulk_len,
                unauthenticated: !client.auth.is_valid(),
                replicated: client.info.is(Flag::SlotImport),
            };
            let most = if client.auth.is_valid() { control.config.threads.prefetch_batch_max_size as usize } else { 1 };
            let stop = ahead.look(&mut client.input.parser, &mut input, at, &limits, &mut ranges, most.max(1));
            let long = ahead.take_long(&mut input, &ranges);
            let requests = ahead.requests();
            let is_unfinished = {
                let mut plan = Plan::default();
                for request in requests {
                    let args =
                        long.as_ref().map_or_else(|| request.args(&input, &ranges), |it| Args::shared(it, &ranges));
                    plan.add(server, args);
                }
                if matches!(stop, Stop::Full) && requests.last().is_some_and(|last| last.end() < input.len()) {
                    plan.postpone_open_transaction();
                }
                lent.as_deref_mut().unwrap_or(&mut self.executor).begin_run();
                let mut cursor = plan.cursor();
                let requests = &requests[..cursor.requests.len()];
                while let [Planned { args, .. }, ..] = cursor.requests
                    && client.is_ready()
                {
                    match (&mut lent, &mut turn) {
                        _ if unlikely(args.is_empty()) => {
                            crate::replication::primary::heard(server, client);
                            cursor.advance();
                        }
                        (Some(executor), Some(turn)) => {
                            execute(executor, client, &mut cursor, &mut Others::new(self, &mut **turn));
                            if self.is_behind_a_busy_operation(client) {
                                self.answer_parked_command(client);
                            }
                        }
                        _ => {
                            self.answer(client, *args);
                            cursor.advance();
                        }
                    }
                    at = requests[requests.len() - cursor.requests.len() - 1].end();
                    if !args.is_empty() {
                        self.mind_output(client);
                    }
                }
                !cursor.requests.is_empty()
            };
            if unlikely(is_unfinished || matches!(stop, Stop::Error(_)) && !client.is_ready()) {
                // The client waits: what was understood of its later requests is forgotten until they are due.
                client.input.parser = Parser::new();
                ranges.clear();
                break;
            }
            ranges.drain(..ahead.ranges());
            if long.is_some() {
                // What has come behind it begins the buffer.
                at = 0;
            }
            match stop {
                Stop::Full => {
                    if let Some(executor) = &lent
                        && self.turn_usage.is_over_after(client.id(), requests.len(), executor.latest_end())
                        && client.is_ready()
                    {
                        client.suspend(Wait::Turn);
                        self.resumed.extend(self.tokens.get(&client.id()));
                    }
                }
                Stop::Incomplete { need_len } => {
                    // Only a long argument is read by itself; of short ones as many as there are.
                    let is_long = client.input.parser.pending().1.is_some_and(|len| len as usize >= LONG);
                    client.input.want = if is_long { need_len.saturating_sub(input.len() - at) } else { 0 };
                    break;
                }
                Stop::Error(e) => self.refuse_input(client, &e, &input[at..]),
            }
        }
        if let Some(mut executor) = lent {
            executor.lease.end_run();
            self.return_core(executor);
        }

        // A request with very many arguments is rare: what it took is not kept for the next one.
        if unlikely(ranges.capacity() > LARGE_REQUEST) {
            ranges.shrink_to(LARGE_REQUEST);
        }
        self.ahead = ahead;
        client.input.put_back(input, at);
        client.input.ranges = ranges;
        if unlikely(!client.input.is_empty()) && client.wait().is_none() {
            limits::check_input(&mut self.executor, &control, client);
        }
        self.note_wait(client);
    }

    #[inline(never)]
    fn run_parked(
        &mut self,
        executor: &mut Executor<'s>,
        client: &mut Client,
        args: OwnedArgs,
        turn: &mut dyn Turn<'s>,
    ) {
        let mut plan = Plan::default();
        plan.add(executor.server, args.as_args());
        execute(executor, client, &mut plan.cursor(), &mut Others::new(self, turn));
        if self.is_behind_a_busy_operation(client) {
            self.answer_parked_command(client);
        }
    }

    /// Answers a protocol error, and closes the connection after that.
    #[cold]
    fn refuse_input(&mut self, client: &mut Client, error: &Error, input: &[u8]) {
        self.executor.tell_protocol_error(client, error, input);
        migration::protocol_error(self.executor.server, client, error);
        self.executor.note_error(error.code());
        client.out.error(error);
        client.close_after_reply = true;
    }

    /// Between two requests: a client with too much output is closed, one with enough waits until it has read.
    #[inline]
    fn mind_output(&mut self, client: &mut Client) {
        if unlikely(limits::may_have_too_much(self.executor.server, client)) {
            limits::check_output(&mut self.executor, client);
        }
        if (limits::has_enough(client) && !client.backlog.is_stalled || limits::holds_too_much(client))
            && client.is_ready()
        {
            let now = self.executor.server.engine.now();
            client.suspend(Wait::Output(UnixMillis(now.0 + limits::PATIENCE_MS)));
        }
    }

    /// Whether a client's command has parked behind an operation that runs for long.
    fn is_behind_a_busy_operation(&self, client: &Client) -> bool {
        client.is_parked() && self.executor.server.busy.holds_up(&client.request.attempt)
    }
}
