//! What a server's INFO says about its data set, and whether a primary lacks data that a replica has.
//!
//! ```text
//!   replica at (A, 900)    primary [A]                     the same history
//!                          primary [B, A until 900]        restarted or promoted with everything
//!                          primary [B, A until 400]        Behind: restarted from an older file
//!                          primary [C]                     Unrelated: restarted empty, or another server
//! ```
//!
//! Sentinels and replicas apply the same comparison, so they reach the same verdict.
//!
//! Redis and Valkey do not recover their replication ID from an AOF, so an intact primary of theirs looks unrelated after a restart.
//! It is trusted if it has more than half as many keys as the replica.

use std::net::{IpAddr, SocketAddr};

/// What a server had when its process started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Origin {
    /// No keys, or an AOF that began empty and was never replicated.
    #[default]
    Empty,
    /// Keys from a file. Had they been replicated, and were the file intact, it would have named the history.
    Loaded,
    /// Keys from an AOF that does not record a replication ID.
    Untracked,
    /// Keys from a replica's AOF that goes on past its recorded position, as after a power failure. The replica has a new
    /// replication ID, but its offset still counts bytes of the former one.
    Unverified,
}

impl Origin {
    /// The value of `master_repl_origin` in INFO.
    pub fn name(self) -> &'static str {
        match self {
            Origin::Empty => "empty",
            Origin::Loaded => "loaded",
            Origin::Untracked => "untracked",
            Origin::Unverified => "unverified",
        }
    }
}

/// A Sentinel whose hellos a server has received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watcher {
    pub id: Vec<u8>,
    /// Both ends of the Sentinel's connection as the server sees them: the Sentinel's IP address and its own address.
    pub route: Option<(IpAddr, SocketAddr)>,
}

/// Why a full sync from a primary would destroy data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The primary has an earlier part of the replica's history.
    Behind,
    /// The primary does not have the replica's history.
    Unrelated,
}

/// A server's data set. Fields that INFO lacks keep their defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Dataset {
    pub runid: Option<Vec<u8>>,
    pub uptime_ms: Option<i64>,
    /// `master_replid`, then `master_replid2` if there is one.
    pub history: Vec<Vec<u8>>,
    /// The last offset that belongs to `master_replid2`.
    pub fork: Option<u64>,
    /// `master_repl_offset`.
    pub end: u64,
    pub keys: u64,
    pub origin: Origin,
    /// The other fields are not final yet.
    pub loading: bool,
    /// It is a primary that holds writes until its role is confirmed.
    pub holds_writes: bool,
    /// It has deleted expired keys while loading a snapshot, and nothing was written since.
    pub has_only_expired: bool,
    pub watchers: Vec<Watcher>,
}

/// How many `sentinel_watcherN` lines are read.
const MOST_WATCHERS: usize = 256;

impl Dataset {
    /// Reads the reply to INFO.
    pub fn parse(info: &[u8]) -> Dataset {
        let mut it = Dataset::default();
        let (mut origin, mut has_aof, mut has_loaded) = (None, false, false);
        let (mut has_expired, mut has_written) = (false, false);
        let number = |text: &[u8]| resp::integer::parse(text).and_then(|n| u64::try_from(n).ok());
        for (name, value) in crate::info::fields(info) {
            match name {
                b"run_id" => it.runid = value.get(..40).map(<[u8]>::to_vec),
                b"uptime_in_seconds" => it.uptime_ms = resp::integer::parse(value).map(|n| n.clamp(0, 1 << 40) * 1000),
                b"master_replid" | b"master_replid2" if value.len() == 40 && value != [b'0'; 40] => {
                    it.history.extend((it.history.len() < 2).then(|| value.to_vec()));
                }
                b"second_repl_offset" => it.fork = number(value).and_then(|next| next.checked_sub(1)),
                b"master_repl_offset" => it.end = number(value).unwrap_or(0),
                b"loading" => it.loading = value == b"1",
                b"aof_enabled" => has_aof = value == b"1",
                b"rdb_last_load_keys_loaded" => has_loaded = number(value).is_some_and(|keys| keys > 0),
                b"rdb_last_load_keys_expired" => has_expired = value != b"0",
                b"rdb_changes_since_last_save" | b"rdb_saves" => has_written |= value != b"0",
                b"sentinel_guard" => it.holds_writes = value == b"waits" || value == b"stale",
                b"master_repl_origin" => {
                    let all = [Origin::Empty, Origin::Loaded, Origin::Untracked, Origin::Unverified];
                    origin = all.into_iter().find(|origin| origin.name().as_bytes() == value);
                }
                _ if name.starts_with(b"sentinel_watcher") && it.watchers.len() < MOST_WATCHERS => {
                    let route = parsed(value, b"ip=").zip(parsed(value, b"laddr="));
                    it.watchers.extend(item(value, b"id=").map(|id| Watcher { id: id.to_vec(), route }));
                }
                _ if name.starts_with(b"db") => {
                    it.keys = it.keys.saturating_add(item(value, b"keys=").and_then(number).unwrap_or(0));
                }
                _ => {}
            }
        }
        it.has_only_expired = has_expired && !has_written && !has_aof;
        it.origin = origin.unwrap_or(match () {
            () if has_aof && it.keys > 0 => Origin::Untracked,
            () if has_loaded => Origin::Loaded,
            () => Origin::Empty,
        });
        it
    }

    /// Why a full sync from this primary would destroy data of `replica`, if it would.
    pub fn lacks(&self, replica: &Dataset) -> Option<Loss> {
        let current = self.history.first()?;
        if replica.keys == 0 || replica.is_at(current) {
            return None;
        }
        match self.history.get(1).zip(self.fork) {
            Some((former, fork)) if replica.is_at(former) => {
                // Bytes after the fork count: they survived a power loss, or are writes that a failover would discard.
                // Deletions of expired keys are neither.
                let end = if self.has_only_expired { fork } else { fork.max(self.end) };
                (end < replica.end).then_some(Loss::Behind)
            }
            None if self.origin == Origin::Untracked && self.keys > replica.keys / 2 => None,
            _ => Some(Loss::Unrelated),
        }
    }

    /// Whether its offset is a position in this history. A replica that restarted has the former ID, and nothing after it.
    fn is_at(&self, id: &Vec<u8>) -> bool {
        let has_no_own_writes = self.fork == Some(self.end) || self.origin == Origin::Unverified;
        self.history.first() == Some(id) || self.history.get(1) == Some(id) && has_no_own_writes
    }

    /// Whether the process was certainly running `span_ms` ago. INFO counts whole seconds.
    pub fn is_older_than(&self, span_ms: i64) -> bool {
        self.uptime_ms.is_some_and(|uptime| uptime > span_ms + 2_000)
    }
}

/// The value of one `name=value` item of a comma-separated field.
fn item<'a>(field: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
    field.split(|byte| *byte == b',').find_map(|item| item.strip_prefix(name))
}

fn parsed<T: std::str::FromStr>(field: &[u8], name: &[u8]) -> Option<T> {
    std::str::from_utf8(item(field, name)?).ok()?.parse().ok()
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
        for (primary, loss) in [
            (server("a", -2, 950, 0, ""), None),
            (server("ba", 900, 900, 10, ""), None),
            (server("ba", 400, 400, 10, ""), Some(Loss::Behind)),
            (server("ba", 899, 5000, 10, ""), None),
            (server("ba", 400, 5000, 10, "rdb_last_load_keys_expired:99"), Some(Loss::Behind)),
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
    fn watchers_are_read_with_and_without_a_route() {
        let it = Dataset::parse(b"sentinel_watcher0:id=x,ip=::1,laddr=[::1]:6379\r\nsentinel_watcher1:id=y\r\n");
        let route = "::1".parse().ok().zip("[::1]:6379".parse().ok());
        assert_eq!(it.watchers, [Watcher { id: b"x".to_vec(), route }, Watcher { id: b"y".to_vec(), route: None }]);
    }
}
