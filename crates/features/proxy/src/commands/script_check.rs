//! Refuses scripts and functions that could succeed on one shard's part of the data.
//!
//! A node fails a script when it names a key of another shard, so its success means that it has seen all that it asked for. That
//! does not hold for commands on the whole keyspace, such as `KEYS`.
//!
//! | The call has | It is refused if the code |
//! |---|---|
//! | keys | names such a command, unless its pattern has the hash tag of the keys |
//! | no keys | names such a command, could catch the node's error, or has a command that cannot be identified |

use std::sync::atomic::Ordering;

use resp::error::{proxy as errors, script};
use resp::{Args, Error, Value, integer};
use structures::{crc16, glob};

use super::task::{Flow, Task, call, reject};
use crate::callees::{Callee, WideCalls};
use crate::class::Class;
use crate::client::Client;
use crate::part::{Part, State, Target};
use crate::router::Router;
use crate::script_text::{self, Calls, Operand};
use crate::{frame, scripts};

/// The hash tag of a pattern must end within so many bytes.
const MOST_PATTERN_BYTES: usize = 1024;

/// `None` if the request may go on.
pub fn check(router: &mut Router, client: &mut Client, class: Class, callee: Callee, args: Args<'_>) -> Option<Flow> {
    let verdict = match (client.lookup.take(), callee) {
        (Some(verdict), _) => verdict,
        _ if router.topology.shards.len() < 2 => Ok(()),
        _ if let Some(verdict) = judge_known(router, callee, args) => verdict,
        _ if class == Class::Eval => judge(router, &script_text::calls(&args[1], None), callee, args),
        (None, Callee::Script(sha)) => {
            let body = router.shared.scripts.lock().get(&sha);
            match body {
                Some(body) => judge(router, &script_text::calls(&body, None), callee, args),
                None if let Some(verdict) = judge_known(router, Callee::Unread(sha), args) => verdict,
                None => return Some(look_up(Callee::Unread(sha), args)),
            }
        }
        (None, _) => return Some(look_up(callee, args)),
    };
    verdict.err().map(|error| reject(client, &error))
}

fn first_key(args: Args<'_>) -> Option<&[u8]> {
    args.get(3).filter(|_| &args[2] != b"0")
}

/// Reads the code from a server.
#[cold]
fn look_up(callee: Callee, args: Args<'_>) -> Flow {
    let is_function = matches!(callee, Callee::Function(_));
    let words: [&[u8]; 3] =
        if is_function { [b"FUNCTION", b"LIST", b"WITHCODE"] } else { [b"SCRIPT", b"SHOW", &args[1]] };
    let target = first_key(args).map_or(Target::Home, |key| Target::Slot(crc16::slot(key)));
    let (part, args) = (Part::ask(&words, target), args.to_owned_args());
    Flow::After(Task::new(move |router, client, _| {
        call(router, client, part, move |router, client, part| {
            let (reply, args) = (frame::decode(part.reply()), args.as_args());
            client.lookup = Some(match reply.as_error() {
                Some(error) if part.state == State::Failed => Err(Error::foreign(error)),
                // Redis lacks `SCRIPT SHOW`, and a user may lack the permission. A refusal would stop every call.
                Some(_) if target != Target::Home => {
                    router.callees.insert(callee, &WideCalls::default(), router.now);
                    Ok(())
                }
                Some(error) if is_function => Err(errors::keyless_unchecked(error)),
                // The client's library answers this by sending the script.
                Some(_) => Err(script::NOSCRIPT),
                None if is_function => {
                    let code = library_of(&reply, &args[1]).unwrap_or_default();
                    judge(router, &script_text::calls(code, Some(&args[1])), callee, args)
                }
                None => {
                    let body = reply.as_bytes().unwrap_or_default();
                    router.shared.scripts.lock().insert(scripts::sha(body), body);
                    judge(router, &script_text::calls(body, None), Callee::Script(scripts::sha(body)), args)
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

/// The verdict on a call with keys, if the code has been read.
fn judge_known(router: &mut Router, callee: Callee, args: Args<'_>) -> Option<Result<(), Error>> {
    let key = first_key(args)?;
    router.callees.note_function_changes(router.shared.function_changes.load(Ordering::Relaxed));
    let wide = router.callees.get(callee, router.now)?;
    Some(judge_with_keys(router, &wide, key, args))
}

#[cold]
fn judge(router: &mut Router, calls: &Calls<'_>, callee: Callee, args: Args<'_>) -> Result<(), Error> {
    if let Some(key) = first_key(args) {
        let named = calls.commands.iter().zip(&calls.patterns).filter(|(name, _)| is_wide(router, name));
        let patterns = named.map(|(_, pattern)| pattern.clone()).collect();
        let wide = WideCalls { patterns, calls_argument: calls.calls_argument };
        router.callees.insert(callee, &wide, router.now);
        return judge_with_keys(router, &wide, key, args);
    }
    let passed = args.get(3 + key_count(args)).filter(|_| calls.calls_argument);
    let named = calls.commands.iter().copied().zip(calls.arguments.iter().copied());
    let mut all = named.chain(passed.map(|name| (name, None)));
    let is_safe = all.all(|(name, argument)| is_complete(router, name, argument, calls.catches_errors));
    if calls.is_indirect || !is_safe { refuse(router, errors::KEYLESS_SCRIPT) } else { Ok(()) }
}

fn judge_with_keys(router: &Router, wide: &WideCalls<'_>, key: &[u8], args: Args<'_>) -> Result<(), Error> {
    let is_refused = wide.calls_argument && args.get(3 + key_count(args)).is_some_and(|name| is_wide(router, name))
        || wide.patterns.iter().any(|pattern| slot_of(pattern, args) != Some(crc16::slot(key)));
    if is_refused { refuse(router, errors::WIDE_SCRIPT) } else { Ok(()) }
}

fn refuse(router: &Router, error: Error) -> Result<(), Error> {
    router.shared.log_cross_slot(error.text());
    Err(error)
}

fn key_count(args: Args<'_>) -> usize {
    integer::parse_unsigned(&args[2]).map_or(0, |count| args.len().min(count as usize))
}

fn is_wide(router: &Router, name: &[u8]) -> bool {
    let class = router.shared.registry.command(name).map(|id| router.shared.handling[id.index()].class);
    matches!(class, Some(Class::Primaries(_) | Class::Scan))
}

/// The slot of all keys that match a pattern with this start, if it has a hash tag.
fn slot_of(start: &[Operand<'_>], args: Args<'_>) -> Option<u16> {
    let bytes = start.iter().map_while(|operand| match *operand {
        Operand::Literal(ref text) => Some(&text[..]),
        Operand::Key(index) => args.get(index.checked_add(2)?),
        Operand::Argument(index) => args.get(index.checked_add(2 + key_count(args))?),
    });
    let pattern = Vec::from_iter(bytes.flatten().copied().take(MOST_PATTERN_BYTES));
    let fixed = glob::prefix(&pattern);
    (crc16::tag(fixed) != fixed).then(|| crc16::slot(fixed))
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
