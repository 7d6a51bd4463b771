//! Some keys of a database, chosen at random: what eviction and estimates look at.

use crate::{Db, View};

/// Which keys count.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Among {
    /// Every key.
    All,
    /// Those with an expiry.
    Expiring,
}

impl Db {
    /// How many keys count. Those of slots that are being imported never do.
    #[inline]
    pub fn count(&self, among: Among) -> usize {
        match among {
            Among::All => self.len() - self.tables.hidden().0,
            Among::Expiring => self.expires() - self.tables.hidden().1,
        }
    }

    /// Shows `n` keys, all of them if there are fewer, that stand together somewhere in hash order.
    pub fn sample<'d>(&'d self, among: Among, n: usize, coin: &mut impl FnMut() -> u64, mut f: impl FnMut(View<'d>)) {
        let total = self.count(among);
        let mut left = n.min(total);
        // The table in which a key is that was drawn; the next ones when it has too few.
        let mut place = ((u128::from(coin()) * total as u128) >> 64) as usize;
        for table in self.tables.visible().chain(self.tables.visible()) {
            let here = if among == Among::All { table.len() } else { table.flagged() };
            if left == 0 {
                return;
            }
            if here <= place {
                place -= here;
                continue;
            }
            place = 0;
            match among {
                Among::All => table.sample(coin(), left, |found| f(View(found))),
                Among::Expiring => table.sample_flagged(coin(), left, |found| f(View(found))),
            }
            left -= left.min(here);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use smallvec::SmallVec;

    use super::*;
    use crate::{DbIndex, Expiry, Shard, ShardId, ShardMap, Space, UnixMillis};

    #[test]
    fn few_keys_with_an_end_are_found_among_many_without_one() {
        for map in [ShardMap::new(1), ShardMap::by_slot(1)] {
            let mut shard = Shard::new(1, map);
            let mut space =
                Space::new(map, SmallVec::inline([(ShardId(0), &mut shard)]), DbIndex(0), UnixMillis(1_000));
            for n in 0..5000 {
                let expiry = if n % 1000 == 7 { Expiry::At(UnixMillis(9_000)) } else { Expiry::None };
                space.set_string(&space.key(format!("k{n}").as_bytes()), b"v", expiry);
            }
            drop(space);
            let mut draw = 1u64;
            let mut coin = || {
                draw = draw.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                draw
            };
            let mut ever = BTreeSet::new();
            for _ in 0..200 {
                for (among, n, expect) in [(Among::Expiring, 2, 2), (Among::Expiring, 9, 5), (Among::All, 9, 9)] {
                    let mut seen = BTreeSet::new();
                    shard.db(DbIndex(0)).sample(among, n, &mut coin, |view| {
                        assert!(among == Among::All || view.expire().is_some());
                        assert!(seen.insert(view.key().to_vec()), "each is shown once");
                    });
                    assert_eq!(seen.len(), expect);
                    if n == 2 {
                        ever.append(&mut seen);
                    }
                }
            }
            assert_eq!(ever.len(), 5, "everyone's turn comes");
        }
    }
}
