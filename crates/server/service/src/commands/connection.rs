//! AUTH, HELLO, PING, ECHO, SELECT, QUIT, RESET.

use std::sync::atomic::Ordering;

use acl::UserId;
use keyspace::DbIndex;
use node::run::Executor;
use node::run::admission::{limits, login};
use node::run::effects::denials;
use node::run::effects::subscriptions;
use node::run::transaction;
use resp::error::{self, Error};
use resp::reply::Proto;
use session::{Client, Flag, Label, ReplyMode};
use structures::number;

use super::{Call, ControlBinding, Done, free};

pub(super) const TABLE: &[ControlBinding] = &[
    free("ping", ping),
    free("echo", echo),
    free("select", select),
    free("auth", auth),
    free("hello", hello),
    free("quit", quit),
    free("reset", reset),
];

fn ping(call: &mut Call<'_, '_>) -> Done {
    if call.args.len() > 2 {
        return Err(error::common::wrong_arity("ping"));
    }
    let out = &mut call.client.out;
    let message = call.args.get(1);
    if out.proto == Proto::Resp2 && !call.client.subscriptions.is_empty() {
        out.array(2);
        out.bulk(b"pong");
        out.bulk(message.unwrap_or_default());
    } else if let Some(message) = message {
        out.bulk(message);
    } else {
        out.status("PONG");
    }
    Ok(())
}

fn echo(call: &mut Call<'_, '_>) -> Done {
    call.client.out.bulk(call.args.at(1));
    Ok(())
}

fn select(call: &mut Call<'_, '_>) -> Done {
    let databases = call.executor.control().env.databases;
    match number::parse_i64(call.args.at(1)) {
        None => Err(error::common::NOT_INTEGER),
        Some(n) if n < 0 || n >= i64::from(databases) => Err(error::common::DB_OUT_OF_RANGE),
        Some(n) => {
            set_db(call.client, DbIndex(n as u16));
            call.client.out.ok();
            Ok(())
        }
    }
}

fn set_db(client: &mut Client, db: DbIndex) {
    client.db = db;
    client.info.db.store(u32::from(db.0), Ordering::Relaxed);
}

/// Lets a client in as a user, or says why not. `verb` is how it asked.
pub(super) fn authenticate(
    executor: &mut Executor<'_>,
    client: &mut Client,
    user: &[u8],
    password: &[u8],
    verb: &[u8],
) -> Done {
    let control = executor.control();
    let needs_lease = control.users.member_named(user).is_none() && login::check(executor.server, &control, client)?;
    match control.users.authenticate(user, password) {
        Some(_) if !limits::has_room(executor, &client.info, user) => Err(error::client::MAX_CLIENTS_OF_USER),
        Some(id) => {
            if needs_lease {
                executor.hold_for_lease();
            }
            client.auth.set(true);
            if id == acl::UserId::DEFAULT && !control.users.default_user().nopass {
                client.info.set(Flag::Guest, false);
            }
            client.pending_names = None;
            executor.server.clients.become_user(client, id, user);
            Ok(())
        }
        None => {
            denials::note_failed_login(executor, client, user, verb);
            Err(error::acl::WRONGPASS)
        }
    }
}

fn auth(call: &mut Call<'_, '_>) -> Done {
    let (user, password) = match call.args.len() {
        2 => {
            if call.executor.control().users.default_user().nopass {
                return Err(error::acl::AUTH_WITHOUT_PASSWORD);
            }
            (acl::DEFAULT_USER, call.args.at(1))
        }
        3 => (call.args.at(1), call.args.at(2)),
        _ if call.args.at(1) == challenge::login::USER => return super::member_login::step(call),
        _ => return Err(error::common::SYNTAX),
    };
    authenticate(call.executor, call.client, user, password, call.args.at(0))?;
    call.client.out.ok();
    Ok(())
}

fn hello(call: &mut Call<'_, '_>) -> Done {
    let mut proto = None;
    let mut next = 1;
    if let Some(arg) = call.args.get(1) {
        proto = match number::parse_i64(arg) {
            None => return Err(error::client::HELLO_VERSION),
            Some(2) => Some(Proto::Resp2),
            Some(3) => Some(Proto::Resp3),
            Some(_) => return Err(error::client::NOPROTO),
        };
        next = 2;
    }
    let (mut credentials, mut name) = (None, None);
    while let Some(option) = call.args.get(next) {
        let more = call.args.len() - next - 1;
        if option.eq_ignore_ascii_case(b"auth") && more >= 2 {
            credentials = Some((call.args.at(next + 1), call.args.at(next + 2)));
            next += 3;
        } else if option.eq_ignore_ascii_case(b"setname") && more >= 1 {
            name = Some(call.args.at(next + 1));
            check_name(call.args.at(next + 1))?;
            next += 2;
        } else {
            return Err(error::client::hello_option(option));
        }
    }
    if let Some((user, password)) = credentials {
        authenticate(call.executor, call.client, user, password, call.args.at(0))?;
    }
    if !call.client.auth.is_valid() {
        let control = call.executor.control();
        if login::is_member_only(&control, call.client) {
            return Err(error::config::shared::MEMBER_ONLY);
        }
        return Err(if control.users.is_gated() { error::config::shared::GATED } else { error::client::HELLO_NOAUTH });
    }
    if let Some(name) = name {
        call.client.info.texts.lock().set_label(Label::Name, name);
    }
    if let Some(proto) = proto {
        call.client.out.proto = proto;
        call.client.info.resp.store(proto.number() as u32, Ordering::Relaxed);
    }
    let control = call.executor.control();
    let id = call.client.id();
    let out = &mut call.client.out;
    let zone = &control.config.cluster.availability_zone;
    let is_sentinel = call.executor.server.is_sentinel();
    out.map(6 + usize::from(!is_sentinel) + usize::from(!zone.is_empty()));
    out.bulk(b"server");
    out.bulk(if control.config.general.extended_redis_compatibility { b"redis" } else { &b"rubellite"[..] });
    out.bulk(b"version");
    out.bulk(platform::product::COMPATIBLE_VERSION.as_bytes());
    out.bulk(b"proto");
    out.integer(out.proto.number());
    out.bulk(b"id");
    out.integer(id as i64);
    out.bulk(b"mode");
    if is_sentinel {
        out.bulk(b"sentinel");
    } else {
        out.bulk(if control.cluster.is_some() { b"cluster" } else { b"standalone" });
        out.bulk(b"role");
        out.bulk(if control.is_replica() { b"replica" } else { b"master" });
    }
    out.bulk(b"modules");
    super::module::describe(out, is_sentinel);
    if !zone.is_empty() {
        out.bulk(b"availability_zone");
        out.bulk(zone);
    }
    Ok(())
}

/// Names must survive CLIENT LIST: no spaces, no control characters.
pub(crate) fn check_name(name: &[u8]) -> Result<(), Error> {
    name.iter().all(|b| (b'!'..=b'~').contains(b)).ok_or(error::client::NAME)
}

fn quit(call: &mut Call<'_, '_>) -> Done {
    call.client.out.ok();
    call.client.close_after_reply = true;
    call.client.info.set(Flag::CloseAfterReply, true);
    Ok(())
}

fn reset(call: &mut Call<'_, '_>) -> Done {
    let (executor, client) = (&mut *call.executor, &mut *call.client);
    transaction::discard(executor, client);
    subscriptions::hear_last(executor, client);
    subscriptions::unsubscribe_all(executor, client);
    node::run::effects::subscriptions::leave_monitor(executor, client);
    executor.server.tracker(executor.counters).end(client);
    set_db(client, DbIndex(0));
    client.out.proto = Proto::Resp2;
    client.info.resp.store(2, Ordering::Relaxed);
    client.reply_mode = ReplyMode::On;
    client.replies.exempt = journal::Levels::NONE;
    client.fieldsets = None;
    for flag in [Flag::NoTouch, Flag::NoEvict, Flag::ReadOnly, Flag::ImportSource] {
        client.info.set(flag, false);
    }
    client.info.texts.lock().set_label(Label::Name, b"");
    executor.server.clients.become_user(client, UserId::DEFAULT, acl::DEFAULT_USER);
    let is_open = login::is_open_to(&executor.control(), client);
    client.auth.set(is_open);
    client.out.status("RESET");
    Ok(())
}
