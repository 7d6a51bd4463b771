//! Encodes the cells of a shadow, with their values, as messages for a peer.

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::crdt::json::BASE;
use crate::crdt::{Cell, Cleared, DeltaWriter, Dot, Header, Kind, Root, Stamp, Stored};
use keyspace::shadow::ROOT;
use keyspace::{Key, Space};
use smallvec::SmallVec;
use value::Limits;

use crate::abridged::{ABRIDGED, Ended};
use crate::patches::Patcher;
use crate::shadow::{self, ensure_index, fill, is_whole, root_and_base};
use crate::{document, visible};

/// The horizon that is safe for a root or cell. Only what was listed before the horizon is known to have reached the receiver. A cell
/// that was listed later may have an older entry that arrived late, such as the last write of a server that crashed. `entries` visits
/// those that a horizon could cancel.
fn limit_horizon(horizon: Option<Stamp>, listed: Stamp, entries: impl FnOnce(&dyn Fn(Dot) -> bool)) -> Option<Stamp> {
    let limit = std::cell::Cell::new(horizon?);
    if listed >= limit.get() {
        entries(&|dot| {
            limit.set(limit.get().min(dot.born));
            false
        });
    }
    Some(limit.get())
}

/// Cells that travel together, with their names.
type Cells<'n> = SmallVec<(Cow<'n, [u8]>, Stored<Cell>), 1>;

/// Cells that were listed before the horizon need it in full, or what the receiver has deleted returns. If others limit
/// it, this leaves out either kind, but never the first cell. Returns the first name that is left out.
///
/// That is safe for a folded document: the receiver has had the earlier cells, so they bring it no new write.
fn keep_one_horizon(
    cells: &mut Cells<'_>,
    horizon: Stamp,
    horizon_of: impl Fn(&mut Stored<Cell>) -> Option<Stamp>,
) -> Option<Vec<u8>> {
    let limits_it = |cell: &mut Stored<Cell>| horizon_of(cell) != Some(horizon);
    if !cells.iter_mut().any(|(_, cell)| limits_it(cell)) {
        return None;
    }
    let (needs_it, mut left_out) = (cells[0].1.listed < horizon, None);
    cells.retain_mut(|(name, cell)| {
        let conflicts = if needs_it { limits_it(cell) } else { cell.listed < horizon };
        if conflicts && left_out.is_none() {
            left_out = Some(name.to_vec());
        }
        !conflicts
    });
    left_out
}

/// Encodes messages about keys.
pub(crate) struct Exporter<'e> {
    pub header: Header,
    /// The receiver has the changes before this.
    pub acknowledged: Stamp,
    /// Set if a long string may be sent as a patch.
    pub patcher: Option<Patcher<'e>>,
    /// Set if counters may be [abridged](crate::abridged).
    pub ended: Option<&'e Ended>,
    /// A message takes no further element when it has this size.
    pub max_bytes: usize,
    pub limits: &'e Limits,
}

impl Exporter<'_> {
    /// Replaces `out` by a message with the root and the first of the ascending `names`. Returns how many of them it covers, or
    /// `None` if the key has no shadow.
    ///
    /// The key tombstone is sent if `names` has [`ROOT`] or the receiver may lack it, so that it arrives before what
    /// was written after it. Otherwise a peer that has collected it would get it back, and scan its cells again.
    pub fn encode(
        &self,
        space: &mut Space<'_>,
        key: &Key<'_>,
        names: &[impl AsRef<[u8]>],
        out: &mut Vec<u8>,
    ) -> Option<usize> {
        let is_whole = is_whole(names);
        match self.encode_as(space, key, names, is_whole, out)? {
            sent if is_whole && sent < names.len() => self.encode_as(space, key, names, false, out),
            sent => Some(sent),
        }
    }

    fn encode_as(
        &self,
        space: &mut Space<'_>,
        key: &Key<'_>,
        names: &[impl AsRef<[u8]>],
        is_whole: bool,
        out: &mut Vec<u8>,
    ) -> Option<usize> {
        let (Stored { state: mut root, listed }, base) = root_and_base(space, key);
        let kind = root.head.kind()?;
        if listed < self.acknowledged && names.first().is_none_or(|name| name.as_ref() != ROOT) {
            root.cleared = Cleared::default();
        }
        if kind == Kind::List && visible::list(space, key).is_some() {
            ensure_index(space, key, self.limits);
        }
        let patch = self.patcher.as_ref().and_then(|patcher| patcher.patch(space, key, &root.string));
        if patch.is_none() {
            fill(space, key, ROOT, &mut root.string);
        }
        let of_root = limit_horizon(self.header.horizon, listed, |visit| root.cancel_unknown(&Root::default(), visit));
        let horizon_of = |Stored { state, listed }: &mut Stored<Cell>| {
            limit_horizon(of_root, *listed, |visit| state.cancel_unknown(&Cell::default(), visit))
        };
        let abridge = |cell: &mut Cell| self.ended.is_some_and(|ended| ended.abridge(cell));
        let mut is_abridged = abridge(&mut root.string);
        out.clear();
        let mut header = Header { patch, horizon: of_root, base: base.dot.filter(|_| is_whole), ..self.header };
        let (mut writer, mut sent) = (DeltaWriter::new(out, &header, &root), 0);
        while let Some(name) = names.get(sent).map(AsRef::as_ref) {
            let (mut cells, mut count) = if name.starts_with(BASE) {
                self.document_cells(space, key, &names[sent..])
            } else {
                (SmallVec::inline([(Cow::Borrowed(name), shadow::cell(space, key, base, name))]), 1)
            };
            // A message has one horizon.
            let left_out = of_root.and_then(|horizon| keep_one_horizon(&mut cells, horizon, horizon_of));
            if let Some(first) = &left_out {
                count = names[sent..].partition_point(|name| *name.as_ref() < **first);
            }
            match cells.iter_mut().map(|(_, cell)| horizon_of(cell)).min().flatten() {
                horizon if horizon == header.horizon => {}
                _ if sent > 0 => break,
                horizon => {
                    header.horizon = horizon;
                    out.clear();
                    writer = DeltaWriter::new(out, &header, &root);
                }
            }
            let mut is_full = false;
            for (name, Stored { state: cell, .. }) in &mut cells {
                fill(space, key, name, cell);
                is_abridged |= abridge(cell);
                is_full |= !cell.is_empty() && writer.add(name, cell) >= self.max_bytes;
            }
            sent += count;
            if is_full || left_out.is_some() {
                break;
            }
        }
        if is_abridged {
            out.insert(0, ABRIDGED);
        }
        Some(sent)
    }

    /// The cells that go with the first name, and how many of the names they cover.
    fn document_cells<'n>(
        &self,
        space: &mut Space<'_>,
        key: &Key<'_>,
        names: &[impl AsRef<[u8]>],
    ) -> (Cells<'n>, usize) {
        let (mut cells, mut count) = (BTreeMap::<Vec<u8>, Cell>::new(), 0);
        for name in names.iter().map(AsRef::as_ref) {
            if cells.last_key_value().is_some_and(|(last, _)| **last < *name) {
                break;
            }
            if !cells.contains_key(name) {
                cells.extend(document::outgoing(space, key, name, self.limits));
            }
            count += 1;
        }
        let stored = |(name, state): (Vec<u8>, Cell)| {
            let listed = shadow::listed(space, key, &name);
            (Cow::Owned(name), Stored { state, listed })
        };
        (cells.into_iter().map(stored).collect(), count)
    }
}

#[cfg(test)]
mod tests {
    use crate::crdt::codec::Codec;
    use crate::crdt::{Delta, Writer};
    use keyspace::{DbIndex, Shard, ShardId, ShardMap, UnixMillis};

    use super::*;

    /// The horizon and the number of cells of each message about a hash. The head and the fields are given as (born, listed).
    fn messages(head: (u64, u64), fields: &[(u64, u64)]) -> Vec<(u64, usize)> {
        let (map, limits) = (ShardMap::new(1), Limits::default());
        let mut shard = Shard::new(1, map);
        let space = &mut Space::new(map, SmallVec::inline([(ShardId(0), &mut shard)]), DbIndex(0), UnixMillis(1));
        let (key, dot) = (space.key(b"h"), |born| Dot { born: Stamp(born), writer: Writer(7) });
        let mut root = Stored { state: Root::default(), listed: Stamp(head.1) };
        root.state.head.create(dot(head.0), Kind::Hash, None);
        space.set_shadow_field(&key, ROOT, Some(&root.to_bytes()), &limits);
        for (at, (born, listed)) in fields.iter().enumerate() {
            let mut cell = Stored { state: Cell::default(), listed: Stamp(*listed) };
            cell.state.write(dot(*born), Vec::new());
            space.set_shadow_field(&key, &Kind::Hash.cell_name(&[at as u8]), Some(&cell.to_bytes()), &limits);
        }
        let header = Header { horizon: Some(Stamp(100)), ..Header::default() };
        let exporter = Exporter {
            header,
            acknowledged: Stamp::NEVER,
            patcher: None,
            ended: None,
            max_bytes: usize::MAX,
            limits: &limits,
        };
        let (names, mut sent, mut messages, mut out) = (shadow::names(space, &key), 0, Vec::new(), Vec::new());
        while sent < names.len() {
            sent += exporter.encode(space, &key, &names[sent..], &mut out).unwrap();
            let delta = Delta::parse(&out).unwrap();
            messages.push((delta.header.horizon.unwrap().0, delta.elements.len()));
        }
        messages
    }

    #[test]
    fn a_horizon_spares_an_entry_that_arrived_after_it() {
        assert_eq!(messages((10, 10), &[(20, 20), (30, 99), (120, 120)]), [(100, 3)]);
        assert_eq!(messages((10, 10), &[(20, 20), (30, 100), (40, 40), (50, 50)]), [(100, 1), (30, 1), (100, 2)]);
        assert_eq!(messages((10, 150), &[(10, 150)]), [(10, 1)]);
    }
}
