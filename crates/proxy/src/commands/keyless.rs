//! Scripts and functions that are called without keys in front of several shards.
//!
//! Such a script runs on one shard. A node fails it when it names a key of another, so its success means that it has
//! seen all that it asked for. The proxy refuses the two kinds for which that does not hold: scripts that use the whole
//! keyspace, such as with `KEYS`, and scripts that could catch the node's error.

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
    let names = calls.commands.iter().copied().chain(args.from(3).iter().filter(|_| calls.is_indirect));
    let mut ids = names.filter_map(|name| shared.registry.command(name)).peekable();
    let is_opaque = calls.is_indirect && ids.peek().is_none();
    let is_partial = ids.any(|id| {
        let row = shared.registry.row(id);
        let spans_shards = matches!(shared.handling[id.index()].class, Class::Primaries(_) | Class::Scan);
        // A script that takes its keys from the declared ones has none to access.
        spans_shards || (row.has_keys() && calls.catches_errors && !calls.uses_declared_keys)
    });
    if is_partial || (is_opaque && !calls.uses_declared_keys) {
        shared.log_cross_slot(errors::KEYLESS_SCRIPT.text());
        return Err(errors::KEYLESS_SCRIPT);
    }
    Ok(())
}
