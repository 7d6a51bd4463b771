//! JSON.SET, JSON.MSET and JSON.MERGE.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use command::context::{Context, Done};
use command::effects::class;
use resp::error::{Error, common};

use super::draft::{Draft, check_missing_path, outermost};
use super::{arguments, limits};
use crate::change::{Log, Place};
use crate::error;
use crate::parse::Parsed;
use crate::path::{Path, Selector};
use crate::store::packed::Shape;
use crate::store::{Kind, Node, Ref, View};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Condition {
    Always,
    IfMissing,
    IfPresent,
}

/// `JSON.SET key path value [NX | XX]`
pub fn set(ctx: &mut Context, log: Option<&Log>) -> Done {
    let mut condition = Condition::Always;
    for option in ctx.args.from(4) {
        condition = match condition {
            _ if option.eq_ignore_ascii_case(b"FPHA") => return Err(error::FPHA.into()),
            Condition::Always if option.eq_ignore_ascii_case(b"NX") => Condition::IfMissing,
            Condition::Always if option.eq_ignore_ascii_case(b"XX") => Condition::IfPresent,
            _ => return Err(common::SYNTAX.into()),
        };
    }
    let mut draft = Draft::open(ctx, 1, log)?;
    let is_set = assign(ctx, &mut draft, &arguments::path(ctx, 2)?, arguments::value(ctx, 3)?, condition)?;
    finish(ctx, draft, "json.set", is_set)
}

/// `JSON.MSET key path value [key path value ...]`
pub fn mset(ctx: &mut Context, log: Option<&Log>) -> Done {
    if ctx.args.len() % 3 != 1 {
        return Err(common::wrong_arity(ctx.row.fullname).into());
    }
    let (mut drafts, mut applied) = (BTreeMap::new(), Vec::new());
    for at in (1..ctx.args.len()).step_by(3) {
        let draft = match drafts.entry(ctx.args.at(at)) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(Draft::open(ctx, at, log)?),
        };
        if assign(ctx, draft, &arguments::path(ctx, at + 1)?, arguments::value(ctx, at + 2)?, Condition::Always)? {
            applied.push(at);
        }
    }
    let is_partial = applied.len() < ctx.args.len() / 3;
    // Rubellite 0.9.0 and Redis up to 8.8 propagate the triplets that they skip along with the others.
    if applied.is_empty() || is_partial && ctx.env.obey && ctx.env.is_from_later_redis {
        check_missing_path(ctx)?;
    } else if is_partial {
        let words = std::iter::once(0).chain(applied.iter().flat_map(|&at| at..at + 3));
        ctx.effects.rewrite(ctx.space.db, &Vec::from_iter(words.map(|at| ctx.args.at(at))));
    }
    for at in applied {
        let key = drafts.remove(ctx.args.at(at)).map(|draft| draft.store(ctx)).unwrap_or_else(|| ctx.key(at));
        ctx.changed(&key, class::MODULE, "json.mset", 1);
    }
    ctx.reply.ok();
    Ok(())
}

/// `JSON.MERGE key path value`
pub fn merge(ctx: &mut Context, log: Option<&Log>) -> Done {
    let mut draft = Draft::open(ctx, 1, log)?;
    let (path, patch) = (arguments::path(ctx, 2)?, arguments::value(ctx, 3)?);
    let matches = if draft.root().is_some() { draft.matches(ctx, &path)? } else { Vec::new() };
    let mut locations: Vec<_> = matches.into_iter().map(|found| found.location).collect();
    if locations.is_empty() {
        let is_set = create(ctx, &mut draft, &path, patch)?;
        return finish(ctx, draft, "json.merge", is_set);
    }
    // Descendants first, because a patch may remove or move them.
    locations.sort_unstable_by(|a, b| b.cmp(a));
    locations.dedup();
    limits::check_copies(ctx, patch.value.get().memory(), locations.len())?;
    for location in locations {
        limits::check_depth(location.len(), patch.depth)?;
        draft.update(&location, |target| apply_patch(target, patch.value.get()));
    }
    finish(ctx, draft, "json.merge", true)
}

fn finish(ctx: &mut Context, draft: Draft<'_, '_>, event: &'static str, is_set: bool) -> Done {
    draft.commit(ctx, event, is_set);
    if is_set {
        ctx.reply.ok()
    } else {
        check_missing_path(ctx)?;
        ctx.reply.null()
    }
    Ok(())
}

/// Replaces the matches, or creates the value if there are none. Returns whether it did either.
fn assign(
    ctx: &Context,
    draft: &mut Draft<'_, '_>,
    path: &Path<'_>,
    new: Parsed,
    condition: Condition,
) -> Result<bool, Error> {
    let locations = if draft.root().is_some() { outermost(draft.matches(ctx, path)?) } else { Vec::new() };
    match (locations.is_empty(), condition) {
        (true, Condition::IfPresent) | (false, Condition::IfMissing) => return Ok(false),
        (true, _) => return create(ctx, draft, path, new),
        (false, _) if path.is_root() => draft.replace(Some(new.value)),
        (false, _) => {
            limits::check_copies(ctx, new.value.get().memory(), locations.len())?;
            for location in locations {
                limits::check_depth(location.len(), new.depth)?;
                draft.update(&location, |target| target.set(new.value.clone()));
            }
        }
    }
    Ok(true)
}

/// Creates the document, or the member that the path names. Returns false if the member has no object to go into.
fn create(ctx: &Context, draft: &mut Draft<'_, '_>, path: &Path<'_>, new: Parsed) -> Result<bool, Error> {
    if path.is_root() {
        draft.replace(Some(new.value));
        return Ok(true);
    }
    let root = draft.root().ok_or(error::NOT_AT_ROOT)?;
    let Selector::Name(name) = path.last_static_step().ok_or(error::NOT_STATIC)? else {
        return Err(error::SET_OUT_OF_RANGE);
    };
    let parent = path.parents(root, &mut limits::budget(ctx, root, path.text.len()))?.pop();
    let Some(location) = parent.filter(|parent| parent.value.kind() == Kind::Object).map(|parent| parent.location)
    else {
        return Ok(false);
    };
    limits::check_depth(location.len() + 1, new.depth)?;
    draft.update(&location, |object| object.push(name, new.value));
    Ok(true)
}

/// JSON Merge Patch, RFC 7396.
fn apply_patch(target: &mut Place<'_>, patch: Ref<'_>) {
    let View::Object(members) = patch.view() else {
        return target.set(patch.cloned());
    };
    if target.get().kind() != Kind::Object {
        target.set(Node::empty(Shape::Object));
    }
    for (name, value) in members.entries() {
        let position = target.get().children().and_then(|old| old.member(name)).map(|(at, _)| at);
        match (position, value.kind()) {
            (Some(at), Kind::Null) => target.remove(at..at + 1),
            (Some(at), _) => target.update(&[at], |old| apply_patch(old, value)),
            (None, Kind::Null) => {}
            (None, _) => {
                let mut new = Node::null();
                apply_patch(&mut Place::new(&mut new, None), value);
                target.push(name, new);
            }
        }
    }
}
