//! Whether a primary lacks data that a replica has.
//!
//! ```text
//!   replica at (A, 900)    primary [A]                     the same history
//!                          primary [B, A until 900]        restarted or promoted with everything
//!                          primary [B, A until 400]        Behind: restarted from an older file
//!                          primary [C]                     Unrelated: restarted empty, or another server
//! ```
//!
//! Sentinels, their replicas and cluster replicas all ask [`Dataset::lacks`]. If the logs have diverged, one side loses its
//! writes either way, and the longer log wins. Expiries and messages do not count towards the primary's length.

use journal::{History, Relation, ReplId, ReplOffset};
use roster::guesses;

use crate::dataset::{Dataset, Origin};

/// Why a full sync from a primary would destroy data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The primary has an earlier part of the replica's history.
    Behind,
    /// The primary does not have the replica's history.
    Unrelated,
}

/// An offset as it is compared. Keys without a recorded offset count as 1, so that any data set is ahead of none.
pub fn position(offset: u64, has_keys: bool) -> u64 {
    offset.max(u64::from(has_keys))
}

impl Dataset {
    /// Why a full sync from this primary would destroy data of `replica`, if it would.
    pub fn lacks(&self, replica: &Dataset) -> Option<Loss> {
        let own = self.log().filter(|_| replica.keys > 0)?;
        let Some(theirs) = replica.log() else { return Some(Loss::Unrelated) };
        let theirs = theirs.previous().filter(|_| replica.origin == Origin::Unverified).unwrap_or(theirs);
        let ids = [theirs.id, theirs.last_written(ReplOffset(replica.end))];
        let data_end = self.data_end.unwrap_or(self.end);
        let relation = |end: u64, their_end: u64| own.compare(ReplOffset(end), &theirs, ReplOffset(their_end));
        // Offset 0 does not identify a data set: a primary's offset stands still until it has a replica.
        let has_their_writes =
            replica.data_end.is_some_and(|end| end > 0 && relation(data_end, end) == Relation::Ahead);
        match relation(self.end, replica.end) {
            Relation::Same | Relation::Ahead => None,
            // A failover would discard writes, and save only expiries and messages.
            _ if has_their_writes && relation(data_end, replica.end) != Relation::Behind => None,
            // The replica has received more since the primary's report.
            _ if ids.contains(&own.id) => None,
            _ if ids.iter().any(|id| own.includes(id)) => (data_end < replica.end).then_some(Loss::Behind),
            Relation::Behind => Some(Loss::Behind),
            _ if own.second().is_none() && guesses::is_intact(self.origin, self.keys, replica.keys) => None,
            Relation::Diverged(_) | Relation::Unknown => Some(Loss::Unrelated),
        }
    }

    /// Whether this log has more of the other's previous replication ID than the other has.
    pub fn continues_past_fork_of(&self, other: &Dataset) -> bool {
        let Some((own, (id, fork))) = self.log().zip(other.log().and_then(|log| log.second())) else { return false };
        self.end > fork.0 && own.covers(&id, ReplOffset(fork.0 + 1))
    }

    /// Whether the chain has this replication ID.
    pub fn descends_from(&self, id: &[u8]) -> bool {
        self.chain.as_deref().zip(ReplId::parse(id)).is_some_and(|(chain, id)| chain.includes(&id))
    }

    fn log(&self) -> Option<History> {
        let guess = || guesses::history(self.history.first()?, self.history.get(1).map(Vec::as_slice).zip(self.fork));
        self.chain.as_deref().copied().or_else(guess)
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
    fn new_writes_outweigh_a_replica_that_is_ahead_only_by_messages() {
        let data = |offset: u64| format!("master_repl_data_offset:{offset}");
        let (idle, written) = (server("ba", 400, 500, 10, &data(400)), server("ba", 400, 500, 10, &data(500)));
        for (ids, fork, loss) in [("a", -2, Loss::Behind), ("ca", 400, Loss::Unrelated)] {
            let replica = |data_end: u64| server(ids, fork, 900, 10, &data(data_end));
            assert_eq!(written.lacks(&replica(400)), None, "{ids}");
            assert_eq!(written.lacks(&replica(800)), Some(loss), "{ids}");
            assert_eq!(idle.lacks(&replica(400)), Some(loss), "{ids}");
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
    fn a_chain_relates_servers_that_are_several_restarts_apart() {
        let server = |chain: &str, end: u64, data_end: u64| {
            let long = chain.chars().map(|it| it.to_string().repeat(if it.is_alphabetic() { 40 } else { 1 }));
            let more = format!("master_repl_history:{}\r\nmaster_repl_data_offset:{data_end}", String::from_iter(long));
            server(&chain[..1], -2, end, 10, &more)
        };
        let replica = server("b,a:100", 900, 900);
        for (primary, loss) in [
            (server("e,d:990,c:950,b:900,a:100", 990, 990), None),
            (server("e,d:400,c:400,b:400,a:100", 400, 400), Some(Loss::Behind)),
            (server("d,c:5000,b:400,a:100", 5000, 400), Some(Loss::Behind)),
            (server("d,c:5000,b:400,a:100", 5000, 5000), None),
            (server("c,a:50", 50, 50), Some(Loss::Behind)),
            (server("c,a:5000", 5000, 5000), Some(Loss::Unrelated)),
        ] {
            assert_eq!(primary.lacks(&replica), loss, "{primary:?}");
        }
    }
}
