//! What Redis 8.12.2 and Valkey 9.2.2 have written. Redis has run these commands, with `bitmap-default-roaring yes`:
//!
//! ```text
//!   HIMPORT PREPARE short id name    HIMPORT SET packed short 1 ada    HIMPORT SET wide short 2 <100 × n>
//!   HIMPORT PREPARE long id <80 × f>    HIMPORT SET named long 3 x
//!   SETBIT sparse 7 1    SETBIT sparse 8000000 1    SETBIT empty 100 0    BITFIELD ones SET u13 3 8191, and #1 to #39 of i64 -1
//!   BITOP OR runs sparse ones    SET bytes <1100 × U>    BITOP OR dense bytes empty
//! ```
//!
//! Valkey has run `SET key <300 × v>` and `RPUSH list a b`, with `rdbcompression lz4`.

use std::assert_matches;
use std::io::Write;

use rdb::decode::Options;
use rdb::dump::{self, Refused};
use rdb::envelope::{Codec, Payload};
use rdb::{Acceptance, Bounds, Content, Damage, Decoder, Event, Feature, Refusal, Remedy, Summed, Verifier};
use value::{Limits, Value};

use crate::common::{Plain, plain, read};

macro_rules! seed {
    ($name:literal) => {
        include_bytes!(concat!("../../../../fuzz/seeds/", $name)).as_slice()
    };
}

fn restored(payload: &[u8]) -> Result<Content<'_>, Refused> {
    dump::read(payload, &Limits::default(), Acceptance::Strict, true)
}

/// A payload of Redis 8.12 without a checksum.
fn unsummed(body: &[u8]) -> Vec<u8> {
    [body, &[17, 0], &[0; 8]].concat()
}

fn file(header: &str, body: &[u8]) -> Vec<u8> {
    [header.as_bytes(), body, b"\xff", &[0; 8]].concat()
}

fn refusal(file: &[u8], options: Options) -> Refusal {
    let mut decoder = Decoder::new(options);
    decoder.feed(file);
    decoder.finish();
    loop {
        match decoder.next() {
            Ok(event) => assert!(event.is_some(), "the file is accepted"),
            Err(error) => return decoder.refusal(error),
        }
    }
}

fn hash(fields: &[(&str, &str, Option<i64>)]) -> Plain {
    Plain::Hash(fields.iter().map(|&(name, value, expire)| (name.into(), (value.into(), expire))).collect())
}

fn bitmap(len: usize, bits: impl IntoIterator<Item = u64>) -> Plain {
    let mut bytes = vec![0; len];
    bits.into_iter().for_each(|bit| _ = structures::bits::set(&mut bytes, bit, true));
    Plain::String(bytes)
}

fn zstd(plain: &[u8]) -> Vec<u8> {
    let mut encoder = zstd::Encoder::new(Codec::Zstd.envelope(Payload::Snapshot).to_vec(), 1).unwrap();
    encoder.include_checksum(true).unwrap();
    encoder.write_all(plain).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn templates_and_bitmaps_are_hashes_and_strings() {
    let (wide, long) = ("n".repeat(100), "f".repeat(80));
    // The first byte of a file's seed is the fuzzer's.
    let files = [1, 1 << 20].map(|chunk| read(&seed!("rdb/redis_8_12")[1..], chunk, Options::default()).unwrap());
    for (key, payload, wanted) in [
        ("packed", seed!("restore/template_unsummed"), hash(&[("id", "1", None), ("name", "ada", None)])),
        ("wide", seed!("restore/template_array"), hash(&[("id", "2", None), ("name", &wide, None)])),
        ("named", seed!("restore/template_names"), hash(&[("id", "3", None), (&long, "x", None)])),
        ("sparse", seed!("restore/bitmap_offsets"), bitmap(1_000_001, [7, 8_000_000])),
        ("empty", seed!("restore/bitmap_empty"), bitmap(13, [])),
        ("runs", seed!("restore/bitmap_runs"), bitmap(1_000_001, (3..16).chain(64..2560).chain([8_000_000]))),
        ("dense", seed!("restore/bitmap_dense"), Plain::String(vec![b'U'; 1100])),
    ] {
        assert!(plain(&restored(payload).unwrap()) == wanted, "{key}");
        assert!(files.iter().all(|file| file.keys[&(0, key.into())].0 == wanted), "{key}");
        assert!(dump::is_unportable(payload), "{key}");
    }
}

#[test]
fn a_bitmap_stays_sparse_and_within_its_bounds() {
    let Ok(Content::Value(Value::Raw(string))) = restored(seed!("restore/bitmap_runs")) else { panic!("a string") };
    assert!(string.memory() < 10_000, "{}", string.memory());
    let is_too_large = |payload: &[u8], bounds| {
        let result = dump::read_within(payload, &Limits::default(), Acceptance::Strict, true, bounds);
        matches!(result, Err(Refused::Value(error)) if error.damage == Damage::TooLarge)
    };
    assert!(is_too_large(seed!("restore/bitmap_runs"), Bounds { expansion: 100, ..Bounds::DEFAULT }));
    let empty = |len: u64| unsummed(&[&[33, 0x81][..], &len.to_be_bytes(), &[8], &[0; 8]].concat());
    assert!(
        !is_too_large(&empty(512 << 20), Bounds::DEFAULT) && is_too_large(&empty((512 << 20) + 1), Bounds::DEFAULT)
    );
}

#[test]
fn a_bitmap_or_template_that_contradicts_itself_is_refused() {
    // One bucket, with one container of two offsets.
    let bitmap = |len: u8, offsets: [u8; 4]| {
        let head = b"\x20\x01\0\0\0\0\0\0\0\0\0\0\0\x3a\x30\0\0\x01\0\0\0\0\0\x01\0\x10\0\0\0";
        [&[33, len][..], head, &offsets].concat()
    };
    for (body, is_good) in [
        (bitmap(2, [1, 0, 15, 0]), true),
        (bitmap(2, [1, 0, 16, 0]), false),
        (bitmap(2, [1, 0, 1, 0]), false),
        (b"\x1f\x01\x02\x01a\x01b\x011\x012".to_vec(), true),
        (b"\x1f\x01\x02\x01a\x01a\x011\x012".to_vec(), false),
        (b"\x1f\x01\x02\x01a\x01b\x011".to_vec(), false),
        // Two names, and a listpack with the ID and one value.
        (b"\x1d\x01\x02\x01a\x01b\x0b\x0b\0\0\0\x02\0\0\x01\x01\x01\xff".to_vec(), false),
        (b"\x1d\x01\x01\x01a\x0b\x0b\0\0\0\x02\0\0\x01\x01\x01\xff".to_vec(), true),
        (b"\x20\x00\x011".to_vec(), false),
    ] {
        assert_eq!(restored(&unsummed(&body)).is_ok(), is_good, "{}", body.escape_ascii());
    }
}

#[test]
fn only_a_later_redis_may_omit_the_checksum_of_a_payload() {
    for (version, is_good) in [(11, false), (14, false), (17, true), (81, false)] {
        let payload = [&b"\x00\x01v"[..], &[version, 0], &[0; 8]].concat();
        assert_eq!(restored(&payload).is_ok(), is_good, "{version}");
    }
}

/// Redis 8.12 restores these payloads with the same fields and times.
#[test]
fn the_early_hashes_of_redis_have_absolute_times() {
    let wanted = hash(&[("a", "1", Some(4_102_444_800_000)), ("b", "2", None)]);
    for payload in [seed!("restore/hash_22"), seed!("restore/hash_23")] {
        assert_eq!(plain(&restored(payload).unwrap()), wanted);
        let record = [&payload[..1], b"\x01k", &payload[1..payload.len() - 10]].concat();
        let keys = read(&file("REDIS0012", &record), 1, Options::default()).unwrap().keys;
        assert_eq!(keys[&(0, "k".into())].0, wanted);
    }
}

#[test]
fn what_is_unsupported_is_named_with_its_key() {
    for (file, feature) in [
        (file("VALKEY081", b"\x17\x01k\x01\x02/a\x01\x01f\x01v"), Feature::PathHashes),
        (file("REDIS0017", b"\xf1\x00\x01k\x01v"), Feature::BlessedKeys),
    ] {
        for file in [zstd(&file), file] {
            let refusal = refusal(&file, Options::default());
            assert_eq!((refusal.remedy(), refusal.key), (Remedy::Remove(feature), Some(b"k".to_vec())));
        }
    }
    assert_eq!(refusal(b"VCS\x01\x09\x00\x01 unknown", Options::default()).remedy(), Remedy::Decompress);
    let payload = [&b"\x17\x00"[..], &[81, 0], &[0; 8]].concat();
    let refused = dump::read(&payload, &Limits::default(), Acceptance::Strict, false);
    assert_matches!(refused, Err(Refused::Feature(Feature::PathHashes)));
}

#[test]
fn a_compressed_file_is_read_in_chunks_of_any_size_and_its_damage_is_found() {
    for file in [&seed!("rdb/valkey_lz4")[1..], &seed!("rdb/valkey_zstd")[1..]] {
        let whole = read(file, file.len(), Options::default()).unwrap();
        assert_eq!(whole.keys[&(0, "key".into())].0, Plain::String(vec![b'v'; 300]));
        assert_eq!((whole.keys.len(), whole.summed), (2, Some(Summed::Compressed)));
        assert_eq!(read(file, 1, Options::default()).as_ref(), Ok(&whole));
        for at in 0..file.len() {
            assert!(read(&file[..at], 7, Options::default()).is_err(), "cut at {at}");
            let mut changed = file.to_vec();
            changed[at] ^= 1;
            assert!(read(&changed, 7, Options::default()).ok().is_none_or(|read| read == whole), "changed at {at}");
        }
    }
}

#[test]
fn the_frame_decides_whether_a_compressed_file_is_damaged() {
    let verdict = |file: &[u8]| {
        let mut verifier = Verifier::default();
        file.chunks(16).for_each(|chunk| verifier.feed(chunk));
        verifier.is_damaged(None)
    };
    for file in [&seed!("rdb/valkey_lz4")[1..], &seed!("rdb/valkey_zstd")[1..]] {
        assert_eq!((verdict(file), verdict(&file[..file.len() - 1])), (Some(false), Some(true)));
        let mut changed = file.to_vec();
        changed[file.len() / 2] ^= 1;
        assert_eq!(verdict(&changed), Some(true));
        // A later release may know this codec.
        changed[4] = 9;
        assert_eq!(verdict(&changed), None);
    }
}

#[test]
fn a_frame_without_a_checksum_is_not_reported_as_verified() {
    let plain = file("VALKEY081", b"\x00\x01k\x01v");
    let mut lz4 = lz4_flex::frame::FrameEncoder::new(Codec::Lz4.envelope(Payload::Snapshot).to_vec());
    lz4.write_all(&plain).unwrap();
    let mut encoder = zstd::Encoder::new(Codec::Zstd.envelope(Payload::Snapshot).to_vec(), 1).unwrap();
    encoder.include_checksum(false).unwrap();
    encoder.write_all(&plain).unwrap();
    for compressed in [lz4.finish().unwrap(), encoder.finish().unwrap()] {
        for chunk in [1, compressed.len()] {
            assert_eq!(read(&compressed, chunk, Options::default()).unwrap().summed, Some(Summed::Absent));
        }
    }
}

#[test]
fn what_follows_the_frame_is_the_rest() {
    let mut decoder = Decoder::new(Options::default());
    decoder.feed(&[&seed!("rdb/valkey_lz4")[1..], b"*1\r\n"].concat());
    while decoder.next().unwrap().is_some() {}
    assert!(decoder.is_done() && decoder.rest() == b"*1\r\n");
    let longer = zstd(&[&file("VALKEY081", b"")[..], b"*1\r\n"].concat());
    assert_eq!(refusal(&longer, Options::default()).error.damage, Damage::Trailing);
}

#[test]
fn a_string_of_a_compressed_file_is_bounded() {
    const LEN: usize = 5 << 20;
    let long = [&[0x80][..], &(LEN as u32).to_be_bytes(), &vec![b'x'; LEN]].concat();
    let within = |max_string| Options { bounds: Bounds { max_string, ..Bounds::DEFAULT }, ..Options::default() };
    for record in [[&b"\x00\x01k"[..], &long].concat(), [&b"\x02\x01k\x01"[..], &long].concat()] {
        let file = zstd(&file("VALKEY081", &record));
        assert_eq!(read(&file, 100, within(LEN)).unwrap().keys.len(), 1);
        assert_eq!(refusal(&file, within(LEN / 2)).remedy(), Remedy::RaiseLimit);
    }
}

#[test]
fn inlined_commands_come_in_their_place() {
    let inlined = file("VALKEY081", b"\x00\x01k\x011\xf2*2\r\n$4\r\nINCR\r\n$1\r\nk\r\n\x00\x01l\x011");
    let (mut decoder, mut seen) = (Decoder::new(Options::default()), Vec::new());
    for byte in inlined {
        decoder.feed(&[byte]);
        while let Some(event) = decoder.next().unwrap() {
            match event {
                Event::Key(record) => seen.push(record.key.to_vec()),
                Event::Command(words) => seen.push(words.join(&b' ')),
                _ => {}
            }
        }
    }
    assert_eq!(seen, [&b"k"[..], b"INCR k", b"l"]);
    for command in ["*0\r\n", "*-1\r\n", "*1\r\n$1\r\nab\r\n", "*1\r\n:1\r\n", "*11111111111111111111111111\r\n"] {
        let file = file("VALKEY081", &[b"\xf2", command.as_bytes()].concat());
        assert_matches!(refusal(&file, Options::default()).error.damage, Damage::Invalid(_), "{command}");
    }
}
