//! The guarantees of the memory guide, for every data type: a data set that fits still fits when it is loaded again,
//! and removing data does not make it larger. `RUBELLITE_SEED` chooses other sizes and other elements to remove.

mod copies;
mod workloads;

use std::collections::BTreeSet;

use structures::random::Random;
use value::Value;

use self::copies::{Instance, Route};
use self::workloads::{Generator, HASHES, OTHERS, Workload};

/// Beyond the workload's tolerance, a copy may be larger by a table for each shard.
const BYTES_PER_SHARD: u64 = 256;

/// Runs the workloads, and returns the names of their types.
fn check(workloads: &[Generator]) -> BTreeSet<String> {
    let seed = std::env::var("RUBELLITE_SEED").map_or(0, |text| text.parse().expect("RUBELLITE_SEED is a number"));
    let (mut random, mut failures, mut types) = (Random::new(seed), Vec::new(), BTreeSet::new());
    for (name, generate) in workloads {
        let workload = Workload::generate(*generate, random.draw());
        let shards = [[1, 32], [32, 1]][random.below(2)];
        Instance::lend(shards[0], |source| {
            let mut check_copies = |source: &mut Instance<'_>, stage: &str| {
                let before = source.memory();
                for route in Route::ALL {
                    let after = source.memory_of_copy(route, shards[1]);
                    println!("{name}, {stage}, {route:?}, {shards:?} shards: {before} to {after}");
                    if after > before + before * workload.tolerance_percent / 100 + shards[1] as u64 * BYTES_PER_SHARD {
                        failures.push(format!("{name}, {stage}: {before} bytes, and {after} after {route:?}"));
                    }
                }
            };
            source.run(&workload.writes);
            types.extend(source.types());
            check_copies(source, "as written");
            let full = source.memory();
            let mut peak = full;
            for removals in workload.removals.chunks(50) {
                source.run(removals);
                peak = peak.max(source.memory());
            }
            if !workload.removals.is_empty() {
                check_copies(source, "after removals");
            }
            if peak > full + full * workload.growth_percent / 100 {
                failures.push(format!("{name}: removals took {full} bytes to {peak}"));
            }
            source.run(&["FLUSHALL SYNC".to_owned()]);
            assert_eq!(source.memory(), 0, "{name}");
        });
    }
    assert!(failures.is_empty(), "seed {seed}:\n{}", failures.join("\n"));
    types
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_size_of_hashes_does_not_depend_on_their_history() {
    check(HASHES);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_size_of_all_other_types_does_not_depend_on_their_history() {
    let types = check(OTHERS);
    let missing: Vec<_> = Value::type_names().filter(|name| *name != "hash" && !types.contains(*name)).collect();
    assert!(missing.is_empty(), "there is no workload for {missing:?}");
}

#[test]
fn the_field_names_of_a_flushed_keyspace_do_not_count_while_it_is_freed() {
    Instance::lend(8, |server| {
        let writes = Vec::from_fn(100, |n| format!("HSET {n} first_name_{n} 1 second_name_{n} 2"));
        server.run(&writes);
        let (before, flushed) = (server.memory(), server.flush());
        assert_eq!(server.memory(), 0);
        server.run(&writes);
        drop(flushed);
        assert_eq!(server.memory(), before);
    });
}

#[test]
fn a_list_of_field_names_counts_once_however_it_arrives() {
    let name = "n".repeat(60);
    for (lists, expected) in [(1, 0..20_000), (200, 200 * 240..200 * 400)] {
        let hset = |n: usize| format!("HSET {n} a{name}{} 1 b{name} 2 c{name} 3 d{name} 4", n % lists);
        Instance::lend(8, |source| {
            source.run(&Vec::from_fn(200, hset));
            assert!(expected.contains(&source.memory()), "{lists} lists: {}", source.memory());
            for route in Route::ALL {
                let memory = source.memory_of_copy(route, 16);
                assert!(expected.contains(&memory), "{lists} lists after {route:?}: {memory}");
            }
            let usage: u64 = (0..200).map(|n| source.integer(&format!("MEMORY USAGE {n}"))).sum();
            assert!((expected.start..source.memory()).contains(&usage), "{lists} lists: {usage}");
        });
    }
}
