//! What a reply, or the loss of its link, means for a part.
//!
//! | Outcome | Read | Write |
//! |---|---|---|
//! | never sent, or refused unexecuted | retry | retry |
//! | sent, then the link was lost | retry | an error says that the outcome is unknown |

use discovery::Refusal;
use resp::error::{multi, proxy as errors};
use resp::{Error, Proto};

use super::Router;
use crate::client::{Client, WINDOW_BYTES};
use crate::frame;
use crate::link::{End, Link};
use crate::part::{Delivery, Form, Part, State, Target, Via};
use crate::slab::Key;
use crate::stats::Stat;
use crate::topology::Kind;

/// Above this backlog the reply to a read is dropped, and the read is repeated when the client has caught up.
const MOST_BACKLOG: usize = 4 * WINDOW_BYTES;
/// A blocking command that a server has kept for this long was accepted.
const SERVED_MS: u64 = 500;

impl Router {
    /// The server has answered the part at `index`. `queue_error` is the first error before the `EXEC` of a transaction.
    #[inline]
    pub fn answered(&mut self, client: &mut Client, index: usize, link: Key, reply: &[u8], queue_error: Option<&[u8]>) {
        if let Some(error) = frame::error(reply) {
            return self.answered_error(client, index, link, error, queue_error);
        }
        let part = &client.queue[index];
        if let Form::Blocking(timeout) = part.form
            && frame::is_null(reply)
            && self.now < timeout.until
            && self.links.get(link).is_some_and(|link| link.node.is_none())
        {
            // The proxy has unblocked it, to move it to the new primary.
            return self.refuse(client, index, |part| part.set_reply(reply));
        }
        let writes = part.writes;
        if !matches!(part.delivery, Delivery::Task) {
            client.observe_reply(reply.len());
        }
        if client.backlog() > MOST_BACKLOG && self.can_repeat(client, index) {
            let error = errors::unavailable("the client does not read its replies");
            return self.refuse(client, index, |part| part.set_error(&error));
        }
        if writes && !client.written.contains(&link) {
            self.note_write(client, link);
        }
        self.succeeded(client, index);
        client.update(index, State::Answered, |part| part.set_reply(reply));
    }

    #[inline]
    fn succeeded(&self, client: &mut Client, index: usize) {
        if client.queue[index].retries > 0 {
            (client.recovery.since, client.recovery.gave_up_at) = (self.now, None);
        }
    }

    #[cold]
    fn answered_error(&mut self, client: &mut Client, index: usize, link: Key, error: &[u8], queued: Option<&[u8]>) {
        let part = &client.queue[index];
        let is_transaction = matches!(part.form, Form::Transaction(_));
        let cause = if is_transaction { queued.or(errors::execabort_cause(error)).unwrap_or(error) } else { error };
        // Without `MULTI`, `EXEC` fails with another code, and the commands have run.
        let has_run = is_transaction && queued.is_some() && error == multi::EXEC_WITHOUT_MULTI.text();
        if !has_run && self.is_refusal(part, cause) {
            if !matches!(Refusal::parse(cause), Some(Refusal::TryAgain) | None) && !self.is_known_ask(cause) {
                self.shared.request_refresh();
            }
            return self.refuse(client, index, |part| part.set_error(&Error::foreign(cause)));
        }
        if self.topology.kind == Kind::Standalone && Refusal::parse(cause) == Some(Refusal::ReadOnly) {
            // The server's name may lead to a new primary by now.
            self.retire(link);
        }
        let error = match queued {
            Some(cause) if has_run => {
                self.retire(link);
                errors::outcome_unknown("a server", format_args!("MULTI failed: {}", cause.escape_ascii()))
            }
            Some(cause) => multi::execabort_because(cause),
            None => Error::foreign(error),
        };
        if part.writes && !client.written.contains(&link) {
            self.note_write(client, link);
        }
        self.succeeded(client, index);
        client.update(index, State::Answered, |part| part.set_error(&error));
    }

    /// Whether the error is an `ASK` to a node that the topology lists, which is no reason to read the topology again.
    fn is_known_ask(&self, error: &[u8]) -> bool {
        matches!(Refusal::parse(error), Some(Refusal::Ask(redirect)) if self.topology.find(&redirect.address("")).is_some())
    }

    /// Whether the server has not executed the part, and another attempt may succeed.
    fn is_refusal(&self, part: &Part, error: &[u8]) -> bool {
        match (Refusal::parse(error), part.form) {
            (Some(Refusal::Moved(redirect) | Refusal::Ask(redirect)), Form::Script) => {
                self.topology.is_cluster() && part.target == Target::Slot(redirect.slot.number())
            }
            (Some(refusal), Form::Script) => {
                // A script can return the same text after it has written, so the topology must make the refusal plausible.
                let is_plausible = match refusal {
                    Refusal::ReadOnly | Refusal::MasterDown if self.topology.kind == Kind::Standalone => false,
                    Refusal::ReadOnly | Refusal::MasterDown => {
                        part.link.and_then(|key| self.links.get(key)).is_some_and(|link| link.node.is_none())
                    }
                    Refusal::Loading => true,
                    _ => self.topology.is_cluster(),
                };
                is_plausible && errors::is_refusal_before_script(error)
            }
            (None, Form::Script) if errors::is_noscript(error) => {
                // A script that was loaded and is still missing cannot be repaired.
                let mut is_cached = false;
                part.commands(|args| {
                    is_cached = args.get(1).and_then(|sha| self.shared.scripts.lock().get(sha)).is_some()
                });
                is_cached && !frame::error(part.reply()).is_some_and(errors::is_noscript)
            }
            // No failover is to be expected if the only server is a replica.
            (Some(Refusal::ReadOnly), _) => {
                self.topology.kind != Kind::Standalone || self.shared.settings.seeds.len() > 1
            }
            (Some(_), _) => true,
            (None, form) => matches!(form, Form::Blocking(_)) && errors::is_forced_unblock(error),
        }
    }

    /// Whether a read can be dropped and run again without seeing one of the client's later writes.
    #[cold]
    fn can_repeat(&self, client: &Client, index: usize) -> bool {
        let part = &client.queue[index];
        let is_plain = !part.writes && !part.is_once && matches!(part.delivery, Delivery::Client);
        // The first part must make progress.
        is_plain && (index > 0 || client.out.len() > WINDOW_BYTES) && !self.precedes_write(client, index)
    }

    /// Remembers the link for `WAIT`. A write on a newer link to the same server covers those on an older one.
    fn note_write(&self, client: &mut Client, key: Key) {
        let address = |key: Key| self.links.get(key).map(|link| &link.address);
        client.has_lost_writes |= client.written.iter().any(|&old| address(old).is_none());
        client.written.retain(|old| address(*old).is_some_and(|old| Some(old) != address(key)));
        client.waited.retain(|old| address(*old).is_some_and(|old| Some(old) != address(key)));
        client.written.push(key);
    }

    /// The part has not run. `explain` gives it the reply that the client gets if it is not retried.
    #[cold]
    pub(super) fn refuse(&mut self, client: &mut Client, index: usize, explain: impl FnOnce(&mut Part)) {
        let part = &client.queue[index];
        if part.is_once {
            return client.update(index, State::Failed, explain);
        }
        let (mut retries, was_sent) = (part.retries, part.state == State::Sent);
        if was_sent && matches!(part.form, Form::Blocking(_)) && self.now > part.sent_at + SERVED_MS {
            // It has been blocked on a working server, so this is a new outage.
            retries = retries.min(1);
            client.queue[index].retries = retries;
            (client.recovery.since, client.recovery.gave_up_at) = (self.now, None);
        }
        if retries == 0 && client.waiting == usize::from(!was_sent) {
            self.begin_recovery(client);
        }
        client.recovery.may_be_overtaken |= retries == 0 && was_sent;
        client.recovery.retry_at = client.recovery.retry_at.max(self.now + super::retry::delay_ms(retries));
        client.update(index, State::Waiting, explain);
    }

    /// The server has answered the empty transaction that precedes the first real one on a link.
    pub fn checked_transactions(&mut self, client: &mut Client, index: usize, error: Option<&[u8]>) {
        match error.map(|error| errors::execabort_cause(error).unwrap_or(error)) {
            Some(error) if Refusal::parse(error).is_none() => {
                client.update(index, State::Failed, |part| part.set_error(&Error::foreign(error)));
            }
            Some(error) => self.refuse(client, index, |part| part.set_error(&Error::foreign(error))),
            // Its last reply still says where it is to go.
            None => self.refuse(client, index, |_| {}),
        }
    }

    /// The link of the part at `index` has ended.
    pub fn lost(&mut self, client: &mut Client, index: usize, link: &Link, was_sent: bool) {
        let part = &client.queue[index];
        let reason = match &link.end {
            Some(End::Rejected(error)) if part.via != Via::Replica || !link.to_replica => {
                return client.update(index, State::Failed, |part| part.set_error(&Error::foreign(error)));
            }
            Some(End::Failed(reason)) => reason,
            _ => "the connection was closed",
        };
        if was_sent && part.writes {
            self.stats.add(Stat::Unknown, 1);
            client.has_lost_writes = true;
            let error = match part.form {
                Form::Blocking(_) | Form::Pop => errors::pop_outcome_unknown(&link.address, reason),
                _ => errors::outcome_unknown(&link.address, reason),
            };
            return client.update(index, State::Answered, |part| part.set_error(&error));
        }
        let error = errors::unavailable(format_args!("{}: {reason}", link.address));
        self.refuse(client, index, |part| part.set_error(&error));
    }
}

/// The reply of a blocking command that has timed out.
pub(super) fn timed_out(proto: Proto) -> &'static [u8] {
    if proto == Proto::Resp3 { b"_\r\n" } else { b"*-1\r\n" }
}
