//! How the keys of a snapshot are written: as records of an RDB file, or as the commands that make them.
//!
//! ```text
//!   RDB        SELECTDB 9 │ expiry, type, key, value │ …
//!   commands   SELECT 9   │ RPUSH key e1 … e64, RPUSH key e65 …, PEXPIREAT key t │ …
//! ```
//!
//! A collection becomes commands of at most 64 elements, the peers' number, so that whoever executes them is never given
//! one that takes long; a stream becomes one command for each entry and for each delivery (`records/stream.rs`), a vector set
//! one RESTORE, since no other command gives it the same graph. Either way a record is one piece, and pieces may stand in any order if each begins by selecting its
//! database.

mod stream;

use keyspace::shadow::{self, Shadow};
use keyspace::{AccessClock, BigHead};
use rdb::encode::{FieldTimes, Form, Meta, Pieces};
use rdb::{Version, dump};
use resp::{double, encode};
use structures::entry::Payload;
use structures::number;
use value::{Element, FieldView, Item, Value};

/// Elements of one command.
const PER_COMMAND: usize = 64;

/// How the keys of a snapshot are written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Records {
    /// As records of an RDB file.
    Rdb(Form),
    /// As commands.
    Commands,
}

/// What records of an RDB file tell of how keys were used: what the eviction policy goes by, and nothing under the others, as
/// with the peers.
#[derive(Clone, Copy, Debug, Default)]
pub struct Accesses(Option<AccessClock>);

impl Accesses {
    /// As the clock of the policy counts them.
    pub fn told(clock: AccessClock) -> Self {
        Accesses(Some(clock))
    }

    /// What stands before a key with this access word.
    pub fn meta(self, expire: Option<i64>, access: u32) -> Meta {
        let Some(clock) = self.0 else { return Meta { expire, ..Meta::default() } };
        match clock.lfu {
            true => Meta { expire, idle: None, freq: Some(clock.frequency(access) as u8) },
            false => Meta { expire, idle: Some(u64::from(clock.idle_seconds(access))), freq: None },
        }
    }
}

/// A big collection in progress: what is written depends on where in it the walk is.
#[derive(Clone, Debug, Default)]
pub(crate) struct Progress {
    key: Vec<u8>,
    verb: &'static [u8],
    /// Words that one element takes.
    words: usize,
    left: usize,
    /// Commands follow behind the last element.
    has_tail: bool,
    in_command: usize,
    expire: Option<i64>,
    /// Expiries of the fields of the present command, to be told behind it.
    fields: Vec<(Vec<u8>, i64)>,
    /// How the record tells of them.
    times: FieldTimes,
}

/// The value cannot be written in this form of RDB file.
pub(crate) type TooNew = rdb::encode::TooNew;

/// Whether the reader knows fields that expire. One that does not is a replica, which is told to delete them: it gets them
/// without their time. A file has the version that its data need.
fn knows_field_times(form: Form) -> bool {
    form.version >= Version::REDIS_FIELD_EXPIRY
}

impl Records {
    /// Says of which database what follows is.
    pub fn select_db(self, out: &mut Vec<u8>, db: u64) {
        match self {
            Records::Rdb(_) => Form::select_db(out, db),
            Records::Commands => encode::command(out, &[&b"SELECT"[..], number::int(db as i64).as_bytes()]),
        }
    }

    /// Appends a note of an active-active site.
    pub fn note(self, out: &mut Vec<u8>, note: &[u8]) {
        match self {
            Records::Rdb(form) => form.aux(out, shadow::AUX_FIELD, note),
            Records::Commands => encode::command(out, &[b"PING", note]),
        }
    }

    /// Appends the shadow of a key.
    pub(crate) fn shadow(self, out: &mut Vec<u8>, key: &[u8], content: Payload<'_, Value>) {
        Shadow(content).notes(key).iter().for_each(|note| self.note(out, note));
    }

    /// Appends a key with its whole value. Nothing is appended if the value cannot be written. O(value).
    pub fn record(self, out: &mut Vec<u8>, key: &[u8], meta: &Meta, content: Payload<'_, Value>) -> Result<(), TooNew> {
        match self {
            Records::Rdb(form) => match content {
                Payload::Value(Value::Hash(hash)) if hash.expiring() > 0 && !knows_field_times(form) => {
                    let times = form.begin_hash(out, key, meta, hash.len(), None)?;
                    hash.iter().for_each(|field| form.element(out, Element::Field(field), times));
                    Ok(())
                }
                _ => form.record(out, key, meta, content),
            },
            Records::Commands => {
                commands(out, key, meta.expire, content, &mut |_| true);
                Ok(())
            }
        }
    }

    /// Appends a key in pieces: a long value is too much for one buffer. False if that was given up.
    pub(crate) fn in_pieces(
        self,
        out: &mut Vec<u8>,
        key: &[u8],
        meta: &Meta,
        value: &Value,
        pieces: Pieces<'_>,
    ) -> bool {
        let content = Payload::Value(value);
        match self {
            Records::Rdb(form) => form.record_in_pieces(out, key, meta, content, pieces) == Ok(true),
            Records::Commands => commands(out, key, meta.expire, content, pieces),
        }
    }

    /// Begins a big collection; as many calls of [`Records::element`] must follow as it has elements, then
    /// [`Records::end`]. Lists and strings are written whole here, and
    /// no element follows.
    pub(crate) fn begin(
        self,
        out: &mut Vec<u8>,
        key: &[u8],
        meta: &Meta,
        head: &BigHead,
        value: &Value,
    ) -> Result<Progress, TooNew> {
        let &BigHead { expire, len, fields_expire_from, .. } = head;
        let mut progress = Progress::default();
        match (self, value) {
            (Records::Rdb(form), Value::Set(_)) => form.begin_set(out, key, meta, len),
            (Records::Rdb(form), Value::Zset(_)) => form.begin_zset(out, key, meta, len),
            (Records::Rdb(form), Value::Hash(_)) => {
                let earliest = fields_expire_from.filter(|_| knows_field_times(form));
                progress.times = form.begin_hash(out, key, meta, len, earliest)?;
            }
            (Records::Commands, Value::Set(_)) => (progress.verb, progress.words) = (b"SADD", 1),
            (Records::Commands, Value::Zset(_)) => (progress.verb, progress.words) = (b"ZADD", 2),
            (Records::Commands, Value::Hash(_)) => (progress.verb, progress.words) = (b"HSET", 2),
            _ => self.record(out, key, meta, Payload::Value(value))?,
        }
        if progress.words > 0 {
            progress = Progress { key: key.to_vec(), left: len, expire, has_tail: true, ..progress };
        }
        Ok(progress)
    }

    /// Appends an element of a collection that was begun.
    pub(crate) fn element(self, out: &mut Vec<u8>, element: Element<'_>, progress: &mut Progress) {
        match self {
            Records::Rdb(form) => form.element(out, element, progress.times),
            Records::Commands => {
                progress.head(out);
                match element {
                    Element::Member(member) => encode::arg(out, member),
                    Element::Field(field) => progress.field(out, field),
                    Element::Scored(member, score) => scored(out, Item::Bytes(member), score),
                }
            }
        }
    }

    /// All elements have come.
    pub(crate) fn end(self, out: &mut Vec<u8>, progress: &mut Progress) {
        if progress.has_tail {
            progress.tail(out);
        }
    }
}

impl Progress {
    /// Whether the last command lacks elements that its length announces.
    pub(crate) fn is_in_command(&self) -> bool {
        self.in_command > 0
    }

    /// Begins a command, if the last one has all that it takes.
    fn head(&mut self, out: &mut Vec<u8>) {
        if self.in_command == 0 {
            self.field_times(out);
            self.in_command = self.left.min(PER_COMMAND);
            encode::begin(out, 2 + self.words * self.in_command);
            encode::arg(out, self.verb);
            encode::arg(out, &self.key);
        }
        self.in_command -= 1;
        self.left -= 1;
    }

    fn field(&mut self, out: &mut Vec<u8>, field: FieldView<'_>) {
        item(out, field.field);
        item(out, field.value);
        if let Some(at) = field.expire {
            self.fields.push((text(field.field), at));
        }
    }

    /// Tells when the fields of the last command expire: those of one time, side by side, at once.
    fn field_times(&mut self, out: &mut Vec<u8>) {
        for fields in self.fields.chunk_by(|a, b| a.1 == b.1) {
            let (at, count) = (number::int(fields[0].1), number::int(fields.len() as i64));
            encode::begin(out, 5 + fields.len());
            let head = [&b"HPEXPIREAT"[..], &self.key, at.as_bytes(), b"FIELDS", count.as_bytes()];
            head.into_iter().chain(fields.iter().map(|(field, _)| &field[..])).for_each(|word| encode::arg(out, word));
        }
        self.fields.clear();
    }

    fn tail(&mut self, out: &mut Vec<u8>) {
        self.field_times(out);
        if let Some(at) = self.expire {
            encode::command(out, &[&b"PEXPIREAT"[..], &self.key, number::int(at).as_bytes()]);
        }
    }
}

fn text(item: Item<'_>) -> Vec<u8> {
    match item {
        Item::Int(n) => number::int(n).as_bytes().to_vec(),
        Item::Bytes(bytes) => bytes.to_vec(),
    }
}

fn item(out: &mut Vec<u8>, item: Item<'_>) {
    match item {
        Item::Int(n) => encode::arg(out, number::int(n).as_bytes()),
        Item::Bytes(bytes) => encode::arg(out, bytes),
    }
}

fn scored(out: &mut Vec<u8>, member: Item<'_>, score: f64) {
    encode::arg(out, double::format(score).as_bytes());
    item(out, member);
}

/// Appends the commands that make a key. False if that was given up.
fn commands(
    out: &mut Vec<u8>,
    key: &[u8],
    expire: Option<i64>,
    content: Payload<'_, Value>,
    pieces: Pieces<'_>,
) -> bool {
    let mut progress = Progress { key: key.to_vec(), expire, ..Progress::default() };
    let mut begin = |verb: &'static [u8], words: usize, len: usize| {
        (progress.verb, progress.words, progress.left) = (verb, words, len);
    };
    match content {
        Payload::Int(n) => encode::command(out, &[&b"SET"[..], key, number::int(n).as_bytes()]),
        Payload::Bytes { bytes, .. } => encode::command(out, &[&b"SET"[..], key, bytes]),
        Payload::Value(Value::Raw(raw)) => encode::command(out, &[&b"SET"[..], key, raw.as_bytes()]),
        Payload::Value(Value::List(list)) => {
            begin(b"RPUSH", 1, list.len());
            list.iter().for_each(list.len(), |element| {
                progress.head(out);
                item(out, element);
            });
        }
        Payload::Value(Value::Set(set)) => {
            begin(b"SADD", 1, set.len());
            for member in set.iter() {
                progress.head(out);
                item(out, member);
            }
        }
        Payload::Value(Value::Zset(zset)) => {
            begin(b"ZADD", 2, zset.len());
            for (member, score) in zset.iter() {
                progress.head(out);
                scored(out, member, score);
            }
        }
        Payload::Value(Value::Hash(hash)) => {
            begin(b"HSET", 2, hash.len());
            for field in hash.iter() {
                progress.head(out);
                progress.field(out, field);
            }
        }
        Payload::Value(Value::Stream(stream)) => {
            let mut payload = Vec::new();
            if stream::has_pending_without_entry(stream)
                && dump::write(Form::COMMON, &mut payload, content).is_ok()
                && payload.len() <= stream::LARGEST_PAYLOAD
            {
                encode::command(out, &[&b"RESTORE"[..], key, b"0", &payload]);
            } else if !stream::commands(out, key, stream, pieces) {
                return false;
            }
        }
        Payload::Value(Value::Array(array)) => {
            begin(b"ARMSET", 2, array.len());
            for (index, element) in array.iter() {
                progress.head(out);
                encode::arg(out, &number::unsigned(index));
                item(out, element);
                if !pieces(out) {
                    return false;
                }
            }
            if array.cursor() > 0 {
                encode::command(out, &[&b"ARSEEK"[..], key, &number::unsigned(array.cursor())]);
            }
        }
        Payload::Value(Value::VectorSet(_)) => {
            let mut payload = Vec::new();
            // Every version can hold it.
            if dump::write(Form::COMMON, &mut payload, content).is_ok() {
                encode::command(out, &[&b"RESTORE"[..], key, b"0", &payload]);
            }
        }
    }
    progress.tail(out);
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use value::{End, Hash, Limits, List};

    fn written(key: &[u8], expire: Option<i64>, content: Payload<'_, Value>) -> String {
        let mut out = Vec::new();
        let meta = Meta { expire, ..Meta::default() };
        Records::Commands.record(&mut out, key, &meta, content).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn a_string_is_set() {
        assert_eq!(written(b"k", None, Payload::Int(-7)), "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2\r\n-7\r\n");
        let text = written(b"k", Some(5), Payload::Int(1));
        assert!(text.ends_with("*3\r\n$9\r\nPEXPIREAT\r\n$1\r\nk\r\n$1\r\n5\r\n"), "{text}");
    }

    #[test]
    fn times_of_fields_follow_their_command() {
        let mut hash = Hash::new();
        for i in 0..130 {
            let name = format!("{i:03}").into_bytes();
            hash.set(&name, b"v", &Limits::default());
            hash.set_expire(&name, Some(7));
        }
        let text = written(b"k", None, Payload::Value(&Value::Hash(hash)));
        let verbs: Vec<&str> = text.lines().filter(|line| ["HSET", "HPEXPIREAT"].contains(line)).collect();
        assert_eq!(verbs, ["HSET", "HPEXPIREAT"].repeat(3));
        assert!(text.contains("\r\n$1\r\n7\r\n$6\r\nFIELDS\r\n$2\r\n64\r\n"), "{text}");
    }

    #[test]
    fn a_collection_is_made_by_commands_of_bounded_length() {
        let mut list = List::new();
        let elements: Vec<Vec<u8>> = (0..130).map(|n| n.to_string().into_bytes()).collect();
        list.push(End::Back, elements.iter().map(Vec::as_slice), &Limits::default());
        let text = written(b"k", None, Payload::Value(&Value::List(list)));
        let heads = text.lines().filter(|line| line.starts_with('*')).collect::<Vec<_>>();
        assert_eq!(heads, ["*66", "*66", "*4"]);
        assert!(text.ends_with("$3\r\n128\r\n$3\r\n129\r\n"), "{text}");
    }
}
