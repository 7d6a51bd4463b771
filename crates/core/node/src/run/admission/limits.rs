//! What one client may use, and what becomes of one that uses more.
//!
//! | limit | looked at | consequence |
//! |---|---|---|
//! | `maxclients`, `maxclients-per-address`, `protected-mode` | when it connects | an error, then the connection is closed |
//! | `maxclients-per-user` | when it authenticates | an error |
//! | `client-query-buffer-limit` | when a request is long, incomplete, or queued in a transaction | closed at once |
//! | `client-output-buffer-limit` | after each command (hard limit), each turn, each message, and by the clock (soft limit) | closed at once |
//! | `timeout` | by the clock | closed at once |
//!
//! `reserve.rs` has the rules for the connections that are accepted beyond `maxclients`.
//!
//! Output counts until it has been sent, and as soon as it is more than [`STATIC_OUTPUT`], as in every Redis: what fits the
//! buffer that a client has there is free. A client whose output has grown to [`ENOUGH_OUTPUT`] reads before its next request
//! runs, so that a pipeline of large replies takes no more memory than one of them. One that has read nothing for a while is
//! taken for somebody who sends all requests first, and is not waited for any more: both sides would wait for ever. Memory of an input buffer that was needed once is given back when the client has not needed it for a while.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use config::OutputBufferLimit;
use keyspace::UnixMillis;
use resp::error::{self, Error};
use session::{Client, ClientInfo, ClientKind, Flag, Wait};

use super::{group_port, login, reserve};
use crate::clients::memory::{LARGE_INPUT, STATIC_OUTPUT};
use crate::control::Control;
use crate::run::Executor;
use crate::server::{LogLevel, Server};
use stats::add;
use structures::hint::unlikely;

/// With so much output no further request is begun.
pub const ENOUGH_OUTPUT: usize = 256 * 1024;

/// The same where replies only refer to values: the more leave at once, the less each costs.
pub const ENOUGH_SHARED: usize = 2 * 1024 * 1024;

/// A client runs no further request while its held replies span more of the journal than this, in bytes.
const MAX_LAG: u64 = 32 << 20;

/// How long a client may read nothing before its further requests run all the same.
pub const PATIENCE_MS: i64 = 50;

/// How much input, and how much unread output, a client may cause before it has authenticated.
const UNAUTHENTICATED_INPUT: u64 = 1 << 20;
const UNAUTHENTICATED_OUTPUT: usize = 1024;

/// After so long without a request a client's input buffer is given back.
const IDLE_INPUT_MS: i64 = 2000;

/// Registers a new client, or returns why it is refused.
pub fn admit(server: &Server, control: &Control, info: &Arc<ClientInfo>) -> Result<(), Error> {
    match refusal_of_address(server, control, info) {
        None if reserve::enter(server, control, info) => {
            if info.is(Flag::GroupPort) {
                group_port::close_if_late(server, info);
            }
            Ok(())
        }
        Some(error) if !reserve::is_full(server, control) => Err(error),
        _ => Err(error::client::MAX_CLIENTS),
    }
}

fn refusal_of_address(server: &Server, control: &Control, info: &ClientInfo) -> Option<Error> {
    if info.is_local() {
        return None;
    }
    let most = control.config.clients.per_address as usize;
    if most > 0 && server.clients.connected.with_address_of(info) >= most {
        return Some(error::client::MAX_CLIENTS_OF_ADDRESS);
    }
    // A member on this host has applied protected mode to the clients that it relays.
    if !login::is_protected(control) || info.has_local_address() {
        return None;
    }
    if control.config.sources.is_of_sentinel {
        info.set(Flag::Guest, true);
        return None;
    }
    let admits_member = control.config.security.member_password.is_some() && !info.is(Flag::GroupPort);
    info.set(Flag::MemberOnly, admits_member);
    (!admits_member).then_some(error::client::PROTECTED_MODE)
}

/// Whether there is room for one more client of a user. Whoever has not said who he is counts by his address alone.
pub fn has_room(executor: &mut Executor<'_>, info: &ClientInfo, user: &[u8]) -> bool {
    let most = executor.control().config.clients.per_user as usize;
    most == 0
        || user == acl::DEFAULT_USER
        || executor.present().users.member_named(user).is_some()
        || info.texts.lock().user == user
        || executor.server.clients.connected.of_user(user) < most
}

/// Whether a client has enough to read for now.
#[inline]
pub fn has_enough(client: &Client) -> bool {
    let len = client.out.len();
    unlikely(len > ENOUGH_OUTPUT) && (len > ENOUGH_SHARED || client.out.bytes.own_len() > ENOUGH_OUTPUT)
}

/// Whether so much of a client's output waits for the journal that its further requests must wait too.
#[inline]
pub fn holds_too_much(client: &Client) -> bool {
    !client.replies.is_empty()
        && (client.replies.lag() > MAX_LAG
            || has_enough(client) && client.out.len() - client.sendable_len() > ENOUGH_OUTPUT)
}

/// Bytes of output that count for limits.
pub fn counted_output(client: &Client) -> usize {
    let own = client.out.len();
    if own > STATIC_OUTPUT { own } else { 0 }
}

/// Closes a client whose output has grown beyond its limit.
#[inline]
pub fn check_output(executor: &mut Executor<'_>, client: &mut Client) {
    let large = executor.server.life.switches.large_replies.is_on();
    if unlikely(
        client.out.len() > STATIC_OUTPUT || client.backlog.soft_limit_since.is_some() || large || client.out.is_cut,
    ) {
        check_large_output(executor, client, large);
    }
}

#[inline(never)]
fn check_large_output(executor: &mut Executor<'_>, client: &mut Client, large: bool) {
    if client.close_asap {
        return;
    }
    let used = counted_output(client) + if large && !client.out.is_empty() { STATIC_OUTPUT } else { 0 };
    let control = executor.control();
    let now = executor.server.engine.now();
    if client.out.is_cut
        || !client.auth.was_valid() && used > UNAUTHENTICATED_OUTPUT
        || exceeds(&control, client, used as u64, now)
    {
        client.close_asap = true;
        client.info.set(Flag::CloseAsap, true);
        add(&executor.counters.output_limit_disconnections, 1);
        let who = executor.server.describe(&client.info);
        executor.server.host.log(LogLevel::Warning, &log_text::client::output_limit(&who));
    }
}

/// Whether that is due between the commands of a pipeline: only what closes the client at once is looked at, and the clock is left alone.
#[inline]
pub fn may_have_too_much(server: &Server, client: &Client) -> bool {
    let (len, limit) = (client.out.len(), client.out.limit);
    client.out.is_cut
        || unlikely(len > STATIC_OUTPUT) && (limit > 0 && len >= limit || !client.auth.was_valid())
        || server.life.switches.large_replies.is_on()
}

/// The limit of a client's output, if there is one.
fn output_limit<'c>(control: &'c Control, client: &Client) -> Option<&'c OutputBufferLimit> {
    let limits = &control.config.clients.client_output_buffer_limit;
    match client.info.kind() {
        ClientKind::Normal | ClientKind::Primary => Some(&limits.normal),
        ClientKind::PubSub => Some(&limits.pubsub),
        ClientKind::Replica => limits.replica_given.then_some(&limits.replica),
    }
}

/// Where a reply that does not end is cut off, in bytes; 0 if nowhere. What is longer has its client closed.
pub fn longest_output(control: &Control, client: &Client) -> usize {
    match output_limit(control, client) {
        Some(limit) if limit.hard_bytes > 0 => (limit.hard_bytes as usize).max(STATIC_OUTPUT),
        _ => 0,
    }
}

pub fn exceeds(control: &Control, client: &mut Client, used: u64, now: UnixMillis) -> bool {
    let Some(limit) = output_limit(control, client) else { return false };
    if limit.hard_bytes > 0 && used >= limit.hard_bytes {
        return true;
    }
    if limit.soft_bytes == 0 || used < limit.soft_bytes {
        client.backlog.soft_limit_since = None;
        return false;
    }
    let since = *client.backlog.soft_limit_since.get_or_insert(now);
    // By the clock's whole seconds, like the peers: a client has up to a second more.
    now.0 / 1000 - since.0 / 1000 > limit.soft_seconds as i64
}

/// Closes a client whose request has grown beyond the limit.
pub fn check_input(executor: &mut Executor<'_>, control: &Control, client: &mut Client) {
    let queued = client.multi.as_ref().map_or(0, |multi| multi.request_bytes());
    let used = (client.input.len() + queued) as u64;
    // A slot migration sends a value of a module as one command, whatever its size.
    if (used <= control.config.clients.client_query_buffer_limit || client.info.is(Flag::SlotImport))
        && (client.auth.is_valid() || used <= UNAUTHENTICATED_INPUT)
    {
        return;
    }
    client.close_asap = true;
    client.info.set(Flag::CloseAsap, true);
    add(&executor.counters.query_limit_disconnections, 1);
    let who = executor.server.describe(&client.info);
    executor.server.host.log(LogLevel::Warning, &log_text::client::query_limit(&who));
}

/// Closes a client that has been idle for too long.
pub fn check_idle(executor: &Executor<'_>, control: &Control, client: &mut Client, now: UnixMillis) {
    let timeout = i64::from(control.config.network.timeout);
    // A primary whose Sentinels are silent is isolated. If it closed their connections, it would take them for stopped.
    let exempt = [Flag::Replica, Flag::Monitor, Flag::Primary, Flag::Blocked, Flag::PubSub, Flag::SentHello];
    let waits_for_server =
        !client.replies.is_empty() || matches!(client.wait(), Some(Wait::Parked(..) | Wait::HotLock | Wait::Turn));
    if timeout == 0 || waits_for_server || exempt.iter().any(|flag| client.info.is(*flag)) {
        return;
    }
    let is_syncing = || executor.server.replication.with(|state| state.announced(client.id()).awaits_channel);
    if now.0 - client.info.last_seen.load(Ordering::Relaxed) > timeout * 1000 && !is_syncing() {
        client.close_asap = true;
        client.info.set(Flag::CloseAsap, true);
        executor.server.host.log(LogLevel::Verbose, log_text::client::IDLE);
    }
}

/// Gives back memory of an input buffer that its client has not needed lately.
pub fn shrink_input(client: &mut Client, now: UnixMillis) {
    let idle = now.0 - client.info.last_seen.load(Ordering::Relaxed);
    let input = &mut client.input;
    let mut capacity = input.capacity();
    if idle > IDLE_INPUT_MS {
        (capacity, input.want) = (0, 0);
    } else if capacity > LARGE_INPUT && input.peak() < capacity / 2 {
        capacity = input.peak().max(STATIC_OUTPUT);
    }
    input.shrink(capacity);
}
