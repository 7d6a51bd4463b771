//! The table `server`, also called `redis`: its functions and constants.
//!
//! What needs the server goes to the [`Session`](crate::session::Session) of the run, by the numbers below; what needs nobody is
//! answered here.

use lua::{Arguments, Native, Run, Thrown, Value};
use resp::error::{Error, script};
use sha1::{Digest, Sha1};

type Returned = Result<usize, Thrown>;

// Requests to the session.
pub const CALL: u32 = 0;
pub const PCALL: u32 = 1;
pub const WRITE_LOG: u32 = 2;
pub const SET_RESP: u32 = 3;
pub const SET_REPL: u32 = 4;
pub const ACL_CHECK: u32 = 5;
pub const REGISTER_FUNCTION: u32 = 6;
pub const BREAKPOINT: u32 = 7;
pub const DEBUG: u32 = 8;
pub const REGISTER_IN_FUNCTION: u32 = 9;

pub const COMMON: &[(&str, Native)] = &[
    ("call", |run, arguments| run.ask(CALL, arguments)),
    ("pcall", |run, arguments| run.ask(PCALL, arguments)),
    ("setresp", |run, arguments| run.ask(SET_RESP, arguments)),
    ("set_repl", |run, arguments| run.ask(SET_REPL, arguments)),
    ("acl_check_cmd", |run, arguments| run.ask(ACL_CHECK, arguments)),
    ("sha1hex", sha1hex),
    ("error_reply", error_reply),
    ("status_reply", status_reply),
];

/// `redis.log` is there while a library is loaded, too.
pub const LOG: &[(&str, Native)] = &[("log", |run, arguments| run.ask(WRITE_LOG, arguments))];

pub const REGISTER: &[(&str, Native)] =
    &[("register_function", |run, arguments| run.ask(REGISTER_FUNCTION, arguments))];

/// The same as functions see it: absent, unless their library calls them while it is loaded.
pub const NO_REGISTER: &[(&str, Native)] =
    &[("register_function", |run, arguments| run.ask(REGISTER_IN_FUNCTION, arguments))];

/// Only scripts have these. Without a debugger the first two do nothing; `replicate_commands` has been the rule for long.
pub const DEBUGGING: &[(&str, Native)] = &[
    ("breakpoint", |run, arguments| run.ask(BREAKPOINT, arguments)),
    ("debug", |run, arguments| run.ask(DEBUG, arguments)),
    ("replicate_commands", |run, arguments| run.give(arguments, Value::TRUE)),
];

pub const LOG_LEVELS: [(&str, f64); 4] =
    [("LOG_DEBUG", 0.0), ("LOG_VERBOSE", 1.0), ("LOG_NOTICE", 2.0), ("LOG_WARNING", 3.0)];

pub const REPL_FLAGS: [(&str, f64); 5] =
    [("REPL_NONE", 0.0), ("REPL_AOF", 1.0), ("REPL_SLAVE", 2.0), ("REPL_REPLICA", 2.0), ("REPL_ALL", 3.0)];

/// An error as scripts see it: a table whose field `err` holds the text with its code.
pub fn error_table(run: &mut Run<'_>, text: &[u8]) -> Value {
    let table = run.make_table(0, 2);
    let text = run.text(text);
    run.set_field(table, "err", text);
    table
}

/// Throws an error as such a table.
pub fn throw(run: &mut Run<'_>, error: &Error) -> Thrown {
    let table = error_table(run, error.text());
    run.throw(table)
}

/// A text as C reads it.
pub fn until_zero(text: &[u8]) -> &[u8] {
    &text[..memchr::memchr(0, text).unwrap_or(text.len())]
}

fn sha1hex(run: &mut Run<'_>, arguments: Arguments) -> Returned {
    if arguments.count != 1 {
        return Err(throw(run, &script::ARGUMENTS));
    }
    // What is no text counts as none, as on the peers.
    let text = match run.argument(arguments, 0) {
        value if value.is_number() => run.shown(value)?,
        value => value,
    };
    let digest = structures::number::hex::<40>(&Sha1::digest(run.bytes_of(text).unwrap_or_default()));
    let digest = run.text(&digest);
    run.give(arguments, digest)
}

/// The one text that a function got; anything else is an error that it returns.
fn only_text(run: &Run<'_>, arguments: Arguments) -> Option<Vec<u8>> {
    if arguments.count == 1 { run.bytes_of(run.argument(arguments, 0)).map(<[u8]>::to_vec) } else { None }
}

fn error_reply(run: &mut Run<'_>, arguments: Arguments) -> Returned {
    let table = match only_text(run, arguments) {
        Some(text) => error_table(run, &with_code(until_zero(&text))),
        None => error_table(run, script::ARGUMENTS_OR_TYPE.text()),
    };
    run.give(arguments, table)
}

/// An error's text with its code: a text of one word has none of its own.
pub fn with_code(text: &[u8]) -> Vec<u8> {
    let text = text.trim_prefix(b"-");
    let is_end = |byte: &u8| matches!(byte, b'\r' | b'\n');
    let (code, message) = match memchr::memchr(b' ', text) {
        Some(space) => (&text[..space], &text[space + 1..]),
        None => return [b"ERR ", text].concat(),
    };
    let start = message.iter().position(|byte| !is_end(byte)).unwrap_or(message.len());
    let end = message.iter().rposition(|byte| !is_end(byte)).map_or(start, |last| last + 1);
    [code, b" ", &message[start..end]].concat()
}

fn status_reply(run: &mut Run<'_>, arguments: Arguments) -> Returned {
    let table = match only_text(run, arguments) {
        Some(_) => {
            let (table, text) = (run.make_table(0, 1), run.argument(arguments, 0));
            run.set_field(table, "ok", text);
            table
        }
        None => error_table(run, script::ARGUMENTS_OR_TYPE.text()),
    };
    run.give(arguments, table)
}

/// `pcall` as scripts have known it since before errors were tables: it returns their text.
pub fn pcall(run: &mut Run<'_>, arguments: Arguments) -> Returned {
    if arguments.count == 0 {
        let message = run.text(b"attempt to call a boolean value");
        return run.give_all(arguments, &[Value::FALSE, message]);
    }
    let results = lua::pcall(run, arguments)?;
    let thrown = run.result(arguments, 1);
    if results == 2 && run.result(arguments, 0) == Value::FALSE && thrown.is_table() {
        let name = run.text(b"err");
        let text = run.index(thrown, name)?;
        if text.is_number() || run.bytes_of(text).is_some() {
            return run.give_all(arguments, &[Value::FALSE, text]);
        }
    }
    Ok(results)
}
