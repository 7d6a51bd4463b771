use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::random::test_rng;

/// Elements as anybody would write them down: vector and attributes.
type Model = BTreeMap<Vec<u8>, (Vec<f32>, Option<Vec<u8>>)>;

const DIM: usize = 6;

fn vector(parts: &[f32], quant: Quant) -> Vector {
    Vector::new(parts, quant).expect("finite")
}

fn random_vector(rng: &mut dyn FnMut() -> u64, dim: usize) -> Vec<f32> {
    (0..dim).map(|_| (rng() >> 40) as f32 / (1u64 << 23) as f32 - 1.0).collect()
}

/// Everything that files have of a set.
fn picture(set: &VectorSet) -> String {
    let mut text = format!("{} {:?} {}\n", set.dim(), set.quant(), set.links());
    for at in set.places() {
        let mut raw = Vec::new();
        set.raw(at, &mut raw);
        let neighbours = |level| set.neighbours(at, level).map(|near| near.at).collect::<Vec<_>>();
        let levels: Vec<_> = (0..=set.level(at)).map(neighbours).collect();
        text += &format!("{at} {:?} {:?} {raw:?} {} {levels:?}\n", set.name(at), set.attributes(at), set.norm(at));
    }
    text
}

/// What must hold of every graph.
fn check_graph(set: &VectorSet) {
    for at in set.places() {
        assert!(set.len() == 1 || set.neighbours(at, 0).len() > 0, "{at} is alone");
        for level in 0..=set.level(at) {
            let mut neighbours: Vec<u32> = set.neighbours(at, level).map(|near| near.at).collect();
            assert!(neighbours.len() <= set.most_neighbours(level));
            for other in &neighbours {
                assert!(*other != at && set.level(*other) >= level);
                assert!(set.neighbours(*other, level).any(|near| near.at == at), "{other} does not know {at}");
            }
            neighbours.sort_unstable();
            neighbours.dedup();
            assert_eq!(neighbours.len(), set.neighbours(at, level).len(), "a neighbour twice");
        }
    }
    let any = vector(&vec![1.0; set.dim()], set.quant());
    assert_eq!(set.search(&any, set.len()).len(), set.len(), "level 0 is not connected");
    assert_eq!(set.top_level(), set.places().map(|at| set.level(at)).max().unwrap_or(0));
}

fn check(set: &VectorSet, model: &Model) {
    check_graph(set);
    assert_eq!(set.len(), model.len());
    assert!(set.names_from(Bound::Unbounded).eq(model.keys().map(Vec::as_slice)));
    assert_eq!(set.described(), model.values().filter(|(_, attributes)| attributes.is_some()).count());
    for (name, (parts, attributes)) in model {
        let at = set.find(name).expect("it was added");
        assert_eq!((set.name(at), set.attributes(at)), (&name[..], attributes.as_deref()));
        if set.quant() != Quant::Bits {
            let norm = parts.iter().map(|part| part * part).sum::<f32>().sqrt();
            assert!(set.components(at).iter().zip(parts).all(|(a, b)| (a - b).abs() <= 0.01 * norm + 0.001));
        }
    }
}

/// The set as it comes back from a file that says the numbers of its elements.
fn reloaded(set: &VectorSet, id: impl Fn(u32) -> u64, backwards: bool) -> Result<VectorSet, Misfit> {
    let shape = Shape { dim: set.dim(), quant: set.quant(), links: set.links(), projection: set.projection().cloned() };
    let mut loader = Loader::new(shape);
    let mut places: Vec<u32> = set.places().collect();
    if backwards {
        places.reverse();
    }
    for at in places {
        let mut raw = Vec::new();
        set.raw(at, &mut raw);
        let vector = Vector::from_bytes(&raw, set.dim(), set.quant(), set.norm(at), set.range(at)).expect("as it was");
        let neighbours: Vec<Vec<u64>> =
            (0..=set.level(at)).map(|level| set.neighbours(at, level).map(|near| id(near.at)).collect()).collect();
        let (name, attributes) = (set.name(at), set.attributes(at));
        loader.add(&LoadedNode { name, attributes, vector: &vector, id: id(at), neighbours: &neighbours })?;
    }
    loader.finish()
}

fn quants() -> impl Strategy<Value = Quant> {
    prop_oneof![Just(Quant::Floats), Just(Quant::Bytes), Just(Quant::Bits)]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, failure_persistence: None, ..Default::default() })]

    #[test]
    fn behaves_as_a_map_and_leaves_clones_alone(
        quant in quants(),
        links in 4usize..9,
        steps in proptest::collection::vec((0u8..10, 0u8..60, any::<u64>()), 1..300),
        clone_at in 0usize..300,
    ) {
        let mut set = VectorSet::of(Shape { dim: DIM, quant, links, projection: None });
        let mut model = Model::new();
        let mut copy = None;
        for (i, (what, name, seed)) in steps.into_iter().enumerate() {
            let name = format!("e{name}").into_bytes();
            match what {
                0..=5 => {
                    // Some have the same vector.
                    let parts = random_vector(&mut test_rng(seed % 40), DIM);
                    let is_new = set.add(&name, &vector(&parts, quant), 20);
                    prop_assert_eq!(is_new, !model.contains_key(&name));
                    model.entry(name).or_default().0 = parts;
                }
                6 => {
                    let attributes = (seed % 3 > 0).then(|| seed.to_string().into_bytes());
                    prop_assert_eq!(set.describe(&name, attributes.as_deref()), model.contains_key(&name));
                    model.entry(name).and_modify(|element| element.1 = attributes);
                }
                _ => prop_assert_eq!(set.remove(&name), model.remove(&name).is_some()),
            }
            if i == clone_at {
                copy = Some((set.clone(), model.clone(), picture(&set)));
            }
        }
        check(&set, &model);
        if let Some((copy, model, as_it_was)) = copy {
            check(&copy, &model);
            prop_assert_eq!(picture(&copy), as_it_was);
        }
    }

    #[test]
    fn files_have_all_that_changes_depend_on(
        quant in quants(),
        first in proptest::collection::vec((0u8..10, 0u8..200, any::<u64>()), 1..200),
        then in proptest::collection::vec((0u8..10, 0u8..200, any::<u64>()), 0..60),
        factor in 1u64..1 << 40,
    ) {
        let change = |set: &mut VectorSet, steps: &[(u8, u8, u64)]| {
            for (what, name, seed) in steps {
                let name = name.to_string().into_bytes();
                match what {
                    0..=6 => drop(set.add(&name, &vector(&random_vector(&mut test_rng(*seed), DIM), quant), 10)),
                    _ => drop(set.remove(&name)),
                }
            }
        };
        let mut set = VectorSet::of(Shape { dim: DIM, quant, links: 4, projection: None });
        change(&mut set, &first);
        for backwards in [false, true] {
            let mut again = reloaded(&set, |at| u64::from(at) + 1, backwards).expect("it is sound");
            prop_assert_eq!(picture(&again), picture(&set));
            let mut set = set.clone();
            change(&mut set, &then);
            change(&mut again, &then);
            prop_assert_eq!(picture(&again), picture(&set));
        }
        // Other numbers, as Redis has them after many changes, make the same graph at other places.
        let other = reloaded(&set, |at| (u64::from(at) + 1) * factor, true).expect("it is sound");
        check_graph(&other);
        prop_assert!(other.names_from(Bound::Unbounded).eq(set.names_from(Bound::Unbounded)));
        for at in set.places() {
            let of = |set: &VectorSet| -> Vec<Vec<u8>> {
                let at = set.find(set.name(at)).unwrap_or_default();
                set.neighbours(at, 0).map(|near| set.name(near.at).to_vec()).collect()
            };
            let there = other.find(set.name(at)).expect("all came");
            let neighbours: Vec<Vec<u8>> = other.neighbours(there, 0).map(|near| other.name(near.at).to_vec()).collect();
            prop_assert_eq!(neighbours, of(&set));
        }
    }

    #[test]
    fn a_search_finds_what_a_look_at_all_finds(quant in quants(), seed: u64, len in 1usize..200, removed in 0usize..100) {
        let mut rng = test_rng(seed);
        let mut set = VectorSet::of(Shape { dim: DIM, quant, ..Shape::default() });
        for i in 0..len {
            set.add(i.to_string().as_bytes(), &vector(&random_vector(&mut rng, DIM), quant), 40);
        }
        (0..removed.min(len - 1)).for_each(|i| assert!(set.remove((i * 7 % len).to_string().as_bytes()) || i * 7 >= len));
        let wanted = vector(&random_vector(&mut rng, DIM), quant);
        let all = set.search_all(&wanted, usize::MAX, &mut |_| true);
        prop_assert_eq!(all.len(), set.len());
        prop_assert!(all.is_sorted_by(|a, b| a.distance <= b.distance));
        // Whoever looks for all finds all: nobody is cut off.
        prop_assert_eq!(&set.search(&wanted, set.len()), &all);
        prop_assert_eq!(&set.search(&wanted, set.len() + 5000), &all);
        let even = |at: u32| at.is_multiple_of(2);
        let some: Vec<Found> = all.iter().copied().filter(|found| even(found.at)).collect();
        prop_assert_eq!(&set.search_among(&wanted, set.len(), u64::MAX, &mut |at| even(at)), &some);
        prop_assert_eq!(set.search_all(&wanted, 3, &mut |at| even(at)), some[..some.len().min(3)].to_vec());
        prop_assert!(set.search_among(&wanted, set.len(), 5, &mut |at| even(at)).len() <= 5);
    }
}

#[test]
fn nine_of_ten_nearest_are_found_with_little_effort() {
    let (dim, len) = (16, 500);
    let mut rng = test_rng(3);
    for quant in [Quant::Floats, Quant::Bytes] {
        let mut set = VectorSet::of(Shape { dim, quant, ..Shape::default() });
        for i in 0..len {
            set.add(format!("{i}").as_bytes(), &vector(&random_vector(&mut rng, dim), quant), 50);
        }
        let (mut found, tries) = (0, 20);
        for _ in 0..tries {
            let wanted = vector(&random_vector(&mut rng, dim), quant);
            let truth = set.search_all(&wanted, 10, &mut |_| true);
            found += set.search(&wanted, 30).iter().take(10).filter(|near| truth.contains(near)).count();
        }
        assert!(found * 10 >= tries * 10 * 9, "{quant:?}: {found} of {}", tries * 10);
    }
}

#[test]
fn repeated_vectors_are_found_also_after_removals() {
    for (quant, noise) in [(Quant::Bytes, 0.0), (Quant::Floats, 0.0), (Quant::Floats, 0.01)] {
        let (mut set, mut rng) = (VectorSet::of(Shape { dim: 16, quant, links: 4, projection: None }), test_rng(1));
        let texts = Vec::from_iter((0..12).map(|_| random_vector(&mut rng, 16)));
        for (text, copy) in (0..12).flat_map(|text| (0..30).map(move |copy| (text, copy))) {
            let parts = texts[usize::from(text)].iter().zip(random_vector(&mut rng, 16)).map(|(a, b)| a + noise * b);
            set.add(&[text, copy], &vector(&Vec::from_iter(parts), quant), 100);
        }
        for removed in [0..0, 0..20] {
            removed.for_each(|copy| (0..12).for_each(|text| assert!(set.remove(&[text, copy]))));
            check_graph(&set);
            for (text, parts) in (0..).zip(&texts) {
                assert_eq!(set.name(set.search(&vector(parts, quant), 200)[0].at)[0], text, "{quant:?} {noise}");
            }
        }
    }
}

#[test]
fn islands_are_joined_when_a_graph_is_loaded() {
    // In each island of nine equal vectors, all links are taken.
    let (mut loader, mut rng) = (Loader::new(Shape { dim: DIM, links: 4, ..Shape::default() }), test_rng(1));
    for first in [1, 10, 19, 28] {
        let vector = &vector(&random_vector(&mut rng, DIM), Quant::Bytes);
        for id in first..first + 9 {
            let neighbours = &[(first..first + 9).filter(|other| *other != id).collect()];
            loader.add(&LoadedNode { name: &[id as u8], attributes: None, vector, id, neighbours }).expect("it fits");
        }
    }
    let set = loader.finish().expect("it is sound");
    check_graph(&set);
    let again = reloaded(&set, |at| u64::from(at) + 1, false).expect("it is sound");
    assert_eq!(picture(&again), picture(&set), "a replica has its primary's graph");
}

#[test]
fn fewer_components_keep_the_likeness() {
    let projection = Projection::new(3, 2).expect("small");
    // The cells of Redis' matrix: a component is 1 / √3, or that below zero.
    assert_eq!(
        projection.to_bytes(),
        [1.0, 1.0, 1.0, 1.0, -1.0, 1.0].map(|sign: f32| sign * 0.57735026).map(f32::to_le_bytes).concat()
    );
    assert!(Projection::from_bytes(3, 2, &projection.to_bytes()).is_some());
    assert!(Projection::from_bytes(3, 3, &projection.to_bytes()).is_none());
    assert!(Projection::new(usize::MAX, 2).is_none() && Projection::new(1 << 20, 1 << 20).is_none());
}

#[test]
fn vectors_are_kept_as_the_peer_keeps_them() {
    // VEMB … RAW on Redis 8.0.
    let raw = |parts: &[f32], quant| {
        let (mut set, mut raw) = (VectorSet::of(Shape { dim: parts.len(), quant, ..Shape::default() }), Vec::new());
        set.add(b"e", &vector(parts, quant), 1);
        set.raw(0, &mut raw);
        (raw, set.norm(0), set.range(0))
    };
    assert_eq!(raw(&[1.0, 2.0, 3.0], Quant::Bytes), (vec![42, 85, 127], 3.7416575, 0.8017837));
    assert_eq!(raw(&[1.0, 2.0, 3.5], Quant::Bytes), (vec![36, 73, 127], 4.1533117, 0.842701));
    assert_eq!(raw(&[1.0, -2.0, 3.0], Quant::Bits), (vec![5, 0, 0, 0, 0, 0, 0, 0], 3.7416575, 0.0));
    assert_eq!(raw(&[0.0, 0.0], Quant::Bytes), (vec![0, 0], 1.0, 0.0));
    assert!(Vector::new(&[f32::INFINITY], Quant::Bytes).is_none() && Vector::new(&[f32::NAN], Quant::Bytes).is_none());
    assert!(Vector::new(&[f32::MAX, f32::MAX], Quant::Floats).is_none());
}

#[test]
fn links_that_one_end_denies_are_refused() {
    let mut set = VectorSet::of(Shape { dim: 2, ..Shape::default() });
    (0..5).for_each(|i| assert!(set.add(&[i], &vector(&[1.0, f32::from(i)], Quant::Bytes), 9)));
    assert!(reloaded(&set, |at| u64::from(at) + 1, false).is_ok());
    // The last one has another number for itself than for others.
    let asked = std::cell::Cell::new(0);
    let wrong = |at: u32| {
        asked.set(asked.get() + 1);
        u64::from(at) + if asked.get() == 3 { 90 } else { 1 }
    };
    assert_eq!(reloaded(&set, wrong, false).err(), Some(Misfit));
    assert_eq!(reloaded(&set, |_| 0, false).err(), Some(Misfit));
    assert_eq!(reloaded(&set, |_| 7, false).err(), Some(Misfit));
}

#[test]
fn a_new_element_has_at_most_m_neighbours_on_each_level() {
    let (mut set, mut rng) = (VectorSet::of(Shape { dim: 4, links: 8, ..Shape::default() }), test_rng(1));
    for name in (0..200u8).map(|n| [n]) {
        set.add(&name, &vector(&random_vector(&mut rng, 4), Quant::Bytes), 50);
        let at = set.find(&name).expect("it was added");
        assert!((0..=set.level(at)).all(|level| set.neighbours(at, level).len() <= 8));
    }
    assert!(set.places().any(|at| set.neighbours(at, 0).len() > 8), "later elements fill level 0");
}

#[test]
fn a_set_that_was_rolled_back_goes_on_as_its_twin() {
    use structures::undo::{Meter, Record};
    let change = |set: &mut VectorSet, seed: u64, count: usize| {
        let mut rng = test_rng(seed);
        for _ in 0..count {
            let name = [(rng() >> 56) as u8];
            match rng() >> 62 {
                0 => set.remove(&name),
                1 => set.describe(&name, Some(b"{}")),
                _ => set.add(&name, &vector(&random_vector(&mut rng, 4), Quant::Bytes), 10),
            };
        }
    };
    let mut set = VectorSet::of(Shape { dim: 4, links: 4, ..Shape::default() });
    for round in 0..6 {
        let mut twin = set.clone();
        set.record(&Meter::default());
        change(&mut set, 100 + round, 100);
        let snapshot = set.clone();
        (0..=255 - 50 * round as u8).for_each(|name| _ = set.remove(&[name]));
        set.rollback();
        assert!(!set.is_recording() && !snapshot.is_recording());
        change(&mut set, round, 100);
        change(&mut twin, round, 100);
        check_graph(&set);
        assert_eq!((picture(&set), set.described()), (picture(&twin), twin.described()));
    }
}
