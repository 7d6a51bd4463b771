//! Commands that change the state of the connection: `AUTH`, `HELLO`, `SELECT` and `RESET`.
//!
//! The state selects the pool whose links the client shares. The servers verify each change before it takes effect.

use std::rc::Rc;

use discovery::Refusal;
use resp::error::{acl, client as client_errors, common, proxy as errors};
use resp::{Args, Error, Proto, Reply, integer};

use super::task::{Flow, Task, answer, call, fail, finish, reject, start, words};
use crate::client::{Access, Client};
use crate::frame;
use crate::link::{Link, Purpose};
use crate::part::{Part, State, Target, Via};
use crate::pool::{Login, Profile};
use crate::router::Router;
use crate::shared::ClientInfo;
use crate::stats::Stat;

/// For how long the servers' answer to whether the default user needs a password is believed.
const PROBE_VALID_MS: u64 = 1000;
/// A server closes a connection that sends a longer argument before it has authenticated.
const LONGEST_CREDENTIAL: usize = 16 * 1024;

/// Decides whether a new client must authenticate. An established link cannot tell, because a server leaves it
/// authenticated when a password is set later.
pub fn check_access(router: &mut Router, client: &mut Client) -> Option<Task> {
    if let Some((needs_password, at)) = router.needs_password
        && router.now < at + PROBE_VALID_MS
    {
        return admit(router, client, needs_password);
    }
    // The first attempt waits for no failover, so that a local client can ask `INFO` what is wrong.
    let is_first = client.access == Access::Unchecked && client.is_local;
    let probe = |word: &str| {
        let part = Part::ask(&[word], Target::Any).via(Via::Trial);
        if is_first { part.once() } else { part }
    };
    client.trial = Some(router.pools.get(Profile { login: Login::Probe, ..Profile::default() }));
    router.submit(client, probe("RESET"));
    call(router, client, probe("PING"), move |router, client, part| {
        if part.state == State::Failed || is_turned_away(part.reply()) {
            let error = Error::foreign(frame::error(part.reply()).unwrap_or_default());
            client.access = if is_first { Access::DiagnosisOnly } else { Access::Unavailable(error) };
            return None;
        }
        let needs_password = frame::error_code(part.reply()) == Some(b"NOAUTH");
        router.needs_password = Some((needs_password, router.now));
        router.shared.set_needs_password(needs_password);
        admit(router, client, needs_password)
    })
}

/// Whether the reply is that of a server that accepts no more connections, or none from this host.
pub fn is_turned_away(reply: &[u8]) -> bool {
    matches!(frame::error_code(reply), Some(b"DENIED")) || frame::error(reply).is_some_and(errors::is_connection_limit)
}

fn admit(router: &mut Router, client: &mut Client, needs_password: bool) -> Option<Task> {
    client.access = if needs_password { Access::NeedsAuth } else { Access::Granted };
    if !needs_password && !client.is_local && router.shared.settings.protected_mode {
        router.stats.add(Stat::Rejected, 1);
        client.is_closing = true;
        return fail(client, &errors::PROTECTED_MODE);
    }
    None
}

pub fn auth(client: &mut Client, args: Args<'_>) -> Flow {
    if args.len() > 3 {
        return reject(client, &common::SYNTAX);
    }
    let credentials = words(args, 1);
    start(|router, client| {
        authenticate(router, client, credentials, |_, client| {
            client.answer(Reply::ok);
            None
        })
    })
}

/// Continues with `next` if a server accepts the credentials.
fn authenticate(
    router: &mut Router,
    client: &mut Client,
    credentials: Vec<Vec<u8>>,
    next: impl FnOnce(&mut Router, &mut Client) -> Option<Task> + 'static,
) -> Option<Task> {
    if credentials.iter().any(|word| word.len() > LONGEST_CREDENTIAL) {
        return fail(client, &acl::WRONGPASS);
    }
    let command = [&[b"AUTH".to_vec()], &credentials[..]].concat();
    try_out(
        router,
        client,
        Profile { login: Login::Verifier, ..Profile::default() },
        &command.clone(),
        move |router, client, _| {
            client.access = Access::Granted;
            // The client's own links log in again, so that they keep their subscriptions, watched keys and tracking.
            for key in client.links.clone() {
                if router.links.get(key).is_some_and(|link| {
                    link.is_ready && link.node.is_some_and(|node| router.topology.nodes[node].is_healthy())
                }) {
                    router.submit(client, Part::ask(&command, Target::Link(key)));
                }
            }
            Some(Task::new(|router, client, parts| {
                let profile = Profile { login: Login::Auth(credentials), ..client.pool.profile.clone() };
                for key in parts.iter().filter(|part| frame::error(part.reply()).is_none()).filter_map(|part| part.link)
                {
                    if let Some(link) = router.links.get_mut(key) {
                        link.pool =
                            router.pools.get(Profile { login: profile.login.clone(), ..link.pool.profile.clone() });
                    }
                }
                switch(router, client, profile);
                next(router, client)
            }))
        },
    )
}

/// Sends a command on a link with this profile. Its error ends the task, and any other reply goes to `next`.
fn try_out(
    router: &mut Router,
    client: &mut Client,
    profile: Profile,
    command: &[impl AsRef<[u8]>],
    next: impl FnOnce(&mut Router, &mut Client, &[u8]) -> Option<Task> + 'static,
) -> Option<Task> {
    client.trial = Some(router.pools.get(profile));
    call(router, client, Part::ask(command, Target::Any).via(Via::Trial), |router, client, part| {
        client.trial = None;
        // No server has judged the command. Pipelined requests must not run as the wrong user or in the wrong database.
        client.is_closing |=
            is_turned_away(part.reply()) || frame::error(part.reply()).and_then(Refusal::parse).is_some();
        if frame::error(part.reply()).is_some() {
            finish(client, part.reply())
        } else {
            next(router, client, part.reply())
        }
    })
}

/// Moves the client to another pool. Those of its own links that have the old state are replaced.
fn switch(router: &mut Router, client: &mut Client, profile: Profile) {
    let pool = router.pools.get(profile);
    if Rc::ptr_eq(&pool, &client.pool) {
        return;
    }
    client.pool = pool.clone();
    let is_outdated = |link: &Link| {
        let (old, new) = (&link.pool.profile, &pool.profile);
        old.login != new.login
            || old.is_resp3 != new.is_resp3
            || (old.db != new.db && link.purpose != Purpose::Subscriber)
    };
    router.release(client, is_outdated);
    client.out.proto = pool.profile.proto();
    client.tracking = client.tracking.take().filter(|_| pool.profile.is_resp3);
    client.invalidate_all();
    client.needs_restore = true;
    update_info(router, client, |info| {
        (info.user, info.db, info.resp) =
            (pool.profile.user().to_vec(), pool.profile.db, pool.profile.proto().number());
    });
}

pub fn select(client: &mut Client, args: Args<'_>) -> Flow {
    let db = match integer::parse(&args[1]).map(i32::try_from) {
        Some(Ok(db)) if db >= 0 => db as u32,
        Some(Ok(_)) => return reject(client, &common::DB_OUT_OF_RANGE),
        Some(Err(_)) => return reject(client, &common::out_of_range_between(i32::MIN.into(), i32::MAX.into())),
        None => return reject(client, &common::NOT_INTEGER),
    };
    start(move |router, client| {
        let profile = Profile { db, ..client.pool.profile.clone() };
        try_out(router, client, profile.clone(), &["SELECT", &db.to_string()], |router, client, reply| {
            switch(router, client, profile);
            finish(client, reply)
        })
    })
}

pub fn hello(client: &mut Client, args: Args<'_>) -> Flow {
    let is_resp3 = match args.get(1).map(integer::parse) {
        None => client.pool.profile.is_resp3,
        Some(Some(version @ (2 | 3))) => version == 3,
        Some(Some(_)) => return reject(client, &client_errors::NOPROTO),
        Some(None) => return reject(client, &client_errors::HELLO_VERSION),
    };
    let (mut credentials, mut name) = (None, None);
    let mut options = &words(args, 2)[..];
    while let [option, rest @ ..] = options {
        options = match rest {
            [user, password, rest @ ..] if option.eq_ignore_ascii_case(b"auth") => {
                credentials = Some(vec![user.clone(), password.clone()]);
                rest
            }
            [given, rest @ ..] if option.eq_ignore_ascii_case(b"setname") => {
                if !is_printable(given) {
                    return reject(client, &client_errors::NAME);
                }
                name = Some(given.clone());
                rest
            }
            _ => return reject(client, &client_errors::hello_option(option)),
        };
    }
    let greet = move |router: &mut Router, client: &mut Client| {
        let profile = Profile { is_resp3, ..client.pool.profile.clone() };
        try_out(router, client, profile.clone(), &["HELLO"], |router, client, reply| {
            switch(router, client, profile);
            if let Some(name) = name {
                update_info(router, client, |info| info.name = name);
            }
            describe(client, reply)
        })
    };
    match credentials {
        Some(credentials) => start(|router, client| authenticate(router, client, credentials, greet)),
        None if client.access == Access::Granted => start(greet),
        None => reject(client, &client_errors::HELLO_NOAUTH),
    }
}

/// Answers `HELLO` with a server's reply, changed to describe a standalone primary.
fn describe(client: &mut Client, hello: &[u8]) -> Option<Task> {
    let fields: Vec<&[u8]> = frame::elements(hello).into_iter().flatten().collect();
    let id = client.id as i64;
    client.answer(|reply| {
        reply.map(fields.len() / 2);
        for field in fields.as_chunks::<2>().0 {
            reply.raw(field[0]);
            match frame::bulk(field[0]) {
                Some(b"id") => reply.integer(id),
                Some(b"mode") => reply.bulk(b"standalone"),
                Some(b"role") => reply.bulk(b"master"),
                _ => reply.raw(field[1]),
            }
        }
    });
    None
}

pub fn reset() -> Flow {
    start(|router, client| {
        router.release(client, |_| true);
        (client.transaction, client.watch, client.tracking) = (None, None, None);
        (client.is_silent, client.replies_off, client.skips_reply) = (false, false, false);
        client.subscriptions = Default::default();
        client.access = Access::Unchecked;
        switch(router, client, Profile::default());
        update_info(router, client, |info| (info.name, info.subscriptions) = Default::default());
        client.answer(|reply| reply.status("RESET"));
        None
    })
}

pub fn ping(client: &mut Client, args: Args<'_>) -> Flow {
    match args.get(1) {
        _ if args.len() > 2 => reject(client, &common::wrong_arity("ping")),
        message if is_subscriber_only(client) => answer(client, |reply| {
            reply.array(2);
            reply.bulk(b"pong");
            reply.bulk(message.unwrap_or_default());
        }),
        Some(message) => answer(client, |reply| reply.bulk(message)),
        None => answer(client, |reply| reply.status("PONG")),
    }
}

/// Whether the client is subscribed in RESP2, which allows few commands.
pub fn is_subscriber_only(client: &Client) -> bool {
    client.out.proto == Proto::Resp2 && !client.subscriptions.is_empty()
}

/// Whether the text may be a client's name.
pub fn is_printable(text: &[u8]) -> bool {
    text.iter().all(u8::is_ascii_graphic)
}

pub fn update_info(router: &Router, client: &Client, change: impl FnOnce(&mut ClientInfo)) {
    if let Some(info) = router.shared.infos.lock().get_mut(&client.id) {
        change(info);
    }
}
