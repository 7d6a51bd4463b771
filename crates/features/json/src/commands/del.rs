//! JSON.DEL, JSON.FORGET and JSON.CLEAR.

use command::context::{Context, Done};

use super::arguments;
use super::draft::{Draft, outermost};
use crate::store::packed::Shape;
use crate::store::{Node, Number, Ref, View};

/// `JSON.DEL key [path]`
pub fn del(ctx: &mut Context) -> Done {
    arguments::at_most(ctx, 3)?;
    let (mut draft, path) = (Draft::open(ctx, 1)?, arguments::path(ctx, 2)?);
    let locations = if draft.root.is_some() { outermost(draft.matches(ctx, &path)?) } else { Vec::new() };
    for location in &locations {
        match location.split_last() {
            Some((&at, parent)) => draft.update(parent, |container| container.remove(at..at + 1)),
            None => draft.root = None,
        }
    }
    draft.commit(ctx, "json.del", !locations.is_empty());
    ctx.reply.length(locations.len());
    Ok(())
}

/// `JSON.CLEAR key [path]`
pub fn clear(ctx: &mut Context) -> Done {
    arguments::at_most(ctx, 3)?;
    let (mut draft, path) = (Draft::open(ctx, 1)?, arguments::path(ctx, 2)?);
    let locations = outermost(draft.matches(ctx, &path)?.into_iter().filter(|found| cleared(found.value).is_some()));
    for location in &locations {
        draft.update(location, |value| *value = cleared(value.get()).expect("it was selected for that"));
    }
    draft.commit(ctx, "json.clear", !locations.is_empty());
    ctx.reply.length(locations.len());
    Ok(())
}

/// What clearing makes of a value, if it changes it.
fn cleared(value: Ref<'_>) -> Option<Node> {
    match value.view() {
        View::Number(number) if number.to_f64() != 0.0 => Some(Node::number(Number::Integer(0))),
        View::Array(elements) if elements.len() > 0 => Some(Node::empty(Shape::Array)),
        View::Object(members) if members.len() > 0 => Some(Node::empty(Shape::Object)),
        _ => None,
    }
}
