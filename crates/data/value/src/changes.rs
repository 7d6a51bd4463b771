//! The undo log of a value, and that of hash tables in particular.
//!
//! A script that has changed three fields of a hash of ten million is rolled back without a copy of the hash. While a value
//! [records](Record), it saves what each change overwrites:
//!
//! | type | saved on the first change of | where |
//! |---|---|---|
//! | string, bitmap, HyperLogLog | a page of 256 bytes | `raw.rs` |
//! | list | a node | `structures::quicklist` |
//! | set, hash, sorted set | an element, with its expiry or score | here |
//! | stream | a block, a group, a consumer, a delivery, a producer's message | `stream/` |
//! | vector set | a row: an element's vector, label or neighbours | `vectors/undo.rs` |
//! | array | a slice | `structures::runs` |
//!
//! A listpack or an intset does not start to record. The configuration bounds its size and a change moves its bytes anyway, so the
//! caller keeps a copy instead.
//!
//! Costs: one comparison for each change while a value does not record. A table saves an element that changes again and again a
//! few times at most.

use structures::hash::Set;
use structures::undo::{Meter, Record};

use crate::Value;
use crate::big::{Big, Element};

/// Changes are looked through for elements that are in there twice when there are so many, and twice as many as at the last look.
const FIRST_LOOK: usize = 64;

/// An element before a change.
enum Before<E> {
    Was(E),
    Absent(Box<[u8]>),
}

impl<E: Element> Before<E> {
    fn key(&self) -> &[u8] {
        match self {
            Before::Was(element) => element.key(),
            Before::Absent(key) => key,
        }
    }

    fn bytes(&self) -> usize {
        size_of::<Self>()
            + match self {
                Before::Was(element) => element.footprint(),
                Before::Absent(key) => key.len(),
            }
    }
}

/// The changes of one table, oldest first.
pub(crate) struct Changes<E> {
    list: Vec<Before<E>>,
    next_look: usize,
    meter: Meter,
}

impl<E: Element> Changes<E> {
    fn new(meter: &Meter) -> Box<Self> {
        Box::new(Changes { list: Vec::new(), next_look: FIRST_LOOK, meter: meter.clone() })
    }

    /// Notes what an element was; `None` if there was none.
    pub fn note(&mut self, key: &[u8], before: Option<E>) {
        self.push(before.map_or_else(|| Before::Absent(key.into()), Before::Was));
    }

    fn push(&mut self, before: Before<E>) {
        self.meter.add(before.bytes());
        self.list.push(before);
        if self.list.len() >= self.next_look {
            self.drop_later_ones();
        }
    }

    /// Of several states of an element only the first counts.
    fn drop_later_ones(&mut self) {
        let mut seen = Set::default();
        let is_first: Vec<bool> = self.list.iter().map(|before| seen.insert(before.key())).collect();
        let mut is_first = is_first.into_iter();
        let mut dropped = 0;
        self.list.retain(|before| {
            let stays = is_first.next().unwrap_or(true);
            dropped += if stays { 0 } else { before.bytes() };
            stays
        });
        self.meter.subtract(dropped);
        self.next_look = FIRST_LOOK.max(2 * self.list.len());
    }
}

impl<E: Element> Record for Big<E> {
    fn record(&mut self, meter: &Meter) {
        self.handed.changes.get_or_insert_with(|| Changes::new(meter));
    }

    fn is_recording(&self) -> bool {
        self.handed.changes.is_some()
    }

    fn commit(&mut self) {
        self.handed.changes = None;
    }

    fn rollback(&mut self) {
        let Some(changes) = self.handed.changes.take() else { return };
        for before in changes.list.into_iter().rev() {
            self.remove(before.key());
            if let Before::Was(element) = before {
                let expire = element.expires_at();
                let mut new = self.insert_new(element);
                if let Some(at) = expire {
                    new.set_flag(true);
                    new.due(at.max(0) as u64);
                }
            }
        }
    }
}

impl Value {
    /// The part of the value that has the undo log; `None` for a listpack, an intset, or a type whose clones are cheap.
    pub fn recorder(&mut self) -> Option<&mut dyn Record> {
        match self {
            Value::Raw(raw) => Some(raw),
            Value::List(list) if list.is_recording() || list.encoding() == "quicklist" => Some(list),
            Value::List(_) => None,
            Value::Set(set) => Some(set.big()?),
            Value::Hash(hash) => Some(hash.big()?),
            Value::Zset(zset) => Some(zset.tree()?),
            Value::Stream(stream) => Some(stream),
            Value::Extension(value) => value.recorder(),
        }
    }

    /// Whether the value has an undo log.
    pub fn is_recording(&mut self) -> bool {
        self.recorder().is_some_and(|recorder| recorder.is_recording())
    }

    /// Moves the undo log of a table to a copy that takes its place, while a snapshot goes on walking the original.
    pub fn hand_changes_to(&mut self, copy: &mut Value) {
        match (self, copy) {
            (Value::Set(old), Value::Set(new)) => {
                if let (Some(old), Some(new)) = (old.big(), new.big()) {
                    new.handed.changes = old.handed.changes.take();
                }
            }
            (Value::Hash(old), Value::Hash(new)) => {
                if let (Some(old), Some(new)) = (old.big(), new.big()) {
                    new.handed.changes = old.handed.changes.take();
                }
            }
            (Value::Zset(old), Value::Zset(new)) => {
                if let (Some(old), Some(new)) = (old.tree(), new.tree()) {
                    *new.log = old.log.take();
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{Hash, Limits, Set, Zset};

    const TABLES: Limits = Limits {
        hash_listpack_entries: 0,
        hash_listpack_value: 64,
        set_intset_entries: 0,
        set_listpack_entries: 0,
        set_listpack_value: 64,
        zset_listpack_entries: 0,
        zset_listpack_value: 64,
        list_listpack_size: -2,
        list_compress_depth: 0,
        stream_node_bytes: 0,
        stream_node_entries: 0,
        hll_sparse_bytes: 0,
    };

    fn change(value: &mut Value, step: (u8, u8, u8)) {
        let (what, name, number) = step;
        let text = [b'e', name];
        let mut coin = || u64::from(number) << 56;
        match (value, what % 6) {
            (Value::Set(set), 0) => drop(set.remove(&text)),
            (Value::Set(set), 1) => drop(set.pop(&mut coin, |_| ())),
            (Value::Set(set), _) => drop(set.add(&text, &TABLES)),
            (Value::Hash(hash), 0) => drop(hash.remove(&text)),
            (Value::Hash(hash), 1) => drop(hash.set_expire(&text, (number > 99).then_some(i64::from(number)))),
            (Value::Hash(hash), 2) => drop(hash.remove_expired(i64::from(number), 2, |_| ())),
            (Value::Hash(hash), _) => drop(hash.set(&text, &[number], &TABLES)),
            (Value::Zset(zset), 0) => drop(zset.remove(&text)),
            (Value::Zset(zset), 1) => drop(zset.pop_min(|_, _| ())),
            (Value::Zset(zset), 2) => drop(zset.remove_range(1..4, |_, _| ())),
            (Value::Zset(zset), _) => drop(zset.insert(&text, f64::from(number), &TABLES)),
            _ => {}
        }
    }

    fn state(value: &Value) -> Vec<String> {
        let mut all: Vec<String> = match value {
            Value::Set(set) => set.iter().map(|member| format!("{member:?}")).collect(),
            Value::Hash(hash) => hash.iter().map(|view| format!("{view:?}")).collect(),
            Value::Zset(zset) => return zset.iter().map(|pair| format!("{pair:?}")).collect(),
            _ => Vec::new(),
        };
        all.sort();
        all
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..Default::default() })]

        #[test]
        fn a_rollback_restores_every_element(
            kind in 0u8..3,
            before in proptest::collection::vec(any::<(u8, u8, u8)>(), 1..200),
            during in proptest::collection::vec(any::<(u8, u8, u8)>(), 0..400),
        ) {
            let mut value = match kind {
                0 => Value::from(Set::new()),
                1 => Value::from(Hash::new()),
                _ => Value::from(Zset::new()),
            };
            change(&mut value, (5, 0, 0));
            before.iter().for_each(|step| change(&mut value, *step));
            let wanted = state(&value);
            let meter = Meter::default();
            value.recorder().unwrap().record(&meter);
            during.iter().for_each(|step| change(&mut value, *step));
            let (half, changed) = (during.len() / 2, state(&value));
            prop_assert!(changed == wanted || meter.get() > 0);
            value.recorder().unwrap().rollback();
            prop_assert_eq!(&state(&value), &wanted);
            if let Value::Hash(hash) = &value {
                prop_assert_eq!(hash.expiring(), hash.iter().filter(|view| view.expire.is_some()).count());
            }
            // A committed change survives a later rollback.
            value.recorder().unwrap().record(&meter);
            during[..half].iter().for_each(|step| change(&mut value, *step));
            value.recorder().unwrap().commit();
            let kept = state(&value);
            value.recorder().unwrap().rollback();
            prop_assert_eq!(state(&value), kept);
        }
    }
}
