//! Sparse strings against a plain vector, and when a string has that form.

use proptest::prelude::*;
use structures::bits::{self, Op};
use structures::defrag::{Cursor, MoveAll};
use structures::random::Random;

use super::*;
use crate::digest::Digest;
use crate::extension::Parts;
use crate::fingerprint::Fingerprint;
use crate::sparse::CHUNK;
use crate::{Bitmap, Value};

const MAX_LEN: usize = 6 * CHUNK;

/// What `SETBIT` does.
fn set_bit(string: &mut RawString, bit: usize, on: bool) {
    string.save(Some(bit / 8..bit / 8 + 1));
    string.pad(bit / 8 + 1);
    string.edit(bit / 8..bit / 8 + 1, |byte| bits::set(byte, bit as u64 % 8, on));
}

/// A position that is often next to the border of a chunk.
fn position(random: &mut Random) -> usize {
    let border = (random.below(MAX_LEN / CHUNK) * CHUNK + random.below(4)).saturating_sub(2);
    [border, random.below(MAX_LEN)][random.below(2)]
}

/// Bytes without a set bit, with few, with about half, or with all.
fn bytes(random: &mut Random) -> Vec<u8> {
    let (kind, most) = (random.below(5), [4, 300, 2 * CHUNK][random.below(3)]);
    let byte = |random: &mut Random| match kind {
        0 | 1 => 0,
        2 => u8::from(random.below(5) == 0) << random.below(8),
        3 => random.draw() as u8,
        _ => 0xff,
    };
    (0..=random.below(most)).map(|_| byte(random)).collect()
}

fn write(random: &mut Random, string: &mut RawString, model: &mut Vec<u8>) {
    let at = position(random);
    if random.below(3) > 0 {
        let (bit, on) = (8 * at + random.below(8), random.below(4) > 0);
        set_bit(string, bit, on);
        model.resize(model.len().max(at + 1), 0);
        bits::set(model, bit as u64, on);
    } else if random.below(8) == 0 {
        let new = bytes(random);
        string.extend(&new);
        model.extend(new);
    } else {
        let new = bytes(random);
        string.save(Some(at..at + new.len()));
        string.write_at(at, &new);
        model.resize(model.len().max(at + new.len()), 0);
        model[at..at + new.len()].copy_from_slice(&new);
    }
}

fn check_reads(random: &mut Random, string: &RawString, model: &[u8]) {
    assert!(string.bytes() == model);
    assert!(string.sparse().is_none() || string.memory() <= max_memory(model.len()));
    let (bitmap, (from, to)) = (string.string().bitmap(), (position(random), position(random)));
    let (from, to) = (from.min(to), from.max(to));
    assert!(*bitmap.part(from..to) == model[from.min(model.len())..to.min(model.len())]);
    let first = (8 * from + random.below(8)) as u64;
    assert_eq!(bitmap.get(first), bits::get(model, first));
    let last = (8 * to + random.below(8)).min((8 * model.len()).saturating_sub(1)) as u64;
    if first <= last && !model.is_empty() {
        assert_eq!(bitmap.count(first, last), bits::count_range(model, first, last));
        for on in [false, true] {
            assert_eq!(bitmap.position(on, first, last), bits::position(model, on, first, last));
        }
    }
}

fn defrag(string: &mut RawString) {
    let mut cursor = Some(Cursor::default());
    while let Some(from) = cursor {
        let mut defrag = Defrag::new(&MoveAll, from, 2);
        string.defrag(&mut defrag);
        cursor = defrag.cursor();
    }
}

fn check_load(string: &RawString, model: &[u8]) {
    let mut in_parts = RawString::new();
    model.chunks(3000).for_each(|part| in_parts.add_part(part));
    in_parts.finish();
    assert!(in_parts.bytes() == model);
    if string.sparse().is_some() {
        let at_once = RawString::sparse_from(model).expect("it is sparse again");
        assert!(at_once.bytes() == model && at_once.memory() <= string.memory());
        assert_eq!(in_parts.memory(), at_once.memory());
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: if cfg!(miri) { 1 } else { 64 },
        failure_persistence: None,
        ..Default::default()
    })]

    #[test]
    fn it_behaves_as_a_vector(seed: u64) {
        let random = &mut Random::new(seed);
        let (mut string, mut model) = (RawString::new(), Vec::new());
        let (mut snapshots, mut before_script) = (Vec::new(), None);
        for _ in 0..if cfg!(miri) { 10 } else { 150 } {
            match (random.below(16), before_script.take()) {
                (0, None) => {
                    before_script = Some((model.clone(), string.sparse().is_some()));
                    string.record(&Meter::default());
                }
                (0, Some(_)) => string.commit(),
                (1 | 2, Some((former, was_sparse))) => {
                    string.rollback();
                    prop_assert!(string.sparse().is_some() || !was_sparse);
                    model = former;
                }
                (step, script) => {
                    before_script = script;
                    match step {
                        3 => {
                            string.lend();
                            snapshots.push((string.clone(), model.clone()));
                        }
                        4 => defrag(&mut string),
                        5 => check_load(&string, &model),
                        6 => snapshots.drain(..).for_each(|(string, model)| check_reads(random, &string, &model)),
                        _ => write(random, &mut string, &mut model),
                    }
                }
            }
            check_reads(random, &string, &model);
        }
    }

    #[test]
    fn few_bits_are_combined_and_compressed_as_their_bytes(seed: u64) {
        let random = &mut Random::new(seed);
        let models = [(); 4].map(|()| {
            let (mut model, spread) = (vec![0; [0, CHUNK + 5, MAX_LEN, MAX_LEN][random.below(4)]], 1 + random.below(600));
            let len = 8 * model.len();
            for _ in 0..[3, 60, 300][random.below(3)].min(len) {
                let bit = [8 * position(random) + random.below(spread), random.below(len)][random.below(4) / 3];
                bits::set(&mut model, (bit % len) as u64, true);
            }
            model
        });
        let strings = models.each_ref().map(|model| RawString::sparse_from(model).unwrap_or_default());
        for op in [Op::And, Op::Or, Op::Xor, Op::Diff, Op::Diff1, Op::AndOr, Op::One] {
            let count = 2 + random.below(3);
            let result = Bitmap::combine(op, &strings.each_ref().map(|string| string.string().bitmap())[..count]);
            let model = bits::combine(op, &models.each_ref().map(Vec::as_slice)[..count]);
            check_reads(random, &result, &model);
            prop_assert_eq!(result.sparse().map(Sparse::memory), RawString::sparse_from(&model).map(|it| it.memory()));
            if let Some(string) = result.sparse() {
                let (mut parts, mut data) = (string.parts(1 + random.below(MAX_LEN)), Vec::new());
                prop_assert_eq!(std::iter::from_fn(|| parts.compress_next(&mut data)).sum::<usize>(), model.len());
                prop_assert!(structures::lzf::decompress(&data, model.len()) == Ok(model));
            }
        }
    }

    #[test]
    fn it_is_combined_and_hashed_as_its_bytes(seed: u64) {
        let random = &mut Random::new(seed);
        let mut sources = [(); 3].map(|()| (RawString::new(), Vec::new()));
        for (string, model) in &mut sources {
            (0..random.below(10)).for_each(|_| write(random, string, model));
            let [ours, plain] = [string.clone(), RawString::from_bytes(model)].map(|string| {
                let (value, mut digest) = (Value::Raw(string), Digest::default());
                digest.value(&value, 0);
                (digest, Fingerprint::of(&value))
            });
            prop_assert_eq!(ours, plain);
        }
        for op in [Op::And, Op::Or, Op::Xor, Op::Not, Op::Diff, Op::Diff1, Op::AndOr, Op::One] {
            let sources = &sources[..if op == Op::Not { 1 } else { 3 }];
            let bitmaps: Vec<_> = sources.iter().map(|(string, _)| string.string().bitmap()).collect();
            let models: Vec<_> = sources.iter().map(|(_, model)| &model[..]).collect();
            prop_assert!(Bitmap::combine(op, &bitmaps).bytes() == bits::combine(op, &models), "{op:?}");
        }
    }
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn the_form_follows_the_density_without_flapping() {
    const BITS: usize = 4 * CHUNK * 8;
    let random = &mut Random::new(1);
    let dense_random: Vec<_> = (0..BITS / 20).map(|_| random.below(BITS)).collect();
    for (bits, changes) in [
        ((0..BITS).step_by(1000).collect(), 1),
        ((0..BITS).step_by(1000).rev().collect(), 1),
        ((0..BITS).step_by(16).collect(), 0),
        (dense_random, 2),
    ] {
        let mut string = RawString::new();
        let forms = bits.into_iter().map(|bit| {
            set_bit(&mut string, bit, true);
            string.sparse().is_some()
        });
        let forms: Vec<_> = std::iter::once(false).chain(forms).collect();
        assert_eq!(forms.windows(2).filter(|pair| pair[0] != pair[1]).count(), changes);
    }
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn a_loaded_file_with_some_zeros_stays_shared() {
    for (empty_chunks, is_shared) in [(1, true), (4, true), (5, false)] {
        let mut bytes = vec![b'x'; 16 * CHUNK];
        bytes[CHUNK..][..empty_chunks * CHUNK].fill(0);
        let mut in_parts = RawString::new();
        bytes.chunks(3000).for_each(|part| in_parts.add_part(part));
        in_parts.finish();
        assert_eq!(in_parts.shared().is_some(), is_shared, "{empty_chunks}");
        assert_eq!(RawString::sparse_from(&bytes).is_none(), is_shared, "{empty_chunks}");
    }
}

#[test]
fn clearing_bits_frees_memory() {
    let mut string = RawString::new();
    string.pad(1 << 29);
    let empty = string.memory();
    string.write_at(5 * CHUNK, &[0xff; 300]);
    for bit in 0..300 * 8 {
        let before = string.memory();
        set_bit(&mut string, 5 * CHUNK * 8 + bit, false);
        assert!(string.memory() <= before);
    }
    assert_eq!(string.memory(), empty);
}

#[test]
fn a_hyperloglog_is_never_sparse() {
    let mut string = RawString::new();
    string.pad(12_304);
    assert!(string.sparse().is_some());
    string.write_at(0, b"HYLL");
    assert!(string.sparse().is_none() && RawString::sparse_from(&string.bytes()).is_none());
}
