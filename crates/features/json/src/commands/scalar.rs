//! JSON.NUMINCRBY, JSON.NUMMULTBY, JSON.STRAPPEND and JSON.TOGGLE.

use command::context::{Context, Done};
use resp::error::keys;
use resp::reply::Reply;

use super::arguments::{self, reply_each, reply_number, reply_to_write};
use super::draft::Draft;
use crate::change::Log;
use crate::error;
use crate::print::{self, Layout, Printer};
use crate::store::packed::Shape;
use crate::store::{Kind, Node, Number, View};

/// `JSON.NUMINCRBY key path value`
pub fn numincrby(ctx: &mut Context, log: Option<&Log>) -> Done {
    calculate(ctx, log, "json.numincrby", true)
}

/// `JSON.NUMMULTBY key path value`
pub fn nummultby(ctx: &mut Context, log: Option<&Log>) -> Done {
    calculate(ctx, log, "json.nummultby", false)
}

fn calculate(ctx: &mut Context, log: Option<&Log>, event: &'static str, is_increment: bool) -> Done {
    let operation = if is_increment { Number::checked_add } else { Number::checked_mul };
    let (mut draft, path) = (Draft::open(ctx, 1, log)?, arguments::path(ctx, 2)?);
    let View::Number(operand) = arguments::value(ctx, 3)?.value.get().view() else {
        return Err(error::BAD_NUMBER.into());
    };
    let results = draft.edit_each(ctx, &path, Kind::Number, 0, |value, _| {
        let View::Number(old) = value.get().view() else { unreachable!("it was selected as a number") };
        let is_exact = matches!((old, operand), (Number::Integer(_), Number::Integer(_)));
        let new = operation(old, operand).ok_or(if is_exact { error::OVERFLOW } else { error::NOT_FINITE })?;
        if is_increment {
            value.increment(old, new)
        } else {
            value.set(Node::number(new))
        }
        Ok(new)
    })?;
    draft.commit(ctx, event, results.iter().any(Option::is_some));
    if ctx.reply.is_resp3() {
        reply_each(ctx.reply, results.into_iter(), reply_number);
    } else if path.is_legacy {
        let write = |reply: &mut Reply, number| reply.bulk(&print::compact(Node::number(number).get()));
        reply_to_write(ctx.reply, &path, results, " or does not contains a number", write)?;
    } else {
        let mut printer = Printer::new(Layout::default(), 32);
        let values = results.into_iter().map(|result| (&[][..], result.map_or_else(Node::null, Node::number)));
        printer.container(Shape::Array, values, |printer, value| printer.value(value.get()));
        ctx.reply.bulk(&printer.text);
    }
    Ok(())
}

/// `JSON.STRAPPEND key [path] value`
pub fn strappend(ctx: &mut Context, log: Option<&Log>) -> Done {
    arguments::at_most(ctx, 4)?;
    let mut draft = Draft::open(ctx, 1, log)?;
    let path = arguments::path(ctx, if ctx.args.len() == 4 { 2 } else { ctx.args.len() })?;
    let suffix = arguments::value(ctx, ctx.args.len() - 1)?.value;
    let View::String(text) = suffix.get().view() else {
        return Err(error::wrong_type("string", suffix.get().type_name()).into());
    };
    let text = text.bytes();
    let results = draft.edit_each(ctx, &path, Kind::String, text.len(), |value, _| {
        let len = value.get().length() + text.len();
        if len > ctx.env.max_string && !ctx.env.obey {
            return Err(keys::VALUE_TOO_LARGE);
        }
        value.append(&text);
        Ok(len)
    })?;
    draft.commit(ctx, "json.strappend", results.iter().any(Option::is_some));
    reply_to_write(ctx.reply, &path, results, " or not a string", Reply::length)
}

/// `JSON.TOGGLE key path`
pub fn toggle(ctx: &mut Context, log: Option<&Log>) -> Done {
    let (mut draft, path) = (Draft::open(ctx, 1, log)?, arguments::path(ctx, 2)?);
    let results = draft.edit_each(ctx, &path, Kind::Bool, 0, |value, _| {
        let new = matches!(value.get().view(), View::Bool(false));
        value.set(Node::boolean(new));
        Ok(new)
    })?;
    draft.commit(ctx, "json.toggle", results.iter().any(Option::is_some));
    reply_to_write(ctx.reply, &path, results, " or not a bool", |reply, new| match (path.is_legacy, new) {
        (true, true) => reply.bulk(b"true"),
        (true, false) => reply.bulk(b"false"),
        (false, _) => reply.integer(new.into()),
    })
}
