//! Encodes large values, one after the other, in steps that are bounded by bytes.
//!
//! A table is walked in place under its shard's lock. Any other value is encoded without a lock, from a clone that shares its
//! memory.

use std::sync::Arc;

use keyspace::shadow::{Layer, NoteWriter};
use keyspace::{BigHead, BigSink, DbIndex};
use rdb::encode::Steps;
use structures::entry::Payload;
use value::{Element, Value};

use super::Spool;
use crate::records::Progress;

/// The encoder of one scan's large values.
pub struct BigRecords {
    spool: Arc<Spool>,
    /// Encoded, and not yet taken.
    bytes: Vec<u8>,
    /// `None` also during a value that cannot be written.
    record: Option<Record>,
}

/// A record that has begun.
enum Record {
    Table(Progress),
    Shadow(NoteWriter),
    Shared(Steps),
}

impl BigRecords {
    /// Nothing begun yet.
    pub fn new(spool: Arc<Spool>) -> Self {
        BigRecords { spool, bytes: Vec::new(), record: None }
    }

    /// Whether a record has begun and not ended: nothing else may be written before the rest of it.
    pub fn is_open(&self) -> bool {
        self.record.is_some()
    }

    /// Encodes the next piece of a shared value. False if there is none; only then may the scan continue.
    pub fn step(&mut self) -> bool {
        let Some(Record::Shared(steps)) = &mut self.record else { return false };
        debug_assert!(self.bytes.is_empty(), "each step's output is taken");
        match steps.next() {
            Some(piece) => self.bytes = piece,
            None => self.record = None,
        }
        true
    }

    /// Takes what was encoded.
    pub fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.bytes)
    }

    fn begin_key(&mut self, key: &[u8], head: &BigHead, value: &Value) -> Option<Record> {
        let (form, meta) = (self.spool.form, self.spool.accesses.meta(head.expire, head.access));
        if self.spool.refuses(value) {
            None
        } else if value.is_table() {
            form.begin(&mut self.bytes, key, &meta, head, value).ok().map(Record::Table)
        } else {
            form.in_steps(key, meta, value.clone()).ok().map(Record::Shared)
        }
    }
}

impl BigSink for BigRecords {
    fn begin(&mut self, db: DbIndex, key: &[u8], head: &BigHead, value: &Value) {
        let form = self.spool.form;
        match Layer::of(db, self.spool.databases) {
            Layer::Keys => {
                form.select_db(&mut self.bytes, u64::from(db.0));
                self.record = self.begin_key(key, head, value);
                self.spool.note(db, key, self.record.is_some());
            }
            Layer::Shadows(db) => {
                form.select_db(&mut self.bytes, u64::from(db.0));
                match value.is_table() {
                    true => self.record = Some(Record::Shadow(NoteWriter::new(key))),
                    false => form.shadow(&mut self.bytes, key, Payload::Value(value)),
                }
            }
            Layer::Indexes => {}
        }
    }

    fn element(&mut self, element: Element<'_>) {
        match (&mut self.record, element) {
            (Some(Record::Table(progress)), _) => progress.element(&mut self.bytes, element),
            (Some(Record::Shadow(writer)), Element::Field(field)) => {
                writer.add(&field.field.text(), Some(&field.value.text()));
                writer.take_full().iter().for_each(|note| self.spool.form.note(&mut self.bytes, note));
            }
            _ => {}
        }
    }

    fn end(&mut self) {
        match self.record.take() {
            Some(Record::Table(progress)) => progress.end(&mut self.bytes),
            Some(Record::Shadow(writer)) => {
                for note in writer.finish() {
                    self.spool.form.note(&mut self.bytes, &note);
                }
            }
            shared => self.record = shared,
        }
    }
}
