//! Whether a primary lacks data that a replica has.
//!
//! ```text
//!   replica at (A, 900)    primary [A]                     the same history
//!                          primary [B, A until 900]        restarted or promoted with everything
//!                          primary [B, A until 400]        Behind: restarted from an older file
//!                          primary [C]                     Unrelated: restarted empty, or another server
//! ```
//!
//! Sentinels, their replicas and cluster nodes all ask [`lacks`]. The cluster bus carries no replication IDs, so there the caller
//! has to know that both offsets count the same history.

use crate::dataset::{Dataset, Origin};
use crate::guesses;

/// Why a full sync from a primary would destroy data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The primary has an earlier part of the replica's history.
    Behind,
    /// The primary does not have the replica's history.
    Unrelated,
}

/// What is known of a data set.
#[derive(Clone, Copy, Debug)]
pub enum Extent<'a> {
    /// What INFO says.
    Described(&'a Dataset),
    /// Only its [`position`] in the history of its shard.
    At(u64),
}

/// An offset as it is compared. Keys without a recorded offset count as 1, so that any data set is ahead of none.
pub fn position(offset: u64, has_keys: bool) -> u64 {
    offset.max(u64::from(has_keys))
}

/// Why a full sync from `primary` would destroy data of `replica`, if it would.
pub fn lacks(primary: Extent<'_>, replica: Extent<'_>) -> Option<Loss> {
    let (Extent::Described(primary), Extent::Described(replica)) = (primary, replica) else {
        return (primary.position() < replica.position()).then_some(Loss::Behind);
    };
    let current = primary.history.first()?;
    if replica.keys == 0 || is_at(replica, current) {
        return None;
    }
    match primary.history.get(1).zip(primary.fork) {
        Some((former, fork)) if is_at(replica, former) => {
            // Bytes after the fork count: they survived a power loss, or are writes that a failover would discard.
            // Deletions of expired keys are neither.
            let end = if primary.has_only_expired { fork } else { fork.max(primary.end) };
            (end < replica.end).then_some(Loss::Behind)
        }
        None if guesses::is_intact(primary.origin, primary.keys, replica.keys) => None,
        _ => Some(Loss::Unrelated),
    }
}

/// Whether its offset is a position in this history. A replica that restarted has the former ID, and nothing after it.
fn is_at(data: &Dataset, id: &Vec<u8>) -> bool {
    let has_no_own_writes = data.fork == Some(data.end) || data.origin == Origin::Unverified;
    data.history.first() == Some(id) || data.history.get(1) == Some(id) && has_no_own_writes
}

impl Extent<'_> {
    fn position(self) -> u64 {
        match self {
            Extent::Described(data) => position(data.end, data.keys > 0),
            Extent::At(position) => position,
        }
    }
}

impl Dataset {
    /// [`lacks`], with this as the primary.
    pub fn lacks(&self, replica: &Dataset) -> Option<Loss> {
        lacks(Extent::Described(self), Extent::Described(replica))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An INFO with the IDs `ids` (one letter each), and further lines.
    fn server(ids: &str, fork: i64, end: u64, keys: u64, more: &str) -> Dataset {
        let id = |at: usize| ids.get(at..=at).unwrap_or("0").repeat(40);
        let (first, second, next) = (id(0), id(1), fork + 1);
        let text = format!(
            "{more}\r\nmaster_replid:{first}\r\nmaster_replid2:{second}\r\nmaster_repl_offset:{end}\r\n\
             second_repl_offset:{next}\r\ndb0:keys={keys},expires=0\r\n"
        );
        Dataset::parse(text.as_bytes())
    }

    #[test]
    fn a_primary_lacks_what_its_history_does_not_cover() {
        let (running, restarted) = (server("a", -2, 900, 10, ""), server("ea", 900, 900, 10, ""));
        let expired_later = |changes: u64| {
            format!("master_repl_origin:loaded\r\nexpired_keys:99\r\nrdb_changes_since_last_save:{changes}")
        };
        for (primary, loss) in [
            (server("a", -2, 950, 0, ""), None),
            (server("ba", 900, 900, 10, ""), None),
            (server("ba", 400, 400, 10, ""), Some(Loss::Behind)),
            (server("ba", 899, 5000, 10, ""), None),
            (server("ba", 400, 5000, 10, "rdb_last_load_keys_expired:99"), Some(Loss::Behind)),
            (server("ba", 400, 5000, 10, &expired_later(99)), Some(Loss::Behind)),
            (server("ba", 400, 5000, 10, &expired_later(100)), None),
            (server("ba", 900, 5000, 10, "rdb_last_load_keys_expired:99"), None),
            (server("ba", 400, 5000, 10, "rdb_last_load_keys_expired:99\r\nrdb_changes_since_last_save:1"), None),
            (server("c", -2, 0, 0, ""), Some(Loss::Unrelated)),
            (server("c", -2, 5000, 99, ""), Some(Loss::Unrelated)),
            (server("c", -2, 0, 9, "aof_enabled:1"), None),
            (server("c", -2, 0, 1, "aof_enabled:1"), Some(Loss::Unrelated)),
            (server("c", -2, 0, 9, "aof_enabled:1\r\nmaster_repl_origin:empty"), Some(Loss::Unrelated)),
        ] {
            assert_eq!((primary.lacks(&running), primary.lacks(&restarted)), (loss, loss), "{primary:?}");
            assert_eq!(primary.lacks(&server("a", -2, 900, 0, "")), None, "a replica without keys has nothing to lose");
        }
    }

    #[test]
    fn after_a_power_failure_a_replica_is_compared_by_its_offset() {
        let replica = server("ea", 300, 900, 10, "master_repl_origin:unverified");
        assert_eq!(server("a", -2, 950, 10, "").lacks(&replica), None);
        assert_eq!(server("ba", 400, 950, 10, "").lacks(&replica), None);
        assert_eq!(server("ba", 400, 800, 10, "").lacks(&replica), Some(Loss::Behind));
        let promoted = server("ea", 300, 900, 10, "master_repl_origin:loaded");
        assert_eq!(server("ba", 400, 950, 10, "").lacks(&promoted), Some(Loss::Unrelated));
    }

    #[test]
    fn without_ids_offsets_decide_and_keys_beat_none() {
        use Extent::{At, Described};
        assert_eq!([899, 900].map(|offset| lacks(At(offset), At(900))), [Some(Loss::Behind), None]);
        let [empty, reloaded] = [0, 5].map(|keys| server("c", -2, 0, keys, ""));
        assert_eq!(lacks(Described(&empty), At(position(0, true))), Some(Loss::Behind));
        assert_eq!(lacks(Described(&reloaded), At(position(0, true))), None);
    }
}
