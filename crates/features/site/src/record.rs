//! Records what a client's write has done, in the shadows of its keys.
//!
//! ```text
//!   drop expired keys ─► intent: what may happen to each key ─► handler ─► edit: the shadow follows the key ─► notes
//! ```
//!
//! Handlers do not know of sites. Shadows and notes are changed within the command's atomic operation, so a script that is rolled
//! back takes them along.

mod edit;
pub(crate) mod intent;
mod list;
mod ranges;

use command::context::{Context, Done, Handler};
use command::effects::Propagate;
use command::keyspec::{KeyAt, KeyFlags};
use json::write::Node;
use keyspace::{DbIndex, Key, OnExpired};
use resp::args::{Args, OwnedArgs};
use resp::error;
use resp::reply::Reply;
use resp::value::{Decoder, Limits, Value};
use smallvec::SmallVec;

use self::edit::{Before, Edit, Existed};
use self::intent::{Intent, Request};
use self::ranges::StringEdit;
use crate::editor::{Editor, Notes};
use crate::inherit::InheritedNames;
use crate::merge::apply;
use crate::{Site, document};

/// A key that the command may write.
struct Target<'a> {
    db: DbIndex,
    key: Key<'a>,
    before: Option<Before>,
    edit: Edit<'a>,
    existed: Existed,
    string: Option<Box<StringEdit>>,
}

/// Runs a command that is not flagged as a write.
pub(crate) fn read(handler: Handler, ctx: &mut Context<'_, '_>) -> Done {
    if ctx.row.fullname != "pfcount" || ctx.args.len() != 2 {
        return handler(ctx);
    }
    // The count of one key would be cached in its value. The count of a union is not.
    let args = OwnedArgs::from_slices(&[ctx.args.at(0), ctx.args.at(1), ctx.args.at(1)]);
    call_with(handler, ctx, args.as_args(), None)
}

/// Runs a write.
pub(crate) fn write(site: &Site, handler: Handler, ctx: &mut Context<'_, '_>) -> Done {
    let Some(intent) = intent::of(ctx.row) else {
        return Err(error::site::unsupported(ctx.row.fullname).into());
    };
    let policy = ctx.space.on_expired;
    // It finds no key and changes nothing, so the value stays for a peer that may have extended the deadline.
    if intent::sets_deadline(ctx.row.fullname) && policy != OnExpired::Obey && ctx.space.is_expired(&ctx.key(1)) {
        ctx.space.on_expired = OnExpired::Hide;
        let done = handler(ctx);
        ctx.space.on_expired = policy;
        return done;
    }
    if policy == OnExpired::Hide {
        ctx.space.on_expired = OnExpired::Delete;
    }
    let (mut notes, mut expired) = (Notes::new(), ctx.space.expired.len());
    let mut keys = ctx.row.keys_of(&ctx.args).unwrap_or_default();
    // Its key specs say read-only, for the sake of ACLs.
    if ctx.row.fullname == "xreadgroup" {
        keys.iter_mut().for_each(|at| at.flags = KeyFlags::RW);
    }
    let mut targets = plan(site, intent, ctx, &keys, (&mut expired, &mut notes));
    // An expired key that is only read must stay, because a peer may have extended its deadline.
    let hides = policy != OnExpired::Obey && may_read_expired(ctx, &keys);
    if hides {
        ctx.space.on_expired = OnExpired::Hide;
    }
    let unanswered = ctx.reply.mark();
    let (done, reply) = match targets.iter().any(|target| target.edit.needs_reply()) {
        true => call_and_read_reply(handler, ctx),
        false if matches!(targets.first(), Some(Target { edit: Edit::Document(_), .. })) => {
            (call_and_log_changes(handler, ctx, &mut targets), Value::Null)
        }
        false => (handler(ctx), Value::Null),
    };
    debug_assert!(
        ctx.effects.dirty == 0 || !targets.is_empty(),
        "{} has written a key that its key specs do not name",
        ctx.row.fullname
    );
    // Replicas and the AOF would not hide that key, so they get the result instead of the command.
    if hides {
        ctx.effects.nothing();
    }
    // What follows comes after the command in the journal.
    ctx.effects.settle(ctx.space.db, ctx.row, &ctx.args);
    ctx.effects.propagate = Propagate::Rewritten;
    if hides && ctx.effects.dirty > 0 {
        targets.iter().for_each(|target| ctx.in_db(target.db, |ctx| apply::journal_value(ctx, &target.key)));
    }
    record_expired(site, ctx, expired, Default::default(), &mut notes);
    if done.is_ok() {
        // Active expiry and eviction run `DEL` and `HDEL` with handlers that do not reply.
        let is_from_client = ctx.reply.mark() != unanswered;
        let has_written = ctx.effects.dirty > 0 || intent::writes_if_equal(ctx.row.fullname);
        let mut is_changed = !notes.is_empty();
        for target in &mut targets {
            let &mut Target { db, key, before, ref mut edit, ref existed, ref mut string } = target;
            // A client also deletes what has expired here, which an extension would otherwise bring back.
            let is_delete = is_from_client && matches!(edit, Edit::Delete | Edit::Remove(_));
            ctx.in_db(db, |ctx| {
                if !(has_written || is_delete && ctx.space.shadow(&key).is_some()) {
                    return;
                }
                if has_written && edit.record_plain(site, ctx, key, (before, existed), &mut notes) {
                    is_changed = true;
                    return;
                }
                let edit = match std::mem::replace(edit, Edit::Nothing) {
                    Edit::Remove(fields) if !is_from_client && ctx.row.fullname == "hdel" => Edit::ExpireFields(fields),
                    edit => edit,
                };
                let mut editor = Editor::in_command(site, ctx, key);
                string.take().into_iter().for_each(|string| string.record(&editor, ctx.space));
                edit.record(&mut editor, ctx, before, existed, &reply);
                is_changed |= editor.finish(ctx.space, &mut notes);
            });
        }
        ctx.effects.dirty = ctx.effects.dirty.max(u64::from(is_changed));
    }
    journal(ctx, &notes);
    ctx.space.on_expired = policy;
    done
}

/// Whether a key that the command only reads may have expired. The patterns of `SORT` can name any key.
fn may_read_expired(ctx: &mut Context<'_, '_>, keys: &[KeyAt]) -> bool {
    let mut sources = keys.iter().filter(|at| at.flags.contains(KeyFlags::RO));
    ctx.row.fullname == "sort" || sources.any(|at| ctx.space.is_expired(&ctx.key(at.index as usize)))
}

/// Adds notes to the command's effects.
pub(crate) fn journal(ctx: &mut Context<'_, '_>, notes: &Notes) {
    notes.iter().for_each(|(db, note)| ctx.effects.rewrite(*db, &journal::Record::command(note)));
}

/// Looks at each key that the command may write, and drops it if it has expired. See [`record_expired`] for `expired`.
fn plan<'a>(
    site: &Site,
    intent: Intent,
    ctx: &mut Context<'a, '_>,
    keys: &[KeyAt],
    (expired, notes): (&mut usize, &mut Notes),
) -> SmallVec<Target<'a>, 1> {
    let (row, args, selected) = (ctx.row, ctx.args, ctx.space.db);
    let written = keys.iter().filter(|at| !at.flags.contains(KeyFlags::RO)).map(|at| at.index as usize);
    let other_db = row.databases.among(&args, ctx.env.databases.into()).last().map(|db| DbIndex(*db as u16));
    // MOVE writes its key in two databases, COPY only in the one that it names.
    let first_db = other_db.filter(|_| row.fullname == "copy").unwrap_or(selected);
    let moved = other_db.filter(|_| row.fullname == "move").map(|db| (db, 1));
    let places = written.map(|index| (first_db, index)).chain(moved);
    let mut targets = SmallVec::new();
    for (nth, (db, index)) in places.enumerate() {
        let key = ctx.key(index);
        ctx.in_db(db, |ctx| {
            let (mut view, mut expiring) = (ctx.space.stored(&key), None);
            if view.as_ref().is_some_and(|view| view.is_expired(ctx.now())) {
                expiring =
                    Some((InheritedNames::before_expiry(site, ctx.space, &key), document::copy(ctx.space, &key)));
                view = ctx.space.peek(&key);
            }
            let before = view.as_ref().map(Before::of);
            let string = view.as_ref().and_then(|view| StringEdit::of(row.fullname, &args, view));
            let edit = intent(&Request { args, nth, view: view.as_ref() });
            let existed = view.as_ref().map(|view| edit.existing(view)).unwrap_or_default();
            targets.push(Target { db, key, before, string, edit, existed });
            if let Some(last) = expiring {
                *expired = record_expired(site, ctx, *expired, last, notes);
            }
        });
    }
    targets
}

/// Records the expiry of the keys from index `from` on, and returns how many there are. `last` is what the last one held.
fn record_expired(
    site: &Site,
    ctx: &mut Context<'_, '_>,
    from: usize,
    mut last: (InheritedNames, Option<Node>),
    notes: &mut Notes,
) -> usize {
    let limits = &ctx.env.limits;
    for at in from..ctx.space.expired.len() {
        let (db, name) = ctx.space.expired[at].clone();
        ctx.in_db(db, |ctx| {
            let mut editor = Editor::open(site, ctx.space, ctx.space.key(&name), limits);
            let (inherited, json) =
                if at + 1 == ctx.space.expired.len() { std::mem::take(&mut last) } else { Default::default() };
            editor.inherited = inherited;
            document::keep_expired_edits(&mut editor, ctx.space, json);
            editor.expire_key(ctx.space);
            editor.finish(ctx.space, notes);
        });
    }
    ctx.space.expired.len()
}

fn call_and_read_reply(handler: Handler, ctx: &mut Context<'_, '_>) -> (Done, Value) {
    let mut reply = Reply::new(ctx.reply.proto);
    let done = call_with(handler, ctx, ctx.args, Some(&mut reply));
    let decoded = Decoder::new(Limits::default()).decode(&reply.bytes.copy_from(0));
    ctx.reply.append(reply);
    (done, decoded.ok().and_then(|(_, value)| value).unwrap_or(Value::Null))
}

/// Runs a JSON command, and gives each target what it has done to its document.
fn call_and_log_changes(handler: Handler, ctx: &mut Context<'_, '_>, targets: &mut [Target<'_>]) -> Done {
    let Some(handler) = json::write::logging_handler(ctx.row.fullname) else { return handler(ctx) };
    let log = json::write::Log::default();
    let done = handler(ctx, Some(&log));
    targets.iter_mut().for_each(|target| target.edit = Edit::Document(log.take(target.key.bytes)));
    done
}

fn call_with(handler: Handler, ctx: &mut Context<'_, '_>, args: Args<'_>, reply: Option<&mut Reply>) -> Done {
    let Context { row, space, effects, env, random, .. } = ctx;
    handler(&mut Context { row, args, space, reply: reply.unwrap_or(ctx.reply), effects, env, random })
}
