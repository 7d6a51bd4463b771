//! The commands that make a key. A piece always ends between two commands, because a migration's link carries other messages too.

use rdb::dump;
use rdb::encode::{Form, PIECE, Pieces};
use resp::{double, encode};
use structures::entry::Payload;
use structures::number;
use value::{Element, ElementKind, FieldView, Item, Value};

use super::stream;

/// Elements of one command, as in Redis.
const PER_COMMAND: usize = 64;

/// A longer string is written with several `APPEND`.
const LONGEST_SET: usize = 16 * PIECE;

/// Gathers the elements of a collection into commands that are bounded by elements and by bytes.
#[derive(Debug)]
pub(crate) struct Batch {
    key: Vec<u8>,
    expire: Option<i64>,
    verb: &'static [u8],
    /// The encoded arguments of the next command, after the key.
    args: Vec<u8>,
    words: usize,
    elements: usize,
    /// The expiry times of its fields or members.
    times: Vec<(Vec<u8>, i64)>,
}

impl Batch {
    pub(super) fn new(key: &[u8], expire: Option<i64>) -> Batch {
        Batch { key: key.to_vec(), expire, verb: b"", args: Vec::new(), words: 0, elements: 0, times: Vec::new() }
    }

    pub(super) fn element(&mut self, out: &mut Vec<u8>, element: Element<'_>) {
        match element {
            Element::Member(member, expire) => self.member(out, Item::Bytes(member), expire),
            Element::Field(field) => self.field(out, field),
            Element::Scored(member, score) => self.scored(out, Item::Bytes(member), score),
        }
    }

    /// Appends the last command and the key's expiry time.
    pub(super) fn finish(mut self, out: &mut Vec<u8>) {
        self.flush(out);
        if let Some(at) = self.expire {
            encode::command(out, &[&b"PEXPIREAT"[..], &self.key, number::int(at).as_bytes()]);
        }
    }

    fn member(&mut self, out: &mut Vec<u8>, member: Item<'_>, expire: Option<i64>) {
        self.times.extend(expire.map(|at| (member.to_vec(), at)));
        self.add(out, b"SADD", &[member]);
    }

    fn field(&mut self, out: &mut Vec<u8>, field: FieldView<'_>) {
        self.times.extend(field.expire.map(|at| (field.field.to_vec(), at)));
        self.add(out, b"HSET", &[field.field, field.value]);
    }

    fn scored(&mut self, out: &mut Vec<u8>, member: Item<'_>, score: f64) {
        self.add(out, b"ZADD", &[Item::Bytes(double::format(score).as_bytes()), member]);
    }

    fn add(&mut self, out: &mut Vec<u8>, verb: &'static [u8], element: &[Item<'_>]) {
        element.iter().for_each(|word| encode::arg(&mut self.args, &word.text()));
        (self.verb, self.words, self.elements) = (verb, self.words + element.len(), self.elements + 1);
        if self.elements == PER_COMMAND || self.args.len() >= PIECE {
            self.flush(out);
        }
    }

    fn flush(&mut self, out: &mut Vec<u8>) {
        if std::mem::take(&mut self.elements) == 0 {
            return;
        }
        encode::begin(out, 2 + std::mem::take(&mut self.words));
        encode::arg(out, self.verb);
        encode::arg(out, &self.key);
        out.append(&mut self.args);
        let kind = if self.verb == b"SADD" { ElementKind::Member } else { ElementKind::Field };
        for fields in self.times.chunk_by(|a, b| a.1 == b.1) {
            let (at, count) = (number::int(fields[0].1), number::int(fields.len() as i64));
            encode::begin(out, 5 + fields.len());
            let head = [kind.expire_command(), &self.key, at.as_bytes(), kind.keyword(), count.as_bytes()];
            head.into_iter().chain(fields.iter().map(|(field, _)| &field[..])).for_each(|word| encode::arg(out, word));
        }
        self.times.clear();
    }
}

/// Appends the commands that make a key. A table comes in one piece here; use [`Batch::element`] for it.
pub(super) async fn write(
    out: &mut Vec<u8>,
    key: &[u8],
    expire: Option<i64>,
    content: Payload<'_, Value>,
    pieces: &Pieces,
) {
    let mut batch = Batch::new(key, expire);
    match content {
        Payload::Int(n) => encode::command(out, &[&b"SET"[..], key, number::int(n).as_bytes()]),
        Payload::Bytes { bytes, .. } => encode::command(out, &[&b"SET"[..], key, bytes]),
        Payload::Id(id) => encode::command(out, &[&b"SET"[..], key, &id.item().text()]),
        Payload::Value(Value::Raw(raw)) if let Some(string) = raw.sparse() => {
            for words in string.commands(key) {
                encode::command(out, &words);
                pieces.offer(out).await;
            }
        }
        Payload::Value(Value::Raw(raw)) if raw.len() <= LONGEST_SET => {
            encode::command(out, &[&b"SET"[..], key, &raw.bytes()])
        }
        Payload::Value(Value::Raw(raw)) => {
            for part in raw.bytes().chunks(PIECE) {
                encode::command(out, &[&b"APPEND"[..], key, part]);
                pieces.offer(out).await;
            }
        }
        Payload::Value(Value::List(list)) => {
            let mut elements = list.iter();
            while let Some(element) = elements.next_item() {
                batch.add(out, b"RPUSH", &[element]);
                pieces.offer(out).await;
            }
        }
        Payload::Value(Value::Set(set)) => set.for_each(|member, expire| batch.member(out, member, expire)),
        Payload::Value(Value::Zset(zset)) => zset.iter().for_each(|(member, score)| batch.scored(out, member, score)),
        Payload::Value(Value::Hash(hash)) => hash.iter().for_each(|field| batch.field(out, field)),
        Payload::Value(Value::Stream(stream)) => {
            if !(stream::has_pending_without_entry(stream) && restore(out, key, content, stream::LARGEST_PAYLOAD)) {
                stream::commands(out, key, stream, pieces).await;
            }
        }
        Payload::Value(value) if let Some(array) = value.get::<value::Array>() => {
            for (index, element) in array.iter() {
                batch.add(out, b"ARMSET", &[Item::Bytes(&number::unsigned(index)), element]);
                pieces.offer(out).await;
            }
            batch.flush(out);
            if array.cursor() > 0 {
                encode::command(out, &[&b"ARSEEK"[..], key, &number::unsigned(array.cursor())]);
            }
        }
        // Every version can hold it.
        Payload::Value(Value::Extension(_)) => _ = restore(out, key, content, usize::MAX),
    }
    batch.finish(out);
}

/// Appends one `RESTORE`, unless its payload would exceed `limit` bytes.
fn restore(out: &mut Vec<u8>, key: &[u8], content: Payload<'_, Value>, limit: usize) -> bool {
    let mut payload = Vec::new();
    let fits = dump::write_for(Form::COMMON, &mut payload, value::extension::Subject::stored(key), content).is_ok()
        && payload.len() <= limit;
    if fits {
        encode::command(out, &[&b"RESTORE"[..], key, b"0", &payload]);
    }
    fits
}
