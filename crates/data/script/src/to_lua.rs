//! Replies as scripts hear them.
//!
//! ```text
//!   :1    $…  *…     number, string, table        _          nil        ,1.5   {double = 1.5}
//!   $-1  *-1         false                        #t #f      boolean    (12…   {big_number = "12…"}
//!   +OK              {ok = "OK"}                  %…         {map = {…}}
//!   -ERR …           {err = "ERR …"}              ~…         {set = {element = true, …}}
//!                                                 =…         {verbatim_string = {format = …, string = …}}
//! ```
//!
//! The bytes are read where they are, without a tree between them and the script's values.

use std::borrow::Cow;

use lua::{Run, Thrown, Value};
use resp::{Reply, integer};

use crate::server_table::{error_table, with_code};

/// Replies nest a few levels; what lies deeper is nil.
const DEEPEST: usize = 256;

/// Makes a value of the script out of one whole reply.
pub fn read(run: &mut Run<'_>, reply: &Reply) -> Result<Value, Thrown> {
    let piece = reply.bytes.piece(0);
    // A long reply comes in blocks, and a text may begin in one and end in another.
    let bytes = if piece.len() == reply.len() { Cow::Borrowed(piece) } else { Cow::Owned(reply.bytes.copy_from(0)) };
    let ceiling = run.bytes() + run.memory_limit;
    let value = Reader { rest: &bytes, ceiling }.value(run, 0);
    if run.bytes() > ceiling { Err(run.out_of_memory()) } else { Ok(value) }
}

struct Reader<'b> {
    rest: &'b [u8],
    /// The heap size at which this reply alone exceeds the memory limit. No garbage can be collected while it is read.
    ceiling: usize,
}

impl<'b> Reader<'b> {
    /// The next line without its end.
    #[inline(always)]
    fn line(&mut self) -> &'b [u8] {
        // Nearly all lines have a few bytes.
        let end = self.rest.iter().position(|byte| *byte == b'\r').unwrap_or(self.rest.len());
        let line = &self.rest[..end];
        self.rest = self.rest.get(end + 2..).unwrap_or_default();
        line
    }

    /// The text that a line has announced.
    fn text(&mut self, length: usize) -> &'b [u8] {
        let length = length.min(self.rest.len());
        let text = &self.rest[..length];
        self.rest = self.rest.get(length + 2..).unwrap_or_default();
        text
    }

    #[inline(always)]
    fn value(&mut self, run: &mut Run<'_>, depth: usize) -> Value {
        let Some((&kind, line)) = self.line().split_first() else { return Value::NIL };
        match kind {
            b'$' => count(line).map_or(Value::FALSE, |length| run.text(self.text(length))),
            b':' => Value::number(integer::parse(line).unwrap_or(0) as f64),
            _ => self.other_value(run, depth, kind, line),
        }
    }

    /// A value that is neither a string nor an integer.
    #[inline(never)]
    fn other_value(&mut self, run: &mut Run<'_>, depth: usize, kind: u8, line: &[u8]) -> Value {
        let count = || count(line);
        match kind {
            b'+' => {
                let text = run.text(line);
                single(run, "ok", text)
            }
            b'-' => {
                let error = error_table(run, &with_code(line));
                run.set_field(error, "ignore_error_stats_update", Value::TRUE);
                error
            }
            b'*' | b'>' => match count() {
                Some(count) if depth < DEEPEST => {
                    // Each element takes three bytes at least.
                    let table = run.make_table(count.min(self.rest.len() / 3), 0);
                    for at in 1..=count.min(self.rest.len()) {
                        let value = self.value(run, depth + 1);
                        run.set_element(table, at, value);
                        if run.bytes() > self.ceiling {
                            break;
                        }
                    }
                    table
                }
                _ => Value::FALSE,
            },
            b'%' | b'~' => {
                let count = count().unwrap_or(0).min(self.rest.len());
                let inner = run.make_table(0, count);
                for _ in 0..count {
                    if depth >= DEEPEST || run.bytes() > self.ceiling {
                        break;
                    }
                    let key = self.value(run, depth + 1);
                    let value = if kind == b'%' { self.value(run, depth + 1) } else { Value::TRUE };
                    run.set_pair(inner, key, value);
                }
                single(run, if kind == b'%' { "map" } else { "set" }, inner)
            }
            b'#' => Value::boolean(line == b"t"),
            b',' => {
                let text = run.text(line);
                let number = run.to_number(text).unwrap_or(f64::NAN);
                single(run, "double", Value::foreign_number(number))
            }
            b'(' => {
                let digits = run.text(line);
                single(run, "big_number", digits)
            }
            b'=' => {
                let text = self.text(count().unwrap_or(0));
                let (format, text) = text.split_at(text.len().min(4));
                let inner = run.make_table(0, 2);
                let (format, text) = (run.text(format.trim_suffix(b":")), run.text(text));
                run.set_field(inner, "format", format);
                run.set_field(inner, "string", text);
                single(run, "verbatim_string", inner)
            }
            // Attributes: scripts do not hear them, but what follows them.
            b'|' if depth < DEEPEST => {
                for _ in 0..2 * count().unwrap_or(0).min(self.rest.len()) {
                    self.value(run, depth + 1);
                }
                self.value(run, depth + 1)
            }
            _ => Value::NIL,
        }
    }
}

/// How many bytes or elements a line announces; `None` for a null.
#[inline(always)]
fn count(line: &[u8]) -> Option<usize> {
    integer::parse_unsigned(line).and_then(|count| usize::try_from(count).ok())
}

/// A table of one field, which tells the type.
fn single(run: &mut Run<'_>, name: &str, value: Value) -> Value {
    let table = run.make_table(0, 1);
    run.set_field(table, name, value);
    table
}
