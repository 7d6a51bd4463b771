//! What an instance is asked, how often, and what its answer to a ping means.
//!
//! ```text
//!   PING     every second, or every down-after if that is less              all
//!   INFO     every 10 s; every second for replicas while the primary is      servers
//!            down, failing over, or unreachable from the replica
//!   PUBLISH  a hello every 2 s                                              all
//! ```
//!
//! An answer is *acceptable* when it is `PONG`, `LOADING` or `MASTERDOWN`: the process serves. `NOAUTH` and `WRONGPASS`
//! show a living process too, and a password of ours that is wrong; the original takes them for death, so that a change
//! of password fails a healthy primary over (see [`crate::down`] for when they do count). Any other error is silence with words: it counts as no answer for SDOWN,
//! but the link is not taken for broken.

use crate::event::{ConnKind, Outbox};
use crate::failover::State;
use crate::instance::{Guard, HandOver, InstanceId, Ms};
use crate::link::{Asked, is_password_error};
use crate::machine::Sentinel;
use crate::succession::Verdict;
use crate::text::text;
use newtypes::LogLevel;
use resp::Value;

/// The most commands that may wait for answers on a link, per user of it.
const MOST_PENDING: usize = 100;

/// For how long after a connection was made INFO is asked for every second.
const NEW: Ms = 5_000;

/// How often an INFO is asked for while a failover waits for what it tells.
const WATCHFUL: i64 = 100;

/// How often an INFO is asked for while a primary holds its writes, or may have died.
const URGENT: Ms = 250;

/// A primary that took this long to answer a ping may have stalled, and then holds its writes until it hears from us.
const SLOW_PONG: Ms = 500;

impl Sentinel {
    pub(crate) fn send_periodic(&mut self, id: InstanceId, out: &mut Outbox) {
        let now = self.now;
        let link = self.link(id);
        // A subscription that is missing is no reason to stop asking.
        if !link.commands.is_ready() || link.pending() >= MOST_PENDING * link.users {
            return;
        }
        let instance = self.instance(id);
        let group = self.group(instance.group);
        if !instance.is_sentinel() {
            let primary = self.instance(group.primary);
            let primary_link = self.link(group.primary);
            let is_starting = group.succession.startup.is_starting();
            let in_doubt = group.succession.verdict != Verdict::Verified
                || is_starting
                || primary.guard == Guard::Stale
                || primary_link.auth_error.is_some();
            let of_replica = primary.o_down
                || primary.s_down
                || in_doubt
                || group.failover.in_progress()
                || instance.primary_link_down_ms != 0
                || instance.refuses_since.is_some();
            // A server of ours says soon after our first hello that it may be taken for dead quickly.
            let is_new = self.link(id).age(ConnKind::Commands, now).is_some_and(|age| age < NEW);
            let is_refused = group.replicas.values().any(|id| self.instance(*id).refuses_since.is_some());
            let of_primary = group.failover.is_planned() || in_doubt || is_refused || is_new && !self.is_guarded(id);
            let of_replica = of_replica || self.has_missed_takeover(instance);
            let watched = instance.data.holds_writes || if instance.is_replica() { of_replica } else { of_primary };
            // Clients are waiting, or an early failure detection depends on the answer.
            let is_urgent = match instance.is_primary() {
                true => instance.guard == Guard::Waits,
                false => primary_link.refused.is_some_and(|(first, _)| {
                    !primary.s_down && (instance.primary_link_up || instance.info_refresh <= Some(first))
                }),
            };
            let due = match instance.info_refresh {
                None => true,
                Some(last) if instance.promoted && group.failover.waits_for_promotion() => now - last > WATCHFUL,
                Some(last) if instance.is_primary() && is_starting && !instance.s_down => now - last > WATCHFUL,
                Some(last) if is_urgent => now - last > self.periods.info.min(URGENT),
                Some(last) => now - last > if watched { self.periods.info.min(1_000) } else { self.periods.info },
            };
            // A candidate that was not connected when all were asked, or whose question was lost with its connection.
            let connected = link.age(ConnKind::Commands, now).map(|age| now - age);
            let is_missed = instance.is_replica()
                && group.failover.state == State::SelectReplica
                && instance.info_refresh < Some(group.failover.state_since)
                && instance.info_asked < connected;
            // One question at a time, asked again when the answer is long in coming.
            if is_missed || due && instance.info_asked.is_none_or(|asked| now - asked > 1_000) {
                self.send_info(id, out);
            }
        }
        self.subscribe_to_offsets(id, out);
        let ping_period = self.group_of(id).down_after.min(self.periods.ping);
        let link = self.link(id);
        if now - link.last_pong > ping_period && link.last_ping.is_none_or(|last| now - last > ping_period / 2) {
            self.send_ping(id, out);
        }
        let instance = self.instance(id);
        // A hello to a server that holds writes back would wait with them.
        let group = self.group(instance.group);
        let paused = instance.hand_over == HandOver::Running || instance.is_primary() && group.holds_writes_back();
        if now - instance.last_pub > self.periods.publish && !paused {
            self.say_hello(id, out);
        }
    }

    pub(crate) fn send_ping(&mut self, id: InstanceId, out: &mut Outbox) {
        let ping = self.renamed(id, "PING");
        if self.send(id, vec![ping], Asked::Ping, out) {
            let now = self.now;
            let link = self.link_mut(id);
            link.last_ping = Some(now);
            link.unanswered_ping.get_or_insert(now);
        }
    }

    pub(crate) fn send_info(&mut self, id: InstanceId, out: &mut Outbox) -> bool {
        let mut info = vec![self.renamed(id, "INFO")];
        // Only a Rubellite primary without a roster reports that state. Redis 6 refuses a second argument.
        if self.is_identified(id) && self.instance(id).data.state.is_some() {
            info.extend([b"default".to_vec(), text!(authority::hello::DOWN_AFTER, self.group_of(id).down_after)]);
        }
        let sent = self.send(id, info, Asked::Info, out);
        if sent {
            self.instance_mut(id).info_asked = Some(self.now);
        }
        sent
    }

    pub(crate) fn ping_answered(&mut self, id: InstanceId, value: &Value, sent: Ms, out: &mut Outbox) {
        let now = self.now;
        let text = value.as_error().or_else(|| value.as_bytes()).unwrap_or_default();
        let serves = [&b"PONG"[..], b"LOADING", b"MASTERDOWN"].iter().any(|start| text.starts_with(start));
        let wrong_password = value.as_error().is_some_and(is_password_error);
        let link = self.link_mut(id);
        link.last_pong = now;
        if serves || wrong_password {
            link.last_avail = now;
            link.unanswered_ping = None;
        }
        if wrong_password {
            self.auth_failed(id, text, out);
            // Only a new connection logs in again, and the server's password may have changed since.
            if self.link(id).age(ConnKind::Commands, now).is_some_and(|age| age >= self.periods.ping) {
                self.reopen(id, out);
            }
        } else if serves {
            self.auth_succeeded(id, out);
            if now - sent > SLOW_PONG && self.instance(id).is_primary() && self.instance(id).info_asked.is_none() {
                self.send_info(id, out);
            }
            if text.starts_with(b"PONG") {
                self.instance_mut(id).rebooted_since = None;
            }
        } else if text.starts_with(b"BUSY") {
            let instance = self.instance(id);
            if instance.s_down && !instance.script_kill_sent {
                let args = vec![self.renamed(id, "SCRIPT"), b"KILL".to_vec()];
                self.send(id, args, Asked::Order, out);
                self.instance_mut(id).script_kill_sent = true;
            }
        }
    }

    pub(crate) fn info_answered(&mut self, id: InstanceId, value: &Value, out: &mut Outbox) {
        self.instance_mut(id).info_asked = None;
        match (value.as_error(), value.as_bytes()) {
            (Some(error), _) if is_password_error(error) => {
                let error = error.to_vec();
                self.auth_failed(id, &error, out);
            }
            (None, Some(info)) => {
                self.refresh(id, info, out);
                self.follow_if_confirmed(id, out);
            }
            (Some(error), _) => {
                let what = text!("INFO refused by ", self.described(id), ": ", error);
                self.log(LogLevel::Verbose, what, out);
            }
            _ => {}
        }
    }
}
