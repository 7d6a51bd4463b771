//! The short path: records, sends and merges an ordinary write straight from and to its encodings.
//!
//! A write is ordinary if it sets one string, field or member, if the key has [one head](crate::crdt::plain), and if
//! the cell was absent or held only an earlier write of the same writer. Nothing is then cancelled or concurrent.
//!
//! Each function either does exactly what the general path would do, or changes nothing and returns false.
//! `tests/plain.rs` compares the two.

use crate::crdt::codec::Codec;
use crate::crdt::plain::{Held, Plain, PlainHead};
use crate::crdt::{Dot, Header, Kind, Stamp, Writer, encode_write};
use command::context::Context;
use keyspace::shadow::{NoteWriter, ROOT, Shadow};
use keyspace::{Key, Space};

use crate::changes::{Change, Garbage, Name};
use crate::editor::Notes;
use crate::merge::apply;
use crate::patches::LONG;
use crate::shadow::Exporter;
use crate::{Site, inherit, visible};

/// A string, or an element of a hash, set or sorted set.
pub(crate) struct Place<'p> {
    pub key: Key<'p>,
    pub kind: Kind,
    /// The name of its cell.
    pub name: &'p [u8],
    /// Whether it has a value, before the write.
    pub exists: bool,
}

impl Place<'_> {
    /// `None` unless its cell is plain or absent, and agrees with the value.
    #[inline]
    fn read(&self, shadow: Option<Shadow<'_>>) -> Option<Held> {
        let held = match (self.kind, shadow) {
            (Kind::String, None) => Held::default(),
            (Kind::String, Some(shadow)) => Held::string(shadow.get(ROOT)?)?,
            (_, shadow) => Held::element(shadow?.get(ROOT)?, shadow?.get(self.name), self.exists)?,
        };
        (held.dot.is_some() == self.exists && held.head.is_none_or(|it| it.info.kind == self.kind)).then_some(held)
    }
}

/// A write that takes the place of a cell.
struct Write {
    dot: Dot,
    /// That of a string.
    deadline: Option<i64>,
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
    #[cfg(test)]
    let Some(count) = &site.short_writes else { return false };
    if place.kind != Kind::String && ctx.space.live_set(key).is_some() {
        return false;
    }
    let (db, garbage) = (ctx.space.db, Garbage::least(ctx.space));
    let stored = ctx.space.update_shadow_field(key, name, &ctx.env.limits, |shadow| {
        let held = place.read(shadow)?;
        let write = write(&held)?;
        let mut change = Change::new(write.now, db, Name::new(key.bytes), name, write.origin, garbage);
        change.is_direct = write.is_direct;
        let (listed, mut bytes) = (site.list(site.map.of(key.hash), change, held.listed), Vec::with_capacity(32));
        encode_write(&mut bytes, write.dot, write.deadline, listed);
        Some(bytes)
    });
    let Some(stored) = stored else { return false };
    if ctx.effects.is_logged() {
        let mut note = NoteWriter::new(key.bytes);
        note.add(name, Some(&stored));
        notes.extend(note.finish().map(|note| (db, note)));
    }
    #[cfg(test)]
    count.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    true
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
        Some(Write { dot: Dot { born: now, writer }, deadline, now, origin: Writer::NONE, is_direct: false })
    })
}

/// Merges a message for the key of `SITE MERGE`, while expired keys are visible.
pub(crate) fn merge(site: &Site, ctx: &mut Context<'_, '_>, mut message: &[u8], notes: &mut Notes) -> bool {
    let Some(header) = Header::decode(&mut message).ok().filter(Header::is_plain) else { return false };
    let Ok(Some(Plain { head, name, dot, value })) = Plain::decode(message) else { return false };
    site.clock.observe(dot.born.max(head.dot.born));
    header.direct.into_iter().for_each(|sent| site.clock.observe(sent));
    let (key, kind, element, now_ms) = (&ctx.key(2), head.info.kind, element_of(name), ctx.now().0);
    let (is_equal, expiry) = match ctx.space.stored(key) {
        None if kind == Kind::String => (None, None),
        Some(view) if visible::kind(&view) == Some(kind) => {
            (visible::borrow(&view, kind, element).map(|old| *old == *value), view.expire().map(|at| at.0))
        }
        _ => return false,
    };
    let has_passed = |head: PlainHead| head.info.deadline.is_some_and(|at| at < now_ms);
    let is_stored = store(site, ctx, &Place { key: *key, kind, name, exists: is_equal.is_some() }, notes, |held| {
        let is_ordinary = held.yields_to(dot)
            && (kind == Kind::String || held.head == Some(head))
            && !(has_passed(head) || held.head.is_some_and(has_passed))
            && dot.born <= site.clock.latest()
            // It would have been deleted here.
            && !site.ledger.lock().vector.covers(key.bytes, dot);
        let (now, deadline) = (is_ordinary.then(|| site.clock.tick())?, head.info.deadline);
        let is_direct = header.sender != Writer::NONE && site.is_direct(key.bytes, &header, now);
        Some(Write { dot, deadline: deadline.filter(|_| kind == Kind::String), now, origin: header.sender, is_direct })
    });
    if is_stored && is_equal != Some(true) {
        apply::write(ctx, key, kind, &[(element, value)]);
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
    /// Like [`Exporter::encode`] for one name, in a form that only protocol 3 has.
    pub fn encode_plain(&self, space: &Space<'_>, key: &Key<'_>, name: &[u8], out: &mut Vec<u8>) -> bool {
        let mut encode = || {
            let (view, shadow) = (space.stored(key)?, space.shadow(key));
            let kind = visible::kind(&view).filter(|kind| match name.first() {
                None => *kind == Kind::String,
                Some(first) => *first == *kind as u8 && inherit::is_kind(*kind),
            })?;
            let value = visible::borrow(&view, kind, element_of(name))?;
            let Held { head, dot, .. } = Place { key: *key, kind, name, exists: true }.read(shadow)?;
            let plain = Plain { head: head?, name, dot: dot?, value: &value };
            let patcher = self.patcher.as_ref().filter(|_| kind == Kind::String && value.len() >= LONG);
            if patcher.is_some_and(|patcher| patcher.patch(space, key, plain.dot).is_some()) {
                return None;
            }
            out.clear();
            self.header.encode(out);
            plain.encode(out);
            Some(())
        };
        self.header.is_plain() && encode().is_some()
    }
}
