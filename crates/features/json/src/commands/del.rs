//! JSON.DEL, JSON.FORGET and JSON.CLEAR.

use command::context::{Context, Done};

use super::arguments;
use super::draft::{Draft, outermost};
use crate::change::Log;
use crate::store::{Ref, View};

/// `JSON.DEL key [path]`
pub fn del(ctx: &mut Context, log: Option<&Log>) -> Done {
    arguments::at_most(ctx, 3)?;
    let (mut draft, path) = (Draft::open(ctx, 1, log)?, arguments::path(ctx, 2)?);
    let locations = if draft.root().is_some() { outermost(draft.matches(ctx, &path)?) } else { Vec::new() };
    for location in &locations {
        match location.split_last() {
            Some((&at, parent)) => draft.update(parent, |container| container.remove(at..at + 1)),
            None => draft.replace(None),
        }
    }
    draft.commit(ctx, "json.del", !locations.is_empty());
    ctx.reply.length(locations.len());
    Ok(())
}

/// `JSON.CLEAR key [path]`
pub fn clear(ctx: &mut Context, log: Option<&Log>) -> Done {
    arguments::at_most(ctx, 3)?;
    let (mut draft, path) = (Draft::open(ctx, 1, log)?, arguments::path(ctx, 2)?);
    let locations = outermost(draft.matches(ctx, &path)?.into_iter().filter(|found| is_clearable(found.value)));
    for location in &locations {
        draft.update(location, |value| value.clear());
    }
    draft.commit(ctx, "json.clear", !locations.is_empty());
    ctx.reply.length(locations.len());
    Ok(())
}

/// Whether clearing changes a value.
fn is_clearable(value: Ref<'_>) -> bool {
    match value.view() {
        View::Number(number) => number.to_f64() != 0.0,
        View::Array(children) | View::Object(children) => children.len() > 0,
        _ => false,
    }
}
