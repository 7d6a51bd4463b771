//! What one operation of execution appends, and how that becomes bytes of the stream.
//!
//! ```text
//!   records      SET a 1 (db 0) · SET b 2 (db 5) · PUBLISH (db 5)
//!   stream's db  9
//!   bytes        MULTI · SELECT 0 · SET a 1 · SELECT 5 · SET b 2 · PUBLISH · EXEC          stream's db is now 5
//! ```
//!
//! An operation of more than one record is framed by MULTI and EXEC, so that whoever reads the stream applies it at once or not
//! at all; operations on keys that nobody chose together (active expiry, eviction) say that they are `unframed`. A SELECT
//! stands before a record whose database is not the stream's, inside the frame. This is what Valkey feeds to its replicas,
//! byte for byte: there, too, a PUBLISH beside one write is counted and framed.
//!
//! The commands of a pipeline are appended together. Each is [sealed](Operation::seal) as an operation of its own, so the bytes are
//! those of separate appends.
//!
//! Commands write their records here while they run: each is encoded once, into memory that an executor keeps from operation to
//! operation, and copied once, into the log. A long argument is in neither copy: the log refers to the memory in which it came.
//!
//! Which database the stream is in is known only where the order of operations is known, so SELECT is written while the journal
//! is locked.

use bytes::Bytes;
use newtypes::DbIndex;
use resp::args::{Args, SHARE_MIN, part_of};
use resp::encode;
use structures::trim::Trim;

/// What readers do with a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// It changes data: replicas and the AOF's loader execute it.
    Command,
    /// It is for replicas of this moment (PUBLISH, PING, REPLCONF GETACK); a loader skips it.
    StreamOnly,
}

/// The records of one operation, in order, after those of sealed ones.
#[derive(Debug, Default)]
pub struct Operation {
    records: Vec<Record>,
    /// The bytes of all records but for those that are shared, in the order in which they were written.
    bytes: Vec<u8>,
    /// Shared bytes, and before which of the others they stand.
    links: Vec<(usize, Bytes)>,
    /// How many records belong to sealed operations.
    sealed: usize,
    /// Never framed, however many records there are: each is an operation of its own to whoever reads them.
    pub unframed: bool,
}

#[derive(Clone, Copy, Debug)]
struct Record {
    db: Option<DbIndex>,
    kind: Kind,
    /// It is the last of a sealed operation.
    is_last: bool,
    /// Its part of the bytes.
    bytes: (usize, usize),
    /// Its part of the links.
    links: (usize, usize),
}

/// Memory that is kept for the next operation, in bytes.
const KEPT: usize = 64 * 1024;

const MULTI: &[u8] = b"*1\r\n$5\r\nMULTI\r\n";
const EXEC: &[u8] = b"*1\r\n$4\r\nEXEC\r\n";

impl Operation {
    /// An operation without records.
    pub fn new() -> Self {
        Operation::default()
    }

    /// Forgets everything but the memory.
    #[inline]
    pub fn clear(&mut self) {
        self.unframed = false;
        if !self.records.is_empty() || !self.bytes.is_empty() {
            self.forget();
        }
    }

    fn forget(&mut self) {
        self.sealed = 0;
        self.records.clear();
        self.records.shrink_to(KEPT / size_of::<Record>());
        self.bytes.clear();
        self.bytes.shrink_to(KEPT);
        self.links.clear();
        self.links.trim();
    }

    /// Adds a command. Long words that lie in `memory` are not copied.
    pub fn command(&mut self, db: DbIndex, kind: Kind, words: &[&[u8]], memory: Option<&Bytes>) {
        let begun = self.place();
        encode::begin(&mut self.bytes, words.len());
        for word in words {
            let shared = memory.filter(|_| word.len() >= SHARE_MIN).and_then(|memory| part_of(memory, word));
            match shared {
                None => encode::arg(&mut self.bytes, word),
                Some(shared) => {
                    encode::arg_head(&mut self.bytes, word.len());
                    self.links.push((self.bytes.len(), shared));
                    self.bytes.extend_from_slice(b"\r\n");
                }
            }
        }
        self.end(begun, Some(db), kind);
    }

    /// Adds a request as it came.
    pub fn request(&mut self, db: DbIndex, args: &Args<'_>) {
        let begun = self.place();
        match args.memory() {
            Some(request) => self.links.push((self.bytes.len(), request.clone())),
            None => args.encode_into(&mut self.bytes),
        }
        self.end(begun, Some(db), Kind::Command);
    }

    /// Adds a record that is encoded already; `db` is `None` for what no database is meant by (PING, REPLCONF GETACK).
    pub fn raw(&mut self, db: Option<DbIndex>, kind: Kind, bytes: &[u8]) {
        let begun = self.place();
        self.bytes.extend_from_slice(bytes);
        self.end(begun, db, kind);
    }

    fn place(&self) -> (usize, usize) {
        (self.bytes.len(), self.links.len())
    }

    fn end(&mut self, (bytes, links): (usize, usize), db: Option<DbIndex>, kind: Kind) {
        let (bytes, links) = ((bytes, self.bytes.len()), (links, self.links.len()));
        self.records.push(Record { db, kind, is_last: false, bytes, links });
    }

    /// Ends an operation. Further records belong to the next one.
    #[inline]
    pub fn seal(&mut self) {
        debug_assert!(!self.unframed, "an unframed operation is appended alone");
        if let Some(last) = self.records.last_mut() {
            last.is_last = true;
            self.sealed = self.records.len();
        }
    }

    /// The records, each with whether a reader sees an operation end after it.
    fn framed(&self) -> impl Iterator<Item = (&Record, bool)> {
        let ends = |at: usize| self.unframed || at + 1 == self.records.len();
        self.records.iter().enumerate().map(move |(at, record)| (record, record.is_last || ends(at)))
    }

    /// How many records there are.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// Whether there is nothing to append.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Takes all records back but the first `len`.
    pub fn truncate(&mut self, len: usize) {
        debug_assert!(len >= self.sealed, "a sealed operation is final");
        self.records.truncate(len);
    }

    /// Puts the records from `from` on before those from `to` on.
    pub fn bring_forward(&mut self, from: usize, to: usize) {
        let moved = self.records.len() - from;
        self.records[to..].rotate_right(moved);
    }

    /// Whether one of its records is [`Kind::StreamOnly`].
    pub(crate) fn has_stream_only(&self) -> bool {
        self.records.iter().any(|record| record.kind == Kind::StreamOnly)
    }

    /// How many bytes it is with its frames; each SELECT comes on top.
    pub fn byte_len(&self) -> u64 {
        let (mut len, mut in_frame) = (0, false);
        for (record, is_last) in self.framed() {
            len += record.bytes.1 - record.bytes.0;
            len += self.links_of(record).iter().map(|(_, link)| link.len()).sum::<usize>();
            if std::mem::replace(&mut in_frame, !is_last) && is_last {
                len += MULTI.len() + EXEC.len();
            }
        }
        len as u64
    }

    /// For each record, whether a reader sees an operation end after it.
    pub(crate) fn ends(&self) -> impl Iterator<Item = bool> {
        self.framed().map(|(_, is_last)| is_last)
    }

    /// The records in order: database, kind, and bytes.
    pub fn iter(&self) -> impl Iterator<Item = (Option<DbIndex>, Kind, Vec<u8>)> {
        self.records.iter().map(|record| {
            let mut bytes = Vec::new();
            self.write_record(record, &mut bytes);
            (record.db, record.kind, bytes)
        })
    }

    /// The first piece of each record, which holds the command's name.
    pub(crate) fn heads(&self) -> impl Iterator<Item = &[u8]> {
        self.records.iter().map(|record| match self.links_of(record).first() {
            Some((before, link)) if *before == record.bytes.0 => &link[..],
            _ => &self.bytes[record.bytes.0..record.bytes.1],
        })
    }

    fn links_of(&self, record: &Record) -> &[(usize, Bytes)] {
        &self.links[record.links.0..record.links.1]
    }

    fn write_record(&self, record: &Record, out: &mut impl Out) {
        let (mut at, end) = record.bytes;
        for (before, link) in self.links_of(record) {
            out.copy(&self.bytes[at..*before]);
            out.link(link);
            at = *before;
        }
        out.copy(&self.bytes[at..end]);
    }

    /// The records as one piece, if they share a database and need neither frames nor links.
    #[inline]
    pub(crate) fn plain(&self) -> Option<Plain<'_>> {
        let db = self.records.first()?.db.filter(|_| self.links.is_empty())?;
        let len = self.framed().try_fold(0, |at, (record, is_last)| {
            let is_plain = is_last && record.db == Some(db) && record.kind == Kind::Command;
            (is_plain && record.bytes.0 == at).then_some(record.bytes.1)
        })?;
        Some(Plain { db, bytes: &self.bytes[..len], records: &self.records })
    }

    /// Writes the operation; `db` is the stream's database, if it is known, and is left as the operation leaves it.
    /// Calls [`Log::boundary`] wherever a reader sees an operation end.
    pub(crate) fn write(&self, db: &mut Option<DbIndex>, out: &mut impl Log) {
        let mut in_frame = false;
        for (record, is_last) in self.framed() {
            if !is_last && !std::mem::replace(&mut in_frame, true) {
                out.copy(MULTI);
            }
            if let Some(wanted) = record.db
                && *db != Some(wanted)
            {
                *db = Some(wanted);
                write_select(wanted, out);
            }
            self.write_record(record, out);
            if is_last {
                if std::mem::take(&mut in_frame) {
                    out.copy(EXEC);
                }
                out.boundary(*db);
            }
        }
    }
}

/// Operations of one command each, whose bytes are those of the stream if that is in their database.
pub(crate) struct Plain<'o> {
    pub db: DbIndex,
    pub bytes: &'o [u8],
    records: &'o [Record],
}

impl Plain<'_> {
    /// Where each operation ends in the bytes.
    pub(crate) fn ends(&self) -> impl Iterator<Item = usize> {
        self.records.iter().map(|record| record.bytes.1)
    }
}

/// Where bytes go.
pub(crate) trait Out {
    fn copy(&mut self, bytes: &[u8]);
    fn link(&mut self, bytes: &Bytes);
}

/// Where an operation goes.
pub(crate) trait Log: Out {
    /// An operation ends here, and leaves the stream in this database.
    fn boundary(&mut self, db: Option<DbIndex>);
}

impl Out for Vec<u8> {
    fn copy(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }

    fn link(&mut self, bytes: &Bytes) {
        self.extend_from_slice(bytes);
    }
}

/// `SELECT db` as Valkey writes it.
fn write_select(db: DbIndex, out: &mut impl Out) {
    let mut text = itoa::Buffer::new();
    let number = text.format(db.0).as_bytes();
    out.copy(b"*2\r\n$6\r\nSELECT\r\n");
    out.copy(&[b'$', b'0' + number.len() as u8, b'\r', b'\n']);
    out.copy(number);
    out.copy(b"\r\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct Flat(Vec<u8>, Vec<usize>);

    impl Out for Flat {
        fn copy(&mut self, bytes: &[u8]) {
            self.0.extend_from_slice(bytes);
        }
        fn link(&mut self, bytes: &Bytes) {
            self.0.extend_from_slice(bytes);
        }
    }

    impl Log for Flat {
        fn boundary(&mut self, _: Option<DbIndex>) {
            self.1.push(self.0.len());
        }
    }

    fn write(operation: &Operation, mut db: Option<DbIndex>) -> (String, Option<DbIndex>, Vec<usize>) {
        let mut out = Flat::default();
        operation.write(&mut db, &mut out);
        (String::from_utf8(out.0).unwrap(), db, out.1)
    }

    #[test]
    fn sealed_operations_have_the_bytes_of_separate_appends() {
        let (mut together, mut apart, mut db) = (Operation::new(), Flat::default(), None);
        for (number, records) in [(0, 1), (0, 0), (3, 2), (3, 1), (0, 3)] {
            let mut one = Operation::new();
            together.seal();
            for operation in [&mut one, &mut together] {
                (0..records).for_each(|_| operation.command(DbIndex(number), Kind::Command, &[b"DEL", b"k"], None));
            }
            one.write(&mut db, &mut apart);
        }
        let selects = 3 * "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n".len();
        assert_eq!(together.byte_len() as usize + selects, apart.0.len());
        assert_eq!(write(&together, None), (String::from_utf8(apart.0).unwrap(), db, apart.1));
    }

    #[test]
    fn one_record_is_not_framed() {
        let mut operation = Operation::new();
        operation.command(DbIndex(0), Kind::Command, &[b"DEL", b"a"], None);
        let (text, db, ends) = write(&operation, Some(DbIndex(0)));
        assert_eq!(text, "*2\r\n$3\r\nDEL\r\n$1\r\na\r\n");
        assert_eq!((db, ends), (Some(DbIndex(0)), vec![text.len()]));
    }

    #[test]
    fn the_first_record_after_a_reset_selects() {
        let mut operation = Operation::new();
        operation.raw(Some(DbIndex(0)), Kind::Command, b"X");
        assert_eq!(write(&operation, None).0, "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\nX");
        let mut operation = Operation::new();
        operation.raw(Some(DbIndex(10)), Kind::Command, b"X");
        assert_eq!(write(&operation, Some(DbIndex(0))).0, "*2\r\n$6\r\nSELECT\r\n$2\r\n10\r\nX");
    }

    #[test]
    fn select_stands_inside_the_frame() {
        let mut operation = Operation::new();
        operation.raw(Some(DbIndex(0)), Kind::Command, b"A");
        operation.raw(Some(DbIndex(5)), Kind::Command, b"B");
        operation.raw(Some(DbIndex(5)), Kind::StreamOnly, b"P");
        let (text, db, ends) = write(&operation, Some(DbIndex(9)));
        let select = |db| format!("*2\r\n$6\r\nSELECT\r\n$1\r\n{db}\r\n");
        assert_eq!(text, format!("*1\r\n$5\r\nMULTI\r\n{}A{}BP*1\r\n$4\r\nEXEC\r\n", select(0), select(5)));
        assert_eq!((db, ends), (Some(DbIndex(5)), vec![text.len()]));
    }

    #[test]
    fn unframed_records_are_operations_of_their_own() {
        let mut operation = Operation { unframed: true, ..Operation::default() };
        operation.raw(Some(DbIndex(0)), Kind::Command, b"A");
        operation.raw(Some(DbIndex(0)), Kind::Command, b"BB");
        let (text, _, ends) = write(&operation, Some(DbIndex(0)));
        assert_eq!((text.as_str(), ends), ("ABB", vec![1, 3]));
    }

    /// What Valkey 9.1 fed to a replica: EXEC of SET and PUBLISH, of two PUBLISH, and of two SET with a SELECT between.
    #[test]
    fn frames_are_those_of_valkey() {
        let fed = "*1\r\n$5\r\nMULTI\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n\
            *3\r\n$7\r\nPUBLISH\r\n$2\r\nch\r\n$1\r\nm\r\n*1\r\n$4\r\nEXEC\r\n\
            *1\r\n$5\r\nMULTI\r\n*3\r\n$7\r\nPUBLISH\r\n$2\r\nch\r\n$1\r\nx\r\n\
            *3\r\n$7\r\nPUBLISH\r\n$2\r\nch\r\n$1\r\ny\r\n*1\r\n$4\r\nEXEC\r\n\
            *1\r\n$5\r\nMULTI\r\n*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$1\r\n1\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n5\r\n\
            *3\r\n$3\r\nSET\r\n$1\r\nc\r\n$1\r\n1\r\n*1\r\n$4\r\nEXEC\r\n";
        let publish = |operation: &mut Operation, text: &[u8]| {
            operation.command(DbIndex(0), Kind::StreamOnly, &[b"PUBLISH", b"ch", text], None)
        };
        let set = |operation: &mut Operation, db, key: &[u8]| {
            operation.command(DbIndex(db), Kind::Command, &[b"SET", key, b"1"], None)
        };
        let mut operations = [Operation::new(), Operation::new(), Operation::new()];
        set(&mut operations[0], 0, b"a");
        publish(&mut operations[0], b"m");
        publish(&mut operations[1], b"x");
        publish(&mut operations[1], b"y");
        set(&mut operations[2], 0, b"b");
        set(&mut operations[2], 5, b"c");
        let (mut out, mut db) = (Flat::default(), None);
        operations.iter().for_each(|operation| operation.write(&mut db, &mut out));
        assert_eq!(String::from_utf8(out.0).unwrap(), fed);
    }

    #[test]
    fn a_ping_selects_nothing() {
        let mut operation = Operation::new();
        operation.raw(None, Kind::StreamOnly, b"*1\r\n$4\r\nPING\r\n");
        assert_eq!(write(&operation, None), ("*1\r\n$4\r\nPING\r\n".to_owned(), None, vec![14]));
    }

    #[test]
    fn a_long_argument_is_not_copied() {
        let request = Bytes::from([b"SET k ", &[b'v'; SHARE_MIN][..]].concat());
        let (db, value) = (DbIndex(0), &request[6..]);
        let mut operation = Operation::new();
        operation.command(db, Kind::Command, &[b"SET", b"k", value, b"PXAT", b"9"], Some(&request));
        operation.command(db, Kind::Command, &[b"SET", b"k", value], None);
        assert_eq!(operation.links.len(), 1);
        assert_eq!(operation.links[0].1.as_ptr(), value.as_ptr());
        let mut plain = Vec::new();
        encode::command(&mut plain, &[&b"SET"[..], b"k", value, b"PXAT", b"9"]);
        assert!(operation.iter().next().is_some_and(|(_, _, bytes)| bytes == plain));
        assert_eq!(operation.byte_len() as usize, write(&operation, Some(db)).0.len());
    }

    #[test]
    fn what_comes_to_light_later_may_stand_first() {
        let mut operation = Operation::new();
        for text in [b"A", b"C", b"D", b"B"] {
            operation.raw(None, Kind::Command, text);
        }
        operation.bring_forward(3, 1);
        operation.truncate(3);
        operation.unframed = true;
        assert_eq!((write(&operation, None).0.as_str(), operation.byte_len()), ("ABC", 3));
    }
}
