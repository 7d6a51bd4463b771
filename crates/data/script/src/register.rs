//! `redis.register_function`: what a library offers while it is loaded.

use lua::{Arguments, Kept, Run, Thrown, Value};
use resp::error::script::register as text;

use crate::flags::Flags;
use crate::server_table::throw;

/// A function that a library has registered.
#[derive(Clone, Debug)]
pub struct Registered {
    pub name: Vec<u8>,
    pub description: Option<Vec<u8>>,
    pub flags: Flags,
    pub callback: Kept,
}

/// `register_function(name, callback)`, or one table with `function_name`, `callback`, `description` and `flags`.
pub fn register(run: &mut Run<'_>, arguments: Arguments, registered: &mut Vec<Registered>) -> Result<usize, Thrown> {
    let (first, second) = (run.argument(arguments, 0), run.argument(arguments, 1));
    let function = match arguments.count {
        1 => by_table(run, first),
        2 => by_position(run, first, second),
        _ => Err(text::ARITY),
    };
    match function {
        Ok(function) => {
            registered.push(function);
            Ok(0)
        }
        Err(reason) => Err(throw(run, &text::refused(reason))),
    }
}

/// The library has been loaded, and one of its functions wants to register another.
pub fn too_late(run: &mut Run<'_>) -> Thrown {
    throw(run, &text::refused(text::NOT_LOADING))
}

fn by_position(run: &mut Run<'_>, name: Value, callback: Value) -> Result<Registered, &'static str> {
    let name = text_of(run, name).ok_or(text::FIRST)?;
    if !callback.is_function() {
        return Err(text::SECOND);
    }
    Ok(Registered { name, description: None, flags: Flags::DECLARED, callback: run.keep_value(callback) })
}

fn by_table(run: &mut Run<'_>, table: Value) -> Result<Registered, &'static str> {
    if !table.is_table() {
        return Err(text::SINGLE);
    }
    let (mut name, mut description, mut callback, mut flags) = (None, None, None, Flags::DECLARED);
    let pairs: Vec<(Value, Value)> = run.pairs_of(table).collect();
    for (key, value) in pairs {
        match text_of(run, key).ok_or(text::KEY_TYPE)?.to_ascii_lowercase().as_slice() {
            b"function_name" => name = Some(text_of(run, value).ok_or(text::NAME_TYPE)?),
            b"description" => description = Some(text_of(run, value).ok_or(text::DESCRIPTION_TYPE)?),
            b"callback" if value.is_function() => callback = Some(value),
            b"callback" => return Err(text::CALLBACK_TYPE),
            b"flags" if value.is_table() => flags = read_flags(run, value).ok_or(text::FLAG)?,
            b"flags" => return Err(text::FLAGS_TYPE),
            _ => return Err(text::UNKNOWN),
        }
    }
    let name = name.ok_or(text::NAME_MISSING)?;
    let callback = run.keep_value(callback.ok_or(text::CALLBACK_MISSING)?);
    Ok(Registered { name, description, flags, callback })
}

fn read_flags(run: &Run<'_>, list: Value) -> Option<Flags> {
    let names = (1..).map(|at| run.element(list, at)).take_while(|value| !value.is_nil());
    names
        .into_iter()
        .try_fold(Flags::DECLARED, |flags, name| Some(flags.with(Flags::named_in_any_case(run.bytes_of(name)?)?)))
}

/// A text, or a number as one.
fn text_of(run: &mut Run<'_>, value: Value) -> Option<Vec<u8>> {
    let text = run.stringify(value);
    run.bytes_of(text).map(<[u8]>::to_vec)
}
