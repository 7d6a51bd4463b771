//! What a reply, or the loss of its link, means for a part.
//!
//! | Outcome | Read | Write |
//! |---|---|---|
//! | never sent, or refused unexecuted | retry | retry |
//! | sent, then the link was lost | retry, on a private link | the outcome is unknown: an error, or a disconnection |

use discovery::Refusal;
use resp::error::{multi, proxy as errors};
use resp::{Error, Proto};

use super::Router;
use crate::client::{Client, Outage, WINDOW_BYTES, Written};
use crate::frame;
use crate::link::{End, Link, Recipient};
use crate::part::{Delivery, Form, Part, State, Target, Via};
use crate::slab::Key;
use crate::stats::Stat;
use crate::topology::Kind;

/// Above this backlog the reply to a read is dropped, and the read is repeated when the client has caught up.
const MOST_BACKLOG: usize = 4 * WINDOW_BYTES;
/// A blocking command that a server has kept for this long was accepted.
const SERVED_MS: u64 = 500;
/// A part that is delayed for this long waits for an unavailable server, and not just for a new link or a redirection.
const HELD_MS: u64 = 100;
/// A read fails when it has been lost this often.
const MOST_LOSSES: u8 = 3;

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
        let Part { writes, form, calls_scripts, is_asking, caching, .. } = *part;
        if !matches!(part.delivery, Delivery::Task) {
            client.observe_reply(reply.len());
        }
        if client.backlog() > MOST_BACKLOG && self.can_repeat(client, index) {
            let error = errors::unavailable("the client does not read its replies");
            return self.refuse(client, index, |part| part.set_error(&error));
        }
        match form {
            Form::Scan(position) if !self.follow_cursor(client, index, position.into(), link, reply) => return,
            Form::Transaction(_) if calls_scripts => self.check_transaction_scripts(client, link, reply),
            _ => {}
        }
        if writes && !client.has_written_on(link) {
            self.note_write(client, link);
        }
        self.succeeded(client, index);
        client.update(index, State::Answered, |part| part.set_reply(reply));
        if is_asking && caching == Some(true) {
            self.invalidate_untracked(client, index);
        }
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
        if !has_run && part.was_refused != Some(false) && self.is_refusal(part, cause) {
            // An empty script writes nothing, so a replica would run it. `is_refusal` has asked the topology about those errors.
            if (part.form, part.was_refused) == (Form::Script, None)
                && !matches!(Refusal::parse(cause), None | Some(Refusal::ReadOnly | Refusal::MasterDown))
                && self.links.get(link).is_some_and(|link| link.end.is_none() && !link.is_half_closed)
            {
                return self.probe_script(client, index, link, cause);
            }
            if !matches!(Refusal::parse(cause), Some(Refusal::TryAgain) | None) && !self.is_known_ask(cause) {
                self.shared.request_refresh();
            }
            if errors::is_noscript(cause) {
                self.forget_loaded(link);
            } else if !part.is_once && self.announces_failover(link, cause) {
                client.hold();
            }
            return self.refuse(client, index, |part| part.set_error(&Error::foreign(cause)));
        }
        if self.topology.is_cluster() && errors::is_cross_slot(cause) {
            self.shared.log_cross_slot(cause);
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
        if part.writes && !client.has_written_on(link) {
            self.note_write(client, link);
        }
        self.succeeded(client, index);
        client.update(index, State::Answered, |part| part.set_error(&error));
    }

    /// A script can return the text of a refusal after it has written. The same request with an empty script or name tells the
    /// difference: a server refuses that too, or else it has run the script.
    fn probe_script(&mut self, client: &mut Client, index: usize, link: Key, error: &[u8]) {
        let recipient = Recipient::Check { client: client.key, number: client.first + index as u64 };
        self.send_aside(link, &client.queue[index].request_with(1, b""), 1, recipient, 0);
        client.update(index, State::Sent, |part| part.set_error(&Error::foreign(error)));
    }

    /// The server has answered the probe, with this error or none.
    pub fn probed_script(&mut self, client: &mut Client, index: usize, link: Key, error: Option<&[u8]>) {
        let part = &mut client.queue[index];
        part.was_refused = Some(error.and_then(Refusal::parse).is_some());
        let first_error = frame::error(part.reply()).unwrap_or_default().to_vec();
        self.answered_error(client, index, link, &first_error, None);
    }

    /// Whether a refusal means that the shard has no primary or is changing it, and not that a slot is migrating.
    fn announces_failover(&self, link: Key, error: &[u8]) -> bool {
        match Refusal::parse(error) {
            _ if self.links.get(link).is_some_and(|link| link.to_replica) => false,
            Some(Refusal::Moved(redirect)) => {
                let target = self.topology.find(&redirect.address(""));
                !self.leads_to_primary(link) || target.is_some_and(|node| self.topology.nodes[node].is_replica)
            }
            Some(Refusal::Ask(_) | Refusal::TryAgain) => false,
            _ => true,
        }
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
                let is_cached = part.scripts().any(|sha| self.shared.scripts.lock().get(&sha).is_some());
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
        let Some(endpoint) = self.links.get(key).map(|link| link.endpoint) else { return };
        let instance = self.node_behind(key).map(|node| node.instance);
        client.written.retain(|old| {
            let server = self.topology.node_at(old.endpoint).map(|node| self.topology.nodes[node].instance);
            let is_lost = self.links.get(old.link).is_none() && (server.is_none() || server != old.instance);
            client.has_lost_writes |= is_lost;
            !is_lost && old.endpoint != endpoint
        });
        client.waited.retain(|&old| self.links.get(old).is_some_and(|old| old.endpoint != endpoint));
        client.written.push(Written { link: key, endpoint, instance });
    }

    /// The part has not run. `explain` gives it the reply that the client gets if it is not retried.
    #[cold]
    pub fn refuse(&mut self, client: &mut Client, index: usize, explain: impl FnOnce(&mut Part)) {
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
        if super::retry::delay_ms(retries) >= HELD_MS && self.topology.kind != Kind::Unknown {
            client.hold();
        }
        client.recovery.may_be_overtaken |= retries == 0 && was_sent;
        client.recovery.retry_at = client.recovery.retry_at.max(self.now + super::retry::delay_ms(retries));
        client.update(index, State::Waiting, explain);
    }

    /// The server has answered the empty transaction that precedes the first real one on a link, or follows the load of a script.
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
        let Part { target, via, form, writes, is_once, sent_at, losses, .. } = client.queue[index];
        let reason = match &link.end {
            Some(End::Rejected(error)) if via != Via::Replica || !link.to_replica => {
                // Only a new connection makes a library log in again.
                client.is_closing |= link.has_failed_login() && !matches!(target, Target::Node(_));
                return client.update(index, State::Failed, |part| part.set_error(&Error::foreign(error)));
            }
            Some(End::Failed(reason)) => reason,
            _ => "the connection was closed",
        };
        if was_sent && link.is_half_closed {
            // The command had to wait, so the server has dropped its client.
            client.outage = Outage::Fatal;
            return;
        }
        if was_sent && writes {
            self.stats.add(Stat::Unknown, 1);
            client.has_lost_writes = true;
            if self.shared.settings.closes_on_unknown_outcome && !matches!(target, Target::Node(_)) {
                // The part stays unanswered, and so do those after it.
                client.outage = Outage::Fatal;
                return;
            }
            client.hold();
            let error = match form {
                Form::Blocking(_) | Form::Pop => errors::pop_outcome_unknown(&link.address, reason),
                _ => errors::outcome_unknown(&link.address, reason),
            };
            return client.update(index, State::Answered, |part| part.set_error(&error));
        }
        let is_unreachable = !link.is_ready && !is_once;
        if (is_unreachable || self.now >= sent_at + HELD_MS) && !link.to_replica && (!is_once || via == Via::Trial) {
            client.hold();
        }
        if was_sent && !matches!(form, Form::Blocking(_)) && !matches!(via, Via::Trial | Via::Subscriber) {
            if losses + 1 >= MOST_LOSSES && via == Via::Private {
                self.stats.add(Stat::Failed, 1);
                client.dedicate();
                return client
                    .update(index, State::Failed, |part| part.set_error(&errors::read_ends_connection(&link.address)));
            }
            client.queue[index].losses = MOST_LOSSES.min(losses + 1);
            client.recovery.lost_on =
                self.topology.node_at(link.endpoint).map(|node| self.topology.nodes[node].instance);
        }
        let error = errors::unavailable(format_args!("{}: {reason}", link.address));
        self.refuse(client, index, |part| part.set_error(&error));
    }
}

/// The reply of a blocking command that has timed out.
pub(super) fn timed_out(proto: Proto) -> &'static [u8] {
    if proto == Proto::Resp3 { b"_\r\n" } else { b"*-1\r\n" }
}
