//! Tests of compressed strings and their dictionaries.

use structures::random::Random;

use super::*;

/// 1 KB of words from one of many vocabularies. Only a dictionary of that vocabulary compresses it.
fn text(vocabulary: u64, random: &mut Random) -> Vec<u8> {
    let word = |number: u64| {
        let mut letters = Random::new(vocabulary << 32 | number);
        (0..32).map(move |_| letters.draw() as u8)
    };
    (0..32).flat_map(|_| word(random.modulo(500))).collect()
}

/// Compresses `count` strings as a load does. Returns the last result and the number of trainings.
fn feed(compressor: &Compressor, count: usize, mut next: impl FnMut() -> Vec<u8>) -> (Option<Compressed>, usize) {
    let (mut last, mut trainings) = (None, 0);
    for _ in 0..count {
        trainings += usize::from(compressor.start_training(false).map(|training| training.run(|| ())).is_some());
        let plain = next();
        last = if let Outcome::Compressed(string) = compressor.compress(&plain) { Some(string) } else { None };
        assert!(last.as_ref().is_none_or(|string| string.to_vec() == plain));
    }
    (last, trainings)
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn other_data_get_another_dictionary_and_the_old_one_ends_with_its_last_string() {
    let (compressor, mut random) = (Compressor::default(), Random::new(1));
    let (old, trainings) = feed(&compressor, 6000, || text(1, &mut random));
    let old = old.expect("the dictionary knows its words").store();
    assert_eq!((trainings, old.is_outdated()), (1, false));
    let plain = old.to_vec();

    let new = feed(&compressor, 2500, || text(2, &mut random)).0.expect("there is a dictionary for the new words");
    assert!(old.is_outdated() && !new.is_outdated() && new.memory() < 400);
    let totals = &compressor.totals;
    compressor.reset();
    assert_eq!((old.to_vec(), totals.dictionaries.get()), (plain, 2));
    drop((old.duplicate().store(), old, new));
    let left =
        [&totals.dictionaries, &totals.dictionary_bytes, &totals.values, &totals.plain_bytes, &totals.saved_bytes];
    assert_eq!(left.map(Counter::get), [0; 5]);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn random_data_get_no_dictionary_and_do_not_hide_compressible_data() {
    let (compressor, mut random) = (Compressor::default(), Random::new(1));
    let (_, trainings) = feed(&compressor, 8000, || (0..128).flat_map(|_| random.draw().to_le_bytes()).collect());
    assert_eq!((trainings, compressor.totals.dictionaries.get(), compressor.totals.compressions.get()), (1, 0, 0));
    assert!(feed(&compressor, 1, || b"words ".repeat(200)).0.is_some());
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_load_of_many_kinds_of_data_gets_a_larger_dictionary() {
    let (compressor, mut random) = (Compressor::default(), Random::new(1));
    let mut stored = |count| -> usize {
        let sizes = (0..count).map(|at| {
            compressor.start_training(false).into_iter().for_each(Training::run_in_load);
            if let Outcome::Compressed(it) = compressor.compress(&text(at % 8, &mut random)) {
                it.memory()
            } else {
                1024
            }
        });
        sizes.sum()
    };
    let [_, small, _, large] = [1100, 100, 3000, 100].map(&mut stored);
    assert!(large < small * 3 / 4, "{small} {large}");
}

#[test]
fn a_reset_discards_the_training_in_progress() {
    let compressor = Compressor::default();
    assert!(matches!(compressor.compress(&b"secret".repeat(100)), Outcome::Compressed(_)));
    assert!(compressor.start_training(false).is_none());
    let training = compressor.start_training(true).expect("there is a sample");
    compressor.reset();
    training.run(|| ());
    assert!(!compressor.is_trained() && !compressor.is_starting());
}

#[test]
fn only_stored_strings_count() {
    let compressor = Compressor::default();
    let attempt = compressor.force(&[b'x'; 1000]).expect("it is not a HyperLogLog");
    assert_eq!(compressor.totals.values.get(), 0);
    let stored = attempt.store();
    drop(stored.duplicate());
    assert_eq!((compressor.totals.values.get(), compressor.totals.memory.get()), (1, stored.memory() as u64));
}

#[test]
fn a_small_memory_limit_trains_on_fewer_samples() {
    for (limit, trainings) in [(8 << 20, 1), (1 << 30, 0)] {
        let (compressor, mut random) = (Compressor::default(), Random::new(1));
        compressor.set_memory_limit(limit);
        assert_eq!(feed(&compressor, 200, || text(1, &mut random)).1, trainings);
    }
}
