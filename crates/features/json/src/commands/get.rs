//! JSON.GET, JSON.MGET and JSON.RESP.

use std::collections::BTreeSet;

use command::context::{Context, Done};
use resp::error::{Error, common};
use resp::reply::Reply;
use smallvec::SmallVec;

use super::{arguments, limits};
use crate::error;
use crate::path::Path;
use crate::print::Layout;
use crate::store::packed::Shape;
use crate::store::{Ref, View};

/// `JSON.GET key [INDENT indent] [NEWLINE newline] [SPACE space] [path ...]`
pub fn get(ctx: &mut Context) -> Done {
    let (mut layout, mut paths) = (Layout::default(), SmallVec::<&[u8], 2>::new());
    let mut words = ctx.args.from(2).iter();
    while let Some(word) = words.next() {
        let option = match word {
            _ if word.eq_ignore_ascii_case(b"INDENT") => &mut layout.indent,
            _ if word.eq_ignore_ascii_case(b"NEWLINE") => &mut layout.newline,
            _ if word.eq_ignore_ascii_case(b"SPACE") => &mut layout.space,
            _ if word.eq_ignore_ascii_case(b"NOESCAPE") => continue,
            _ if word.eq_ignore_ascii_case(b"FORMAT") && words.clone().next().is_some_and(is_format) => {
                return Err(error::FORMAT.into());
            }
            path => {
                paths.push(path);
                continue;
            }
        };
        *option = words.next().ok_or_else(|| common::wrong_arity(ctx.row.fullname))?;
    }
    let Some(root) = arguments::document(ctx, 1)? else {
        ctx.reply.null();
        return Ok(());
    };
    let text = if paths.len() > 1 {
        several_paths(ctx, root.get(), &paths, layout)?
    } else {
        let path = Path::parse(paths.first().copied().unwrap_or(b"."))?;
        one_path(ctx, root.get(), &path, layout)?.ok_or_else(|| error::no_path(&path.normalized(), ""))?
    };
    ctx.reply.bulk(&text);
    Ok(())
}

/// Whether a word can be the argument of `FORMAT`. Otherwise that is a legacy path.
fn is_format(word: &[u8]) -> bool {
    ["STRING", "JSON", "EXPAND", "EXPAND1"].iter().any(|format| word.eq_ignore_ascii_case(format.as_bytes()))
}

/// The array of a JSONPath's matches, or the match of a legacy path if it has one.
fn one_path(ctx: &Context, root: Ref<'_>, path: &Path<'_>, layout: Layout<'_>) -> Result<Option<Vec<u8>>, Error> {
    let values = path.values(root, &mut limits::budget(ctx, root, path.text.len()))?;
    match (path.is_legacy, values.first()) {
        (true, None) => Ok(None),
        (true, Some(first)) => limits::text(ctx, root, &values, layout, |printer| printer.value(*first)).map(Some),
        (false, _) => limits::text(ctx, root, &values, layout, |printer| printer.array(&values)).map(Some),
    }
}

/// An object with a member for each path. One JSONPath among them makes all of them JSONPaths.
fn several_paths(ctx: &Context, root: Ref<'_>, texts: &[&[u8]], layout: Layout<'_>) -> Result<Vec<u8>, Error> {
    let mut seen = BTreeSet::new();
    let distinct = texts.iter().filter(|text| seen.insert(**text));
    let mut paths = distinct.map(|text| Path::parse(text)).collect::<Result<Vec<_>, _>>()?;
    let is_legacy = paths.iter().all(|path| path.is_legacy);
    paths.iter_mut().for_each(|path| path.is_legacy = is_legacy);
    let mut budget = limits::budget(ctx, root, texts.iter().map(|text| text.len()).sum());
    let (mut values, mut members) = (Vec::new(), Vec::new());
    for path in &paths {
        let start = values.len();
        values.extend(path.values(root, &mut budget)?);
        if is_legacy && values.len() == start {
            return Err(error::no_path(path.text, ""));
        }
        members.push((path.text, start..values.len()));
    }
    limits::text(ctx, root, &values, layout, |printer| {
        printer.container(Shape::Object, members.iter().cloned(), |printer, range| {
            if is_legacy { printer.value(values[range.start]) } else { printer.array(&values[range]) }
        });
    })
}

/// `JSON.MGET key [key ...] path`
pub fn mget(ctx: &mut Context) -> Done {
    let last = ctx.args.len() - 1;
    let (path, start) = (arguments::path(ctx, last)?, ctx.reply.mark());
    ctx.reply.array(last - 1);
    for index in 1..last {
        let root = arguments::document(ctx, index).ok().flatten();
        match root.map_or(Ok(None), |root| one_path(ctx, root.get(), &path, Layout::default())) {
            Ok(Some(text)) => ctx.reply.bulk(&text),
            Ok(None) => ctx.reply.null(),
            Err(refusal) => {
                ctx.reply.truncate(start);
                return Err(refusal.into());
            }
        }
        if ctx.reply.overflows() {
            break;
        }
    }
    Ok(())
}

/// `JSON.RESP key [path]`
pub fn resp(ctx: &mut Context) -> Done {
    arguments::at_most(ctx, 3)?;
    let path = arguments::path(ctx, 2)?;
    let Some(root) = arguments::document(ctx, 1)? else {
        ctx.reply.null();
        return Ok(());
    };
    let values = path.values(root.get(), &mut limits::budget(ctx, root.get(), path.text.len()))?;
    limits::check_overlap(ctx, root.get(), &values)?;
    if !path.is_legacy {
        ctx.reply.array(values.len());
    } else if values.is_empty() {
        return Err(error::no_path(&path.normalized(), "").into());
    }
    values.iter().for_each(|value| reply_tree(ctx.reply, *value));
    Ok(())
}

fn reply_tree(reply: &mut Reply, value: Ref<'_>) {
    match value.view() {
        View::Null => reply.null(),
        View::Bool(value) => reply.status(if value { "true" } else { "false" }),
        View::Number(number) => arguments::reply_number(reply, number),
        View::String(text) => reply.bulk(&text.bytes()),
        View::Array(elements) => {
            reply.array(1 + elements.len());
            reply.status("[");
            elements.entries().for_each(|(_, element)| reply_tree(reply, element));
        }
        View::Object(members) => {
            reply.array(1 + 2 * members.len());
            reply.status("{");
            for (name, member) in members.entries() {
                reply.bulk(name);
                reply_tree(reply, member);
            }
        }
    }
}
