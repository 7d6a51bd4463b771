//! `maxclients`, and the reserve that lets replicas, Sentinels, `_member` and local administrators into a full server.
//!
//! A server learns what a connection is only from its commands. So a full server accepts a connection on probation:
//!
//! ```text
//!   connect ─┬─ there is room ──► Regular
//!            ├─ local ──────────► Admin ───┬─ a replica, a Sentinel, `_member` ───► Peer
//!            └─ otherwise ──────► Pending ─┴─ an application's command ───────────► refused
//!                                    └─ after a second, or for a newer connection ► refused
//! ```
//!
//! Invariants
//! 1. Only a client with a regular place runs an application's commands. Other clients get one if it is free.
//! 2. Each kind of place has its own limit, so no kind of client uses up the places of another.
//! 3. A silent client cannot hold the reserve: the oldest gives way to a new one.
//! 4. A client whose peer has closed gives up its place, even while commands or held replies keep it connected.
//!    The number of such clients is limited; see [`vacate`].

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use command::registry::RowId;
use command::row::{Flags, Group, Row};
use config::directives::security::MEMBER_USER;
use keyspace::UnixMillis;
use resp::args::Args;
use resp::error::{self, Error};
use session::{Client, ClientInfo, Flag, Message, Place};
use stats::add;

use super::{asked, may_enter};
use crate::control::Control;
use crate::run::Executor;
use crate::server::Server;

const ADMIN_PLACES: usize = 4;
const PEER_PLACES: usize = 64;
const PENDING_PLACES: usize = 64;
const DISCONNECTED_PLACES: usize = 1024;
/// How many descriptors regular clients leave to the reserve, if the limit of open files is what fills the server.
const RESERVED_DESCRIPTORS: usize = 32;
/// How long a pending client has to identify itself, and how long an idle admin client is sure of its place.
const GRACE_MS: i64 = 1000;
/// At this age a refused client is closed even if it has not read its replies.
const UNREAD_MS: i64 = 10_000;

/// What a command shows about its client.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// A replica or Sentinel sends it before it identifies itself.
    Login,
    /// It identifies a replica or Sentinel.
    Introduction,
    /// It sets up a connection, for a tool or for an application.
    Setup,
    Administration,
    /// Sentinels send it, but so do applications.
    Monitoring,
    Application,
}

fn purpose(row: &Row, args: &Args<'_>, is_logged_in: bool) -> Purpose {
    let is_for_sentinels = |channel: &[u8]| channel.starts_with(b"__sentinel__:");
    let is_sentinel =
        |name: &[u8]| name.starts_with(b"sentinel-") && (name.ends_with(b"-cmd") || name.ends_with(b"-pubsub"));
    match (row.fullname, row.group) {
        _ if !row.accepts(args.len()) => Purpose::Setup,
        ("auth" | "sentinel|myid", _) => Purpose::Login,
        ("hello", _) if args.get(3) == Some(MEMBER_USER) => Purpose::Login,
        // A replica begins with PING, and takes NOAUTH for an answer.
        ("ping", _) if !is_logged_in => Purpose::Login,
        ("replconf" | "psync" | "sync", _) => Purpose::Introduction,
        ("client|setname", _) if is_sentinel(args.at(2)) => Purpose::Introduction,
        ("subscribe", _) if args.iter().skip(1).all(is_for_sentinels) => Purpose::Administration,
        ("publish", _) if is_for_sentinels(args.at(1)) => Purpose::Monitoring,
        ("ping" | "multi" | "exec" | "discard", _) => Purpose::Monitoring,
        (_, Group::Server) => Purpose::Administration,
        (_, Group::Scripting) if row.has(Flags::ALLOW_BUSY) => Purpose::Administration,
        _ if row.has(Flags::NO_AUTH) => Purpose::Setup,
        // SELECT, READONLY and the like.
        _ if row.has(Flags::FAST) => Purpose::Application,
        (_, Group::Connection) if !row.has(Flags::ADMIN) => Purpose::Setup,
        (_, Group::Connection | Group::Cluster | Group::Sentinel) => Purpose::Administration,
        _ => Purpose::Application,
    }
}

/// How many regular places there are.
fn regular_places(server: &Server, control: &Control) -> usize {
    let descriptors = server.clients.descriptors();
    let kept = RESERVED_DESCRIPTORS.min(descriptors / 8) + server.clients.connected.count(Place::Disconnected);
    let unserved = server.clients.group_port.unserved();
    let places = (control.config.clients.maxclients as usize).saturating_sub(unserved);
    places.min(descriptors.saturating_sub(kept + 2 * unserved))
}

/// Whether all regular places are taken.
pub(crate) fn is_full(server: &Server, control: &Control) -> bool {
    server.clients.connected.count(Place::Regular) >= regular_places(server, control)
}

/// Registers a new client in the best place that is free. Returns false if there is none.
pub(crate) fn enter(server: &Server, control: &Control, info: &Arc<ClientInfo>) -> bool {
    let connected = &server.clients.connected;
    if connected.add_within(info, Place::Regular, regular_places(server, control)) {
        return true;
    }
    // Replicas, Sentinels and administrators use the server's own port.
    if info.is(Flag::GroupPort) {
        return false;
    }
    info.set(Flag::Surplus, true);
    let add_pending = || connected.add_within(info, Place::Pending, PENDING_PLACES);
    let displace_oldest = || connected.holders(Place::Pending).iter().any(|it| displace(server, it, Place::Pending));
    info.is_local() && connected.add_within(info, Place::Admin, ADMIN_PLACES)
        || add_pending()
        || displace_oldest() && add_pending()
}

/// Takes a client's place at once. Its own thread then refuses it.
fn displace(server: &Server, info: &ClientInfo, place: Place) -> bool {
    let is_displaced = server.clients.connected.move_within(info.id, place, Place::Displaced, PENDING_PLACES);
    if is_displaced {
        server.clients.mailboxes[info.thread].post(Message::Displaced { client: info.id });
    }
    is_displaced
}

fn take_regular_place(server: &Server, control: &Control, info: &ClientInfo, from: Place) -> bool {
    let has_moved =
        server.clients.connected.move_within(info.id, from, Place::Regular, regular_places(server, control));
    info.set(Flag::Surplus, !has_moved);
    has_moved
}

/// Gives a pending client an admin place: a free one, one whose client has never sent a command, or that of the longest
/// idle.
fn take_admin_place(server: &Server, info: &ClientInfo) -> bool {
    let (connected, now) = (&server.clients.connected, server.engine.now().0);
    let take = || connected.move_within(info.id, Place::Pending, Place::Admin, ADMIN_PLACES);
    let displace_idle = || {
        let idle_since = |it: &ClientInfo| match it.last_command.load(Relaxed) {
            u32::MAX => i64::MIN,
            _ => it.last_seen.load(Relaxed),
        };
        let holders = connected.holders(Place::Admin);
        let idle = holders.iter().filter(|it| !it.is(Flag::Blocked) && !it.is(Flag::Monitor));
        let longest = idle.min_by_key(|it| idle_since(it));
        longest.is_some_and(|it| idle_since(it) <= now - GRACE_MS && displace(server, it, Place::Admin))
    };
    take() || displace_idle() && take()
}

/// Gives `_member` a place, wherever it connects from. The polls of a group's members would use up the admin places.
fn take_member_place(server: &Server, control: &Control, info: &ClientInfo, from: Place) -> bool {
    let is_member = control.users.member_named(&info.texts.lock().user).is_some();
    is_member && server.clients.connected.move_within(info.id, from, Place::Peer, PEER_PLACES)
}

/// Checks a command of a client that has no regular place. After an error the client is closed.
#[cold]
pub(crate) fn check(executor: &mut Executor<'_>, client: &mut Client, id: RowId, args: Args<'_>) -> Result<(), Error> {
    let control = executor.control();
    if may_run(executor.server, &control, client, id, args) {
        return Ok(());
    }
    add(&executor.counters.rejected_connections, 1);
    client.close_after_reply = true;
    Err(error::client::MAX_CLIENTS)
}

fn may_run(server: &Server, control: &Control, client: &Client, id: RowId, args: Args<'_>) -> bool {
    let (connected, info, row) = (&server.clients.connected, &*client.info, server.registry.row(id));
    let Some(place @ (Place::Pending | Place::Admin | Place::Peer)) = connected.place(info.id) else { return false };
    let is_logged_in = may_enter(control, client);
    let purpose = purpose(row, &args, is_logged_in);
    if place == Place::Peer && purpose != Purpose::Application || take_regular_place(server, control, info, place) {
        return true;
    }
    // Such a command gets its usual error, and earns no place.
    let is_denied =
        || !is_logged_in || control.users.check(client.user, &asked(control, client, id, row, args)).is_err();
    match purpose {
        Purpose::Login => true,
        Purpose::Application => false,
        _ if take_member_place(server, control, info, place) => true,
        Purpose::Introduction => is_denied() || connected.move_within(info.id, place, Place::Peer, PEER_PLACES),
        Purpose::Setup => info.is_local(),
        Purpose::Administration => {
            info.is_local() && (place == Place::Admin || is_denied() || take_admin_place(server, info))
        }
        Purpose::Monitoring => false,
    }
}

/// Ends the probation of a pending client when its time is up. Returns whether the client must be checked again.
pub(crate) fn check_pending(executor: &Executor<'_>, control: &Control, client: &mut Client, now: UnixMillis) -> bool {
    let (server, info) = (executor.server, &*client.info);
    let place = info.is(Flag::Surplus).then(|| server.clients.connected.place(info.id)).flatten();
    let Some(place @ (Place::Pending | Place::Displaced)) = place else { return false };
    let has_had = |ms: i64| !(0..ms).contains(&(now.0 - info.created));
    if client.close_after_reply {
        client.close_asap |= has_had(UNREAD_MS);
    } else if place == Place::Pending && has_had(GRACE_MS) && client.is_ready() {
        let stays = take_regular_place(server, control, info, place)
            || take_member_place(server, control, info, place)
            || info.is_local() && server.clients.connected.move_within(info.id, place, Place::Admin, ADMIN_PLACES);
        if !stays {
            refuse(executor, client);
        }
    }
    true
}

/// Closes a client that has lost its place.
pub(crate) fn refuse(executor: &Executor<'_>, client: &mut Client) {
    if client.is_ready() {
        client.out.error(&error::client::MAX_CLIENTS);
        client.close_after_reply = true;
    } else if client.close_after_reply {
        return;
    } else {
        // The error would be taken for the reply to a command that may have had an effect.
        client.close_asap = true;
    }
    add(&executor.counters.rejected_connections, 1);
}

/// Frees the place of a client whose peer has closed. `is_finished` says that only its held replies are left, which a
/// peer that has closed just its sending side still reads. If too many such clients wait, it keeps its place, unless
/// it is finished and the server is full: then it is closed.
pub(crate) fn vacate(server: &Server, control: &Control, client: &mut Client, is_finished: bool) {
    let (connected, id) = (&server.clients.connected, client.id());
    let Some(place) = connected.place(id).filter(|place| is_finished || *place == Place::Regular) else { return };
    let most = DISCONNECTED_PLACES.min(server.clients.descriptors() / 8);
    let has_moved = place == Place::Disconnected || connected.move_within(id, place, Place::Disconnected, most);
    client.info.set(Flag::Disconnected, is_finished && has_moved);
    client.close_asap |= is_finished && !has_moved && is_full(server, control);
}
