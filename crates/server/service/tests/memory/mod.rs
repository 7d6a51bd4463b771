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

/// A key with a template of its own.
fn token(n: usize) -> String {
    format!("app:{n}:refresh_token:abcdef{n:026x}")
}

#[test]
fn a_replica_that_has_used_up_its_templates_packs_a_full_sync_like_a_new_one() {
    Instance::lend(8, |primary| {
        Instance::lend(8, |replica| {
            for keys in [0..4200, 4200..5000] {
                primary.run(&["FLUSHALL SYNC".to_owned()]);
                replica.run(&["FLUSHALL SYNC".to_owned()]);
                primary.run(&Vec::from_iter(keys.map(|n| format!("SET {} 1", token(n)))));
                primary.copy_into(replica, Route::FullSync);
            }
            assert_eq!(replica.integer(&format!("MEMORY USAGE {}", token(4999))), 32);
            assert!(replica.memory() <= primary.memory_of_copy(Route::FullSync, 8) + 8 * BYTES_PER_SHARD);
        });
    });
}

#[test]
fn restored_keys_have_the_templates_of_a_load() {
    Instance::lend(8, |server| {
        server.run(&Vec::from_fn(257, |n| format!("SET {} 1", token(n))));
        let script = "redis.call('RESTORE',KEYS[2],0,redis.call('DUMP',KEYS[1]))";
        server.run(&[format!("EVAL {script} 2 {} {}", token(0), token(257))]);
        let sizes = [255, 256, 257].map(|n| server.integer(&format!("MEMORY USAGE {}", token(n))));
        assert_eq!(sizes, [32, 64, 32]);
    });
}

#[test]
fn a_key_takes_the_same_whether_its_ttl_came_with_it_or_later() {
    Instance::lend(8, |server| {
        server.run(&["SET user:100000 x EX 9999", "SET user:100001 x", "EXPIRE user:100001 9999"].map(String::from));
        assert_eq!(server.integer("MEMORY USAGE user:100001"), server.integer("MEMORY USAGE user:100000"));
    });
}

#[test]
fn a_small_sorted_set_is_packed_although_plain_words_double_its_length() {
    Instance::lend(8, |server| {
        let add = |n: usize| match n.is_power_of_two() {
            true => format!("ZADD z {n} {}", "w".repeat(1 + n.ilog2() as usize)),
            false => format!("ZADD z {n} https://example.com/products/{}", 1000 + n),
        };
        server.run(&Vec::from_iter((1..=100).map(add)));
        assert!(server.integer("MEMORY USAGE z") < 2000);
    });
}
