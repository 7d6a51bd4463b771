//! Which server has issued a cursor of `SCAN`, `HSCAN`, `SSCAN` or `ZSCAN`.
//!
//! The server cannot be encoded in the cursor: that has up to 48 bits, and some libraries keep it in a double.

use std::collections::BTreeMap;

use crate::topology::Instance;

/// At least the latest `N` cursors, each by a hash of its command, database, key and value.
#[derive(Default)]
pub struct Cursors<const N: usize> {
    newer: BTreeMap<u64, Instance>,
    older: BTreeMap<u64, Instance>,
}

impl<const N: usize> Cursors<N> {
    pub fn insert(&mut self, cursor: u64, issuer: Instance) {
        if self.newer.len() >= N {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(cursor, issuer);
    }

    pub fn take(&mut self, cursor: u64) -> Option<Instance> {
        self.newer.remove(&cursor).or(self.older.remove(&cursor))
    }
}
