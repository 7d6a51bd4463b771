//! Serves a partial resynchronization from the increments, where the backlog no longer reaches.
//!
//! ```text
//!   stream   ───┬──────┬───────────────────────┬──────────────►
//!             header   replica                 written
//!                      └─ replay, from disk ───┴─ tail of the journal
//! ```
//!
//! No byte leaves before the trailer of its flush has matched. Pub/Sub messages are not in the files, so fillers take their place.

use std::collections::VecDeque;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use journal::{ReplId, ReplOffset};
use parking_lot::Mutex;
use platform::Platform;

use super::cursor::{Cursor, Step};
use super::index::{Entry, Index};
use super::{Aof, messages};

/// A piece ends with the first flush that makes it this long.
const PIECE: usize = 256 * 1024;

/// A part of the replication stream that is read from the files.
pub struct Replay {
    platform: Platform,
    index: Arc<Mutex<Index>>,
    dir: PathBuf,
    /// Where reading starts in each file. The first read opens them all, so that a rewrite cannot take them away.
    unopened: Vec<Entry>,
    cursors: VecDeque<Cursor>,
    unread: Range<u64>,
    failure: String,
}

impl Aof {
    /// The stream after `from` of the history `id`, up to what is written now, if the files have it. It does not wait for the disk.
    pub fn replay(&self, id: &ReplId, from: ReplOffset) -> Option<Replay> {
        let unread = from.0..self.journal.written.get().0;
        if !self.is_on() || self.is_incomplete() || unread.is_empty() || !self.journal.history().covers(id, from) {
            return None;
        }
        let unopened =
            self.index.lock().since(from.0)?.chunk_by(|a, b| a.name == b.name).map(|file| file[0].clone()).collect();
        let (platform, index, dir) = (self.platform.clone(), self.index.clone(), self.health.lock().dir.clone());
        Some(Replay { platform, index, dir, unopened, cursors: VecDeque::new(), unread, failure: String::new() })
    }
}

impl Replay {
    /// The offsets that are yet to be read.
    pub fn unread(&self) -> Range<u64> {
        self.unread.clone()
    }

    /// The next piece, or `None` after a failure. It waits for the disk.
    pub fn read(&mut self) -> Option<Bytes> {
        self.read_flushes().map_err(|why| self.failure = why).ok()
    }

    /// After a failure, stops the files so far from serving any replica. Returns false if a rewrite has just removed them instead.
    pub fn report_damage(&self) -> bool {
        let mut index = self.index.lock();
        if index.since(self.unread.start).is_none() {
            return false;
        }
        index.0.clear();
        drop(index);
        self.platform.warning(format!(
            "Can't serve a partial resynchronization from the AOF after offset {}: {}. The replica gets a full sync, \
             and the AOF is rewritten",
            self.unread.start, self.failure
        ));
        true
    }

    fn read_flushes(&mut self) -> Result<Bytes, String> {
        for entry in self.unopened.drain(..) {
            self.cursors.push_back(Cursor::open(&*self.platform.disk, &self.dir, &entry)?.ok_or("a file is gone")?);
        }
        let (Range { start, end }, mut piece) = (self.unread(), Vec::new());
        let mut verified = start;
        while let Some(cursor) = self.cursors.front_mut() {
            let (byte, offset) = (cursor.scanner.offset(), cursor.offset);
            match cursor.step()? {
                Step::Damage => break,
                Step::End => {
                    self.cursors.pop_front();
                    if offset > verified || self.cursors.front().is_none_or(|next| next.offset != offset) {
                        break;
                    }
                }
                _ if cursor.offset > end => break,
                _ if cursor.offset <= start => {}
                Step::Command => piece.extend_from_slice(cursor.scanner.bytes_since(byte)),
                Step::Gap => messages::write_filler(&mut piece, (cursor.offset - offset) as usize),
                Step::Verified if piece.len() >= PIECE || offset == end => {
                    self.unread.start = offset;
                    // As in the backlog, a reader may start within a command.
                    let Some(skipped) = piece.len().checked_sub((offset - start) as usize) else { break };
                    return Ok(Bytes::from(piece).slice(skipped..));
                }
                Step::Verified => verified = offset,
                Step::Other => {}
            }
        }
        Err("an incremental file is not as it was written".to_owned())
    }
}
