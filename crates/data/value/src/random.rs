//! Random choices, from a source of random words that the caller gives.

/// A number below `n`, which is not 0.
pub(crate) fn below(rng: &mut dyn FnMut() -> u64, n: usize) -> usize {
    ((u128::from(rng()) * n as u128) >> 64) as usize
}

/// How many attempts in a row may fail before [`draw_repeated`] lists what it can draw.
const ATTEMPTS: u32 = 100;

/// Shows `count` random things to `f`, perhaps several times, until it returns false. An `attempt` fails if it hits something that is
/// not among `all`, which are listed only if that happens nearly always.
pub(crate) fn draw_repeated<T: Copy>(
    count: usize,
    rng: &mut dyn FnMut() -> u64,
    attempt: impl Fn(&mut dyn FnMut() -> u64) -> Option<T>,
    all: impl FnOnce() -> Vec<T>,
    mut f: impl FnMut(T) -> bool,
) {
    for done in 0..count {
        let Some(drawn) = (0..ATTEMPTS).find_map(|_| attempt(rng)) else {
            let all = all();
            (done..count).all(|_| !all.is_empty() && f(all[below(rng, all.len())]));
            return;
        };
        if !f(drawn) {
            return;
        }
    }
}

/// Chooses `count` different things by their indexes below `total`, among those that `get` accepts. Every choice is equally likely.
/// `None` if a [`Selection`] is the faster way: when `count` is large, or `get` accepts too few.
pub(crate) fn draw_distinct<T>(
    total: usize,
    count: usize,
    rng: &mut dyn FnMut() -> u64,
    get: impl FnMut(usize) -> Option<T>,
) -> Option<Vec<T>> {
    if count > total / 10 {
        return None;
    }
    let mut seen = structures::hash::Set::with_capacity_and_hasher(count, structures::hash::State);
    let draws = (0..total / 8).map(|_| below(rng, total)).filter(|at| seen.insert(*at));
    Some(draws.filter_map(get).take(count).collect::<Vec<_>>()).filter(|drawn| drawn.len() == count)
}

/// Chooses `count` of `total` things that pass by one after the other; every choice of that size is equally likely.
pub(crate) struct Selection {
    left: usize,
    wanted: usize,
}

impl Selection {
    pub(crate) fn new(total: usize, count: usize) -> Self {
        Self { left: total, wanted: count.min(total) }
    }

    /// Whether the next thing is chosen.
    pub(crate) fn next(&mut self, rng: &mut dyn FnMut() -> u64) -> bool {
        let chosen = self.wanted == self.left || self.wanted > 0 && below(rng, self.left) < self.wanted;
        self.left -= 1;
        self.wanted -= usize::from(chosen);
        chosen
    }
}

#[cfg(test)]
pub(crate) fn test_rng(seed: u64) -> impl FnMut() -> u64 {
    let mut random = structures::random::Random::new(seed);
    move || random.draw()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_choice_is_equally_likely() {
        let mut rng = test_rng(7);
        let mut seen = [0; 8];
        for _ in 0..6000 {
            let mut selection = Selection::new(4, 2);
            let mut mask = 0;
            for i in 0..4 {
                mask |= usize::from(selection.next(&mut rng)) << i;
            }
            assert_eq!(mask.count_ones(), 2);
            seen[mask >> 1] += 1;
        }
        // Of the six pairs each is drawn about a thousand times.
        assert!(seen.iter().filter(|n| **n > 0).all(|n| (800..1200).contains(n)), "{seen:?}");
    }
}
