//! Values, commands and replies as the debugger shows them.

use lua::{Kind, Run, Value};
use resp::inline::quote;
use resp::value::{self, Decoder};
use resp::{Args, Reply};

/// Tables nest so deep at most.
const DEEPEST: usize = 10;
/// And no value gets much longer.
const LONGEST: usize = 1 << 20;

/// A value of the script: `"text"`, `{1; 2}`, `{["name"]="x"}`.
pub fn value(run: &mut Run<'_>, value: Value) -> Vec<u8> {
    let mut text = Vec::new();
    write(run, value, 0, &mut text);
    text
}

fn write(run: &mut Run<'_>, value: Value, depth: usize, text: &mut Vec<u8>) {
    if depth == DEEPEST || text.len() > LONGEST {
        text.extend_from_slice(b"<max recursion level reached! Nested table?>");
        return;
    }
    if let Some(bytes) = run.bytes_of(value) {
        return quote(text, bytes);
    }
    if !value.is_table() {
        match value.kind() {
            Kind::Number(_) | Kind::Boolean(_) | Kind::Nil => {
                let shown = run.shown(value).unwrap_or(Value::NIL);
                text.extend_from_slice(run.bytes_of(shown).unwrap_or(b"?"));
            }
            _ => quote(text, value.type_name().as_bytes()),
        }
        return;
    }
    let pairs: Vec<(Value, Value)> = run.pairs_of(value).collect();
    let is_list = pairs.iter().enumerate().all(|(at, (key, _))| *key == Value::number((at + 1) as f64));
    text.push(b'{');
    for (at, (key, value)) in pairs.into_iter().enumerate() {
        if at > 0 {
            text.extend_from_slice(b"; ");
        }
        if !is_list {
            text.push(b'[');
            write(run, key, depth + 1, text);
            text.extend_from_slice(b"]=");
        }
        write(run, value, depth + 1, text);
    }
    text.push(b'}');
}

/// A command that the script has called.
pub fn command(args: Args<'_>) -> Vec<u8> {
    const MOST: usize = 10;
    let mut line = b"<command>".to_vec();
    for word in args.iter().take(MOST) {
        line.push(b' ');
        line.extend_from_slice(&word[..word.len().min(LONGEST)]);
    }
    if args.len() > MOST {
        line.extend_from_slice(format!(" ... ({} more)", args.len() - MOST - 1).as_bytes());
    }
    line
}

/// What it has heard.
pub fn reply(reply: &Reply) -> Vec<u8> {
    let mut text = Vec::new();
    if let Ok((_, Some(value))) = Decoder::default().decode(&reply.bytes.copy_from(0)) {
        write_reply(&value, &mut text);
    }
    text
}

fn write_reply(value: &value::Value, text: &mut Vec<u8>) {
    use value::Value as V;
    let list = |text: &mut Vec<u8>, open: &[u8], items: &[V], close: &[u8]| {
        text.extend_from_slice(open);
        for (at, item) in items.iter().enumerate() {
            if at > 0 {
                text.push(b',');
            }
            write_reply(item, text);
        }
        text.extend_from_slice(close);
    };
    match value {
        V::Simple(line) => quote(text, &[b"+", &line[..]].concat()),
        V::Error(line) | V::BulkError(line) => quote(text, &[b"-", &line[..]].concat()),
        V::Integer(number) => text.extend_from_slice(number.to_string().as_bytes()),
        V::Bulk(bytes) | V::Verbatim { text: bytes, .. } => quote(text, bytes),
        V::Null | V::NullArray => text.extend_from_slice(b"NULL"),
        V::Array(items) | V::Push(items) => list(text, b"[", items, b"]"),
        V::Set(items) => list(text, b"~(", items, b")"),
        V::Map(pairs) => {
            text.push(b'{');
            for (at, (key, value)) in pairs.iter().enumerate() {
                if at > 0 {
                    text.push(b',');
                }
                write_reply(key, text);
                text.extend_from_slice(b" => ");
                write_reply(value, text);
            }
            text.push(b'}');
        }
        V::Double(digits) => text.extend_from_slice(&[b"(double) ", &digits[..]].concat()),
        V::BigNumber(digits) => text.extend_from_slice(digits),
        V::Bool(is_true) => text.extend_from_slice(if *is_true { b"#true" } else { b"#false" }),
        V::Attributed(_, value) => write_reply(value, text),
    }
}
