use structures::random::Random;

use super::*;

const SPACE: Space = Space { element: Element::Float32, dimensions: 8, metric: Metric::L2 };
const HNSW: Hnsw = Hnsw { m: 8, ef_construction: 40, ef_runtime: 10 };
const NEAREST: Goal = Goal::Nearest { k: 10, ef: 20 };

fn encode(space: Space, components: &[f64]) -> Option<Vector> {
    let mut bytes = Vec::new();
    components.iter().try_for_each(|number| space.element.encode(*number, &mut bytes))?;
    space.vector(&bytes)
}

fn draw(random: &mut Random) -> Vector {
    encode(SPACE, &[(); 8].map(|()| random.below(1000) as f64 / 1000.0)).unwrap()
}

fn settle(vectors: &mut Vectors) {
    while vectors.backlog() > 0 {
        let plans = Vec::from_iter((0..16).map_while(|nth| vectors.plan(nth)));
        vectors.apply(plans);
    }
}

fn recall(vectors: &Vectors, goal: Goal, among: Option<&[DocId]>) -> f64 {
    let (mut random, mut found, mut expected) = (Random::new(9), 0, 0);
    for _ in 0..40 {
        let vector = &draw(&mut random);
        let [approximate, exact] = [false, true].map(|is_exact| {
            vectors.search(&Probe { vector, goal, is_exact, among, accepts: &|_| true }, &Budget::unlimited()).unwrap()
        });
        found += approximate.iter().filter(|neighbour| exact.contains(neighbour)).count();
        expected += exact.len().max(approximate.len());
    }
    found as f64 / expected as f64
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn recall_and_memory_hold_under_churn() {
    const DOCS: u32 = 1800;
    let (mut random, mut vectors, mut sizes) = (Random::new(1), Vectors::new(SPACE, Some(HNSW)), Vec::new());
    let among = Vec::from_iter((0..DOCS).filter(|doc| doc % 4 != 0));
    for _ in 0..3 {
        for doc in 0..DOCS {
            // The last hundred changes stay in the backlog.
            if doc % 100 == 0 {
                settle(&mut vectors);
            }
            vectors.set(doc, vec![draw(&mut random)]);
        }
        assert!(recall(&vectors, NEAREST, None) > 0.95);
        assert!(recall(&vectors, NEAREST, Some(&among)) > 0.95);
        assert!(recall(&vectors, Goal::Within { radius: 0.3, epsilon: 0.01 }, None) > 0.98);
        sizes.push(vectors.memory());
    }
    assert!(sizes[2] < sizes[1] * 102 / 100, "{sizes:?}");
    (0..DOCS).for_each(|doc| vectors.set(doc, Vec::new()));
    assert!(vectors.memory() < sizes[2] - DOCS as usize * SPACE.vector_bytes() / 2);
    settle(&mut vectors);
    assert_eq!(vectors.memory(), 0);
}

#[test]
fn copies_of_one_vector_do_not_trap_searches() {
    let (mut random, mut vectors) = (Random::new(2), Vectors::new(SPACE, Some(HNSW)));
    let copy = encode(SPACE, &[0.0; 8]).unwrap();
    for doc in 0..1600 {
        vectors.set(doc, vec![if doc < 400 { copy.clone() } else { draw(&mut random) }]);
    }
    settle(&mut vectors);
    assert!(recall(&vectors, NEAREST, None) > 0.95);
}

#[test]
fn a_plan_for_a_replaced_vector_is_ignored() {
    let (mut random, mut vectors) = (Random::new(3), Vectors::new(SPACE, Some(HNSW)));
    vectors.set(0, vec![draw(&mut random)]);
    let plan = vectors.plan(0).unwrap();
    vectors.set(0, vec![draw(&mut random)]);
    vectors.apply([plan]);
    assert_eq!(vectors.backlog(), 1);
}

#[test]
fn every_element_type_gives_the_textbook_distances() {
    use Element::*;
    let dot = |a: &[f64], b: &[f64]| a.iter().zip(b).map(|(a, b)| a * b).sum::<f64>();
    for element in [Float32, Float64, BFloat16, Float16, Int8, UInt8] {
        let lowest = if element == UInt8 { 0 } else { -3 };
        let [a, b] = [7, 11].map(|period| Vec::from_iter((0..70).map(|at| f64::from(lowest + at % period))));
        let (aa, ab, bb) = (dot(&a, &a), dot(&a, &b), dot(&b, &b));
        let cosine = 1.0 - ab / (aa * bb).sqrt();
        for (metric, expected) in
            [(Metric::L2, aa + bb - 2.0 * ab), (Metric::InnerProduct, 1.0 - ab), (Metric::Cosine, cosine)]
        {
            let space = Space { element, dimensions: 70, metric };
            assert_eq!(space.distance(&encode(space, &a).unwrap(), &encode(space, &b).unwrap()), expected);
            assert_eq!(encode(space, &[f64::NAN; 70]), None);
        }
    }
}

#[test]
fn large_components_do_not_overflow() {
    let space = Space { metric: Metric::Cosine, ..SPACE };
    assert_eq!(space.distance(&encode(space, &[1e30; 8]).unwrap(), &encode(space, &[-1e30; 8]).unwrap()), 2.0);
}
