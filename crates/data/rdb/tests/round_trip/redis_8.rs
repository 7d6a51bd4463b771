//! What Redis 8.6.2 and 8.8.0 have written after these commands (the former has neither XNACK nor arrays):
//!
//! ```text
//!   XADD plain 1-1 f v
//!   XADD s 1-1 f v   XADD s 2-1 f v   XADD s 33177117420000-0 f v   XGROUP CREATE s g 0   XREADGROUP GROUP g c STREAMS s >
//!   XNACK s g FAIL IDS 1 2-1   XNACK s g FATAL IDS 1 1-1   XCFGSET s IDMP-DURATION 50 IDMP-MAXSIZE 7   XADD s IDMP p m * f v, twice
//!   ARINSERT a short -12 1.5 2.0 -0.0 "a longer one"   ARSET a 18446744073709551614 ""
//! ```

use rdb::{Acceptance, Content, Form, Version, dump};
use value::{Array, Limits};

use crate::common::{ARRAY, Plain, SET_TTL_LISTPACK, SET_TTL_TABLE, STREAM_8_6, STREAM_8_8, entry, plain, read};

fn restored(payload: &[u8]) -> Content<'_> {
    dump::read(payload, &Limits::default(), Acceptance::Strict, true).unwrap()
}

fn dumped(payload: &[u8], version: Version) -> Vec<u8> {
    let mut again = Vec::new();
    let made = entry(b"k", restored(payload), None);
    let form = dump::for_transfer(Form { version, compress: false }, made.payload());
    dump::write(form, &mut again, made.payload()).unwrap();
    again
}

#[test]
fn streams_are_written_again_byte_for_byte() {
    for payload in [STREAM_8_6, STREAM_8_8] {
        assert_eq!(dumped(payload, Version::REDIS_8_8), payload);
        // A payload keeps the idempotent producers, whatever format is asked for.
        assert_eq!(dumped(&dumped(payload, Version::NEWEST), Version::REDIS_8_8), payload);
    }
}

#[test]
fn elements_of_every_form_are_their_texts() {
    let texts = (0..).zip(["short", "-12", "1.5", "2.0", "-0.0", "a longer one"]).chain([(Array::LAST, "")]);
    let wanted = Plain::Array(6, texts.map(|(index, text)| (index, text.into())).collect());
    assert_eq!(plain(&restored(ARRAY)), wanted);
    assert_eq!(plain(&restored(&dumped(ARRAY, Version::NEWEST))), wanted);
}

#[test]
fn a_file_may_come_byte_by_byte() {
    // The first byte of a seed is the fuzzer's.
    let file = read(&include_bytes!("../../../../../fuzz/seeds/rdb/redis_8_8")[1..], 1, Default::default()).unwrap();
    for (key, payload) in [("a", ARRAY), ("s", STREAM_8_8)] {
        assert_eq!(file.keys[&(0, key.into())].0, plain(&restored(payload)));
    }
}

/// The payloads are of Redis 8.12.2, for the sets 1, 2, 3 and `m0` to `m139` after one `SPEXPIREAT`.
#[test]
fn members_keep_their_expiry_times() {
    for (payload, len, names, at) in
        [(SET_TTL_LISTPACK, 3, ["1", "3"], 4_102_444_800_005), (SET_TTL_TABLE, 140, ["m1", "m99"], 4_102_444_800_007)]
    {
        let again = dumped(payload, Version::NEWEST);
        assert_eq!((again[0], again[again.len() - 10]), (35, 17), "the type and the version");
        for payload in [payload, &again] {
            let Content::Value(value) = restored(payload) else { panic!("it is a set") };
            let mut times = Vec::new();
            value.for_each_expiring(|name, at| times.push((name.to_vec(), at)));
            times.sort();
            assert_eq!((value.len(), times), (len, names.map(|name| (name.into(), at)).into()));
        }
    }
}
