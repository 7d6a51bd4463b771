//! What the target has been given: 16 bytes for each key, without its name.
//!
//! A digest is that of the decoded value, because the payload of an unchanged set or hash changes when its table is resized.

use std::hash::{BuildHasher, RandomState};
use std::ops::RangeInclusive;

use rdb::{Acceptance, Content};
use structures::hash::Map;
use value::fingerprint::Fingerprint;
use value::{Item, Limits, Value};

/// Many tables, so that growing one never needs twice the memory.
const TABLES: usize = 256;
/// An entry has a hash in its high bits, and these below it.
const HAS_TTL: u64 = 1;
const HAS_ELEMENT_TTL: u64 = 2;
const PASS: u64 = 4;
/// The seconds from the start of the copy until the key or one of its elements may expire, up to four hours.
const SECONDS: u64 = 0x3fff << 3;

/// A hash of a database number and a key.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct KeyId(u64);

/// When a key expires, in Unix milliseconds.
#[derive(Clone, Copy, PartialEq)]
pub enum Expiry {
    Never,
    At(i64),
    /// From `PTTL`, on a server before Redis 7.
    About(i64),
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Kind {
    /// Equal digests mean equal keys.
    Exact,
    Stream,
    Series,
    /// The digest may leave something out.
    Other,
}

pub struct Digest {
    hash: u64,
    expiry: Option<i64>,
    /// When the first field or member expires.
    element_expiry: Option<i64>,
    pub kind: Kind,
}

impl Digest {
    pub fn of(payload: &[u8], expiry: Expiry) -> Digest {
        let mut element_expiry = None;
        let mut note = |at: Option<i64>| element_expiry = element_expiry.into_iter().chain(at).min();
        let (content, kind) = match rdb::dump::read(payload, &Limits::default(), Acceptance::Relaxed, false) {
            Ok(Content::Int(number)) => (Fingerprint::of_string(Item::Int(number)), Kind::Exact),
            Ok(Content::Bytes(bytes)) => (Fingerprint::of_string(Item::Bytes(bytes)), Kind::Exact),
            Ok(Content::Value(value)) => {
                match &value {
                    Value::Hash(hash) => hash.iter().for_each(|field| note(field.expire)),
                    Value::Set(set) => set.for_each(|_, expire| note(expire)),
                    _ => {}
                }
                let kind = match &value {
                    Value::Stream(_) => Kind::Stream,
                    Value::Extension(_) if value.type_name() == super::series::TYPE => Kind::Series,
                    Value::Extension(_) => Kind::Other,
                    _ => Kind::Exact,
                };
                (Fingerprint::of(&value), kind)
            }
            _ => (Fingerprint::default().bytes(payload), Kind::Other),
        };
        Digest { element_expiry, ..Digest::new(content, expiry, kind) }
    }

    pub fn new(content: Fingerprint, expiry: Expiry, kind: Kind) -> Digest {
        let (hash, kind, expiry) = match expiry {
            Expiry::Never => (content, kind, None),
            Expiry::At(at) => (content.deadline(Some(at)), kind, Some(at)),
            Expiry::About(at) => (content, if kind == Kind::Exact { Kind::Other } else { kind }, Some(at)),
        };
        Digest { hash: hash.0, expiry, element_expiry: None, kind }
    }

    /// Its entry, without [`PASS`] and [`SECONDS`].
    fn entry(&self) -> u64 {
        let flag = |time: Option<i64>, bit| if time.is_some() { bit } else { 0 };
        let hash = self.hash & !(SECONDS | PASS | HAS_ELEMENT_TTL | HAS_TTL);
        hash | flag(self.expiry, HAS_TTL) | flag(self.element_expiry, HAS_ELEMENT_TTL)
    }
}

pub struct Digests {
    seed: Fingerprint,
    tables: Vec<Map<u64, u64>>,
    /// In Unix milliseconds.
    start: i64,
    /// The value of [`PASS`] in the entries that the current pass has seen.
    pass: u64,
    /// The entries by their bits [`HAS_TTL`] and [`HAS_ELEMENT_TTL`].
    counts: [u64; 4],
}

/// An index into [`Digests::counts`].
fn class(entry: u64) -> usize {
    (entry & (HAS_TTL | HAS_ELEMENT_TTL)) as usize
}

fn may_have_expired(entry: u64, start: i64, now: i64) -> bool {
    class(entry) != 0 && start.saturating_add(((entry & SECONDS) >> SECONDS.trailing_zeros()) as i64 * 1000) <= now
}

impl Digests {
    pub fn new(now: i64) -> Digests {
        let (seed, tables) = (Fingerprint(RandomState::new().hash_one(0)), vec![Map::default(); TABLES]);
        Digests { seed, tables, start: now, pass: 0, counts: [0; 4] }
    }

    pub fn id(&self, db: u32, key: &[u8]) -> KeyId {
        KeyId(self.seed.number(db.into()).bytes(key).0)
    }

    pub fn contains(&self, id: KeyId) -> bool {
        self.tables[id.0 as usize % TABLES].contains_key(&id.0)
    }

    /// Records a key, or with `None` its absence. Returns whether that differs from the earlier record.
    pub fn set(&mut self, id: KeyId, digest: Option<&Digest>) -> bool {
        let table = &mut self.tables[id.0 as usize % TABLES];
        let former = match digest {
            None => table.remove(&id.0),
            Some(digest) => {
                let first = digest.expiry.into_iter().chain(digest.element_expiry).min().unwrap_or(0);
                let seconds =
                    (first.saturating_sub(self.start).max(0) as u64 / 1000).min(SECONDS >> SECONDS.trailing_zeros());
                self.counts[class(digest.entry())] += 1;
                table.insert(id.0, digest.entry() | seconds << SECONDS.trailing_zeros() | self.pass)
            }
        };
        former.inspect(|entry| self.counts[class(*entry)] -= 1).map(|it| it & !(SECONDS | PASS))
            != digest.map(Digest::entry)
    }

    /// Whether a key differs from its record in a way that expiry up to `now` cannot explain. The key counts as seen.
    pub fn was_written(&mut self, id: KeyId, digest: Option<&Digest>, now: i64) -> bool {
        let Some(entry) = self.tables[id.0 as usize % TABLES].get_mut(&id.0) else { return digest.is_some() };
        *entry = *entry & !PASS | self.pass;
        let is_due = may_have_expired(*entry, self.start, now);
        match digest {
            None => !is_due,
            Some(digest) => digest.entry() != *entry & !(SECONDS | PASS) && !(is_due && *entry & HAS_ELEMENT_TTL != 0),
        }
    }

    pub fn begin_pass(&mut self) {
        self.pass ^= PASS;
    }

    /// Forgets the keys that the pass has not seen. Returns their number, and how many of them cannot have expired by `now`.
    pub fn end_pass(&mut self, now: i64) -> (u64, u64) {
        let (mut gone, mut deleted, pass) = (0, 0, self.pass);
        for (_, entry) in self.tables.iter_mut().flat_map(|it| it.extract_if(move |_, entry| *entry & PASS != pass)) {
            self.counts[class(entry)] -= 1;
            deleted += u64::from(!may_have_expired(entry, self.start, now));
            gone += 1;
        }
        (gone, deleted)
    }

    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// How many keys without a TTL a server with these keys has. Some may vanish with their last field or member.
    pub fn persistent(&self) -> RangeInclusive<u64> {
        self.counts[0]..=self.counts[0] + self.counts[class(HAS_ELEMENT_TTL)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest(content: &str, expiry: Expiry) -> Digest {
        Digest::new(Fingerprint::default().bytes(content.as_bytes()), expiry, Kind::Exact)
    }

    #[test]
    fn only_expiry_excuses_a_difference() {
        let mut digests = Digests::new(0);
        let [plain, volatile, fields, new] = [b"p", b"v", b"f", b"n"].map(|key| digests.id(0, key));
        assert!(digests.set(plain, Some(&digest("a", Expiry::Never))));
        assert!(!digests.set(plain, Some(&digest("a", Expiry::Never))));
        digests.set(volatile, Some(&digest("a", Expiry::At(5000))));
        digests.set(fields, Some(&Digest { element_expiry: Some(10_000), ..digest("a", Expiry::Never) }));
        assert!(!digests.contains(digests.id(1, b"p")), "databases are apart");
        for (id, content, expiry, now, is_write) in [
            (plain, "a", Expiry::Never, 0, false),
            (plain, "b", Expiry::Never, 0, true),
            (plain, "a", Expiry::About(9), 0, true),
            (plain, "", Expiry::Never, 0, true),
            (volatile, "", Expiry::Never, 4999, true),
            (volatile, "", Expiry::Never, 5000, false),
            (volatile, "a", Expiry::At(6000), 5000, true),
            (fields, "b", Expiry::Never, 9999, true),
            (fields, "b", Expiry::Never, 10_000, false),
            (new, "a", Expiry::Never, 0, true),
            (new, "", Expiry::Never, 0, false),
        ] {
            let found = (!content.is_empty()).then(|| digest(content, expiry));
            assert_eq!(digests.was_written(id, found.as_ref(), now), is_write, "{content} at {now}");
        }
        assert_eq!(digests.persistent(), 1..=2);
        digests.begin_pass();
        digests.set(new, Some(&digest("a", Expiry::Never)));
        assert_eq!((digests.end_pass(5000), digests.count(), digests.persistent()), ((3, 2), 1, 1..=1));
    }
}
