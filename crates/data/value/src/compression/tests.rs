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
        assert!(last.as_ref().is_none_or(|string| string.bytes() == plain));
    }
    (last, trainings)
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn other_data_get_another_dictionary_and_the_old_one_ends_with_its_last_string() {
    let (compressor, mut random) = (Compressor::default(), Random::new(1));
    let (old, trainings) = feed(&compressor, 6000, || text(1, &mut random));
    let old = old.expect("the dictionary knows its words");
    assert_eq!((trainings, old.is_outdated()), (1, false));
    let plain = old.bytes().into_owned();

    let new = feed(&compressor, 2500, || text(2, &mut random)).0.expect("there is a dictionary for the new words");
    assert!(old.is_outdated() && !new.is_outdated() && new.memory() < 400);
    let totals = &compressor.totals;
    compressor.reset();
    assert_eq!((old.bytes().into_owned(), totals.dictionaries.get()), (plain, 2));
    drop((old.clone(), old, new));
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
fn hot_strings_are_cached_within_the_limit_until_they_cool() {
    let (compressor, plain) = (Compressor::default(), vec![b'x'; 1000]);
    let Totals { cache, decompressions, .. } = &*compressor.totals;
    cache.set_limit(1500);
    let [mut first, second] = [(); 2].map(|()| compressor.force(&plain).expect("it is not a HyperLogLog"));
    let decompressions_in_100_reads = |string: &Compressed| {
        let before = decompressions.get();
        (0..100).for_each(|_| assert_eq!(string.bytes(), plain));
        decompressions.get() - before
    };
    assert_eq!([&first, &second].map(decompressions_in_100_reads), [2, 100]);
    assert_eq!([true, false, true].map(|ends_period| first.age(ends_period)), [false, false, true]);
    first.drop_cached();
    assert_eq!(decompressions_in_100_reads(&second), 1);
    cache.set_limit(0);
    assert!(second.age(false), "it is hot, but there is no room");
    drop(second);
    compressor.totals.parts_cache.set_limit(1500);
    crate::StringRef::Compressed(&first).with_part(|_| ());
    assert_eq!(decompressions_in_100_reads(&first), 1);
    assert_eq!(cache.bytes(), 0);
}
