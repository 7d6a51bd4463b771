//! The commands that describe values: JSON.TYPE, JSON.STRLEN, JSON.ARRLEN, JSON.ARRINDEX, JSON.OBJLEN, JSON.OBJKEYS and JSON.DEBUG.
//!
//! With a legacy path, each has its own replies to a missing key, a missing path and a wrong type. They are those of Redis.

use command::context::{Context, Done};
use resp::error::Error;
use resp::reply::Reply;
use smallvec::SmallVec;

use super::arguments::{self, nearest, reply_each, resolve};
use super::limits;
use crate::error;
use crate::path::Path;
use crate::store::{Container, Kind, Numbers, Ref};

/// A command that reads values of one type.
struct Inspection {
    kind: Kind,
    /// Whether its work grows with the size of a value.
    scans: bool,
    /// The error if the key is missing; without one the reply is null.
    no_key: fn(&Path<'_>) -> Option<Error>,
    /// The same if a legacy path has no match.
    no_match: fn(&Path<'_>) -> Option<Error>,
    /// The error if the match of a legacy path has another type.
    mismatch: fn(&Path<'_>, Ref<'_>) -> Error,
}

const STRLEN: Inspection = Inspection {
    kind: Kind::String,
    scans: false,
    no_key: |path| (!path.is_legacy).then_some(error::NO_KEY),
    no_match: |path| Some(error::no_path(&path.normalized(), "")),
    mismatch: |_, found| error::wrong_type("string", found.type_name()),
};

const ARRLEN: Inspection = Inspection {
    kind: Kind::Array,
    no_match: |path| Some(error::no_path(path.text, "")),
    mismatch: |path, _| error::no_path(path.text, " or not an array"),
    ..STRLEN
};

const ARRINDEX: Inspection = Inspection {
    scans: true,
    no_key: ARRLEN.no_match,
    mismatch: |_, found| error::wrong_type("array", found.type_name()),
    ..ARRLEN
};

const OBJLEN: Inspection = Inspection {
    kind: Kind::Object,
    no_match: |_| None,
    mismatch: |_, found| error::wrong_type("object", found.type_name()),
    ..STRLEN
};

const OBJKEYS: Inspection =
    Inspection { scans: true, mismatch: |path, _| error::no_path(&path.normalized(), " or not an object"), ..OBJLEN };

impl Inspection {
    fn run(&self, ctx: &mut Context, write: impl Fn(&mut Reply, Ref<'_>)) -> Done {
        let path = arguments::path(ctx, 2)?;
        let Some(root) = arguments::document(ctx, 1)? else { return fail_or_null(ctx, (self.no_key)(&path)) };
        let values = values(ctx, root.get(), &path)?;
        if self.scans {
            limits::check_overlap(ctx, root.get(), &values)?;
        }
        let fitting = |value: &Ref<'_>| value.kind() == self.kind;
        match (path.is_legacy, values.first()) {
            (false, _) => reply_each(ctx.reply, values.iter().map(|value| Some(*value).filter(fitting)), write),
            (true, Some(value)) if fitting(value) => write(ctx.reply, *value),
            (true, Some(value)) => return Err((self.mismatch)(&path, *value).into()),
            (true, None) => return fail_or_null(ctx, (self.no_match)(&path)),
        }
        Ok(())
    }

    fn length(&self, ctx: &mut Context) -> Done {
        arguments::at_most(ctx, 3)?;
        self.run(ctx, |reply, value| reply.length(value.length()))
    }
}

fn values<'a>(ctx: &Context, root: Ref<'a>, path: &'a Path<'a>) -> Result<SmallVec<Ref<'a>, 1>, Error> {
    path.values(root, &mut limits::budget(ctx, root, path.text.len()))
}

fn fail_or_null(ctx: &mut Context, error: Option<Error>) -> Done {
    error.map_or(Ok(()), Err)?;
    ctx.reply.null();
    Ok(())
}

/// `JSON.STRLEN key [path]`
pub fn strlen(ctx: &mut Context) -> Done {
    STRLEN.length(ctx)
}

/// `JSON.ARRLEN key [path]`
pub fn arrlen(ctx: &mut Context) -> Done {
    ARRLEN.length(ctx)
}

/// `JSON.OBJLEN key [path]`
pub fn objlen(ctx: &mut Context) -> Done {
    OBJLEN.length(ctx)
}

/// `JSON.OBJKEYS key [path]`
pub fn objkeys(ctx: &mut Context) -> Done {
    arguments::at_most(ctx, 3)?;
    OBJKEYS.run(ctx, |reply, object| {
        reply.array(object.length());
        object.children().into_iter().flat_map(Container::entries).for_each(|(name, _)| reply.bulk(name));
    })
}

/// `JSON.ARRINDEX key path value [start [stop]]`
pub fn arrindex(ctx: &mut Context) -> Done {
    arguments::at_most(ctx, 6)?;
    let wanted = arguments::value(ctx, 3)?.value;
    let (start, stop) = (arguments::integer(ctx, 4, 0)?, arguments::integer(ctx, 5, 0)?);
    ARRINDEX.run(ctx, |reply, array| {
        let found = array.children().filter(|elements| elements.len() > 0).and_then(|elements| {
            let from = nearest(start, elements.len());
            let end = if stop == 0 { elements.len() } else { resolve(stop, elements.len()).max(0) as usize };
            let mut candidates = (from..end).zip(elements.entries_from(from));
            candidates.find(|(_, (_, element))| element.equals(wanted.get(), Numbers::ByTypeAndValue))
        });
        reply.integer(found.map_or(-1, |(at, _)| at as i64));
    })
}

/// `JSON.TYPE key [path]`
pub fn type_of(ctx: &mut Context) -> Done {
    arguments::at_most(ctx, 3)?;
    let (path, root) = (arguments::path(ctx, 2)?, arguments::document(ctx, 1)?);
    let values = root.as_ref().map(|root| values(ctx, root.get(), &path)).transpose()?;
    if ctx.reply.is_resp3() {
        ctx.reply.array(1);
    }
    match values.filter(|values| !path.is_legacy || !values.is_empty()) {
        None => ctx.reply.null(),
        Some(values) => {
            if !path.is_legacy {
                ctx.reply.array(values.len());
            }
            values.iter().for_each(|value| ctx.reply.bulk(value.type_name().as_bytes()));
        }
    }
    Ok(())
}

/// `JSON.DEBUG MEMORY key [path]`
pub fn debug_memory(ctx: &mut Context) -> Done {
    arguments::at_most(ctx, 4)?;
    let (path, root) = (arguments::path(ctx, 3)?, arguments::document(ctx, 2)?);
    let values = root.as_ref().map(|root| values(ctx, root.get(), &path)).transpose()?.unwrap_or_default();
    match (path.is_legacy, values.first()) {
        (false, _) => reply_each(ctx.reply, values.iter().map(|value| Some(value.memory())), Reply::length),
        (true, Some(value)) => ctx.reply.length(value.memory()),
        (true, None) if root.is_none() => ctx.reply.length(0),
        (true, None) => return Err(error::no_path(&path.normalized(), "").into()),
    }
    Ok(())
}

/// `JSON.DEBUG HELP`
pub fn debug_help(ctx: &mut Context) -> Done {
    ctx.reply.help(&["MEMORY <key> [path] - the bytes that a value takes", "HELP                - this text"]);
    Ok(())
}
