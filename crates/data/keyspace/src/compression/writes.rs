//! Compresses strings as they are written or loaded.

use structures::entry::Entry;
use value::Value;
use value::compression::Outcome;

use super::entry::{eligible, is_edited, store, was_tried};
use super::state::{Compression, Mode};
use crate::{Key, Space};

impl Compression {
    /// Compresses an entry if it is eligible, and returns the bytes saved.
    pub(super) fn compress(&self, entry: &mut Entry<Value>) -> usize {
        let Some(plain) = eligible(entry).filter(|_| !was_tried(entry)) else { return 0 };
        let outcome = self.compressor.compress(plain);
        if let Outcome::Untrained = outcome
            && !self.compressor.is_starting()
        {
            // The samples are bounded, so this ends with the first training.
            self.renew_credit();
        }
        store(entry, outcome)
    }

    /// The same in a load, which waits for training instead of storing values that are larger than they need to be.
    #[inline(never)]
    pub(crate) fn compress_loaded(&self, entry: &mut Entry<Value>) {
        if eligible(entry).is_some() {
            if let Some(training) = self.compressor.start_training(false) {
                training.run_in_load();
            }
            self.compress(entry);
        }
    }
}

impl Space<'_> {
    /// Compresses a string that comes from another server or a backup, where it may have been compressed.
    pub fn compress_restored(&mut self, key: &Key<'_>) {
        if self.shard(key).compression.mode() != Mode::Off {
            self.compress_now(key);
        }
    }

    /// Compresses a string of `len` bytes that has just been stored, unless that can wait.
    #[inline(never)]
    pub(crate) fn compress_written(&mut self, key: &Key<'_>, len: usize) {
        let compression = &self.shard(key).compression;
        let is_urgent = match compression.mode() {
            Mode::Off => false,
            Mode::On => compression.is_near_limit(),
            Mode::Importing | Mode::Loading => true,
        };
        if is_urgent && !compression.note_write(key.hash, len) {
            self.compress_now(key);
        } else if is_urgent && compression.mode() == Mode::Loading && compression.has_credit() {
            // No pass runs during a load, to find the keys that have stopped changing.
            self.shard(key).compress_some();
        }
    }

    /// An edit has decompressed a string of `len` bytes.
    #[cold]
    pub(crate) fn note_expanded(&mut self, key: &Key<'_>, len: usize) {
        self.shard(key).compression.note_left_plain(len);
        self.compress_written(key, len);
    }

    /// Drops what compression has learned from values, if no key is left. The operation must hold every shard.
    pub fn forget_values(&self) {
        if let Some((_, first)) = self.shards.first()
            && first.compression.mode() != Mode::Off
            && self.shards.iter().all(|(_, shard)| shard.occupied().all(|(_, db)| db.is_empty()))
        {
            first.compression.compressor.reset();
        }
    }

    #[inline(never)]
    fn compress_now(&mut self, key: &Key<'_>) {
        let db = self.db;
        let shard = self.shard(key);
        if db.index() < shard.databases() {
            let compression = shard.compression.clone();
            shard.represent(db, key, |entry| match compression.mode() {
                _ if is_edited(entry) => {}
                Mode::Loading => compression.compress_loaded(entry),
                _ => _ = compression.compress(entry),
            });
        }
    }
}
