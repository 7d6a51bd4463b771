//! Writes keys to the target with `RESTORE`. It collects the replies to one batch only before the next, so that the target
//! works while the source is read.

use inspect::text::{listed, several, shortened, shown_bytes};

use super::digests::Expiry;
use super::reader::Entry;
use super::side::Side;
use crate::error::{Error, Result};

/// So many refused keys end a pass early.
const MAX_REFUSED: usize = 100;

pub struct Writer {
    side: Side,
    /// The target's `proto-max-bulk-len`. It would close the connection for a longer payload.
    max_payload: usize,
    /// The database of the last batch, and its primaries and keys whose replies have not been read.
    unanswered: (u32, Vec<(usize, Vec<u8>)>),
    refused: Vec<String>,
}

impl Writer {
    pub fn new(mut side: Side) -> Result<Writer> {
        let max_payload = side.link(0).setting("proto-max-bulk-len")?.and_then(|it| it.parse().ok());
        let max_payload = max_payload.unwrap_or(512 << 20);
        Ok(Writer { side, max_payload, unanswered: Default::default(), refused: Vec::new() })
    }

    /// The connections, once all writes have been acknowledged.
    pub fn side(&mut self) -> Result<&mut Side> {
        let (db, keys) = std::mem::take(&mut self.unanswered);
        for (node, key) in keys {
            let link = self.side.link(node);
            let reply = link.reply("RESTORE")?;
            let Some(error) = reply.as_error() else { continue };
            let refusal = link.refused(&["RESTORE"], error);
            if error.starts_with(b"OOM") {
                return Err(Error::Check(format!("{} has too little memory: raise its maxmemory", link.address)));
            } else if refusal.may_pass() || !error.starts_with(b"ERR") {
                return Err(refusal);
            }
            self.refuse(db, &key, &shown_bytes(error))?;
        }
        Ok(&mut self.side)
    }

    /// Stores the keys, and deletes those that have no dump.
    pub fn write(&mut self, db: u32, entries: Vec<Entry>) -> Result<()> {
        self.side()?.keep_alive()?;
        self.unanswered.0 = db;
        for entry in entries {
            if entry.size() > self.max_payload {
                self.refuse(db, &entry.key, "it is larger than proto-max-bulk-len")?;
                continue;
            }
            let node = self.side.topology.owner(&entry.key);
            let link = self.side.select(node, db)?;
            match &entry.dump {
                None => link.queue(&[b"UNLINK", &entry.key[..]]),
                Some((payload, Expiry::Never)) => link.queue(&[b"RESTORE", &entry.key[..], b"0", payload, b"REPLACE"]),
                Some((payload, Expiry::At(at) | Expiry::About(at))) => {
                    let at = at.max(&1).to_string();
                    link.queue(&[b"RESTORE", &entry.key[..], at.as_bytes(), payload, b"REPLACE", b"ABSTTL"]);
                }
            }
            self.unanswered.1.push((node, entry.key));
        }
        self.side.links().try_for_each(|link| link.flush("RESTORE"))
    }

    fn refuse(&mut self, db: u32, key: &[u8], reason: &str) -> Result<()> {
        self.refused.push(format!("{} ({reason})", key_name(db, key)));
        if self.refused.len() < MAX_REFUSED { Ok(()) } else { self.check_refusals() }
    }

    /// Fails unless the target has stored everything.
    pub fn finish(&mut self) -> Result<()> {
        self.side()?;
        self.check_refusals()
    }

    fn check_refusals(&self) -> Result<()> {
        self.refused.is_empty().ok_or_else(|| {
            let is_ours = self.side.topology.is_rubellite();
            let advice = if is_ours { "Delete them" } else { "Set rdb-compatible-with on the source, delete them" };
            let (count, keys) = (several(self.refused.len() as i64, "key"), listed(&self.refused));
            Error::Check(format!("the target refuses {count}: {keys}\n{advice}, or leave them out with --skip"))
        })
    }
}

/// A key in a message.
pub fn key_name(db: u32, key: &[u8]) -> String {
    let name = shortened(&shown_bytes(key), 200);
    if db == 0 { format!("'{name}'") } else { format!("'{name}' in database {db}") }
}
