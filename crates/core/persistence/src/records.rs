//! How the keys of a snapshot are written: as records of an RDB file, or as the commands that make them.
//!
//! ```text
//!   RDB        SELECTDB 9 │ expiry, type, key, value │ …
//!   commands   SELECT 9   │ RPUSH key e1 … e64, RPUSH key e65 …, PEXPIREAT key t │ …
//! ```
//!
//! A collection becomes commands of at most 64 elements and about 256 KiB, a stream one command for each entry and for each
//! delivery, and a module type one `RESTORE`, since no other command gives it the same state. Either way a record is contiguous, and
//! records may stand in any order if each begins by selecting its database.

mod commands;
mod stream;

use keyspace::shadow::{self, Shadow};
use keyspace::{AccessClock, BigHead};
use rdb::Version;
use rdb::encode::{FieldTimes, Form, Meta, Pieces, Steps};
use resp::encode;
use structures::entry::Payload;
use structures::number;
use value::extension::Subject;
use value::{Element, Value};

use self::commands::Batch;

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

/// A table whose elements are being written.
#[derive(Debug)]
pub(crate) enum Progress {
    Rdb(Form, FieldTimes),
    Commands(Batch),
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
            Records::Commands => encode::command(out, &journal::Record::command(note)),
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
                Pieces::at_once(async |pieces| commands::write(out, key, meta.expire, content, pieces).await);
                Ok(())
            }
        }
    }

    /// Encodes a value that is no table in steps.
    pub(crate) fn in_steps(self, key: &[u8], meta: Meta, value: Value) -> Result<Steps, TooNew> {
        let (mut out, key) = (Vec::new(), key.to_vec());
        Ok(match self {
            Records::Rdb(form) => {
                let kind = form.begin_record(&mut out, &key, &meta, Payload::Value(&value))?;
                Steps::new(|pieces| async move {
                    form.value_in_pieces(&mut out, Subject::stored(&key), kind, &value, &pieces).await;
                    out
                })
            }
            Records::Commands => Steps::new(|pieces| async move {
                commands::write(&mut out, &key, meta.expire, Payload::Value(&value), &pieces).await;
                out
            }),
        })
    }

    /// Begins a table. One call of [`Progress::element`] must follow for each element, then [`Progress::end`].
    pub(crate) fn begin(
        self,
        out: &mut Vec<u8>,
        key: &[u8],
        meta: &Meta,
        head: &BigHead,
        table: &Value,
    ) -> Result<Progress, TooNew> {
        let Records::Rdb(form) = self else { return Ok(Progress::Commands(Batch::new(key, head.expire))) };
        let mut times = FieldTimes::None;
        match table {
            Value::Set(_) => times = form.begin_set(out, key, meta, head.len, head.fields_expire_from)?,
            Value::Zset(_) => form.begin_zset(out, key, meta, head.len),
            _ => {
                let earliest = head.fields_expire_from.filter(|_| knows_field_times(form));
                times = form.begin_hash(out, key, meta, head.len, earliest)?;
            }
        }
        Ok(Progress::Rdb(form, times))
    }
}

impl Progress {
    pub(crate) fn element(&mut self, out: &mut Vec<u8>, element: Element<'_>) {
        match self {
            Progress::Rdb(form, times) => form.element(out, element, *times),
            Progress::Commands(batch) => batch.element(out, element),
        }
    }

    pub(crate) fn end(self, out: &mut Vec<u8>) {
        if let Progress::Commands(batch) = self {
            batch.finish(out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use value::{Array, End, Hash, Item, Limits, List, RawString, Stream, StreamId};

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

    #[test]
    fn a_sparse_string_is_written_as_its_bytes_and_loaded_sparse() {
        let few = [(5000, true), (5000, false), (600_000, true), (3 << 20, true), (3 << 20, false)];
        let few = few.map(|(len, compress)| (len, compress, false));
        for (len, compress, is_strided) in few.into_iter().chain([(600_000, true, true), (3 << 20, true, true)]) {
            let mut bytes = vec![0; len];
            if is_strided {
                // With the two bytes below, a chunk has at most 128 bits.
                bytes.iter_mut().step_by(80).for_each(|byte| *byte = 0x80);
            }
            (bytes[7], bytes[len / 2]) = (1, 0x81);
            let sparse = RawString::sparse_from(&bytes).unwrap();
            let form = Form { compress, ..Form::COMMON };
            let [ours, plain] = [sparse.clone(), RawString::from_bytes(&bytes)].map(|string| {
                Records::Rdb(form).in_steps(b"k", Meta::default(), string.into()).unwrap().collect::<Vec<_>>()
            });
            // The LZF form is made from the offsets, so its bytes differ. The load below compares what they expand to.
            let is_as_short = 10 * ours.concat().len() <= 11 * plain.concat().len();
            assert!(ours == plain || compress && is_as_short, "{len} bytes");
            let mut header = Vec::new();
            form.header(&mut header);
            let mut decoder = rdb::Decoder::new(rdb::decode::Options::default());
            let mut loaded = None;
            for piece in [header].iter().chain(&ours) {
                decoder.feed(piece);
                while let Some(event) = decoder.next().unwrap() {
                    let rdb::Event::Key(record) = event else { continue };
                    assert_eq!(record.key, b"k");
                    loaded = match record.content {
                        rdb::Content::Bytes(bytes) if len < 1 << 20 => RawString::sparse_from(bytes),
                        rdb::Content::Value(Value::Raw(string)) => Some(string),
                        _ => None,
                    };
                }
            }
            assert!(loaded.is_some_and(|it| it == sparse && it.memory() == sparse.memory()), "{len} bytes");
        }
    }

    #[test]
    fn a_large_value_comes_in_bounded_pieces() {
        // The first half can be compressed, the second cannot, and the last part is too short to try.
        let noise = (0..3u64 << 17).flat_map(|n| structures::crc64::crc64(1, &n.to_le_bytes()).to_le_bytes());
        let bytes: Vec<u8> = std::iter::repeat_n(b'x', (3 << 20) + 2).chain(noise).collect();
        let (mut list, mut stream, mut array) = (List::new(), Stream::new(), Array::new());
        for (index, part) in (1..).zip(bytes.chunks(100_000)) {
            list.push(End::Back, [part], &Limits::default());
            stream.log.append(StreamId::new(index, 0), &[(Item::Bytes(b"f"), Item::Bytes(part))], &Limits::default());
            array.set(index, Item::Bytes(part));
        }
        let rdb = |compress| Records::Rdb(Form { version: Version::REDIS_8_8, compress });
        for value in [Value::from(RawString::from_bytes(&bytes)), list.into(), stream.into(), array.into()] {
            for form in [rdb(true), rdb(false), Records::Commands] {
                let what = format!("{} as {form:?}", value.type_name());
                let pieces: Vec<_> = form.in_steps(b"k", Meta::default(), value.clone()).unwrap().collect();
                assert!(pieces.iter().all(|piece| piece.len() < 2 * rdb::encode::PIECE), "{what}");
                let (joined, mut whole) = (pieces.concat(), Vec::new());
                form.record(&mut whole, b"k", &Meta::default(), Payload::Value(&value)).unwrap();
                if form == rdb(true) && matches!(value, Value::Raw(_)) {
                    // The type, the key, the mark of compression and two lengths.
                    let packed = &joined[14..];
                    assert_eq!(joined[5..9], (packed.len() as u32).to_be_bytes());
                    assert!(structures::lzf::decompress(packed, bytes.len()).unwrap() == bytes);
                } else {
                    assert!(joined == whole, "{what}");
                }
            }
        }
    }
}
