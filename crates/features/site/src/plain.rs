//! The short path: records, sends and merges an ordinary write straight from and to its encodings.
//!
//! The key must have a [head with one write](crate::crdt::plain). Nothing is concurrent in these cases:
//!
//! - A string, field or member is set, and was absent or held only an earlier write of the same writer.
//! - A key is deleted that had only one write: a string, or a collection all of whose elements inherit.
//!
//! Each function either does exactly what the general path would do, or changes nothing and returns false.
//! `tests/plain.rs` compares the two.

use crate::crdt::codec::Codec;
use crate::crdt::plain::{Held, Plain, PlainHead};
use crate::crdt::{Cell, Dot, Header, Kind, Stamp, Writer, encode_write};
use command::context::Context;
use keyspace::shadow::{NoteWriter, ROOT, Shadow};
use keyspace::{DbIndex, Key, Space};

use crate::changes::{Change, Garbage, Name};
use crate::editor::Notes;
use crate::export::Exporter;
use crate::merge::apply;
use crate::patches::LONG;
use crate::scratch::Scratch;
use crate::{Site, inherit, visible};

impl Site {
    /// Only tests turn it off.
    pub(crate) fn has_short_path(&self) -> bool {
        #[cfg(test)]
        return self.short_writes.is_some();
        #[cfg(not(test))]
        true
    }
}

/// A string, a hash, set or sorted set, or one of their elements.
pub(crate) struct Place<'p> {
    pub key: Key<'p>,
    pub kind: Kind,
    /// The name of its cell; [`ROOT`] for the whole key.
    pub name: &'p [u8],
    /// Whether it has a value, before the write.
    pub exists: bool,
}

impl Place<'_> {
    /// `None` unless its cell is plain or absent, and agrees with the value.
    #[inline(always)]
    fn read(&self, shadow: Option<Shadow<'_>>) -> Option<Held> {
        let held = match (self.kind, shadow) {
            (Kind::String, None) => Held::default(),
            (Kind::String, Some(shadow)) => Held::string(shadow.get(ROOT)?)?,
            (_, None) => return None,
            (_, Some(shadow)) => match Held::collection(shadow.get(ROOT)?)? {
                all if self.name.is_empty() => (shadow.element_count() == 0).then_some(all)?,
                all => all.element(shadow.get(self.name), self.exists)?,
            },
        };
        (held.dot.is_some() == self.exists && held.head.is_none_or(|it| it.info.kind == self.kind)).then_some(held)
    }
}

/// What happens to a place.
struct Write {
    /// The new write, and the deadline of a string. `None` deletes the key.
    new: Option<(Dot, Option<i64>)>,
    /// The stamp of the operation, which is not before that of the write.
    now: Stamp,
    origin: Writer,
    is_direct: bool,
}

/// Stores and lists what `write` returns for the present cell.
#[inline]
fn store(
    site: &Site,
    ctx: &mut Context<'_, '_>,
    place: &Place<'_>,
    notes: &mut Notes,
    write: impl FnOnce(&Held) -> Option<Write>,
) -> bool {
    let (key, name) = (&place.key, place.name);
    if !site.has_short_path() || place.kind != Kind::String && ctx.space.live_set(key).is_some() {
        return false;
    }
    let (db, least) = (ctx.space.db, Garbage::least(ctx.space));
    let stored = ctx.space.update_shadow_field(key, name, &ctx.env.limits, |shadow| {
        let held = place.read(shadow)?;
        let write = write(&held)?;
        let garbage = if write.new.is_some() { least } else { Garbage::Tombstone };
        let mut change = Change::new(write.now, db, Name::new(key.bytes), name, write.origin, garbage);
        change.is_direct = write.is_direct;
        let (listed, mut bytes) = (site.list(site.map.of(key.hash), change, held.listed), Scratch::take());
        match write.new {
            Some((dot, deadline)) => encode_write(&mut bytes.0, dot, deadline, listed),
            None => held.encode_deleted(listed, &mut bytes.0),
        }
        Some(bytes)
    });
    let Some(stored) = stored else { return false };
    if ctx.effects.is_logged() {
        add_note(notes, db, key, name, Some(&stored.0));
    }
    #[cfg(test)]
    site.short_writes.iter().for_each(|count| _ = count.fetch_add(1, std::sync::atomic::Ordering::Relaxed));
    true
}

fn add_note(notes: &mut Notes, db: DbIndex, key: &Key<'_>, name: &[u8], value: Option<&[u8]>) {
    let mut note = NoteWriter::new(key.bytes);
    note.add(name, value);
    notes.extend(note.finish().map(|note| (db, note)));
}

/// A command has written a place. `deadline` is that of a string.
pub(crate) fn record(
    site: &Site,
    ctx: &mut Context<'_, '_>,
    place: &Place<'_>,
    deadline: Option<i64>,
    notes: &mut Notes,
) -> bool {
    let writer = site.writer();
    store(site, ctx, place, notes, |held| {
        let now = held.dot.is_none_or(|old| old.writer == writer).then(|| site.clock.tick())?;
        Some(Write { new: Some((Dot { born: now, writer }, deadline)), now, origin: Writer::NONE, is_direct: false })
    })
}

/// A command has deleted a key of this kind.
pub(crate) fn record_delete(
    site: &Site,
    ctx: &mut Context<'_, '_>,
    key: Key<'_>,
    kind: Kind,
    notes: &mut Notes,
) -> bool {
    (kind == Kind::String || inherit::is_kind(kind))
        && store(site, ctx, &Place { key, kind, name: ROOT, exists: true }, notes, |_| {
            Some(Write { new: None, now: site.clock.tick(), origin: Writer::NONE, is_direct: false })
        })
}

/// Removes the shadow of a key that was deleted before `settled`.
pub(crate) fn collect(space: &mut Space<'_>, key: &Key<'_>, settled: Stamp, notes: &mut Notes) -> bool {
    let root = space.shadow(key).filter(|shadow| shadow.element_count() == 0).and_then(|shadow| shadow.get(ROOT));
    let is_over = root.and_then(Plain::deleted).is_some_and(|(_, at)| at < settled);
    if is_over {
        space.remove_shadow(key);
        add_note(notes, space.db, key, ROOT, None);
    }
    is_over
}

/// Merges a message for the key of `SITE MERGE`, while expired keys are visible.
pub(crate) fn merge(site: &Site, ctx: &mut Context<'_, '_>, mut message: &[u8], notes: &mut Notes) -> bool {
    let Some(header) = Header::decode(&mut message).ok().filter(Header::is_plain) else { return false };
    let Ok(Some(Plain { head, name, dot, value })) = Plain::decode(header.sender, message) else { return false };
    site.clock.observe(if value.is_some() { dot.born.max(head.dot.born) } else { head.dot.born });
    header.direct.into_iter().for_each(|sent| site.clock.observe(sent));
    let (key, kind, element, now_ms) = (&ctx.key(2), head.info.kind, element_of(name), ctx.now().0);
    let (is_equal, expiry) = match ctx.space.stored(key) {
        None if kind == Kind::String && value.is_some() => (None, None),
        Some(view) if visible::kind(&view) == Some(kind) => {
            let compare = |value: &[u8]| visible::borrow(&view, kind, element).map(|old| *old == *value);
            (value.map_or(Some(false), compare), view.expire().map(|at| at.0))
        }
        _ => return false,
    };
    let has_passed = |head: PlainHead| head.info.deadline.is_some_and(|at| at < now_ms);
    let is_stored = store(site, ctx, &Place { key: *key, kind, name, exists: is_equal.is_some() }, notes, |held| {
        let is_ordinary = match value {
            _ if has_passed(head) || held.head.is_some_and(has_passed) => false,
            None => (held.head, held.dot) == (Some(head), Some(dot)),
            Some(_) => {
                held.yields_to(dot)
                    && (kind == Kind::String || held.head == Some(head))
                    && dot.born <= site.clock.latest()
                    // Such a write has been deleted here.
                    && !site.ledger.lock().vector.covers(key.bytes, dot)
            }
        };
        let now = is_ordinary.then(|| site.clock.tick())?;
        let is_direct = header.sender != Writer::NONE && site.is_direct(key.bytes, &header, now);
        let new = value.map(|_| (dot, head.info.deadline.filter(|_| kind == Kind::String)));
        Some(Write { new, now, origin: header.sender, is_direct })
    });
    match value {
        _ if !is_stored || is_equal == Some(true) => {}
        Some(value) => apply::write(ctx, key, kind, &[(element, value)]),
        None => apply::delete_as(ctx, key, expiry.is_some_and(|at| ctx.now().is_past(at))),
    }
    if is_stored && expiry != head.info.deadline {
        apply::set_deadline(ctx, key, head.info.deadline);
    }
    is_stored
}

fn element_of(name: &[u8]) -> &[u8] {
    name.get(1..).unwrap_or_default()
}

impl Exporter<'_> {
    /// Like [`Exporter::encode`] for one name, in the short form.
    pub fn encode_plain(&self, space: &Space<'_>, key: &Key<'_>, name: &[u8], out: &mut Vec<u8>) -> bool {
        let mut put = |plain: Plain<'_>| {
            out.clear();
            self.header.encode(out);
            plain.encode(self.header.sender, out);
        };
        let mut encode = || {
            let shadow = space.shadow(key)?;
            if name.is_empty()
                && let Some((deleted, _)) = Plain::deleted(shadow.get(ROOT)?)
            {
                put(deleted);
                return Some(());
            }
            let view = space.stored(key)?;
            let kind = visible::kind(&view).filter(|kind| match name.first() {
                None => *kind == Kind::String,
                Some(first) => *first == *kind as u8 && inherit::is_kind(*kind),
            })?;
            let Held { head, dot, .. } = Place { key: *key, kind, name, exists: true }.read(Some(shadow))?;
            let (head, dot) = (head?, dot?);
            let patcher = self.patcher.as_ref().filter(|_| view.string().is_ok_and(|string| string.len() >= LONG));
            let is_whole =
                patcher.is_none_or(|patcher| patcher.patch(space, key, &Cell::of_write(dot, Vec::new())).is_none());
            let value = is_whole.then(|| visible::borrow(&view, kind, element_of(name)))??;
            put(Plain { head, name, dot, value: Some(&value) });
            Some(())
        };
        self.header.is_plain() && encode().is_some()
    }
}
