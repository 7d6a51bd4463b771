//! Decides what happens to each request.

mod blocking;
mod connection;
mod fan_out;
mod foreign;
pub mod forward;
mod info;
mod list_pop;
pub mod merge;
mod scan;
pub mod script_check;
pub mod session;
mod split;
mod stream_read;
mod subscribe;
pub mod task;
mod tracking;
mod transaction;
mod wait;

use std::sync::atomic::Ordering;

use command::traits::Traits;
use command::{Flags, Group, Lookup, Row};
use resp::Args;
use resp::error::{cluster, common, multi, proxy as errors};

use self::task::{Flow, Task, answer, reject};
use crate::callees::Callee;
use crate::class::{Class, Handling, Merge};
use crate::client::{Access, Client};
use crate::part::{Form, Via};
use crate::router::Router;
use crate::scripts::{self, Sha};

#[inline]
pub fn dispatch(router: &mut Router, client: &mut Client, args: Args<'_>) -> Flow {
    if client.access == Access::DiagnosisOnly {
        return if args[0].eq_ignore_ascii_case(b"info") && info::is_diagnosis(args) {
            info::without_servers(router, client)
        } else {
            Flow::After(Task::new(|router, client, _| session::check_access(router, client)))
        };
    }
    let id = match router.shared.registry.lookup(&args) {
        Lookup::Found(id) => id,
        Lookup::UnknownCommand => return foreign::dispatch(router, client, args),
        Lookup::UnknownSubcommand(_) => return reject(client, &common::unknown_subcommand(&args[0], &args[1])),
    };
    let row = router.shared.registry.row(id);
    let handling = router.shared.handling[id.index()];
    client.last_command = Some(row.fullname);
    if !row.accepts(args.len()) {
        return reject(client, &common::wrong_arity(row.fullname));
    }
    if (handling.writes || handling.class == Class::Exec)
        && let Some(task) = subscribe::before_write(router, client, row, handling.class)
    {
        return Flow::After(task);
    }
    let is_ordinary =
        client.access == Access::Granted && client.transaction.is_none() && client.subscriptions.is_empty();
    if is_ordinary && handling.class == Class::Forward {
        return forward::command(router, client, row, args, handling.writes, Form::Command);
    }
    dispatch_slowly(router, client, row, handling, args)
}

fn dispatch_slowly(
    router: &mut Router,
    client: &mut Client,
    row: &'static Row,
    handling: Handling,
    args: Args<'_>,
) -> Flow {
    let Handling { class, writes } = handling;
    match &client.access {
        Access::Unavailable(error) if class != Class::Quit => return reject(client, &error.clone()),
        Access::NeedsAuth if !row.has(Flags::NO_AUTH) => return reject(client, &common::NOAUTH),
        _ => {}
    }
    if session::is_subscriber_only(client) && !row.is(Traits::WHILE_SUBSCRIBED) {
        return reject(client, &common::not_in_pubsub(row.fullname));
    }
    let callee = match class {
        Class::Eval => Some(Callee::Script(remember_script(router, client, &args[1]))),
        Class::EvalSha => scripts::parse_sha(&args[1]).map(Callee::Script),
        Class::Fcall => Some(Callee::Function(scripts::sha(&args[1]))),
        _ => None,
    };
    if let Some(flow) = callee.and_then(|callee| script_check::check(router, client, class, callee, args)) {
        return flow;
    }
    if class == Class::ScriptLoad {
        remember_script(router, client, &args[2]);
    } else if writes && row.fullname.starts_with("function|") {
        router.shared.function_changes.fetch_add(1, Ordering::Relaxed);
    }
    if client.transaction.is_some() && !matches!(class, Class::Exec | Class::Discard | Class::Reset | Class::Quit) {
        if row.has(Flags::NO_MULTI) {
            return reject(client, &multi::not_in_multi(row.fullname));
        }
        return transaction::queue(router, client, row, handling, args);
    }
    let is_cluster = router.topology.is_cluster();
    match class {
        // Tools and libraries recognise a standalone server by this error.
        Class::Refused if row.group == Group::Cluster => reject(client, &cluster::DISABLED),
        Class::PerNode if is_cluster => reject(client, &errors::unsupported(row.fullname)),
        Class::Split(merge) if is_cluster => split::command(router, client, row, args, merge, writes),
        Class::Scan if is_cluster => scan::scan(client, args),
        // A cursor is valid on one server only, so scans do not use replicas.
        Class::Scan => forward::command(router, client, row, args, writes, Form::Scan(1)),
        Class::ScanKey => forward::command(router, client, row, args, writes, Form::Scan(2)),
        Class::Subscribers(merge) if is_cluster => fan_out::subscribers(args, merge),
        Class::ConfigSet
            if args.from(2).iter().step_by(2).all(|name| name.eq_ignore_ascii_case(b"notify-keyspace-events")) =>
        {
            fan_out::configure(args, Merge::First)
        }
        Class::Refused | Class::ConfigSet => reject(client, &errors::unsupported(row.fullname)),
        Class::Primaries(merge) if is_cluster => fan_out::primaries(args, merge, writes, client.via()),
        Class::ScriptFlush => fan_out::flush_scripts(args),
        Class::ScriptLoad if is_cluster => fan_out::load_script(args),
        Class::Nodes(merge) => fan_out::nodes(args, merge, writes),
        Class::Users(merge) => fan_out::configure(args, merge),
        Class::Kill => fan_out::primaries(args, Merge::Any, false, Via::Private),
        Class::Stateful => {
            client.is_dedicated = true;
            fan_out::primaries(args, Merge::First, false, Via::Private)
        }
        Class::Forward
        | Class::PerNode
        | Class::Split(_)
        | Class::Subscribers(_)
        | Class::Primaries(_)
        | Class::ScriptLoad => forward::command(router, client, row, args, writes, Form::Command),
        Class::Eval | Class::EvalSha | Class::Fcall => {
            forward::command(router, client, row, args, writes, Form::Script)
        }
        Class::Blocking => blocking::command(router, client, row, args, writes),
        Class::Wait => wait::wait(args),
        Class::Multi => transaction::multi(client),
        Class::Exec => transaction::exec(router, client, row, args),
        Class::Discard => transaction::discard(router, client),
        Class::Watch => transaction::watch(router, client, args),
        Class::Unwatch => {
            transaction::unwatch(router, client);
            answer(client, |reply| reply.ok())
        }
        Class::Subscribe(topic) => subscribe::subscribe(router, topic, args),
        Class::Unsubscribe(topic) => subscribe::unsubscribe(topic, args),
        Class::Auth => session::auth(client, args),
        Class::Hello => session::hello(client, args),
        Class::Select => session::select(client, args),
        Class::Reset => session::reset(),
        Class::Quit => {
            client.is_closing = true;
            answer(client, |reply| reply.ok())
        }
        Class::Ping => session::ping(client, args),
        Class::Echo => answer(client, |reply| reply.bulk(&args[1])),
        Class::Role => answer(client, |reply| {
            reply.array(3);
            reply.bulk(b"master");
            reply.integer(0);
            reply.empty_array();
        }),
        Class::Info => info::info(args),
        Class::Client => connection::command(router, client, row, args),
    }
}

fn remember_script(router: &Router, client: &mut Client, body: &[u8]) -> Sha {
    client.scripts_epoch.get_or_insert(router.epoch);
    let sha = scripts::sha(body);
    router.shared.scripts.lock().insert(sha, body);
    sha
}
