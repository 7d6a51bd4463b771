//! JSON.ARRAPPEND, JSON.ARRINSERT, JSON.ARRPOP and JSON.ARRTRIM.

use command::context::{Context, Done};
use resp::reply::Reply;

use super::arguments::{self, nearest, reply_to_write, resolve};
use super::draft::Draft;
use super::limits;
use crate::change::Log;
use crate::store::Kind;
use crate::{error, print};

const NOT_AN_ARRAY: &str = " or not an array";

/// `JSON.ARRAPPEND key path value [value ...]`
pub fn arrappend(ctx: &mut Context, log: Option<&Log>) -> Done {
    insert(ctx, log, "json.arrappend", None, 3)
}

/// `JSON.ARRINSERT key path index value [value ...]`
pub fn arrinsert(ctx: &mut Context, log: Option<&Log>) -> Done {
    let index = arguments::integer(ctx, 3, 0)?;
    insert(ctx, log, "json.arrinsert", Some(index), 4)
}

/// Inserts the arguments from `first` on, before `index` or at the end.
fn insert(ctx: &mut Context, log: Option<&Log>, event: &'static str, index: Option<i64>, first: usize) -> Done {
    let (mut draft, path) = (Draft::open(ctx, 1, log)?, arguments::path(ctx, 2)?);
    let values = (first..ctx.args.len()).map(|at| arguments::value(ctx, at)).collect::<Result<Vec<_>, _>>()?;
    let growth = values.iter().map(|new| new.value.get().memory()).sum();
    let results = draft.edit_each(ctx, &path, Kind::Array, growth, |array, enclosing| {
        let len = array.get().length();
        let at = index.map_or(Some(len), |index| usize::try_from(resolve(index, len)).ok());
        let at = at.filter(|at| *at <= len).ok_or(error::INSERT_OUT_OF_RANGE)?;
        for (offset, new) in values.iter().enumerate() {
            limits::check_depth(enclosing + 1, new.depth)?;
            array.insert(at + offset, new.value.clone());
        }
        Ok(len + values.len())
    })?;
    draft.commit(ctx, event, results.iter().any(Option::is_some));
    reply_to_write(ctx.reply, &path, results, NOT_AN_ARRAY, Reply::length)
}

/// `JSON.ARRPOP key [path [index]]`
pub fn arrpop(ctx: &mut Context, log: Option<&Log>) -> Done {
    arguments::at_most(ctx, 4)?;
    let index = arguments::integer(ctx, 3, -1)?;
    let (mut draft, path) = (Draft::open(ctx, 1, log)?, arguments::path(ctx, 2)?);
    let results = draft.edit_each(ctx, &path, Kind::Array, 0, |array, _| {
        let Some(elements) = array.get().children().filter(|elements| elements.len() > 0) else { return Ok(None) };
        let at = nearest(index, elements.len());
        let popped = elements.get(at).map(print::compact);
        array.remove(at..at + 1);
        Ok(popped)
    })?;
    draft.commit(ctx, "json.arrpop", results.iter().flatten().any(Option::is_some));
    reply_to_write(ctx.reply, &path, results, NOT_AN_ARRAY, |reply, popped| match popped {
        Some(text) => reply.bulk(&text),
        None => reply.null(),
    })
}

/// `JSON.ARRTRIM key path start stop`
pub fn arrtrim(ctx: &mut Context, log: Option<&Log>) -> Done {
    let (start, stop) = (arguments::integer(ctx, 3, 0)?, arguments::integer(ctx, 4, 0)?);
    let (mut draft, path) = (Draft::open(ctx, 1, log)?, arguments::path(ctx, 2)?);
    let results = draft.edit_each(ctx, &path, Kind::Array, 0, |array, _| {
        let len = array.get().length();
        let end = if len == 0 { 0 } else { nearest(stop, len) + 1 };
        let start = (resolve(start, len).max(0) as usize).min(end);
        array.remove(end..len);
        array.remove(0..start);
        Ok(end - start)
    })?;
    draft.commit(ctx, "json.arrtrim", results.iter().any(Option::is_some));
    reply_to_write(ctx.reply, &path, results, NOT_AN_ARRAY, Reply::length)
}
