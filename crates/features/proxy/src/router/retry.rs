//! Retrying a client's waiting parts.
//!
//! A client with a waiting part starts no new request until its queue is empty. Once none of its parts is in flight, each round resends the first
//! waiting part of each slot. A retried part therefore cannot be overtaken again.

use std::collections::BTreeSet;

use discovery::Refusal;
use resp::error::proxy as errors;

use super::Router;
use super::outcome::timed_out;
use crate::client::{Client, Outage, WINDOW_BYTES};
use crate::frame;
use crate::part::{Form, State, Target};
use crate::stats::Stat;
use crate::topology::Kind;

/// These retries are immediate, and are made even if `failover-wait` has passed: enough for `MOVED`, `ASK` and `NOSCRIPT`.
const FREE_RETRIES: u32 = 3;
/// The rest of a pipeline does not wait again if it is refused this soon after earlier requests timed out.
const SAME_OUTAGE_MS: u64 = 1000;

/// How long a part that was retried so often waits for its next attempt.
pub(super) fn delay_ms(retries: u32) -> u64 {
    retries.checked_sub(FREE_RETRIES).map_or(0, |late| (2 << late.min(6)).min(100))
}

impl Router {
    pub(super) fn begin_recovery(&self, client: &mut Client) {
        let recovery = &mut client.recovery;
        if recovery.gave_up_at.is_none_or(|at| self.now >= at + SAME_OUTAGE_MS) {
            (recovery.since, recovery.gave_up_at) = (self.now, None);
        }
    }

    /// Runs a round of retries if one is due. Returns whether a part has changed.
    #[cold]
    pub fn retry(&mut self, client: &mut Client) -> bool {
        if client.in_flight > 0 || self.now < client.recovery.retry_at {
            return false;
        }
        if std::mem::take(&mut client.recovery.may_be_overtaken) {
            self.restore_order(client);
            return true;
        }
        if client.out.len() > WINDOW_BYTES {
            // Time that the client itself takes does not count against `failover-wait`.
            client.recovery.is_stalled = true;
            return false;
        }
        if std::mem::take(&mut client.recovery.is_stalled) {
            client.recovery.since = self.now;
        }
        (client.epoch, client.is_exclusive) = (self.epoch, true);
        let has_no_upstream = self.topology.kind == Kind::Unknown && self.topology.problem.is_some();
        let is_late = has_no_upstream || self.now >= client.recovery.since + self.shared.settings.failover_wait_ms;
        let mut slots = BTreeSet::new();
        for index in 0..client.queue.len() {
            let part = &client.queue[index];
            let slot = match part.target {
                _ if part.state != State::Waiting => continue,
                Target::Slot(slot) => slot,
                _ => self.topology.home().map_or(0, |shard| shard.first_slot),
            };
            let is_keyless_write = part.target == Target::Home && part.writes;
            if slots.contains(&slot) || (is_keyless_write && !slots.is_empty()) {
                continue;
            }
            if matches!(part.form, Form::Blocking(timeout) if part.retries >= FREE_RETRIES && self.now >= timeout.until)
            {
                let nil = timed_out(client.out.proto);
                client.update(index, State::Failed, |part| part.set_reply(nil));
            } else if is_late && part.retries >= FREE_RETRIES {
                if self.shared.settings.closes_on_unknown_outcome && client.outage == Outage::Held {
                    // Job workers exit on `TRYAGAIN`, and reconnect after a disconnection.
                    self.stats.add(Stat::Failed, 1);
                    client.outage = Outage::Fatal;
                    break;
                }
                client.recovery.gave_up_at = Some(self.now);
                self.give_up(client, index, "the topology does not list the node that it was redirected to");
            } else {
                slots.insert(slot);
                self.resend(client, index);
                self.stats.add(Stat::Retries, (client.queue[index].state == State::Sent).into());
            }
        }
        true
    }

    /// Makes the reason for which a part waits its final reply. A redirection means nothing to the client.
    pub(super) fn give_up(&mut self, client: &mut Client, index: usize, if_redirected: &str) {
        self.stats.add(Stat::Failed, 1);
        client.update(index, State::Failed, |part| {
            if let Some(Refusal::Moved(_) | Refusal::Ask(_)) = frame::error(part.reply()).and_then(Refusal::parse) {
                part.set_error(&errors::unavailable(if_redirected));
            }
        });
    }
}
