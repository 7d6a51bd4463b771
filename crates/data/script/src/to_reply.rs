//! What a script returns, as a reply.
//!
//! ```text
//!   string               bulk                       {err = text}         error
//!   number               integer, its fraction cut  {ok = text}          status
//!   true                 :1                         {double = number}    double
//!   false, nil, others   null                       {big_number = text}  big number
//!   table                array, up to the first     {map = table}        map
//!                        nil                        {set = table}        set of its keys
//!                                                   {verbatim_string = {format = text, string = text}}
//! ```
//!
//! After `redis.setresp(3)` a boolean is a boolean. Each type is written as the client's protocol has it.
//!
//! A table may hold itself, or another one many times, so depth and length are bounded, and the host is asked on the way.

use lua::{Kind, Run, Thrown, Value};
use resp::error::script;
use resp::reply::Deferred;
use resp::{Proto, Reply};

use crate::server_table::until_zero;

/// So deep do tables nest in a reply, as on the peers.
const DEEPEST: usize = 7990;
/// A reply grows to this at most, in bytes.
const LONGEST: usize = 1 << 30;

/// A table whose elements are being written.
enum Open {
    Array { table: Value, written: usize, header: Deferred },
    Map { pairs: std::vec::IntoIter<(Value, Value)>, value: Option<Value>, written: usize, header: Deferred },
    Set { keys: std::vec::IntoIter<Value>, written: usize, header: Deferred },
}

/// Writes a value. `protocol` is what the script has chosen, `reply` knows the client's. After an `Err` the reply is incomplete.
pub fn write(run: &mut Run<'_>, value: Value, protocol: Proto, reply: &mut Reply) -> Result<(), Thrown> {
    let from = reply.len();
    let mut open: Vec<Open> = Vec::new();
    let mut next = Some(value);
    loop {
        if let Some(value) = next.take() {
            if open.len() >= DEEPEST {
                reply.error(&script::REPLY_DEPTH);
            } else if let Some(table) = begin(run, value, protocol, reply) {
                open.push(table);
            }
        }
        let Some(last) = open.last_mut() else { return Ok(()) };
        run.spend(1)?;
        if reply.len() - from > LONGEST {
            return Err(run.too_large("the reply of the script is too long"));
        }
        if reply.overflows() {
            return Ok(());
        }
        next = last.next(run);
        if next.is_none()
            && let Some(last) = open.pop()
        {
            last.close(reply);
        }
    }
}

/// Writes a value, or begins to.
fn begin(run: &Run<'_>, value: Value, protocol: Proto, reply: &mut Reply) -> Option<Open> {
    match value.kind() {
        Kind::String(text) => reply.bulk(run.bytes_of(text).unwrap_or_default()),
        Kind::Number(number) => reply.integer(whole(number)),
        Kind::Boolean(flag) if protocol == Proto::Resp3 => reply.bool(flag),
        Kind::Boolean(true) => reply.integer(1),
        Kind::Table(_) if run.has_pairs(value) => return begin_typed(run, value, reply),
        Kind::Table(_) => return Some(Open::Array { table: value, written: 0, header: reply.deferred() }),
        _ => reply.null(),
    }
    None
}

/// A table with named fields: one of them may tell a type.
fn begin_typed(run: &Run<'_>, table: Value, reply: &mut Reply) -> Option<Open> {
    let text = |name| run.bytes_of(run.field(table, name));
    if let Some(error) = text("err") {
        reply.error_bytes(until_zero(error));
    } else if let Some(status) = text("ok") {
        reply.status_bytes(until_zero(status));
    } else if let Some(number) = run.field(table, "double").as_number() {
        reply.double(number);
    } else if let Some(digits) = text("big_number") {
        reply.big_number(&in_one_line(until_zero(digits)));
    } else if let Some((format, text)) = verbatim(run, table) {
        reply.verbatim(&format, text);
    } else if run.field(table, "map").is_table() {
        let pairs: Vec<_> = run.pairs_of(run.field(table, "map")).collect();
        return Some(Open::Map { pairs: pairs.into_iter(), value: None, written: 0, header: reply.deferred() });
    } else if run.field(table, "set").is_table() {
        let keys: Vec<_> = run.pairs_of(run.field(table, "set")).map(|pair| pair.0).collect();
        return Some(Open::Set { keys: keys.into_iter(), written: 0, header: reply.deferred() });
    } else {
        return Some(Open::Array { table, written: 0, header: reply.deferred() });
    }
    None
}

/// The format has three letters, whatever the script gives.
fn verbatim<'r>(run: &'r Run<'_>, table: Value) -> Option<([u8; 3], &'r [u8])> {
    let inner = run.field(table, "verbatim_string");
    let (format, text) = (run.bytes_of(run.field(inner, "format"))?, run.bytes_of(run.field(inner, "string"))?);
    let mut letters = [b' '; 3];
    letters.iter_mut().zip(until_zero(format)).for_each(|(letter, given)| *letter = *given);
    Some((letters, text))
}

fn in_one_line(text: &[u8]) -> Vec<u8> {
    text.iter().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte }).collect()
}

/// A number as C cuts it: what does not fit becomes the least one.
fn whole(number: f64) -> i64 {
    if number.abs() < 9_223_372_036_854_775_808.0 { number as i64 } else { i64::MIN }
}

impl Open {
    /// The next value to write; None after the last.
    fn next(&mut self, run: &Run<'_>) -> Option<Value> {
        match self {
            Open::Array { table, written, .. } => {
                let value = run.element(*table, *written + 1);
                if value.is_nil() {
                    return None;
                }
                *written += 1;
                Some(value)
            }
            Open::Map { pairs, value, written, .. } => {
                if value.is_some() {
                    return value.take();
                }
                let (key, its_value) = pairs.next()?;
                (*value, *written) = (Some(its_value), *written + 1);
                Some(key)
            }
            Open::Set { keys, written, .. } => {
                let key = keys.next()?;
                *written += 1;
                Some(key)
            }
        }
    }

    fn close(self, reply: &mut Reply) {
        match self {
            Open::Array { written, header, .. } => reply.set_array_len(header, written),
            Open::Map { written, header, .. } => reply.set_map_len(header, written),
            Open::Set { written, header, .. } => reply.set_set_len(header, written),
        }
    }
}
