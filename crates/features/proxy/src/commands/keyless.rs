//! Scripts and functions that are called without keys in front of several shards.
//!
//! Such a script runs on one shard. A node fails it when it names a key of another, so its success means that it has
//! seen all that it asked for. The proxy refuses the two kinds for which that does not hold: scripts that use the whole
//! keyspace, such as with `KEYS`, and scripts that could catch the node's error. It also refuses a script unless it
//! can identify every command in it.

use resp::error::{proxy as errors, script};
use resp::{Args, Error, Value};

use super::task::{Flow, Task, call, reject};
use crate::class::Class;
use crate::client::Client;
use crate::part::{Part, State, Target};
use crate::router::Router;
use crate::script_text::{self, Calls};
use crate::{frame, scripts};

/// `None` if the request may go on.
#[cold]
pub fn check(router: &Router, client: &mut Client, class: Class, args: Args<'_>) -> Option<Flow> {
    let cached = || router.shared.scripts.lock().get(&scripts::parse_sha(&args[1])?);
    let verdict = match (client.lookup.take(), class) {
        (Some(verdict), _) => verdict,
        _ if router.topology.shards.len() < 2 => Ok(()),
        (None, Class::Eval) => judge(router, &script_text::calls(&args[1], None), args),
        (None, _) => match cached().filter(|_| class == Class::EvalSha) {
            Some(body) => judge(router, &script_text::calls(&body, None), args),
            None => return Some(look_up(class, args)),
        },
    };
    verdict.err().map(|error| reject(client, &error))
}

/// Reads the code from a server. A library can be replaced at any time, so it is not cached.
fn look_up(class: Class, args: Args<'_>) -> Flow {
    let words: [&[u8]; 3] =
        if class == Class::Fcall { [b"FUNCTION", b"LIST", b"WITHCODE"] } else { [b"SCRIPT", b"SHOW", &args[1]] };
    let (part, args) = (Part::ask(&words, Target::Home), args.to_owned_args());
    Flow::After(Task::new(move |router, client, _| {
        call(router, client, part, move |router, client, part| {
            let (reply, args) = (frame::decode(part.reply()), args.as_args());
            client.lookup = Some(match (reply.as_error(), class) {
                (Some(error), _) if part.state == State::Failed => Err(Error::foreign(error)),
                (Some(error), Class::Fcall) => Err(errors::keyless_unchecked(error)),
                // The client's library answers this by sending the script.
                (Some(_), _) => Err(script::NOSCRIPT),
                (None, Class::Fcall) => judge(
                    router,
                    &script_text::calls(library_of(&reply, &args[1]).unwrap_or_default(), Some(&args[1])),
                    args,
                ),
                (None, _) => {
                    let body = reply.as_bytes().unwrap_or_default();
                    router.shared.scripts.lock().insert(scripts::sha(body), body);
                    judge(router, &script_text::calls(body, None), args)
                }
            });
            None
        })
    }))
}

/// The code of a function's library, from `FUNCTION LIST WITHCODE`.
fn library_of<'a>(libraries: &'a Value, name: &[u8]) -> Option<&'a [u8]> {
    let is_named = |function: &Value| {
        function.field("name").and_then(Value::as_bytes).is_some_and(|own| own.eq_ignore_ascii_case(name))
    };
    let has_it = |library: &&Value| {
        library.field("functions").and_then(Value::as_array).is_some_and(|all| all.iter().any(is_named))
    };
    libraries.as_array()?.iter().find(has_it)?.field("library_code")?.as_bytes()
}

fn judge(router: &Router, calls: &Calls<'_>, args: Args<'_>) -> Result<(), Error> {
    let shared = &router.shared;
    let passed = args.from(3).iter().next().filter(|_| calls.calls_argument).map(|name| (name, None));
    let mut all = calls.commands.iter().copied().zip(calls.arguments.iter().copied()).chain(passed);
    if calls.is_indirect || !all.all(|(name, argument)| is_complete(router, name, argument, calls.catches_errors)) {
        shared.log_cross_slot(errors::KEYLESS_SCRIPT.text());
        return Err(errors::KEYLESS_SCRIPT);
    }
    Ok(())
}

/// Whether the command is known to have its whole effect on one shard, or else to fail the script.
pub fn is_complete(router: &Router, name: &[u8], argument: Option<&[u8]>, catches_errors: bool) -> bool {
    let registry = &router.shared.registry;
    let id = registry.command(name).and_then(|id| {
        let has_subcommands = registry.subcommand(id, b"help").is_some();
        if has_subcommands { registry.subcommand(id, argument?) } else { Some(id) }
    });
    id.is_some_and(|id| match router.shared.handling[id.index()].class {
        Class::Primaries(_) | Class::Scan | Class::Subscribers(_) | Class::Refused => false,
        Class::Info => argument.is_some_and(|section| {
            !matches!(&section.to_ascii_lowercase()[..], b"keyspace" | b"default" | b"all" | b"everything")
        }),
        _ => !(catches_errors && registry.row(id).has_keys()),
    })
}
