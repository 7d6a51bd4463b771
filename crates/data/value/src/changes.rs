//! The undo log of a value.
//!
//! A script that has changed three fields of a hash of ten million is rolled back without a copy of the hash. While a value
//! [records](Record), it saves what each change overwrites:
//!
//! | type | saved on the first change of | where |
//! |---|---|---|
//! | string, bitmap, HyperLogLog | a page of 256 bytes | `raw.rs` |
//! | list | a node | `structures::quicklist` |
//! | set, hash | an element, with its expiry | `structures::pages` |
//! | filter, count-min sketch, top-k | a cell; after many, a page | `sketches::pages` |
//! | sorted set | a member, with its score | `zset/tree.rs` |
//! | stream | a block, a group, a consumer, a delivery, a producer's message | `stream/` |
//! | vector set | a row: an element's vector, label or neighbours | `vectors/undo.rs` |
//! | array | a slice | `structures::runs` |
//!
//! A collection in one block does not start to record. Its size is bounded and a change moves its bytes anyway, so the
//! caller keeps a copy instead.
//!
//! Costs: one comparison for each change while a value does not record.

use structures::undo::Record;

use crate::Value;

impl Value {
    /// The part of the value that has the undo log; `None` for a collection in one block, or a type whose clones are cheap.
    pub fn recorder(&mut self) -> Option<&mut dyn Record> {
        match self {
            Value::Raw(raw) => Some(raw),
            Value::List(list) if list.is_recording() || list.encoding() == "quicklist" => Some(list),
            Value::List(_) => None,
            Value::Set(set) => Some(set.pages_mut()?),
            Value::Hash(hash) => Some(hash.pages_mut()?),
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
                if let (Some(old), Some(new)) = (old.pages_mut(), new.pages_mut()) {
                    old.hand_log_to(new);
                }
            }
            (Value::Hash(old), Value::Hash(new)) => {
                if let (Some(old), Some(new)) = (old.pages_mut(), new.pages_mut()) {
                    old.hand_log_to(new);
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

    use structures::undo::Meter;

    use super::*;
    use crate::{Expiring, Hash, Limits, Set, Zset};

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
        match (value, what % 6) {
            (Value::Set(set), 0) => drop(set.remove(&text)),
            (Value::Set(set), 1) => drop(set.set_expire(&text, (number > 99).then_some(i64::from(number)))),
            (Value::Set(set), 2) => drop(set.remove_expired(i64::from(number), 2)),
            (Value::Set(set), _) => drop(set.add(&text, &TABLES)),
            (Value::Hash(hash), 0) => drop(hash.remove(&text)),
            (Value::Hash(hash), 1) => drop(hash.set_expire(&text, (number > 99).then_some(i64::from(number)))),
            (Value::Hash(hash), 2) => drop(hash.remove_expired(i64::from(number), 2)),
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
            Value::Set(set) => {
                set.iter().map(|it| format!("{:?}", (it.to_vec(), set.expire_at(i64::MIN, &it.text())))).collect()
            }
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
            (0..70).for_each(|name| change(&mut value, (5, name, 0)));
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
