//! A moment of what the fuzzers do for hours: each target takes its seeds, and copies of them that were changed at random.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use hostile::TARGETS;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

/// Changed copies that each target takes. `HOSTILE_COPIES` asks for more, `RUBELLITE_SEED` for others.
const COPIES: usize = if cfg!(long_tests) { 600 } else { 20 };

const SEEDS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../fuzz/seeds");

fn seeds(name: &str) -> Vec<(PathBuf, Vec<u8>)> {
    let folder = Path::new(SEEDS).join(name);
    let entries = fs::read_dir(&folder).unwrap_or_else(|why| panic!("{}: {why}", folder.display()));
    let mut paths: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    paths.sort();
    paths.into_iter().map(|path| (path.clone(), fs::read(path).expect("a seed"))).collect()
}

/// One change: what a careless editor, a cut line or a broken disk does.
fn change(bytes: &mut Vec<u8>, other: &[u8], random: &mut SmallRng) {
    const ODD: [u8; 10] = [0, 0x7f, 0x80, 0xff, b'\n', b'\r', b' ', b'"', b'-', b'9'];
    let at = random.random_range(0..=bytes.len());
    let len = random.random_range(0..=16.min(bytes.len() - at));
    match random.random_range(0..6) {
        0 if at < bytes.len() => bytes[at] ^= 1 << random.random_range(0..8),
        1 if at < bytes.len() => bytes[at] = ODD[random.random_range(0..ODD.len())],
        2 => drop(bytes.drain(at..at + len)),
        3 => {
            let piece = bytes[at..at + len].to_vec();
            bytes.splice(at..at, piece);
        }
        4 => {
            let from = random.random_range(0..=other.len());
            bytes.truncate(at);
            bytes.extend_from_slice(&other[from..]);
        }
        _ => bytes.insert(at, random.random()),
    }
}

#[test]
fn every_reader_survives_seeds_and_what_is_near_them() {
    let copies = std::env::var("HOSTILE_COPIES").map_or(COPIES, |n| n.parse().expect("a number"));
    let first: u64 = std::env::var("RUBELLITE_SEED").map_or(0, |n| n.parse().expect("a number"));
    std::thread::scope(|scope| {
        for target in TARGETS {
            scope.spawn(move || {
                let seeds = seeds(target.name);
                assert!(!seeds.is_empty(), "{} has no seeds", target.name);
                for (path, seed) in &seeds {
                    let outcome = std::panic::catch_unwind(|| hostile::run(target.name, seed));
                    assert!(outcome.is_ok(), "{}", path.display());
                }
                for n in first..first + copies as u64 {
                    let mut random = SmallRng::seed_from_u64(n);
                    let mut bytes = seeds[random.random_range(0..seeds.len())].1.clone();
                    for _ in 0..random.random_range(1..5) {
                        let other = &seeds[random.random_range(0..seeds.len())].1;
                        change(&mut bytes, other, &mut random);
                    }
                    let outcome = std::panic::catch_unwind(|| hostile::run(target.name, &bytes));
                    assert!(outcome.is_ok(), "{} copy {n}: b\"{}\"", target.name, bytes.escape_ascii());
                }
            });
        }
    });
}

/// The campaign and the nightly job take the names of the targets from that directory.
#[test]
fn every_target_can_be_fuzzed() {
    let entries = fs::read_dir(SEEDS).expect("the directory of seeds");
    let fuzzed = BTreeSet::from_iter(entries.map(|entry| entry.expect("an entry").file_name()));
    assert_eq!(fuzzed, TARGETS.iter().map(|target| target.name.into()).collect());
}
