use super::*;
use proptest::prelude::*;
use std::rc::Rc;

type Plain = Entry<u64>;

#[test]
fn sizes_are_as_drawn() {
    assert_eq!(Plain::new_bytes(b"12345678", &[0; 16], false, None).allocation_size(), 32);
    assert_eq!(Plain::new_bytes(b"12345678", &[0; 100], false, None).allocation_size(), 112);
    assert_eq!(Plain::new_bytes(b"12345678", &[0; 10], false, Some(1 << 41)).allocation_size(), 32);
    assert_eq!(Plain::new_int(b"12345678", i32::MIN.into(), None).allocation_size(), 16);
    assert_eq!(Plain::new_int(b"12345678", 1 << 31, None).allocation_size(), 24);
    assert_eq!(Plain::new_value(b"1234", 7, None).allocation_size(), 16);
    assert_eq!(size_of::<Option<Plain>>(), 8);
}

#[test]
fn values_are_dropped_once() {
    let value = Rc::new(());
    let mut entry = Entry::new_value(b"key", value.clone(), None);
    entry.set_expire(Some(5));
    entry.rename(&[b'k'; 300]);
    assert_eq!(Rc::strong_count(&value), 2);
    assert!(entry.set_value(value.clone()).is_some());
    assert_eq!(Rc::strong_count(&value), 2);
    assert_eq!((&*entry.key(), entry.expire()), (&[b'k'; 300][..], Some(5)));
    assert!(entry.set_bytes(b"text", true).is_some());
    assert_eq!(Rc::strong_count(&value), 1);
    assert!(entry.set_value(value.clone()).is_none());
    assert_eq!(Rc::strong_count(&entry.into_value().expect("a value")), 2);
    drop(Entry::new_value(b"other", value.clone(), Some(i64::MAX)));
    assert_eq!(Rc::strong_count(&value), 1);
}

#[test]
fn long_keys_and_strings() {
    for len in [0, 1, 127, 128, 16383, 16384, 100_000] {
        let bytes = vec![b'x'; len];
        let entry = Plain::new_bytes(&bytes, &bytes, false, Some(-1));
        assert_eq!(*entry.key(), bytes);
        assert_eq!(entry.payload(), Payload::Bytes { bytes: &bytes, raw: false });
        assert_eq!(entry.expire(), Some(-1));
    }
}

#[derive(Clone, Debug)]
enum Change {
    Int(i64),
    Bytes(Vec<u8>, bool),
    Value(u64),
    Expire(Option<i64>),
    Rename(Vec<u8>),
    Raw(bool),
    Mark(u8),
    Flip,
}

fn change() -> impl Strategy<Value = Change> {
    let bytes = || prop::collection::vec(any::<u8>(), 0..300);
    prop_oneof![
        any::<i64>().prop_map(Change::Int),
        any::<i32>().prop_map(|value| Change::Int(value.into())),
        (bytes(), any::<bool>()).prop_map(|(bytes, raw)| Change::Bytes(bytes, raw)),
        any::<u64>().prop_map(Change::Value),
        prop::option::of(any::<i64>()).prop_map(Change::Expire),
        prop::option::of(-(1i64 << 47)..1 << 47).prop_map(Change::Expire),
        bytes().prop_map(Change::Rename),
        any::<bool>().prop_map(Change::Raw),
        any::<u8>().prop_map(Change::Mark),
        Just(Change::Flip),
    ]
}

#[derive(Clone, Debug, PartialEq)]
enum Held {
    Int(i64),
    Bytes(Vec<u8>, bool),
    Value(u64),
}

proptest! {
    #![proptest_config(ProptestConfig { cases: if cfg!(miri) { 4 } else { 256 }, failure_persistence: None, ..Default::default() })]

    #[test]
    fn an_entry_is_its_parts(changes in prop::collection::vec(change(), 1..40)) {
        let mut entry = Plain::new_int(b"k", 0, None);
        let (mut key, mut expire, mut mark, mut held) = (b"k".to_vec(), None, 0, Held::Int(0));
        for change in changes {
            match change {
                Change::Int(value) => {
                    entry.set_int(value);
                    held = Held::Int(value);
                }
                Change::Bytes(bytes, raw) => {
                    let (size, address) = (entry.allocation_size(), entry.address());
                    let fitting = Plain::new_bytes(&key, &bytes, raw, expire).allocation_size() == size;
                    entry.set_bytes(&bytes, raw);
                    prop_assert_eq!(entry.address() == address, fitting);
                    held = Held::Bytes(bytes, raw);
                }
                Change::Value(value) => {
                    let old = entry.set_value(value);
                    prop_assert_eq!(old, if let Held::Value(old) = held { Some(old) } else { None });
                    held = Held::Value(value);
                }
                Change::Expire(at) => {
                    entry.set_expire(at);
                    expire = at;
                }
                Change::Rename(name) => {
                    entry.rename(&name);
                    key = name;
                }
                Change::Raw(to) => {
                    entry.set_raw(to);
                    if let Held::Bytes(_, raw) = &mut held {
                        *raw = to;
                    }
                }
                Change::Mark(byte) => {
                    entry.set_mark(byte);
                    mark = byte;
                }
                Change::Flip => match (entry.payload_mut(), &mut held) {
                    (PayloadMut::Int(value), Held::Int(expected)) => prop_assert_eq!(value, *expected),
                    (PayloadMut::Bytes { bytes, .. }, Held::Bytes(expected, _)) => {
                        bytes.iter_mut().for_each(|byte| *byte = !*byte);
                        expected.iter_mut().for_each(|byte| *byte = !*byte);
                    }
                    (PayloadMut::Value(value), Held::Value(expected)) => {
                        *value = !*value;
                        *expected = !*expected;
                    }
                    (payload, held) => prop_assert!(false, "{:?} is not {:?}", payload, held),
                },
            }
            prop_assert_eq!(entry.key(), &key[..]);
            prop_assert_eq!((entry.expire(), entry.mark()), (expire, mark));
            let is = match entry.payload() {
                Payload::Int(value) => Held::Int(value),
                Payload::Bytes { bytes, raw } => Held::Bytes(bytes.to_vec(), raw),
                Payload::Id(id) => panic!("{id:?} was never set"),
                Payload::Value(value) => Held::Value(*value),
            };
            prop_assert_eq!(&is, &held);
        }
    }
}
