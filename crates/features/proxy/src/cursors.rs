//! Which server has issued a cursor of `SCAN`, `HSCAN`, `SSCAN` or `ZSCAN`.
//!
//! Rubellite restarts a scan with a foreign cursor itself. The proxy must do so in front of Redis, Valkey and Rubellite 0.9.0.
//! The server is not encoded in the cursor, because programs rely on cursors being as small as a server's.

use std::collections::BTreeMap;

use crate::topology::Instance;

/// At least the latest `N` cursors, each by a hash of its command, database, key and value.
#[derive(Default)]
pub struct Cursors<const N: usize> {
    /// With the number of scans that are at the cursor. Scans of the same data get the same cursors.
    newer: BTreeMap<u64, (Instance, u8)>,
    older: BTreeMap<u64, (Instance, u8)>,
}

impl<const N: usize> Cursors<N> {
    pub fn insert(&mut self, cursor: u64, issuer: Instance) {
        let known = self.newer.remove(&cursor).or_else(|| self.older.remove(&cursor));
        let scans = known.filter(|(server, _)| *server == issuer).map_or(0, |(_, scans)| scans);
        if self.newer.len() >= N {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(cursor, (issuer, scans.saturating_add(1)));
    }

    /// Whether a scan is at this cursor of another server.
    pub fn is_foreign(&self, cursor: u64, server: Instance) -> bool {
        self.newer.get(&cursor).or_else(|| self.older.get(&cursor)).is_some_and(|(issuer, _)| *issuer != server)
    }

    pub fn take(&mut self, cursor: u64) -> Option<Instance> {
        let cursors = if self.newer.contains_key(&cursor) { &mut self.newer } else { &mut self.older };
        let (issuer, scans) = cursors.remove(&cursor)?;
        if scans > 1 {
            cursors.insert(cursor, (issuer, scans - 1));
        }
        Some(issuer)
    }
}
