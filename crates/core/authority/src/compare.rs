//! Whether a primary lacks data that a replica has, and whether that replica replaces it.
//!
//! ```text
//!   replica at (A, 900)    primary [A]                     the same history
//!                          primary [B, A until 900]        restarted or promoted with everything
//!                          primary [B, A until 400]        Behind: restarted from an older file
//!                          primary [C]                     Unrelated: restarted empty, or another server
//! ```
//!
//! If the logs have diverged, [`Dataset::lacks`] prefers the longer one. Expiries and messages do not count towards the primary's length.
//!
//! Without a roster, which copy wins is decided once, before the primary's first write. Sentinels, their replicas and cluster replicas
//! all ask [`Dataset::yields_to`].

use journal::{History, Relation, ReplId, ReplOffset};
use roster::guesses;
use roster::weaken::{Rule, is_weak};

use crate::dataset::{DataState, Dataset, Origin};

/// How long a primary that loaded no keys stays unsettled after its first write. Otherwise one quick client would cost the dataset.
pub const GRACE_MS: i64 = 15_000;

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

    /// Whether a replica with more data may still replace this primary. One that does not say so is judged by its age and its writes.
    pub fn is_unsettled(&self) -> bool {
        let is_unwritten = match self.fork {
            Some(fork) => self.data_end.unwrap_or(self.end) <= fork,
            None => self.keys == 0,
        };
        let is_young = self.uptime_ms.is_some_and(|uptime| uptime < GRACE_MS);
        let is_unsettled = self.state.map_or(is_young || is_unwritten, |state| state != DataState::Settled);
        is_unsettled || self.has_roster || is_weak(Rule::Settle)
    }

    /// Why `replica` replaces this primary, if it does.
    pub fn yields_to(&self, replica: &Dataset) -> Option<Loss> {
        let loss = self.is_unsettled().then(|| self.lacks(replica))??;
        let yields = match (self.state, self.log().zip(replica.log())) {
            _ if self.has_roster || is_weak(Rule::Settle) => true,
            // It has accepted this primary before.
            (_, Some((own, theirs))) if theirs.includes(&own.id) => false,
            // After a restore the replicas have restarted too. One that has kept running has the live data.
            (Some(DataState::Edited), _) => replica.was_linked,
            _ if self.origin == Origin::Empty => true,
            // Its files have no replication ID, and it cannot say whether they were cut.
            (None, _) if self.fork.is_none() => true,
            // Being unsettled is not enough: an abandoned replica would win at the next restart of the site.
            (_, logs) => logs.is_some_and(|(own, theirs)| {
                let theirs = theirs.previous().filter(|_| replica.origin == Origin::Unverified).unwrap_or(theirs);
                let loaded = self.data_end.unwrap_or(self.end).min(self.fork.unwrap_or(self.end));
                own.compare(ReplOffset(loaded), &theirs, ReplOffset(replica.end)) == Relation::Behind
            }),
        };
        yields.then_some(loss)
    }

    /// Whether a full sync from this primary replaces the keys of `replica` with unrelated or edited data. After a failover it does not.
    pub fn overwrites(&self, replica: &Dataset) -> bool {
        let is_related = self.is_related_to(replica);
        !self.has_roster && (!is_related || self.state == Some(DataState::Edited)) && self.lacks(replica).is_some()
    }

    /// The offset after which this primary lacks the log of `replica`, if they have a common beginning.
    pub fn fork_from(&self, replica: &Dataset) -> Option<ReplOffset> {
        match self.log()?.compare(ReplOffset(self.end), &replica.log()?, ReplOffset(replica.end)) {
            Relation::Diverged(fork) => Some(fork),
            Relation::Behind => Some(ReplOffset(self.end)),
            Relation::Same | Relation::Ahead | Relation::Unknown => None,
        }
    }

    /// Whether either has a current or previous replication ID of the other.
    pub fn is_related_to(&self, other: &Dataset) -> bool {
        other.history.iter().any(|id| self.has_id(id)) || self.history.iter().any(|id| other.has_id(id))
    }

    /// Whether this is its replication ID, or an earlier one.
    pub fn has_id(&self, id: &[u8]) -> bool {
        self.history.iter().any(|own| own == id) || self.descends_from(id)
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
    fn only_an_unsettled_primary_yields_and_only_if_it_has_nothing_of_its_own() {
        let replica =
            |down_since: i64| server("a", -2, 900, 10, &format!("master_link_down_since_seconds:{down_since}"));
        let state = |state: &str, origin: &str| format!("master_data_state:{state}\r\nmaster_repl_origin:{origin}");
        let legacy = |uptime: u64| format!("uptime_in_seconds:{uptime}\r\nrdb_last_load_keys_loaded:5");
        // Whether it yields to a running replica, and to a restarted one, and whether a sync keeps the replica's files.
        for (primary, expected) in [
            (server("c", -2, 5000, 9, &state("unsettled", "empty")), [true, true, true]),
            (server("c", -2, 5000, 9, &state("settled", "empty")), [false, false, true]),
            (server("ba", 400, 400, 5, &state("unsettled", "loaded")), [true, true, false]),
            (server("ba", 400, 500, 5, &state("settled", "loaded")), [false, false, false]),
            (server("dc", 400, 400, 5, &state("unsettled", "loaded")), [false, false, true]),
            (server("ba", 400, 400, 5, &state("edited", "loaded")), [true, false, true]),
            (server("c", -2, 0, 5, &state("edited", "loaded")), [true, false, true]),
            (server("ba", 400, 500, 5, &legacy(14)), [true, true, false]),
            (server("ba", 400, 500, 5, &legacy(15)), [false, false, false]),
            (server("ba", 400, 400, 5, &legacy(99)), [true, true, false]),
            (server("dc", 400, 500, 5, "durability_state:outside"), [true, true, false]),
        ] {
            let [running, restarted] = [3, -1].map(|down_since| primary.yields_to(&replica(down_since)).is_some());
            assert_eq!([running, restarted, primary.overwrites(&replica(3))], expected, "{primary:?}");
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
