//! Creating a filter and adding items to it, within the size limit.

use command::context::{Context, Done, FilterDefaults};
use command::effects::Propagate;
use keyspace::{Expiry, Key};
use resp::error::Error;
use resp::reply::Reply;
use value::Value;

use super::value::{Filter, Insertion, Shape};
use crate::error::filter as error;
use crate::{call, limit};

/// A filter to be created, and the command that creates it whatever the defaults are.
pub struct New<S> {
    pub shape: S,
    pub command: &'static str,
    /// The arguments after the key, with spaces between them.
    pub options: String,
}

impl<S: Shape> New<S> {
    /// Checks its size. Replicas and the AOF get the explicit command, because they may be read with other defaults.
    fn create(self, ctx: &mut Context<'_, '_>, key: &Key<'_>) -> Result<Filter<S>, Error> {
        limit::check_new(ctx, self.shape.size())?;
        if ctx.effects.is_logged() {
            let words =
                [self.command.as_bytes(), key.bytes].into_iter().chain(self.options.split(' ').map(str::as_bytes));
            ctx.effects.rewrite(ctx.space.db, &Vec::from_iter(words));
        }
        Ok(Filter::new(self.shape))
    }
}

/// Creates an empty filter under the command's key, which must not exist.
pub fn reserve<S: Shape>(ctx: &mut Context<'_, '_>, new: New<S>) -> Done {
    let key = ctx.key(1);
    if call::find::<Filter<S>>(ctx, &key)?.is_some() {
        return Err(error::EXISTS.into());
    }
    let filter = new.create(ctx, &key)?;
    call::store(ctx, &key, filter);
    Ok(())
}

/// The command's key, with a new filter if it had none. The item that follows always fits a new filter, and records the change.
pub fn open<'a, S: Shape>(
    ctx: &mut Context<'a, '_>,
    new: impl FnOnce(FilterDefaults) -> Result<New<S>, Error>,
) -> Result<Key<'a>, Error> {
    let key = ctx.key(1);
    if call::find::<Filter<S>>(ctx, &key)?.is_none() {
        let filter = new(ctx.env.defaults.filters)?.create(ctx, &key)?;
        ctx.space.insert_value(&key, Value::extension(filter), Expiry::None);
    }
    Ok(key)
}

/// How a command adds an item without growing the filter.
pub type Add<S> = fn(&mut Filter<S>, &[u8]) -> Insertion;

/// Adds the command's only item to an [open] filter.
pub fn add_one<S: Shape>(ctx: &mut Context<'_, '_>, key: &Key<'_>, add: Add<S>) -> Result<Insertion, Error> {
    let insertion = add_or_grow(ctx, key, ctx.args.at(2), add)?;
    if insertion == Insertion::Added {
        changed(ctx, key, &[]);
    }
    Ok(insertion)
}

/// Adds the arguments from `first` on to an [open] filter, and replies with an array that has an element for each.
pub fn add_many<S: Shape>(
    ctx: &mut Context<'_, '_>,
    key: &Key<'_>,
    first: usize,
    add: Add<S>,
    reply: fn(&mut Reply, Insertion),
) {
    let args = ctx.args;
    let (mut has_changed, mut refused) = (false, Vec::new());
    ctx.reply.array(args.len() - first);
    for at in first..args.len() {
        match add_or_grow(ctx, key, args.at(at), add) {
            Ok(insertion) => {
                has_changed |= insertion == Insertion::Added;
                reply(ctx.reply, insertion);
            }
            Err(error) => {
                refused.push(at);
                ctx.reply.error(&error);
            }
        }
    }
    if has_changed {
        changed(ctx, key, &refused);
    }
}

/// A replica has no limits, so it must not see the arguments that a limit has `refused`.
fn changed(ctx: &mut Context<'_, '_>, key: &Key<'_>, refused: &[usize]) {
    call::changed(ctx, key);
    if !refused.is_empty() || ctx.effects.propagate == Propagate::Rewritten {
        let args = ctx.args;
        let kept = (1..args.len()).filter(|at| refused.binary_search(at).is_err()).map(|at| args.at(at));
        let words: Vec<&[u8]> = std::iter::once(ctx.logged_name()).chain(kept).collect();
        ctx.effects.rewrite(ctx.space.db, &words);
    }
}

/// An error means that a limit forbids the next sub-filter; nothing has changed then.
fn add_or_grow<S: Shape>(
    ctx: &mut Context<'_, '_>,
    key: &Key<'_>,
    item: &[u8],
    add: Add<S>,
) -> Result<Insertion, Error> {
    let most = if ctx.env.obey { u32::MAX } else { ctx.env.defaults.filters.cuckoo_max_sub_filters };
    let filter = ctx.space.edit::<Filter<S>>(key)?.ok_or(error::NOT_FOUND)?;
    let insertion = add(filter, item);
    if insertion != Insertion::Full {
        return Ok(insertion);
    }
    let Some(grown) = filter.shape.grown(most)? else { return Ok(Insertion::Full) };
    let size = filter.shape.size();
    limit::check_growth(ctx, size, grown.size())?;
    let filter = ctx.space.edit::<Filter<S>>(key)?.ok_or(error::NOT_FOUND)?;
    filter.grow(grown);
    Ok(add(filter, item))
}
