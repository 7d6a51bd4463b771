//! `SITE MERGE key db delta…`: merges a peer's cells into a shadow, and changes the key to what the shadow then shows.

pub(crate) mod apply;
mod elements;
pub(crate) mod hash;
mod list;
mod origin;
pub(crate) mod patch;

use std::borrow::Cow;

use crate::crdt::{Cell, Delta, Dot, Header, Kind, Root};
use command::binding::{self, Binding};
use command::context::{Context, Done};
use command::effects::Propagate;
use keyspace::shadow::ROOT;
use keyspace::{DbIndex, OnExpired};
use resp::{encode, error};
use smallvec::SmallVec;
use structures::number;

use self::elements::Receive;
use self::origin::origin;
use crate::editor::{Editor, Notes};
use crate::inherit::{self, InheritedNames};
use crate::{Site, abridged, document, plain, record, shadow, visible, whole};

/// The binding of the command. A site intercepts it, so the handler runs only on other servers.
pub const MERGE: Binding = binding::keys("site|merge", |_| Err(error::site::NOT_A_SITE.into()));

/// A longer delta is split over several arguments. No server's `proto-max-bulk-len` is below this.
const PIECE_BYTES: usize = 1 << 20;

/// Appends the request that merges a delta into a key.
pub fn encode_merge(out: &mut Vec<u8>, db: DbIndex, key: &[u8], delta: &[u8]) {
    let db = number::int(db.0.into());
    let head = [&b"SITE"[..], b"MERGE", key, &db];
    encode::command(out, &head.into_iter().chain(delta.chunks(PIECE_BYTES)).collect::<SmallVec<_, 5>>());
}

pub(crate) fn merge(site: &Site, ctx: &mut Context<'_, '_>) -> Done {
    // The sender does not wait for the reply to its SELECT, which may have failed.
    let is_selected = number::parse_u64(ctx.args.at(3)) == Some(ctx.space.db.0.into());
    let bytes = match ctx.args.len() {
        5 => Cow::Borrowed(ctx.args.at(4)),
        len => Cow::Owned((4..len).map(|at| ctx.args.at(at)).collect::<Vec<_>>().concat()),
    };
    if is_selected && run(ctx, |ctx, notes| plain::merge(site, ctx, &bytes, notes)) {
        ctx.reply.ok();
        return Ok(());
    }
    let delta = abridged::parse(ctx.space, &ctx.key(2), &bytes)?;
    if !is_selected || !whole::are_valid(&delta, &ctx.env.limits) {
        return Err(error::site::MALFORMED.into());
    }
    if delta.header.patch.as_ref().is_some_and(|it| !patch::fits(ctx.space, &ctx.key(2), &delta.root, it)) {
        return Err(error::site::PATCH_MISSED.into());
    }
    // Stamps far ahead are accepted. Links check the wall clocks, and a site whose clock was corrected still has such stamps:
    // refusing them would cut it off until the time has caught up.
    site.clock.observe(delta.elements.iter().map(|(_, cell)| cell.latest()).fold(delta.root.latest(), Ord::max));
    delta.header.direct.into_iter().for_each(|sent| site.clock.observe(sent));
    run(ctx, |ctx, notes| {
        let mut editor = Editor::in_command(site, ctx, ctx.key(2));
        editor.is_direct = site.is_direct(ctx.args.at(2), &delta.header, editor.dot.born);
        editor.adopt(ctx.space);
        merge_key(&mut editor, ctx, &delta);
        editor.finish(ctx.space, notes)
    });
    ctx.reply.ok();
    Ok(())
}

/// Runs a merge, which returns whether it has changed the shadow, and journals its notes.
#[inline]
fn run(ctx: &mut Context<'_, '_>, merge: impl FnOnce(&mut Context<'_, '_>, &mut Notes) -> bool) -> bool {
    ctx.effects.propagate = Propagate::Rewritten;
    // An expired key is merged like any other: the message may extend its deadline.
    let (policy, mut notes) = (std::mem::replace(&mut ctx.space.on_expired, OnExpired::Obey), Notes::new());
    let is_changed = merge(ctx, &mut notes);
    ctx.effects.dirty = ctx.effects.dirty.max(u64::from(is_changed));
    record::journal(ctx, &notes);
    ctx.space.on_expired = policy;
    is_changed
}

fn merge_key(editor: &mut Editor<'_>, ctx: &mut Context<'_, '_>, delta: &Delta<'_>) {
    let (site, key, now_ms) = (editor.site, editor.key, ctx.now().0);
    let Header { sender, horizon, ref patch, .. } = delta.header;
    let (own, theirs) = (&editor.root().state.head, &delta.root.head);
    let mark = (patch.is_none() && theirs.expires_before(own, now_ms)).then(|| theirs.expiry_mark()).flatten();
    let is_gone = |dot: Dot| {
        horizon.is_some_and(|horizon| dot.born < horizon) || site.ledger.lock().vector.covers(key.bytes, dot)
    };
    let receive = |theirs: &Cell, known: &Cell| {
        let mut cell = theirs.clone();
        cell.cancel_unknown(known, &is_gone);
        mark.into_iter().for_each(|mark| cell.expire(mark));
        cell
    };
    let mut root = delta.root.clone();
    root.cancel_unknown(&editor.root().state, &is_gone);
    mark.into_iter().for_each(|mark| root.expire(mark));
    let is_late_there =
        own.missed_by(&root.head, now_ms).is_some_and(|at| adds_after(at, editor, ctx, delta, &receive));
    let is_late_here = root.head.missed_by(own, now_ms).is_some_and(|at| has_written_after(at, editor, ctx));
    let revived = is_late_there.then(|| root.head.deadline()).or(is_late_here.then(|| own.deadline()));
    let is_over = is_late_there || own.expires_before(&root.head, now_ms) || own.is_revived_by(&root.head, now_ms);
    if patch.is_none() && is_over && ctx.space.stored(&key).is_some() {
        editor.inherited = InheritedNames::before_expiry(site, ctx.space, &key);
        let json = document::copy(ctx.space, &key);
        apply::delete(ctx, &key);
        document::keep_expired_edits(editor, ctx.space, json);
        editor.expire_key(ctx.space);
    }
    let mut mine = editor.root().state.clone();
    if patch.is_none() {
        shadow::fill(ctx.space, &key, ROOT, &mut mine.string);
    }
    root.reconcile(&mine, now_ms);
    if let Some(deadline) = revived {
        root.head.revive(editor.dot, deadline);
    }
    let Some(kind) = root.head.kind() else { return };
    let has_new_tombstone = root.cleared != mine.cleared;
    let is_emptied = has_new_tombstone && editor.drop_cleared(ctx.space, &root.cleared);
    let must_sweep = has_new_tombstone && !is_emptied;
    match ctx.space.stored(&key).map(|view| visible::kind(&view)) {
        Some(old) if is_emptied && old != Some(Kind::String) => apply::delete(ctx, &key),
        Some(old) if old != Some(kind) => {
            apply::delete(ctx, &key);
            editor.cancel_elements(ctx.space);
            root.cleared.merge(&editor.root().state.cleared);
        }
        _ => {}
    }
    let deadline = root.head.deadline();
    match patch.as_ref().zip(root.string.plain_dot()) {
        Some((patch, dot)) if Some(dot) != mine.string.plain_dot() => patch::apply(ctx, &key, patch),
        _ => apply_string(ctx, editor, &mine, &root),
    }
    // Most messages leave the key tombstone out, so its absence does not mean that the sender is behind.
    let is_known = root == mine && root.head == delta.root.head && root.string == delta.root.string;
    if !is_known && let Some(origin) = origin(&root, &mine, &delta.root, sender) {
        *editor.edit_root_from(origin) = root;
    }
    elements::merge(editor, ctx, (kind, delta), &receive, must_sweep);
    apply::set_deadline(ctx, &key, deadline);
}

/// Whether a message has a write that is new here, and may have been made after a deadline.
fn adds_after(
    deadline: i64,
    editor: &Editor<'_>,
    ctx: &Context<'_, '_>,
    delta: &Delta<'_>,
    receive: Receive<'_>,
) -> bool {
    let (root, now) = (&editor.root().state, editor.dot.born);
    receive(&delta.root.string, &root.string).may_add_after(deadline, &root.string, now)
        || delta.elements.iter().any(|(name, theirs)| {
            let known = shadow::cell(ctx.space, &editor.key, editor.base(), name).state;
            let mut cell = receive(theirs, &known);
            root.cleared.apply(&mut cell, &known);
            cell.may_add_after(deadline, &known, now)
        })
}

/// Whether the key here has a write that was made after a deadline. `O(elements)`.
fn has_written_after(deadline: i64, editor: &Editor<'_>, ctx: &Context<'_, '_>) -> bool {
    let root = editor.root();
    let is_base_after = editor.base().dot.is_some_and(|dot| dot.born.millis() > deadline);
    root.state.string.may_be_after(deadline, root.listed)
        || shadow::cells(ctx.space, &editor.key).any(|(_, cell)| cell.state.may_be_after(deadline, cell.listed))
        || is_base_after && !inherit::names(ctx.space, &editor.key).is_empty()
}

fn apply_string(ctx: &mut Context<'_, '_>, editor: &Editor<'_>, mine: &Root, merged: &Root) {
    if merged.head.kind() != Some(Kind::String) || merged.string == mine.string {
        return;
    }
    match merged.string.shown(Kind::String) {
        None => apply::delete(ctx, &editor.key),
        shown if shown == mine.string.shown(Kind::String) => {}
        Some(value) => apply::set_string(ctx, &editor.key, Cow::into_owned(value), merged.string.is_counter()),
    }
}
