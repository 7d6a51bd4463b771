//! The names of objects, and the JSON documents. `docs/reference/formats.md` specifies the format.
//!
//! Names carry all that planning needs, so one listing describes an archive. Readers ignore unknown objects and JSON fields.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::{Error, Store, StoreError};

/// The oldest format whose readers can restore the archive. Format 2 only adds objects and fields.
pub(crate) const VERSION: u64 = 1;
pub(crate) const FORMAT: &str = "format.json";
/// The file in a server's directory that names its deployment.
pub const ID_FILE: &str = statefile::ARCHIVE_ID.name;
/// The file in a server's directory that holds its [`Ticket`].
pub const TICKET_FILE: &str = statefile::ARCHIVE_TICKET.name;
const TICKET_ENVELOPE: statefile::Envelope = statefile::ARCHIVE_TICKET.envelope();
/// The most bytes of the stream in one log.
pub(crate) const LOG_BYTES: u64 = 8 << 20;
/// An idle writer uploads an empty log this often.
pub(crate) const HEARTBEAT_MS: i64 = 60_000;
/// A writer whose log is this late is presumed to have stopped.
pub(crate) const GRACE_MS: i64 = 10_000;
/// The shard of a deployment that is not a cluster.
pub const ONLY_SHARD: &str = "main";
/// The largest difference between the clocks of two shards that a restore corrects.
pub(crate) const MAX_SKEW_MS: i64 = 600_000;
/// The largest JSON document that is read.
const DOCUMENT: u64 = 1 << 20;

/// `format.json`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Format {
    /// The format version.
    pub version: u64,
    /// A random ID.
    pub deployment: String,
    /// Whether the deployment is a cluster.
    pub cluster: bool,
    /// The cluster shard, or else the history, that has created the archive.
    pub founder: String,
}

impl Format {
    pub(crate) fn read(store: &dyn Store) -> Result<Format, Error> {
        let document: serde_json::Value = read_json(store, FORMAT)?.ok_or(Error::NoArchive)?;
        match document["version"].as_u64() {
            Some(version) if version > VERSION => Err(Error::Newer(version)),
            _ => serde_json::from_value(document).map_err(|cause| Error::damaged(FORMAT, cause)),
        }
    }
}

/// `parent.json`: where a history comes from.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Origin {
    /// When its writer became the primary.
    pub began: i64,
    /// The histories that it continues, the nearest first.
    pub parents: Vec<Fork>,
    /// It cannot restore this time or earlier ones, because the data then were not those of its parents.
    #[serde(default)]
    pub floor: i64,
}

impl Origin {
    /// A history without a readable `parent.json` has no parents.
    pub(crate) fn read(store: &dyn Store, directory: &str) -> Result<Origin, Error> {
        match read_json(store, &origin_key(directory)) {
            Err(Error::Damaged { .. }) => Ok(Origin::default()),
            result => result.map(Option::unwrap_or_default),
        }
    }
}

/// The name `term-<epoch>-<since>`: a history has held the claim of this epoch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Term {
    /// Of two terms that contain a time, the one with the higher epoch counts.
    pub epoch: u64,
    /// The term contains all later times.
    pub since: i64,
}

impl Term {
    pub(crate) fn key(self, directory: &str) -> String {
        format!("{directory}/term-{:020}-{}", self.epoch, self.since)
    }

    pub(crate) fn parse(name: &str) -> Option<Term> {
        let (epoch, since) = name.strip_prefix("term-")?.split_once('-')?;
        Some(Term { epoch: epoch.parse::<u32>().ok()?.into(), since: parse_time(since)? })
    }
}

/// What a claim or a log says of its writer, for a server that wants to follow it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct WriterNote {
    /// The next log is due after this time. 0 if the writer has shut down.
    pub next_ms: u32,
    /// The logs have no write after this offset.
    pub written: u64,
    /// A restart from the writer's files has at least these data.
    pub saved: Option<Fork>,
    /// The writer has never had any data.
    pub is_blank: bool,
}

/// What entitles the data of a directory to continue an archive.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Ticket {
    /// The histories for which a server in this directory has made a claim, or was about to.
    pub histories: Vec<String>,
    /// Where that server ran.
    pub place: String,
    /// After a restore, how much of which history the data stand for.
    pub restored: Option<Fork>,
    /// The position of the restored data.
    pub position: Option<Fork>,
    /// The snapshot file was restored for one start, and is deleted when it has been loaded.
    pub is_transient: bool,
    /// The histories that ran here without a claim, as during an outage of the store, each with the position that it stands for.
    pub unclaimed: Vec<(String, Fork)>,
}

impl Ticket {
    /// The position by which files are judged. Those of a history without a claim have the rights of the files that it started from.
    pub(crate) fn judged_position(&self, position: Option<&Fork>) -> Option<Fork> {
        let position = position?;
        let start = self.unclaimed.iter().find(|(id, _)| *id == position.id && !self.histories.contains(id));
        Some(start.map_or(position, |(_, start)| start).clone())
    }

    /// `None` for a damaged file, which entitles to nothing.
    pub fn parse(bytes: &[u8]) -> Option<Ticket> {
        serde_json::from_str(TICKET_ENVELOPE.open(bytes).ok()?).ok()
    }

    /// The content of the file.
    pub fn to_text(&self) -> String {
        TICKET_ENVELOPE.seal(&(serde_json::to_string(self).expect("a ticket has only string keys") + "\n"))
    }
}

/// An earlier history, whose bytes are shared up to an offset.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Fork {
    /// Its replication ID.
    pub id: String,
    /// The end of the shared bytes.
    pub offset: u64,
}

/// `base-<offset>-<time>.json`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BaseInfo {
    /// The length of the RDB file.
    pub size: u64,
    /// Its XXH3-64, in hexadecimal.
    pub checksum: String,
    /// The number of keys in it.
    pub keys: u64,
    /// The database that the stream has selected at its offset.
    pub stream_db: u16,
    /// How many databases the server has.
    pub databases: u16,
    /// Whether the server is a node of an active-active site, whose metadata a restore must keep.
    #[serde(default)]
    pub is_site: bool,
    /// Whether the server has `value-compression yes`. A restore then compresses too, since the plain data may not fit in memory.
    #[serde(default)]
    pub compresses_values: bool,
}

/// A shard's place in its cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Layout {
    /// The primary's `ip:port@bus-port`.
    pub address: String,
    /// Its configuration epoch.
    pub epoch: u64,
    /// The ranges of slots that it claims.
    pub slots: Vec<(u16, u16)>,
    /// The slots of which it receives keys by `MIGRATE`.
    pub importing: Vec<u16>,
    /// The slots of which it sends keys by `MIGRATE`, each with the receiving shard.
    pub migrating: Vec<(u16, String)>,
    /// The ranges of slots that it sends by `CLUSTER MIGRATESLOTS`.
    pub exporting: Vec<(u16, u16)>,
    /// How many slots have an owner in the whole cluster.
    pub assigned: usize,
}

/// Something that a shard has handed to another. A restore that contains the departure must contain the arrival.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Move {
    /// The keys of a `MIGRATE`, which the target has before this offset of this replication ID.
    Keys { history: String, offset: u64 },
    /// Ranges of slots, which this shard has claimed under this configuration epoch.
    Slots { shard: String, epoch: u64, slots: Vec<(u16, u16)> },
}

impl Move {
    /// A move implies all earlier ones to the same destination.
    pub(crate) fn destination(&self) -> &str {
        let (Move::Keys { history: name, .. } | Move::Slots { shard: name, .. }) = self;
        name
    }
}

/// What a log says of its cluster. Each list is in the order of its times, and starts with what is in force when the log starts.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Notes {
    pub layouts: Vec<(i64, Layout)>,
    pub moves: Vec<(i64, Move)>,
    /// Absent in format 1.
    pub writer: Option<WriterNote>,
}

impl Notes {
    /// The indexes of the last move to each destination before `time`, ascending. Older moves have arrived by any clock.
    fn latest(&self, time: i64) -> Vec<usize> {
        let times = time.saturating_sub(MAX_SKEW_MS)..time;
        let recent = self.moves.iter().enumerate().filter(|(_, (at, _))| times.contains(at));
        let last: BTreeMap<&str, usize> = recent.map(|(index, (_, it))| (it.destination(), index)).collect();
        let mut indexes: Vec<usize> = last.into_values().collect();
        indexes.sort_unstable();
        indexes
    }

    pub fn latest_moves(&self, time: i64) -> Vec<(i64, Move)> {
        self.latest(time).into_iter().map(|index| self.moves[index].clone()).collect()
    }

    /// Drops what only a restore to before `time` needs.
    pub fn forget(&mut self, time: i64) {
        self.layouts.drain(..self.layouts.partition_point(|(since, _)| *since < time).saturating_sub(1));
        let latest = self.latest_moves(time);
        self.moves.splice(..self.moves.partition_point(|(at, _)| *at < time), latest);
    }

    /// The notes before `time`, and always the first layout.
    pub fn before(&self, time: i64) -> Notes {
        let layouts = self.layouts.partition_point(|(since, _)| *since < time).max(1);
        Notes {
            layouts: self.layouts.iter().take(layouts).cloned().collect(),
            moves: self.moves.iter().take_while(|(at, _)| *at < time).cloned().collect(),
            writer: None,
        }
    }
}

/// The name of a base. It holds the writes before `offset`, all of which were made at or before `time`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Base {
    /// The journal offset of the snapshot.
    pub offset: u64,
    /// When it was taken.
    pub time: i64,
}

impl Base {
    pub(crate) fn key(self, directory: &str, extension: &str) -> String {
        format!("{directory}/base-{:020}-{}.{extension}", self.offset, self.time)
    }

    /// Also returns the extension.
    pub(crate) fn parse(name: &str) -> Option<(Base, &str)> {
        let (stem, extension) = name.strip_prefix("base-")?.split_once('.')?;
        let (offset, time) = stem.split_once('-')?;
        Some((Base { offset: offset.parse().ok()?, time: parse_time(time)? }, extension))
    }
}

/// The name of a log. Every write before `until` is before the offset `to`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Log {
    /// The offset of its first byte.
    pub from: u64,
    /// The offset after its last byte.
    pub to: u64,
    /// The time up to which it completes the history.
    pub until: i64,
    /// Whether it may contain `FLUSHALL` or `FLUSHDB`.
    pub may_flush: bool,
}

impl Log {
    /// If it continues a chain that has reached `at`, moves `at` to its end. `limit` is the end of an ancestor's shared bytes.
    pub(crate) fn advance(self, at: &mut u64, limit: u64) -> bool {
        let to = self.to.min(limit);
        // An empty link says that nothing was written until then, which only the history itself can know.
        let continues = self.from <= *at && (*at < to || *at == to && limit == u64::MAX);
        if continues {
            *at = to;
        }
        continues
    }

    /// Whether a restore from this base may need it.
    pub(crate) fn is_after(self, base: Base) -> bool {
        (self.to, self.until) > (base.offset, base.time)
    }

    pub(crate) fn key(self, directory: &str) -> String {
        let suffix = if self.may_flush { "-flush" } else { "" };
        format!("{directory}/log-{:020}-{:020}-{}{suffix}", self.from, self.to, self.until)
    }

    /// `None` for the name of any other object.
    pub fn parse(name: &str) -> Option<Log> {
        let name = name.strip_prefix("log-")?;
        let stem = name.strip_suffix("-flush");
        let mut numbers = stem.unwrap_or(name).splitn(3, '-');
        let (from, to) = (numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?);
        (from <= to).then_some(Log { from, to, until: parse_time(numbers.next()?)?, may_flush: stem.is_some() })
    }
}

/// The limit keeps arithmetic on times from overflowing.
fn parse_time(text: &str) -> Option<i64> {
    text.parse().ok().filter(|time| (0..1 << 53).contains(time))
}

pub(crate) fn origin_key(directory: &str) -> String {
    format!("{directory}/parent.json")
}

pub(crate) fn shard_key(shard: &str) -> String {
    format!("{shard}/shard.json")
}

/// Whether this is a replication ID or the ID of a cluster shard.
pub(crate) fn is_id(name: &str) -> bool {
    name.len() == 40 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

pub(crate) fn read_json<T: DeserializeOwned>(store: &dyn Store, key: &str) -> Result<Option<T>, Error> {
    match store.get(key, 0..DOCUMENT) {
        Ok(bytes) => serde_json::from_slice(&bytes).map(Some).map_err(|cause| Error::damaged(key, cause)),
        Err(StoreError::NotFound) => Ok(None),
        Err(cause) => Err(Error::store("read", key)(cause)),
    }
}

pub(crate) fn exists(store: &dyn Store, key: &str) -> Result<bool, Error> {
    match store.get(key, 0..1) {
        Ok(_) => Ok(true),
        Err(StoreError::NotFound) => Ok(false),
        Err(cause) => Err(Error::store("read", key)(cause)),
    }
}

pub(crate) fn put_json(store: &dyn Store, key: &str, document: &impl Serialize) -> Result<(), Error> {
    let mut bytes = serde_json::to_vec_pretty(document).expect("documents have only string keys");
    bytes.push(b'\n');
    put(store, key, bytes.len() as u64, &mut &bytes[..])
}

/// An object that exists already counts as written: the reply to an earlier attempt may have been lost.
pub(crate) fn put(store: &dyn Store, key: &str, len: u64, bytes: &mut dyn std::io::Read) -> Result<(), Error> {
    match store.put(key, len, bytes) {
        Ok(()) | Err(StoreError::Exists) => Ok(()),
        Err(cause) => Err(Error::store("write", key)(cause)),
    }
}
