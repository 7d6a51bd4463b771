//! How shadows are written to the journal and to snapshots: as notes that Redis and Valkey pass over.
//!
//! A note is a journal [`Record`] in a stream of commands, and an auxiliary field in an RDB file. It is about the selected
//! database.
//!
//! ```text
//!   "site " 'u' key (name 0 | name 1 value)…      sets and removes fields of a shadow
//!   "site " 'r' key                               removes a shadow
//!   "site " 's' bytes                             what the server knows of its peers
//!   SiteSplice key name splice                    changes a part of one field; only in the journal
//! ```
//!
//! Keys, names and values follow their lengths ([`structures::varint`]).

use journal::{BadRecord, Record, RecordKind};
use structures::varint;

/// The name of the auxiliary field.
pub const AUX_FIELD: &[u8] = b"site";

/// Begins a root that release 0.6.0 would misread. An update that sets one is a [`RecordKind::SiteFolded`].
pub const FOLDED: u8 = 4;

/// An update is continued in another note when it has reached this size.
const PIECE: usize = 16 * 1024;

/// One note.
#[derive(Clone, Debug)]
pub enum Note<'a> {
    /// Fields of this key's shadow have changed.
    Update(&'a [u8], Fields<'a>),
    /// A part of one field has changed: the key, the field's name, and a splice that the owner of the shadows applies.
    Splice(&'a [u8], &'a [u8], &'a [u8]),
    /// This key has moved to another node of the site, with its shadow.
    Remove(&'a [u8]),
    /// The server's state, which belongs to no key.
    State(&'a [u8]),
}

impl<'a> Note<'a> {
    /// `None` if the bytes are no note, or a damaged one.
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        Note::of_field(bytes).ok()?
    }

    /// Decodes the auxiliary field of an RDB file. `None` if it may be skipped.
    pub fn of_field(bytes: &'a [u8]) -> Result<Option<Self>, BadRecord> {
        Record::parse(bytes)?.map(|record| Note::of_record(&record).ok_or_else(|| record.damaged())).transpose()
    }

    /// `None` if the record is of another kind, or damaged.
    pub fn of_record(record: &Record<'a>) -> Option<Self> {
        match record.kind {
            RecordKind::SiteState => Some(Note::State(record.payload)),
            RecordKind::SiteRemove => record.key().map(Note::Remove),
            RecordKind::SiteUpdate | RecordKind::SiteFolded => {
                let mut fields = Fields(record.payload);
                while !fields.0.is_empty() {
                    fields.next()?;
                }
                Some(Note::Update(record.key()?, Fields(record.payload)))
            }
            RecordKind::SiteSplice => {
                let mut rest = record.payload;
                let (name, splice) = (varint::read_bytes(&mut rest)?, varint::read_bytes(&mut rest)?);
                rest.is_empty().then_some(Note::Splice(record.key()?, name, splice))
            }
            _ => None,
        }
    }

    /// The key that it is about.
    pub fn key(&self) -> Option<&'a [u8]> {
        match *self {
            Note::Update(key, _) | Note::Splice(key, ..) | Note::Remove(key) => Some(key),
            Note::State(_) => None,
        }
    }

    /// Encodes a [`Note::Remove`].
    pub fn removal(key: &[u8]) -> Vec<u8> {
        RecordKind::SiteRemove.text(key)
    }

    /// Encodes a [`Note::State`].
    pub fn state(state: &[u8]) -> Vec<u8> {
        RecordKind::SiteState.text(state)
    }
}

/// The fields of an update: each name with its value, or with `None` if it is removed.
#[derive(Clone, Debug)]
pub struct Fields<'a>(&'a [u8]);

impl<'a> Iterator for Fields<'a> {
    type Item = (&'a [u8], Option<&'a [u8]>);

    fn next(&mut self) -> Option<Self::Item> {
        let name = varint::read_bytes(&mut self.0)?;
        match self.0.split_off_first()? {
            0 => Some((name, None)),
            1 => Some((name, Some(varint::read_bytes(&mut self.0)?))),
            _ => None,
        }
    }
}

/// Encodes an update, as one note or several.
#[derive(Debug)]
pub struct NoteWriter {
    full: Vec<Vec<u8>>,
    open: Vec<u8>,
    /// The length of what each note begins with.
    header: usize,
}

impl NoteWriter {
    /// An update of this key's shadow, without fields yet.
    pub fn new(key: &[u8]) -> Self {
        let mut open = Vec::with_capacity(key.len() + 64);
        open.extend_from_slice(RecordKind::SiteUpdate.prefix().as_bytes());
        varint::write_bytes(&mut open, key);
        NoteWriter { full: Vec::new(), header: open.len(), open }
    }

    /// Sets or removes a field.
    pub fn add(&mut self, name: &[u8], value: Option<&[u8]>) {
        if let ([], Some([FOLDED, ..])) = (name, value) {
            self.mark_folded();
        }
        varint::write_bytes(&mut self.open, name);
        self.open.push(u8::from(value.is_some()));
        if let Some(value) = value {
            varint::write_bytes(&mut self.open, value);
        }
        if self.open.len() - self.header >= PIECE.max(self.header) {
            self.end_note();
        }
    }

    /// Adds a [`Note::Splice`] after the fields so far.
    pub fn add_splice(&mut self, key: &[u8], name: &[u8], splice: &[u8]) {
        if self.open.len() > self.header {
            self.end_note();
        }
        let mut note = RecordKind::SiteSplice.text(&[]);
        [key, name, splice].iter().for_each(|part| varint::write_bytes(&mut note, part));
        self.full.push(note);
    }

    fn end_note(&mut self) {
        let next = self.open[..self.header].to_vec();
        self.full.push(std::mem::replace(&mut self.open, next));
    }

    #[cold]
    fn mark_folded(&mut self) {
        if let Some(rest) = self.open.strip_prefix(RecordKind::SiteUpdate.prefix().as_bytes()) {
            let marked = RecordKind::SiteFolded.text(rest);
            self.header += marked.len() - self.open.len();
            self.open = marked;
        }
    }

    /// Takes the notes that are complete.
    pub fn take_full(&mut self) -> Vec<Vec<u8>> {
        std::mem::take(&mut self.full)
    }

    /// The remaining notes; none if no field was added.
    pub fn finish(self) -> impl Iterator<Item = Vec<u8>> {
        self.full.into_iter().chain((self.open.len() > self.header).then_some(self.open))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_update_is_split_and_a_damaged_one_is_refused() {
        let names = Vec::from_fn(5000, |n| format!("field {n}"));
        let mut writer = NoteWriter::new(b"key");
        names.iter().for_each(|name| writer.add(name.as_bytes(), name.ends_with('0').then_some(b"value")));
        let notes: Vec<_> = writer.finish().collect();
        assert!(notes.len() > 1);
        let fields = notes.iter().flat_map(|note| match Note::parse(note) {
            Some(Note::Update(b"key", fields)) => fields,
            other => panic!("{other:?}"),
        });
        assert!(fields.eq(names.iter().map(|it| (it.as_bytes(), it.ends_with('0').then_some(&b"value"[..])))));
        assert!(Note::parse(&notes[0][..notes[0].len() - 1]).is_none());
    }
}
