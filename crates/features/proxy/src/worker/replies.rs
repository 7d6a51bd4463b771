//! What arrives on a link: confirmations of its greeting, replies, messages and invalidations, and its end.

use std::net::IpAddr;

use discovery::{Address, Refusal, Role};
use newtypes::LogLevel;
use resp::error::cluster;

use super::{Socket, Verdict, Worker};
use crate::class::Topic;
use crate::client::WINDOW_BYTES;
use crate::commands::session::is_turned_away;
use crate::frame;
use crate::link::{Check, End, Link, Purpose, Recipient};
use crate::part::Form;
use crate::slab::Key;
use crate::stats::Stat;
use crate::subscription::is_notification;

/// A link that fills this much of its buffer gets one of `BUSY_BUFFER`, to need fewer reads.
const BUSY: usize = 16 * 1024;
const BUSY_BUFFER: usize = 128 * 1024;
/// How soon the keys of a blocking pop are tried again after a list waiter failed.
const AFTER_FAILURE_MS: u64 = 100;

impl Worker {
    pub(super) fn read_replies(&mut self, key: Key) {
        let Some(link) = self.router.links.get_mut(key) else { return };
        link.active_at = self.router.now;
        let (mut input, mut framer) = (std::mem::take(&mut link.input), std::mem::take(&mut link.framer));
        let is_busy = input.len() >= BUSY && link.purpose == Purpose::Shared;
        if let Some(node) = link.node.filter(|_| link.is_ready) {
            self.router.mark_up(node);
        }
        let mut at = 0;
        loop {
            let end = match framer.next(&input[at..]) {
                Ok(None) => break,
                Ok(Some(len)) => {
                    at += len;
                    self.read_frame(key, &input[at - len..at]).err()
                }
                Err(frame::Malformed) => Some(End::Failed("its reply is not valid RESP".to_owned())),
            };
            if let Some(end) = end {
                self.router.close(key, end);
                return self.remove_link(key);
            }
        }
        input.drain(..at);
        if input.is_empty() && input.capacity() > if is_busy { BUSY_BUFFER } else { BUSY } {
            input = Vec::new();
        }
        if is_busy {
            input.reserve_exact(BUSY_BUFFER.saturating_sub(input.len()));
        }
        if let Some(link) = self.router.links.get_mut(key) {
            (link.input, link.framer) = (input, framer);
        }
    }

    /// An error ends the link.
    #[inline]
    fn read_frame(&mut self, key: Key, frame: &[u8]) -> Result<(), End> {
        let link = self.router.links.get_mut(key).ok_or(End::Unused)?;
        if link.purpose == Purpose::Subscriber && link.checks.is_empty() && !matches!(frame[0], b'+' | b'-') {
            return self.read_subscriber_frame(key, frame);
        }
        if frame[0] == b'>' {
            self.read_invalidation(key, frame);
            return Ok(());
        }
        if !link.is_ready {
            let check = link.checks.pop_front();
            check.as_ref().map_or(Ok(()), |check| confirm(link, check, frame))?;
            link.is_ready = link.checks.is_empty();
            if let Some(node) = link.node.filter(|_| link.is_ready) {
                self.router.mark_up(node);
            }
            if check.is_some() {
                self.router.touch(key);
                return Ok(());
            }
        }
        self.read_reply(key, frame)
    }

    #[inline]
    fn read_reply(&mut self, key: Key, frame: &[u8]) -> Result<(), End> {
        let link = self.router.links.get_mut(key).ok_or(End::Unused)?;
        let Some(pending) = link.pending.front_mut() else {
            return Err(End::Failed("it sent a reply without a request".to_owned()));
        };
        if pending.ignored > 0 {
            pending.ignored -= 1;
            return Ok(());
        }
        if pending.queued > 0 {
            pending.queued -= 1;
            link.queue_error = link.queue_error.take().or_else(|| frame::error(frame).map(<[u8]>::to_vec));
            return Ok(());
        }
        let recipient = pending.recipient;
        link.pending.pop_front();
        let (queue_error, is_retired) = (link.queue_error.take(), link.node.is_none());
        match recipient {
            Recipient::Part { client, number } => {
                let Some(connection) = self.connections.get_mut(client) else { return Ok(()) };
                let index = (number - connection.client.first) as usize;
                self.router.answered(&mut connection.client, index, key, frame, queue_error.as_deref());
                if is_retired {
                    // No invalidation will follow for what this reply contains.
                    connection.client.invalidate_all();
                }
                self.schedule(client);
            }
            Recipient::Check { client, number } => {
                let error = queue_error.as_deref().or(frame::error(frame));
                let Some(connection) = self.connections.get_mut(client) else { return Ok(()) };
                let index = (number - connection.client.first) as usize;
                if connection.client.queue[index].form == Form::Script {
                    self.router.probed_script(&mut connection.client, index, key, error);
                } else {
                    link.accepts_transactions = error.is_none();
                    let script_refusal = link.script_refusal.take();
                    self.router.checked_transactions(
                        &mut connection.client,
                        index,
                        error.or(script_refusal.as_deref()),
                    );
                }
                self.schedule(client);
            }
            Recipient::ListWaiter if frame::is_null(frame) => self.router.arm(key),
            Recipient::ListWaiter if frame::error(frame).is_some() => {
                std::mem::take(&mut link.sleepers)
                    .into_iter()
                    .for_each(|client| self.wake_task(client, AFTER_FAILURE_MS));
            }
            Recipient::ListWaiter => link.sleepers.pop_front().into_iter().for_each(|client| self.wake_task(client, 0)),
            Recipient::ScriptLoad => {
                let refusal = frame::error(frame).filter(|error| matches!(rejection(frame, error), End::Failed(_)));
                link.script_loads -= 1;
                // Other errors, such as `BUSY`, would fail a transaction instead of delaying it.
                link.script_refusal = refusal.filter(|error| Refusal::parse(error).is_some()).map(<[u8]>::to_vec);
                if refusal.is_some() {
                    self.router.forget_loaded(key);
                }
            }
            Recipient::Nobody => {
                if let Some(error) = frame::error(frame).filter(|_| link.purpose == Purpose::Subscriber) {
                    self.router.shared.request_refresh();
                    return Err(rejection(frame, error));
                }
            }
        }
        Ok(())
    }

    fn read_subscriber_frame(&mut self, key: Key, frame: &[u8]) -> Result<(), End> {
        let link = self.router.links.get_mut(key).filter(|link| link.end.is_none()).ok_or(End::Unused)?;
        let connection = link.owner.and_then(|owner| self.connections.get_mut(owner)).ok_or(End::Unused)?;
        let (client, owner) = (&mut connection.client, link.owner.ok_or(End::Unused)?);
        let mut fields = frame::elements(frame).into_iter().flatten().map(frame::bulk);
        let (Some(Some(word)), Some(Some(name))) = (fields.next(), fields.next()) else {
            return Err(End::Failed("it sent an unexpected reply to a subscriber".to_owned()));
        };
        for topic in Topic::ALL {
            if word == topic.message() {
                let channel = if topic == Topic::Pattern { fields.next().flatten().unwrap_or_default() } else { name };
                let is_primary = link.node.is_some_and(|node| !self.router.topology.nodes[node].is_replica);
                // An ordinary message reaches every node, and is taken from one.
                let is_wanted = if topic == Topic::ShardChannel || is_notification(channel) {
                    is_primary
                } else {
                    client.home == Some(key)
                };
                if is_wanted && client.subscriptions.of(topic).contains(name) {
                    client.push(frame);
                    self.schedule(owner);
                }
                return Ok(());
            }
            if word == topic.subscribe() {
                link.subscriptions.of_mut(topic).insert(name.to_vec());
                client.is_closing |= client.lost_home.take_if(|_| client.home == Some(key)) == Some(link.endpoint);
            } else if word == topic.unsubscribe() {
                link.subscriptions.of_mut(topic).remove(name);
                // A server ends a shard subscription by itself when the slot moves.
                client.needs_restore |= topic == Topic::ShardChannel;
            }
        }
        if link.pending.is_empty() {
            self.router.shared.request_refresh();
        } else {
            self.read_reply(key, frame)?;
        }
        // The next frame may be the first message of the new subscription.
        self.advance(owner);
        Ok(())
    }

    fn read_invalidation(&mut self, key: Key, frame: &[u8]) {
        let Some(owner) = self.router.links.get(key).filter(|link| link.is_usable()).and_then(|link| link.owner) else {
            return;
        };
        let Some(client) = self.connections.get_mut(owner).map(|connection| &mut connection.client) else { return };
        if client.backlog() > WINDOW_BYTES {
            client.invalidate_all();
        } else if client.tracking.is_some() {
            client.push(frame);
        }
        self.schedule(owner);
    }

    pub(super) fn wake_task(&mut self, owner: Key, delay_ms: u64) {
        if let Some(task) = self.connections.get_mut(owner).and_then(|connection| connection.task.as_mut()) {
            task.not_before = task.not_before.min(self.router.now + delay_ms);
            self.schedule(owner);
        }
    }

    /// Removes a link that has ended, and resolves the parts that it carried.
    pub(super) fn remove_link(&mut self, key: Key) {
        let Some(link) = self.router.links.remove(key) else { return };
        self.router.stats.add(Stat::Links, -1);
        if let Some(token) = link.token {
            // A request that is stuck in the system's buffer must not arrive after the client's later ones.
            let verdict = if matches!(link.end, Some(End::Failed(_))) { Verdict::Abort } else { Verdict::Close };
            self.set_socket(token, Socket::Ended(verdict));
            self.ended.push(token);
        }
        self.note_failure(&link);
        for pending in &link.pending {
            if let Recipient::Part { client, number } | Recipient::Check { client, number } = pending.recipient
                && let Some(connection) = self.connections.get_mut(client)
            {
                let was_sent = link.has_sent(pending) && matches!(pending.recipient, Recipient::Part { .. });
                let index = (number - connection.client.first) as usize;
                self.router.lost(&mut connection.client, index, &link, was_sent);
                self.schedule(client);
            }
        }
        if link.has_failed_login() && !link.to_replica {
            self.revoke(&link);
        }
        if let Purpose::ListWaiter(list) = &link.purpose {
            let mut waiters = link.pool.list_waiters.borrow_mut();
            if waiters.get(list) == Some(&key) {
                waiters.remove(list);
            }
            link.sleepers.iter().for_each(|&client| self.wake_task(client, AFTER_FAILURE_MS));
        }
        let Some(owner) = link.owner else { return };
        let Some(client) = self.connections.get_mut(owner).map(|connection| &mut connection.client) else { return };
        client.links.retain(|&own| own != key);
        let is_rejected = matches!(link.end, Some(End::Rejected(_)));
        match link.purpose {
            // A server, too, disconnects a subscriber whose user has lost its permission.
            Purpose::Subscriber if is_rejected && !client.subscriptions.is_empty() => client.is_closing = true,
            Purpose::Private if is_rejected && client.tracking.is_some() => client.is_closing = true,
            Purpose::Subscriber => {
                client.needs_restore = true;
                self.router.lose_subscriptions(client, &link);
            }
            Purpose::Private
                if client.tracking.is_some() && link.end.as_ref().is_some_and(|end| !matches!(end, End::Unused)) =>
            {
                client.needs_restore = true;
                if link.is_ready {
                    client.invalidate_all();
                }
            }
            Purpose::Private | Purpose::Shared | Purpose::Spare | Purpose::ListWaiter(_) => {}
        }
        self.schedule(owner);
    }

    fn note_failure(&mut self, link: &Link) {
        let Some(node) = link.node.and_then(|_| self.router.topology.node_at(link.endpoint)) else { return };
        let reason = match &link.end {
            Some(End::Failed(reason)) => format!("{}: {reason}", link.address),
            Some(End::Rejected(_)) if link.to_replica => format!("{} rejects the connection", link.address),
            _ => return,
        };
        self.router.stats.add(Stat::LinksLost, 1);
        self.router.epoch += u64::from(link.is_ready);
        self.router.shared.request_refresh();
        if !link.is_ready {
            if self.router.is_up(node) {
                self.router.shared.process.log(LogLevel::Notice, &format!("Cannot use {reason}"));
            }
            self.router.mark_down(node, reason);
        }
    }
}

/// Checks a reply to the greeting.
#[cold]
fn confirm(link: &mut Link, check: &Check, frame: &[u8]) -> Result<(), End> {
    let is_shut_out = is_turned_away(frame) || frame::error_code(frame) == Some(b"NOAUTH");
    match (frame::error(frame), check) {
        (Some(error), _) if is_shut_out || *check == Check::Succeeds => return Err(rejection(frame, error)),
        (None, Check::Role(expected)) => match Role::parse(&frame::decode(frame)) {
            Ok(Role::Primary) if !link.to_replica => {}
            Ok(Role::Replica { is_connected: true, primary }) if link.to_replica => {
                if !may_be_same(&primary, expected) {
                    return Err(End::Failed(format!("it is a replica of {primary}, not of {expected}")));
                }
            }
            _ => return Err(End::Failed("its role is not the one that the Sentinels report".to_owned())),
        },
        (error, Check::Node(id))
            if error.map_or(frame::bulk(frame) != Some(id.as_str().as_bytes()), |error| {
                error == cluster::DISABLED.text()
            }) =>
        {
            return Err(End::Failed("another server has taken its address".to_owned()));
        }
        (None, Check::Id) => link.id = frame::int(frame),
        _ => {}
    }
    Ok(())
}

/// A replica may know its primary by a host name that the Sentinels report as an IP address, or the reverse.
fn may_be_same(one: &Address, other: &Address) -> bool {
    let (Address::Tcp { host, port }, Address::Tcp { host: other_host, port: other_port }) = (one, other) else {
        return one == other;
    };
    let ip = |host: &str| host.parse::<IpAddr>().ok().map(|ip| ip.to_canonical());
    port == other_port && ip(host).zip(ip(other_host)).is_none_or(|(one, other)| one == other)
}

/// How a link ends after this error: for now, or for good.
fn rejection(frame: &[u8], error: &[u8]) -> End {
    if Refusal::parse(error).is_some() || frame::error_code(frame) == Some(b"BUSY") {
        End::Failed(format!("it answered {}", error.escape_ascii()))
    } else {
        End::Rejected(error.to_vec())
    }
}
