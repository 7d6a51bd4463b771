//! The databases of one shard.
//!
//! ```text
//!   near: db 0 … db 15        always there, found by their number
//!   far:  db 37, db 9000      only those that hold something, or are owed to a snapshot
//! ```
//!
//! A server may be told to have thousands of databases, of which nearly all stay empty. So one costs nothing until it has a
//! key, and whoever goes over all of them (eviction, a save) meets only those that are there.
//!
//! Costs: for the near ones the comparison that an index costs anyway; a search in a tree for the others.

use std::collections::BTreeMap;
use std::ops::{Index, IndexMut};

use smallvec::SmallVec;

use crate::shadow::MAX_DATABASES;
use crate::tables::Hidden;
use crate::{Db, DbIndex, ShardMap, Tally};

/// So many are always there: as many as a server has if it is not told otherwise.
pub(crate) const NEAR: usize = 16;

/// See the head of this file. The fields that every command reads come first.
#[repr(C)]
pub(crate) struct Databases {
    near: Box<[Db]>,
    /// A bit for each near database whose counts are out of date, and bit `NEAR` if `far_changed` has any.
    changed: u32,
    map: ShardMap,
    count: usize,
    far_changed: SmallVec<DbIndex, 2>,
    far: BTreeMap<u16, Db>,
    /// What is shown of one that is not there.
    none: Db,
    /// Applied to each database when its counts are published.
    pub hidden: Hidden,
}

impl Databases {
    /// So many databases, all empty.
    pub fn new(count: usize, map: ShardMap) -> Self {
        let near = (0..count.min(NEAR)).map(|_| Db::new(map)).collect();
        let (far_changed, far) = Default::default();
        Databases { near, changed: 0, map, count, far_changed, far, none: Db::new(map), hidden: None }
    }

    /// How many there are, those that hold nothing included.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Those that may hold something, by number.
    pub fn iter(&self) -> impl Iterator<Item = (DbIndex, &Db)> {
        let near = self.near.iter().enumerate().map(|(at, db)| (DbIndex(at as u16), db));
        near.chain(self.far.iter().map(|(at, db)| (DbIndex(*at), db)))
    }

    /// The near ones whose bits are set, and the far ones that clients can select.
    #[inline]
    pub fn among(&self, mut near: u32) -> impl Iterator<Item = (DbIndex, &Db)> {
        let mut far = (self.count > NEAR).then(|| self.far.range(..=(self.count - 1) as u16));
        std::iter::from_fn(move || {
            let at = near.trailing_zeros() as usize;
            near &= near.wrapping_sub(1);
            match self.near.get(at) {
                Some(db) => Some((DbIndex(at as u16), db)),
                None => far.as_mut()?.next().map(|(at, db)| (DbIndex(*at), db)),
            }
        })
    }

    /// Those that may hold something, to be changed.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (DbIndex, &mut Db)> {
        let near = self.near.iter_mut().enumerate().map(|(at, db)| (DbIndex(at as u16), db));
        near.chain(self.far.iter_mut().map(|(at, db)| (DbIndex(*at), db)))
    }

    /// Exchanges two, which may be the same.
    pub fn swap(&mut self, a: DbIndex, b: DbIndex) {
        if a == b {
            return;
        }
        let empty = Db::new(self.map);
        let former = std::mem::replace(&mut self[a.index()], empty);
        let other = std::mem::replace(&mut self[b.index()], former);
        self[a.index()] = other;
    }

    /// Notes that the counts of a database are about to be out of date.
    #[inline]
    pub fn note(&mut self, at: DbIndex) {
        if at.index() < NEAR { self.changed |= 1 << at.0 } else { self.note_far(at) }
    }

    #[cold]
    fn note_far(&mut self, at: DbIndex) {
        self.changed |= 1 << NEAR;
        if !self.far_changed.contains(&at) {
            self.far_changed.push(at);
        }
    }

    /// Whether any database is noted.
    #[inline]
    pub fn has_changed(&self) -> bool {
        self.changed != 0
    }

    /// Takes the next near database that is noted.
    #[inline]
    pub fn next_changed_near(&mut self) -> Option<DbIndex> {
        let at = (self.changed % (1 << NEAR)).lowest_one()?;
        self.changed &= self.changed - 1;
        Some(DbIndex(at as u16))
    }

    /// Takes the far ones.
    pub fn take_changed_far(&mut self) -> SmallVec<DbIndex, 2> {
        self.changed &= !(1 << NEAR);
        std::mem::take(&mut self.far_changed)
    }

    /// Brings the sums of a database up to date. Returns its counts, and its memory, which is 0 if and only if it is empty.
    #[inline(always)]
    pub fn settle(&mut self, at: DbIndex) -> (Tally, usize) {
        let db = match self.near.get_mut(at.index()) {
            Some(db) => db,
            None => far_entry(&mut self.far, at.0, self.map),
        };
        let (keys, expires, bytes) = db.tables.settle(&self.hidden);
        (Tally { keys, expires, timed: db.timed() }, if bytes == 0 { 0 } else { bytes + db.timed.memory() })
    }

    /// A database, if it is a near one.
    #[inline]
    pub fn near(&self, at: DbIndex) -> Option<&Db> {
        self.near.get(at.index())
    }

    /// Lets go of a database if nothing is left of it.
    pub fn tidy(&mut self, at: DbIndex) {
        if self.far.get(&at.0).is_some_and(Db::is_nothing) {
            self.far.remove(&at.0);
        }
    }

    /// The same for all.
    pub fn tidy_all(&mut self) {
        self.far.retain(|_, db| !db.is_nothing());
    }

    fn exists(&self, at: usize) -> bool {
        at < self.count || self.count <= MAX_DATABASES && at % MAX_DATABASES < self.count
    }

    #[cold]
    fn far(&self, at: usize) -> &Db {
        assert!(self.exists(at), "there is no database {at}");
        self.far.get(&(at as u16)).unwrap_or(&self.none)
    }

    #[cold]
    fn far_mut(&mut self, at: usize) -> &mut Db {
        assert!(self.exists(at), "there is no database {at}");
        far_entry(&mut self.far, at as u16, self.map)
    }
}

#[inline(never)]
fn far_entry(far: &mut BTreeMap<u16, Db>, at: u16, map: ShardMap) -> &mut Db {
    far.entry(at).or_insert_with(|| Db::new(map))
}

impl Index<usize> for Databases {
    type Output = Db;

    #[inline]
    fn index(&self, at: usize) -> &Db {
        if at < self.near.len() { &self.near[at] } else { self.far(at) }
    }
}

impl IndexMut<usize> for Databases {
    #[inline]
    fn index_mut(&mut self, at: usize) -> &mut Db {
        if at < self.near.len() { &mut self.near[at] } else { self.far_mut(at) }
    }
}

#[cfg(test)]
mod tests {
    use smallvec::SmallVec;

    use crate::{DbIndex, Expiry, Shard, ShardId, ShardMap, Space, UnixMillis};

    #[test]
    fn a_far_database_is_there_as_long_as_it_holds_something() {
        let map = ShardMap::new(1);
        let mut shard = Shard::new(10_000, map);
        let there = |shard: &Shard| shard.present().map(|(db, _)| db.0).filter(|db| *db >= 16).collect::<Vec<_>>();
        let counted = |shard: &Shard, db| {
            let held = shard.counts().of(DbIndex(db));
            (held.keys, held.expires)
        };
        let mut with = |db: u16, f: &mut dyn FnMut(&mut Space<'_>)| {
            f(&mut Space::new(map, SmallVec::inline([(ShardId(0), &mut shard)]), DbIndex(db), UnixMillis(1)));
            (there(&shard), counted(&shard, db))
        };
        assert_eq!(with(9_999, &mut |s| assert!(!s.exists(&s.key(b"k")))), (vec![], (0, 0)));
        let set = &mut |s: &mut Space<'_>| s.set_string(&s.key(b"k"), b"v", Expiry::At(UnixMillis(9)));
        assert_eq!(with(9_999, set), (vec![9_999], (1, 1)));
        assert_eq!(with(70, set), (vec![70, 9_999], (1, 1)));
        assert_eq!(with(20, &mut |s| s.swap_dbs(DbIndex(70), DbIndex(20))), (vec![20, 9_999], (1, 1)));
        assert_eq!(with(9_999, &mut |s| assert_eq!(s.flush(DbIndex(9_999)), 1)), (vec![20], (0, 0)));
        assert_eq!(with(20, &mut |s| assert!(s.remove(&s.key(b"k"), crate::Deletion::Sync))), (vec![], (0, 0)));
    }
}
