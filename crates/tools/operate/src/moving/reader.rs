//! Reads keys from the source with `DUMP`, in batches that keep its output buffer small.

use client::Value;
use structures::glob;

use super::digests::Expiry;
use super::side::{Page, Side, into_bytes, now};
use crate::error::Result;

const BATCH_KEYS: usize = 1000;
const BATCH_BYTES: usize = 2 << 20;
/// All requests of a batch fit into the socket's buffer, so both sides never wait to write.
const BATCH_NAME_BYTES: usize = 32 << 10;

pub struct Entry {
    pub key: Vec<u8>,
    /// `None` if the key does not exist.
    pub dump: Option<(Vec<u8>, Expiry)>,
}

impl Entry {
    pub fn size(&self) -> usize {
        self.dump.as_ref().map_or(0, |(payload, _)| payload.len())
    }
}

pub struct Reader {
    pub side: Side,
    skip: Vec<Vec<u8>>,
    /// Whether a key of the source was ever left out, by `skip` or because its node does not own its slot.
    pub has_left_out: bool,
    /// `PEXPIRETIME`, or else `PTTL`.
    has_expire_time: bool,
    clock_offset: i64,
}

impl Reader {
    pub fn new(mut side: Side, skip: &[Vec<u8>]) -> Result<Reader> {
        for link in side.links() {
            // Otherwise the source would take every key for recently used.
            link.try_ask(&["CLIENT", "NO-TOUCH", "ON"])?;
            link.try_ask(&["CLIENT", "NO-EVICT", "ON"])?;
        }
        let has_expire_time = side.route(0, b"key")?.is_allowed(&["PEXPIRETIME", "key"])?;
        let clock_offset = side.clock_offset(0)?.unwrap_or(0);
        Ok(Reader { side, skip: skip.to_vec(), has_left_out: false, has_expire_time, clock_offset })
    }

    /// The source's time, in Unix milliseconds.
    pub fn now(&self) -> i64 {
        now().saturating_add(self.clock_offset)
    }

    /// Removes the keys that are not to be moved.
    pub fn filter(&mut self, page: &mut Page) {
        let (count, topology) = (page.keys.len(), &self.side.topology);
        page.keys.retain(|key| topology.owner(key) == page.node && !self.skip.iter().any(|it| glob::matches(it, key)));
        self.has_left_out |= page.keys.len() < count;
    }

    /// Removes the next batch from a page, and reads it. A key that changes meanwhile is reported by tracking.
    pub fn read(&mut self, page: &mut Page) -> Result<Vec<Entry>> {
        let mut name_bytes = 0;
        let fits = |key: &&Vec<u8>| {
            name_bytes += key.len();
            name_bytes - key.len() < BATCH_NAME_BYTES
        };
        let count = page.keys.iter().rev().take(page.batch).take_while(fits).count();
        let keys = page.keys.split_off(page.keys.len() - count);
        let (ttl_command, start) = (if self.has_expire_time { "PEXPIRETIME" } else { "PTTL" }, self.now());
        let link = self.side.select(page.node, page.db)?;
        for key in &keys {
            link.queue(&[b"DUMP", &key[..]]);
            link.queue(&[ttl_command.as_bytes(), key]);
        }
        let mut entries = Vec::with_capacity(count);
        for key in keys {
            let (payload, time) = (link.reply("DUMP")?, link.reply(ttl_command)?);
            let expiry = match (&payload, &time) {
                (Value::Error(error), _) => return Err(link.refused(&["DUMP"], error)),
                (_, Value::Error(error)) => return Err(link.refused(&[ttl_command], error)),
                (Value::Null, _) | (_, Value::Integer(-2)) => None,
                (Value::Bulk(_), Value::Integer(-1)) => Some(Expiry::Never),
                (Value::Bulk(_), Value::Integer(at)) if self.has_expire_time => Some(Expiry::At(*at)),
                (Value::Bulk(_), Value::Integer(ttl)) => Some(Expiry::About(start.saturating_add(*ttl))),
                _ => return Err(link.bad_reply("DUMP")),
            };
            entries.push(Entry { key, dump: into_bytes(payload).zip(expiry) });
        }
        let average = entries.iter().map(Entry::size).sum::<usize>() / count.max(1);
        page.batch = (BATCH_BYTES / average.max(1)).clamp(1, BATCH_KEYS.min(page.batch * 4));
        Ok(entries)
    }
}
