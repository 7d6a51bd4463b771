//! Commands that are not in the command table, such as those of modules. `COMMAND INFO` says where their keys are.

use resp::error::{common, proxy as errors};
use resp::{Args, Error, Value};

use super::forward::{self, Place};
use super::task::{Flow, Task, call, encoded, reject};
use super::{blocking, session, transaction};
use crate::client::{Access, Client};
use crate::frame;
use crate::part::{Form, Part, Target};
use crate::router::{Foreign, Router};
use crate::shared::Shared;

/// The cache is emptied when it has this many names.
const MOST_NAMES: usize = 1024;
const LONGEST_NAME: usize = 128;
/// An unknown name is asked for again after this time, in case a module was loaded.
const UNKNOWN_VALID_MS: u64 = 1000;

#[cold]
pub fn dispatch(router: &mut Router, client: &mut Client, args: Args<'_>) -> Flow {
    let name = args[0].get(..LONGEST_NAME).unwrap_or(&args[0]).to_ascii_lowercase();
    if matches!(&name[..], b"post" | b"host:") {
        // A web page has made a browser send an HTTP request, whose body would be read as commands.
        client.is_closing = true;
        return Flow::Done;
    }
    if let Some(Err(error)) = client.lookup.take() {
        return reject(client, &error);
    }
    let known =
        router.foreign.get(&name).filter(|(command, at)| command.is_some() || router.now < at + UNKNOWN_VALID_MS);
    let command = match known.map(|(command, _)| *command) {
        _ if client.access != Access::Granted || session::is_subscriber_only(client) => None,
        Some(command) => command,
        None => return Flow::After(Task::new(|router, client, _| look_up(router, client, name))),
    };
    let Some(command) = command else { return reject(client, &common::unknown_command(&args[0], args.from(1))) };
    if command.is_admin {
        return reject(client, &errors::unsupported(&String::from_utf8_lossy(&name)));
    }
    if command.needs_all_shards && router.topology.is_cluster() {
        return reject(client, &errors::RENAMED_FOR_ALL_SHARDS);
    }
    // The server checks that the other keys are in the same slot.
    let key = args.get(command.first_key).filter(|_| command.first_key > 0);
    let place = key.map(|key| Place { slot: router.slot(key), key, has_several_keys: command.has_several_keys });
    if client.transaction.is_some() {
        transaction::queue_at(client, args, place, command.writes)
    } else if command.blocks {
        let target = place.map_or(Target::Home, |place| Target::Slot(place.slot));
        blocking::privately(encoded(args), target, command.writes, 0, false, 0)
    } else {
        forward::request(router, client, args, place, command.writes, Form::Command, false)
    }
}

fn look_up(router: &mut Router, client: &mut Client, name: Vec<u8>) -> Option<Task> {
    call(router, client, Part::ask(&[b"COMMAND", &b"INFO"[..], &name], Target::Any), |router, client, part| {
        // An error concerns this client alone, so it is not cached.
        if let Some(error) = frame::error(part.reply()) {
            client.lookup = Some(Err(Error::foreign(error)));
            return None;
        }
        if router.foreign.len() >= MOST_NAMES {
            router.foreign.clear();
        }
        router.foreign.insert(name, (parse(&router.shared, &frame::decode(part.reply())), router.now));
        None
    })
}

/// Reads `[[name, arity, flags, first key, last key, ...]]`.
fn parse(shared: &Shared, reply: &Value) -> Option<Foreign> {
    let [name, _, flags, first, last, ..] = reply.as_array()?.first()?.as_array()? else { return None };
    let (Value::Array(flags) | Value::Set(flags)) = flags else { return None };
    let has = |name: &str| flags.iter().any(|flag| flag.as_str() == Some(name));
    // A renamed command reports its original name.
    let original = name.as_bytes().and_then(|name| shared.registry.by_fullname(name));
    let mut rows = original.iter().flat_map(|id| std::iter::once(id).chain(shared.registry.all_subcommands(*id)));
    Some(Foreign {
        needs_all_shards: rows.any(|id| shared.handling[id.index()].class.needs_all_shards()),
        first_key: first.as_int()?.try_into().ok()?,
        has_several_keys: first != last || has("movablekeys"),
        writes: !has("readonly"),
        blocks: has("blocking"),
        // Under a new name these may be commands that change the state of a shared link.
        is_admin: has("admin") || (!has("module") && (has("noscript") || has("pubsub") || has("loading"))),
    })
}
