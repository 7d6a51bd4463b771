//! What the target has been given: 16 bytes for each key, without its name.
//!
//! A digest is that of the decoded value, because the payload of an unchanged set or hash changes when its table is resized.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};

use rdb::{Acceptance, Content};
use structures::hash::Map;
use value::fingerprint::Fingerprint;
use value::{Item, Limits, Value};

/// Many tables, so that growing one never needs twice the memory.
const TABLES: usize = 256;
/// The low bits of an entry.
const HAS_TTL: u64 = 1;
const PASS: u64 = 2;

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
    has_ttl: bool,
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
        let (hash, kind) = match expiry {
            Expiry::Never => (content, kind),
            Expiry::At(at) => (content.deadline(Some(at)), kind),
            Expiry::About(_) => (content, if kind == Kind::Exact { Kind::Other } else { kind }),
        };
        Digest { hash: hash.0, has_ttl: expiry != Expiry::Never, element_expiry: None, kind }
    }

    fn entry(&self) -> u64 {
        self.hash & !(HAS_TTL | PASS) | u64::from(self.has_ttl)
    }
}

pub struct Digests {
    seed: Fingerprint,
    tables: Vec<Map<u64, u64>>,
    /// Of the keys that have fields or members with a TTL.
    element_expiries: HashMap<KeyId, i64>,
    /// The value of the bit [`PASS`] in the entries that the current pass has seen.
    pass: u64,
    persistent: u64,
}

impl Default for Digests {
    fn default() -> Digests {
        let (seed, tables) = (Fingerprint(RandomState::new().hash_one(0)), vec![Map::default(); TABLES]);
        Digests { seed, tables, element_expiries: HashMap::new(), pass: 0, persistent: 0 }
    }
}

impl Digests {
    pub fn id(&self, db: u32, key: &[u8]) -> KeyId {
        KeyId(self.seed.number(db.into()).bytes(key).0)
    }

    fn table(&mut self, id: KeyId) -> &mut Map<u64, u64> {
        &mut self.tables[id.0 as usize % TABLES]
    }

    pub fn contains(&self, id: KeyId) -> bool {
        self.tables[id.0 as usize % TABLES].contains_key(&id.0)
    }

    /// Records a key, or with `None` its absence. Returns whether that differs from the earlier record.
    pub fn set(&mut self, id: KeyId, digest: Option<&Digest>) -> bool {
        let (entry, pass) = (digest.map(Digest::entry), self.pass);
        let table = self.table(id);
        let former = if let Some(entry) = entry { table.insert(id.0, entry | pass) } else { table.remove(&id.0) };
        let is_persistent = |entry: Option<u64>| u64::from(entry.is_some_and(|it| it & HAS_TTL == 0));
        self.persistent = self.persistent + is_persistent(entry) - is_persistent(former);
        match digest.and_then(|it| it.element_expiry) {
            Some(at) => self.element_expiries.insert(id, at),
            None => self.element_expiries.remove(&id),
        };
        former.map(|it| it & !PASS) != entry
    }

    /// Whether a key differs from its record in a way that expiry up to `now` cannot explain. The key counts as seen.
    pub fn was_written(&mut self, id: KeyId, digest: Option<&Digest>, now: i64) -> bool {
        let (pass, has_lost_elements) = (self.pass, self.element_expiries.get(&id).is_some_and(|at| *at <= now));
        let Some(entry) = self.table(id).get_mut(&id.0) else { return digest.is_some() };
        *entry = *entry & !PASS | pass;
        !has_lost_elements && digest.map_or(*entry & HAS_TTL == 0, |digest| digest.entry() != *entry & !PASS)
    }

    pub fn begin_pass(&mut self) {
        self.pass ^= PASS;
    }

    /// Forgets the keys that the pass has not seen. Returns their number, and how many of them cannot have expired.
    pub fn end_pass(&mut self) -> (u64, u64) {
        let (mut gone, mut deleted, pass) = (0, 0, self.pass);
        for (id, entry) in self.tables.iter_mut().flat_map(|it| it.extract_if(move |_, entry| *entry & PASS != pass)) {
            let (is_persistent, has_expiring) = (entry & HAS_TTL == 0, self.element_expiries.remove(&KeyId(id)));
            self.persistent -= u64::from(is_persistent);
            deleted += u64::from(is_persistent && has_expiring.is_none());
            gone += 1;
        }
        (gone, deleted)
    }

    pub fn count(&self) -> u64 {
        self.tables.iter().map(|it| it.len() as u64).sum()
    }

    /// The number of keys without a TTL, and how many of those may vanish with their last field or member.
    pub fn persistent(&self) -> (u64, u64) {
        (self.persistent, self.element_expiries.len() as u64)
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
        let mut digests = Digests::default();
        let [plain, volatile, fields, new] = [b"p", b"v", b"f", b"n"].map(|key| digests.id(0, key));
        assert!(digests.set(plain, Some(&digest("a", Expiry::Never))));
        assert!(!digests.set(plain, Some(&digest("a", Expiry::Never))));
        digests.set(volatile, Some(&digest("a", Expiry::At(5))));
        digests.set(fields, Some(&Digest { element_expiry: Some(10), ..digest("a", Expiry::Never) }));
        assert!(!digests.contains(digests.id(1, b"p")), "databases are apart");
        for (id, content, expiry, now, is_write) in [
            (plain, "a", Expiry::Never, 0, false),
            (plain, "b", Expiry::Never, 0, true),
            (plain, "a", Expiry::About(9), 0, true),
            (plain, "", Expiry::Never, 0, true),
            (volatile, "", Expiry::Never, 0, false),
            (volatile, "a", Expiry::At(6), 0, true),
            (fields, "b", Expiry::Never, 9, true),
            (fields, "b", Expiry::Never, 10, false),
            (new, "a", Expiry::Never, 0, true),
            (new, "", Expiry::Never, 0, false),
        ] {
            let found = (!content.is_empty()).then(|| digest(content, expiry));
            assert_eq!(digests.was_written(id, found.as_ref(), now), is_write, "{content} at {now}");
        }
        assert_eq!(digests.persistent(), (2, 1));
        digests.begin_pass();
        digests.set(new, Some(&digest("a", Expiry::Never)));
        assert_eq!((digests.end_pass(), digests.count(), digests.persistent()), ((3, 1), 1, (1, 0)));
    }
}
