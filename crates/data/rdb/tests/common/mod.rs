//! What the tests of this crate share: a plain picture of values, and files read into it.

use std::collections::BTreeMap;

use rdb::decode::Options;
use rdb::{Content, Decoder, Error, Event, Summed};
use structures::entry::{Entry, Payload};
use value::{Item, Stream, StreamId, Value, VectorSet};

/// Payloads of Redis 8.6 and 8.8; `round_trip/redis_8.rs` tells what is in them.
pub const STREAM_8_6: &[u8] = include_bytes!("../../../../../fuzz/seeds/restore/stream_8_6");
pub const STREAM_8_8: &[u8] = include_bytes!("../../../../../fuzz/seeds/restore/stream_8_8");
pub const SET_TTL_LISTPACK: &[u8] = include_bytes!("../../../../../fuzz/seeds/restore/set_ttl_listpack");
pub const SET_TTL_TABLE: &[u8] = include_bytes!("../../../../../fuzz/seeds/restore/set_ttl_table");
pub const ARRAY: &[u8] = include_bytes!("../../../../../fuzz/seeds/restore/array");

/// A value without its encoding.
#[derive(Clone, Debug, PartialEq)]
pub enum Plain {
    String(Vec<u8>),
    List(Vec<Vec<u8>>),
    Set(Vec<Vec<u8>>),
    Zset(Vec<(Vec<u8>, f64)>),
    Hash(BTreeMap<Vec<u8>, (Vec<u8>, Option<i64>)>),
    /// Entries, what is remembered beside them, and groups with consumers and deliveries.
    Stream(String),
    /// Elements with all that is known of them, their neighbours too.
    VectorSet(String),
    /// The cursor and the elements.
    Array(u64, Vec<(u64, Vec<u8>)>),
    Nothing(u64),
}

pub fn plain_value(value: &Value) -> Plain {
    let text = |item: Item<'_>| item.to_vec();
    match value {
        Value::Raw(raw) => Plain::String(raw.bytes().to_vec()),
        Value::List(list) => {
            let mut out = Vec::new();
            list.iter().for_each(usize::MAX, |item| out.push(item.to_vec()));
            Plain::List(out)
        }
        Value::Set(set) => {
            let mut out: Vec<_> = set.iter().map(text).collect();
            out.sort_unstable();
            Plain::Set(out)
        }
        Value::Zset(zset) => Plain::Zset(zset.iter().map(|(member, score)| (member.to_vec(), score)).collect()),
        Value::Stream(stream) => Plain::Stream(plain_stream(stream)),
        Value::Extension(other) if other.get::<VectorSet>().is_none() => {
            let array = other.get::<value::Array>().unwrap();
            Plain::Array(array.cursor(), array.iter().map(|(index, item)| (index, text(item))).collect())
        }
        Value::Extension(set) => Plain::VectorSet(plain_vectors(set.get().unwrap())),
        Value::Hash(hash) => {
            Plain::Hash(hash.iter().map(|view| (view.field.to_vec(), (view.value.to_vec(), view.expire))).collect())
        }
    }
}

fn plain_vectors(set: &VectorSet) -> String {
    let matrix = set.projection().map(|projection| projection.to_bytes());
    let mut text = format!("{} {:?} {} {matrix:?}\n", set.dim(), set.quant(), set.links());
    for at in set.places() {
        let mut raw = Vec::new();
        set.raw(at, &mut raw);
        let neighbours = |level| set.neighbours(at, level).map(|near| near.at).collect::<Vec<_>>();
        let levels: Vec<_> = (0..=set.level(at)).map(neighbours).collect();
        text += &format!("{at} {:?} {:?} {raw:?} {} {levels:?}\n", set.name(at), set.attributes(at), set.norm(at));
    }
    text
}

fn plain_stream(stream: &Stream) -> String {
    let log = &stream.log;
    let mut text = format!("{} {} {} {}\n", log.len(), log.last_id, log.max_deleted, log.added);
    for entry in log.iter() {
        let pairs: Vec<_> = entry.pairs().map(|(name, value)| (name.to_vec(), value.to_vec())).collect();
        text += &format!("{} {pairs:?}\n", entry.id);
    }
    for (name, group) in &stream.groups {
        text += &format!("{name:?} {} {:?}\n", group.last_id, group.entries_read);
        for pending in group.pending_from(StreamId::MIN) {
            text += &format!("{} {} {}\n", pending.id, pending.time, pending.count);
        }
        for (_, consumer) in group.consumers() {
            let owned: Vec<StreamId> = consumer.owned_from(StreamId::MIN).collect();
            text += &format!("{:?} {} {} {owned:?}\n", consumer.name(), consumer.seen, consumer.active);
        }
    }
    text
}

pub fn plain(content: &Content<'_>) -> Plain {
    match content {
        Content::Int(value) => Plain::String(value.to_string().into_bytes()),
        Content::Bytes(bytes) => Plain::String(bytes.to_vec()),
        Content::Value(value) => plain_value(value),
        Content::Empty => Plain::Nothing(0),
        Content::Skipped(count) => Plain::Nothing(*count),
    }
}

/// An entry with the content that was read.
pub fn entry(key: &[u8], content: Content<'_>, expire: Option<i64>) -> Entry<Value> {
    match content {
        Content::Int(value) => Entry::new_int(key, value, expire),
        Content::Bytes(bytes) => Entry::new_bytes(key, bytes, false, expire),
        Content::Value(value) => Entry::new_value(key, value, expire),
        Content::Empty | Content::Skipped(_) => Entry::new_bytes(key, b"", false, expire),
    }
}

pub fn plain_payload(payload: Payload<'_, Value>) -> Plain {
    match payload {
        Payload::Int(value) => Plain::String(value.to_string().into_bytes()),
        Payload::Bytes { bytes, .. } => Plain::String(bytes.to_vec()),
        Payload::Id(id) => Plain::String(id.item().to_vec()),
        Payload::Value(value) => plain_value(value),
    }
}

/// The keys of a file, with database, value and expiry.
#[derive(Debug, Default, PartialEq)]
pub struct Read {
    pub keys: BTreeMap<(u64, Vec<u8>), (Plain, Option<i64>)>,
    pub aux: BTreeMap<Vec<u8>, Vec<u8>>,
    pub functions: Vec<Vec<u8>>,
    pub encodings: BTreeMap<Vec<u8>, &'static str>,
    pub summed: Option<Summed>,
}

/// Reads a file in chunks of `chunk` bytes.
pub fn read(bytes: &[u8], chunk: usize, options: Options) -> Result<Read, Error> {
    let mut decoder = Decoder::new(options);
    let mut out = Read::default();
    let mut db = 0;
    let mut chunks = bytes.chunks(chunk.max(1));
    loop {
        let Some(event) = decoder.next()? else {
            if decoder.is_done() {
                return Ok(out);
            }
            assert!(decoder.wanted() > 0);
            match chunks.next() {
                Some(bytes) => decoder.feed(bytes),
                None => decoder.finish(),
            }
            continue;
        };
        match event {
            Event::SelectDb(index) => db = index,
            Event::Aux { name, value } => {
                out.aux.insert(name.to_vec(), value.to_vec());
            }
            Event::Function(code) => out.functions.push(code.to_vec()),
            Event::Key(record) => {
                if let Content::Value(value) = &record.content {
                    out.encodings.insert(record.key.to_vec(), value.encoding());
                }
                out.keys.insert((db, record.key.to_vec()), (plain(&record.content), record.expire));
            }
            Event::Eof(summed) => out.summed = Some(summed),
            _ => {}
        }
    }
}
