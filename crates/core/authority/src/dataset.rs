//! What a server's INFO says about its data set.

use std::net::{IpAddr, SocketAddr};

use journal::History;
pub use roster::Origin;
use roster::guesses::Hints;

/// A Sentinel whose hellos a server has received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watcher {
    pub id: Vec<u8>,
    /// Both ends of the Sentinel's connection as the server sees them: the Sentinel's IP address and its own address.
    pub route: Option<(IpAddr, SocketAddr)>,
}

/// `master_data_state`: whether a replica with more data may still replace a primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataState {
    Settled,
    /// It has restarted, and has not acknowledged a write since. If it loaded no keys, not for 15 seconds.
    Unsettled,
    /// It is unsettled, and has loaded other files than it left.
    Edited,
}

impl DataState {
    pub fn name(self) -> &'static str {
        match self {
            DataState::Settled => "settled",
            DataState::Unsettled => "unsettled",
            DataState::Edited => "edited",
        }
    }
}

/// A server's data set. Fields that INFO lacks keep their defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Dataset {
    pub runid: Option<Vec<u8>>,
    pub uptime_ms: Option<i64>,
    /// `master_replid`, then `master_replid2` if there is one. They identify the deployment. Older IDs do not, because
    /// the copies of a backup share them.
    pub history: Vec<Vec<u8>>,
    /// `master_repl_history`, by which logs are compared.
    pub chain: Option<Box<History>>,
    /// The last offset that belongs to `master_replid2`.
    pub fork: Option<u64>,
    /// `master_repl_offset`.
    pub end: u64,
    pub keys: u64,
    pub origin: Origin,
    /// Whether its process began without keys. Unlike `origin` this is no guess, so it can be unknown.
    pub started_empty: Option<bool>,
    /// Its process has received data from a primary.
    pub was_replica: bool,
    /// `master_replid_discarded`.
    pub discarded: Vec<Vec<u8>>,
    /// The offset at which a Redis or Valkey has last freed its backlog and changed its ID, or 0.
    pub backlog_freed_at: u64,
    /// It is known to have no AOF, snapshot, save points or archive. Redis and Valkey do not report their save points.
    pub is_cache: bool,
    /// It has the list of a group.
    pub has_group: bool,
    /// It has a group or `durability replicated`, so a roster decides which copy is complete.
    pub has_roster: bool,
    /// Only a primary without a roster reports it, since 0.9.0.
    pub state: Option<DataState>,
    /// It is a replica that has had a link since it started.
    pub was_linked: bool,
    /// The other fields are not final yet.
    pub loading: bool,
    /// It is a primary that holds writes until its role is confirmed.
    pub holds_writes: bool,
    /// `master_repl_data_offset`: the log has only expiries and messages after it.
    pub data_end: Option<u64>,
    pub watchers: Vec<Watcher>,
}

/// How many `sentinel_watcherN` lines are read.
const MOST_WATCHERS: usize = 256;

impl Dataset {
    /// How many discarded replication IDs a server remembers.
    pub const MOST_DISCARDED: usize = 8;

    /// Reads the reply to INFO.
    pub fn parse(info: &[u8]) -> Dataset {
        let mut it = Dataset::default();
        let (mut origin, mut hints) = (None, Hints::default());
        let (mut may_save, mut has_archive) = (true, false);
        let number = |text: &[u8]| resp::integer::parse(text).and_then(|n| u64::try_from(n).ok());
        for (name, value) in fields(info) {
            match name {
                b"run_id" => it.runid = value.get(..40).map(<[u8]>::to_vec),
                b"uptime_in_seconds" => it.uptime_ms = resp::integer::parse(value).map(|n| n.clamp(0, 1 << 40) * 1000),
                b"master_replid" | b"master_replid2" if value.len() == 40 && value != [b'0'; 40] => {
                    it.history.extend((it.history.len() < 2).then(|| value.to_vec()));
                }
                b"master_replid_discarded" => {
                    let ids = value.split(|byte| *byte == b',').take(Self::MOST_DISCARDED);
                    it.discarded = ids.filter_map(|id| Some(id.get(..40)?.to_vec())).collect();
                }
                b"total_net_repl_input_bytes" => it.was_replica = value != b"0",
                b"second_repl_offset" => it.fork = number(value).and_then(|next| next.checked_sub(1)),
                b"master_repl_offset" => it.end = number(value).unwrap_or(0),
                b"master_repl_history" => it.chain = History::parse(value).map(Box::new),
                b"master_repl_data_offset" => it.data_end = number(value),
                b"loading" => it.loading = value == b"1",
                b"aof_enabled" => hints.has_aof = value == b"1",
                b"rdb_enabled" => may_save = value != b"0",
                b"group_state" => (it.has_group, it.has_roster) = (true, true),
                b"durability_state" => it.has_roster |= value != b"off",
                b"master_link_status" => it.was_linked = true,
                b"master_link_down_since_seconds" => it.was_linked = value != b"-1",
                b"master_data_state" => {
                    let all = [DataState::Settled, DataState::Unsettled, DataState::Edited];
                    it.state = all.into_iter().find(|state| state.name().as_bytes() == value);
                }
                b"archive_state" => has_archive = true,
                b"rdb_last_load_keys_loaded" => hints.has_loaded_keys = number(value).is_some_and(|keys| keys > 0),
                b"rdb_last_load_keys_expired" => hints.has_loaded_expired_keys = value != b"0",
                b"expired_keys" => hints.expired_keys = number(value).unwrap_or(0),
                b"rdb_changes_since_last_save" => hints.unsaved_changes = number(value).unwrap_or(u64::MAX),
                b"rdb_saves" => hints.has_saved = value != b"0",
                b"sentinel_guard" => it.holds_writes = value == b"waits" || value == b"stale",
                b"master_repl_origin" => {
                    let all = [Origin::Empty, Origin::Loaded, Origin::Leftover, Origin::Untracked, Origin::Unverified];
                    origin = all.into_iter().find(|origin| origin.name().as_bytes() == value);
                }
                _ if name.starts_with(b"sentinel_watcher") && it.watchers.len() < MOST_WATCHERS => {
                    let own = parsed::<IpAddr>(value, b"lip=").zip(parsed(value, b"lport=")).map(SocketAddr::from);
                    let route = parsed(value, b"ip=").zip(own);
                    it.watchers.extend(item(value, b"id=").map(|id| Watcher { id: id.to_vec(), route }));
                }
                _ if name.starts_with(b"db") => {
                    it.keys = it.keys.saturating_add(item(value, b"keys=").and_then(number).unwrap_or(0));
                }
                _ => {}
            }
        }
        if origin == Some(Origin::Leftover) {
            it.keys = 0;
        }
        let has_snapshot = hints.has_saved || origin == Some(Origin::Loaded);
        it.is_cache = !hints.has_aof && !has_snapshot && !may_save && !has_archive;
        it.data_end = it.data_end.or_else(|| it.fork.filter(|_| hints.has_only_expired(origin)));
        it.origin = origin.unwrap_or_else(|| hints.origin(it.keys));
        match origin {
            Some(origin) => it.started_empty = Some(origin == Origin::Empty),
            None => it.infer_start(info, hints.has_aof),
        }
        it
    }

    /// Redis and Valkey do not report how they started, but their statistics mostly show it.
    fn infer_start(&mut self, info: &[u8], has_aof: bool) {
        let number = |name: &str| {
            let (_, value) = fields(info).find(|(it, _)| *it == name.as_bytes())?;
            u64::try_from(resp::integer::parse(value)?).ok()
        };
        // Only loading or rewriting an AOF sets its base size. A base without an RDB preamble can be empty, though.
        let is_aof_new = number("aof_base_size") == Some(0)
            && number("aof_current_size").map(|size| size / 4) <= number("total_net_input_bytes");
        self.started_empty = match number("rdb_last_load_keys_loaded") {
            Some(0) => (!has_aof || is_aof_new).then_some(true),
            loaded => loaded.map(|_| false),
        };
        // Without an AOF, the offset advances only while there is a backlog.
        let held = number("repl_backlog_histlen").filter(|held| !has_aof && Some(*held) < number("repl_backlog_size"));
        self.backlog_freed_at = held.map_or(0, |held| self.end.saturating_sub(held));
    }

    /// Whether the process was certainly running `span_ms` ago. INFO counts whole seconds.
    pub fn is_older_than(&self, span_ms: i64) -> bool {
        self.uptime_ms.is_some_and(|uptime| uptime > span_ms + 2_000)
    }
}

/// The names and values of an INFO text.
pub fn fields(text: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    text.split(|byte| *byte == b'\n').filter_map(|line| {
        let line = line.trim_suffix(b"\r");
        let colon = line.iter().position(|byte| *byte == b':')?;
        Some((&line[..colon], &line[colon + 1..]))
    })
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

    #[test]
    fn watchers_are_read_with_and_without_a_route() {
        let it = Dataset::parse(b"sentinel_watcher0:id=x,ip=::1,lip=::1,lport=6379\r\nsentinel_watcher1:id=y\r\n");
        let route = "::1".parse().ok().zip("[::1]:6379".parse().ok());
        assert_eq!(it.watchers, [Watcher { id: b"x".to_vec(), route }, Watcher { id: b"y".to_vec(), route: None }]);
    }

    #[test]
    fn the_statistics_of_redis_and_valkey_show_how_they_started() {
        let parse = |info: &str| Dataset::parse(info.replace(' ', "\r\n").as_bytes());
        let aof = "rdb_last_load_keys_loaded:0 aof_enabled:1 total_net_input_bytes:200";
        for (info, started_empty) in [
            ("rdb_last_load_keys_loaded:0 db0:keys=6", Some(true)),
            ("rdb_last_load_keys_loaded:6", Some(false)),
            ("redis_version:6.2.0", None),
            (&format!("{aof} aof_base_size:0 aof_current_size:160 db0:keys=6"), Some(true)),
            (&format!("{aof} aof_base_size:89 aof_current_size:409"), None),
            (&format!("{aof} aof_base_size:0 aof_current_size:9000"), None),
        ] {
            assert_eq!(parse(info).started_empty, started_empty, "{info}");
        }
        for (info, freed_at) in [
            ("repl_backlog_histlen:0", 900),
            ("repl_backlog_histlen:50", 850),
            ("repl_backlog_histlen:500", 0),
            ("repl_backlog_histlen:0 aof_enabled:1", 0),
            ("repl_backlog_histlen:0 master_repl_origin:empty", 0),
        ] {
            let it = parse(&format!("master_repl_offset:900 repl_backlog_size:500 {info}"));
            assert_eq!(it.backlog_freed_at, freed_at, "{info}");
        }
    }

    #[test]
    fn a_server_is_loading_only_if_it_says_so() {
        let infos = ["loading:1\r\n", "loading:0\r\nasync_loading:0\r\n", ""];
        assert_eq!(infos.map(|info| Dataset::parse(info.as_bytes()).loading), [true, false, false]);
    }
}
