//! The arguments that many commands share, and the replies that depend on the syntax of the path.

use command::context::{Context, Done};
use resp::error::{Error, common};
use resp::reply::Reply;

use crate::document::Document;
use crate::error;
use crate::parse::{Parsed, parse};
use crate::path::Path;
use crate::store::{Node, Number};

/// Refuses more than `count` arguments, which a row's arity cannot express.
pub fn at_most(ctx: &Context, count: usize) -> Result<(), Error> {
    if ctx.args.len() > count { Err(common::wrong_arity(ctx.row.fullname)) } else { Ok(()) }
}

/// The path at an index. The default is the root in the legacy syntax.
pub fn path<'a>(ctx: &Context<'a, '_>, index: usize) -> Result<Path<'a>, Error> {
    Path::parse(ctx.args.get(index).unwrap_or(b"."))
}

pub fn value(ctx: &Context, index: usize) -> Result<Parsed, Error> {
    parse(ctx.args.at(index)).map_err(error::malformed_json)
}

/// The integer at an index, or a default if the arguments end before it.
pub fn integer(ctx: &Context, index: usize, default: i64) -> Result<i64, Error> {
    ctx.args.get(index).map_or(Some(default), structures::number::parse_i64).ok_or(common::NOT_INTEGER)
}

/// The document under the key at an index. The clone is cheap, and leaves the context free for the reply.
pub fn document(ctx: &mut Context, index: usize) -> Result<Option<Node>, Error> {
    let key = ctx.key(index);
    Ok(ctx.space.read::<Document>(&key)?.map(|document| document.0.clone()))
}

/// An index that counts from the end if it is negative. It may be out of range.
pub fn resolve(index: i64, len: usize) -> i64 {
    if index < 0 { index + len as i64 } else { index }
}

/// The position in a non-empty array that is nearest to an index.
pub fn nearest(index: i64, len: usize) -> usize {
    (resolve(index, len).max(0) as usize).min(len - 1)
}

/// Replies with an array of one result per match, and null where the match has the wrong type.
pub fn reply_each<T>(
    reply: &mut Reply,
    results: impl ExactSizeIterator<Item = Option<T>>,
    mut write: impl FnMut(&mut Reply, T),
) {
    reply.array(results.len());
    for result in results {
        match result {
            Some(result) => write(reply, result),
            None => reply.null(),
        }
    }
}

/// The reply of a write: every result for a JSONPath, and the last one for a legacy path, which fails if there is none.
pub fn reply_to_write<T>(
    reply: &mut Reply,
    path: &Path<'_>,
    results: Vec<Option<T>>,
    detail: &str,
    mut write: impl FnMut(&mut Reply, T),
) -> Done {
    if path.is_legacy {
        let last = results.into_iter().flatten().next_back();
        write(reply, last.ok_or_else(|| error::no_path(&path.normalized(), detail))?);
    } else {
        reply_each(reply, results.into_iter(), write);
    }
    Ok(())
}

/// Replies with an integer if the protocol can carry it, and otherwise with a double.
pub fn reply_number(reply: &mut Reply, number: Number) {
    match number {
        Number::Integer(integer) if integer <= i64::MAX.into() => reply.integer(integer as i64),
        _ => reply.double(number.to_f64()),
    }
}
