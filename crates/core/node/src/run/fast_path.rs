//! A fast-path run: ordinary requests of an ordinary client, one right after the other.
//!
//! ```text
//!   one by one   client? ─ gate ─ judge ─ shards ─ perform │ client? ─ gate ─ judge ─ shards ─ perform │ …
//!   a fast-path run     client? ─ gate ─ judge ─ shards ─ perform │ shards ─ perform │ shards ─ perform │ …
//! ```
//!
//! A data command cannot change its client, and the control value stays the same while the gate is not left. So what was asked
//! of those two need not be asked again. Each command is still an operation of its own, and takes the steps of `client.rs`; whatever
//! is not ordinary ends the fast-path run and goes the whole way there.

use std::sync::atomic::Ordering;

use command::binding::Class;
use command::traits::Traits;
use engine::lease::Taken;
use resp::args::ArgRange;
use session::{Client, Flag, ReplyMode, Waiting};

use super::admission::{asked, goes_by_row};
use super::ahead::Request;
use super::busy::Nobody;
use super::client::show_command;
use super::{Executor, Outcome, Purpose, Ready};
use crate::control::Control;
use crate::handlers::Bound;
use crate::run::limits;

impl Executor<'_> {
    /// Executes requests for as long as they are ordinary, and answers how many those were. The last one may have made its client wait.
    #[inline]
    pub(crate) fn run_fast_path(
        &mut self,
        client: &mut Client,
        requests: &[Request],
        input: &[u8],
        ranges: &[ArgRange],
    ) -> usize {
        let Some(first) = requests.first().and_then(|request| self.ordinary(request, input, ranges)) else { return 0 };
        if !is_ordinary(client) {
            return 0;
        }
        if self.lease.enter(&mut client.attempt) != Taken::Yes {
            show_command(client, first.id, &first.args);
            client.waiting = Waiting::Parked(first.args.to_owned_args());
            return 1;
        }
        let control = self.control();
        if control.cluster.is_some() && control.config.cluster.slot_stats_enabled {
            return 0;
        }
        (self.op.actor, self.op.reply_offset, self.op.skips_commit) = (client.id(), 0, false);
        self.op.needs_committed_data = None;
        let ran = self.run_behind_gate(client, &control, requests, input, ranges);
        self.op.actor = 0;
        ran
    }

    #[inline(never)]
    fn run_behind_gate(
        &mut self,
        client: &mut Client,
        control: &Control,
        requests: &[Request],
        input: &[u8],
        ranges: &[ArgRange],
    ) -> usize {
        let by_row = goes_by_row(control);
        let is_free = control.users.is_free(client.user);
        let mut admitted = None;
        for (before, request) in requests.iter().enumerate() {
            let Some(ready) = self.ordinary(request, input, ranges) else { return before };
            show_command(client, ready.id, &ready.args);
            let start = client.out.len();
            let is_allowed =
                || control.users.check(client.user, &asked(control, client, ready.id, ready.row, ready.args)).is_ok();
            let verdict = if admitted == Some(ready.id) && (is_free || is_allowed()) {
                Ok(())
            } else {
                self.admit(client, control, &ready)
            };
            admitted = by_row.then_some(ready.id);
            let held = match verdict {
                Ok(()) => self.take_shards(client, control, &ready, Class::Keys),
                Err(outcome) => Err(Some(outcome)),
            };
            match held {
                Ok(()) => {}
                Err(None) => return before,
                Err(Some(outcome)) => {
                    self.queue_reply(client, start);
                    self.end_request(client, outcome);
                    if outcome == Outcome::Parked {
                        client.waiting = Waiting::Parked(ready.args.to_owned_args());
                    }
                    return before + 1;
                }
            }
            self.perform_for(Purpose::Client, client, control, &ready, &mut Nobody);
            self.queue_reply(client, start);
            self.end_request(client, Outcome::Done);
            let has_output = limits::has_enough(client) || limits::may_have_too_much(self.server, client);
            if has_output || !client.is_ready() || !self.lease.stays() {
                return before + 1;
            }
        }
        requests.len()
    }

    /// A request that is a data command on the keys that it names, and nothing more.
    #[inline(always)]
    fn ordinary<'i>(&self, request: &Request, input: &'i [u8], ranges: &'i [ArgRange]) -> Option<Ready<'i>> {
        let id = request.row()?;
        let Bound::Data(handler, Class::Keys) = self.server.handlers.alone[id.index()] else { return None };
        let (row, args) = (self.server.registry.row(id), request.args(input, ranges)?);
        let is_ordinary = row.accepts(args.len()) && !row.is(Traits::UNPACKS);
        is_ordinary.then_some(Ready { id, row, args, bound: Bound::Data(handler, Class::Keys) })
    }
}

/// Client flags that the steps of the fast path handle. Any other flag turns it off.
const HANDLED_FLAGS: u32 = Flag::Unix as u32
    | Flag::Tls as u32
    | Flag::PubSub as u32
    | Flag::NoEvict as u32
    | Flag::NoTouch as u32
    | Flag::ReadOnly as u32
    | Flag::CapaRedirect as u32
    | Flag::ImportSource as u32;

/// Whether the client uses no feature that needs work before or after each command.
///
/// The pattern names every field, so a new one does not compile until it is listed here: with its idle value, unless the fast path
/// is known to handle it.
#[inline]
fn is_ordinary(client: &Client) -> bool {
    let Client {
        authenticated: true,
        multi: None,
        tracks: None,
        fieldsets: None,
        reply_mode: ReplyMode::On,
        asking: false,
        replicated: false,
        debugs: false,
        rerun: None,
        unpacked: None,
        file_input: None,
        task: None,
        info,
        attempt,
        // Handled by the steps that both paths share.
        db: _,
        user: _,
        known: _,
        watch: _,
        peer_link: _,
        subscriptions: _,
        waiting: _,
        retry_at: _,
        is_postponed: _,
        throttled: _,
        write_offset: _,
        replies: _,
        close_after_reply: _,
        close_asap: _,
        // Buffers and their accounting, which the worker handles.
        input: _,
        counted: _,
        owns_input: _,
        input_peak: _,
        want: _,
        parser: _,
        ranges: _,
        out: _,
        pushed: _,
        is_heedless: _,
        is_deaf: _,
        rests: _,
        weighed: _,
        soft_limit_since: _,
    } = client
    else {
        return false;
    };
    !attempt.is_queued() && info.flags.load(Ordering::Relaxed) & !HANDLED_FLAGS == 0
}
