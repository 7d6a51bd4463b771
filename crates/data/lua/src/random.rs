//! The generator of `math.random`: `drand48` of POSIX, as in Redis, so a seed gives the same numbers there and here.
//!
//! In Redis all scripts draw from one sequence, and each goes on where the previous one has stopped. Here runs on several threads
//! draw from one [`Sequence`], atomically, so no two get the same number. After `math.randomseed` a run draws privately, so that
//! other runs cannot disturb its numbers; the sequence continues from there when the run [commits](Random::commit).

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The state in a server that has just started.
const FIRST: u64 = 0x1234_ABCD_330E;

fn next(state: u64) -> u64 {
    state.wrapping_mul(0x5_DEEC_E66D).wrapping_add(0xB) & ((1 << 48) - 1)
}

/// The state that runs share.
#[derive(Debug)]
#[repr(align(128))]
pub struct Sequence(AtomicU64);

impl Default for Sequence {
    fn default() -> Self {
        Self(AtomicU64::new(FIRST))
    }
}

impl Sequence {
    /// The present state, for [`Random::replay_from`].
    pub fn state(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// The part of the sequence that a run has used.
#[derive(Clone, Copy, Default, Debug)]
pub struct Drawn(Option<(u64, u64)>);

/// The generator of one run.
#[derive(Debug)]
pub struct Random<'s> {
    shared: Option<&'s Sequence>,
    private: Option<u64>,
    /// The states before and after the latest numbers that this run has drawn from the sequence without a gap.
    drawn: Option<(u64, u64)>,
}

impl<'s> Random<'s> {
    /// Without a sequence, the run starts at the first number.
    pub(crate) fn new(shared: Option<&'s Sequence>) -> Self {
        Random { shared, private: None, drawn: None }
    }

    /// The next number, below 2^31.
    pub(crate) fn draw(&mut self) -> u32 {
        let state = match (self.private, self.shared) {
            (None, Some(shared)) => {
                let (Ok(before) | Err(before)) = shared.0.try_update(Relaxed, Relaxed, |state| Some(next(state)));
                self.moved(before, next(before));
                next(before)
            }
            (private, _) => *self.private.insert(next(private.unwrap_or(FIRST))),
        };
        (state >> 17) as u32
    }

    pub(crate) fn seed(&mut self, seed: u32) {
        self.replay_from((u64::from(seed) << 16) + 0x330E);
    }

    /// Draws privately from this state on.
    pub fn replay_from(&mut self, state: u64) {
        self.private = Some(state);
    }

    /// Whether the run has set a seed.
    pub fn is_seeded(&self) -> bool {
        self.private.is_some()
    }

    /// The run counts: if it has set a seed, the sequence continues after its numbers.
    pub fn commit(&mut self) -> Drawn {
        if let (Some(shared), Some(state)) = (self.shared, self.private) {
            self.moved(shared.0.swap(state, Relaxed), state);
        }
        Drawn(self.drawn)
    }

    /// A rollback of this run gives back the numbers of the run before it too.
    pub fn join(&mut self, earlier: Drawn) {
        self.drawn = earlier.0;
    }

    /// This run has moved the sequence from one state to another.
    fn moved(&mut self, before: u64, after: u64) {
        let first = self.drawn.filter(|(_, last)| *last == before).map_or(before, |(first, _)| first);
        self.drawn = Some((first, after));
    }

    /// The run does not count: its numbers are given back, unless another run has drawn since.
    pub fn rollback(&self) {
        if let (Some(shared), Some((first, last))) = (self.shared, self.drawn) {
            let _ = shared.0.compare_exchange(last, first, Relaxed, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn alone(count: usize) -> Vec<u32> {
        let mut random = Random::new(None);
        (0..count).map(|_| random.draw()).collect()
    }

    #[test]
    fn runs_that_overlap_share_the_numbers_of_one_sequence() {
        let sequence = Sequence::default();
        let (mut a, mut b) = (Random::new(Some(&sequence)), Random::new(Some(&sequence)));
        let mut drawn = vec![a.draw(), b.draw(), a.draw()];
        b.rollback();
        drawn.push(a.draw());
        assert_eq!(drawn, alone(4));
    }

    #[test]
    fn a_rollback_gives_the_numbers_back() {
        let sequence = Sequence::default();
        for _ in 0..2 {
            let mut run = Random::new(Some(&sequence));
            assert_eq!(vec![run.draw(), run.draw()], alone(2));
            run.rollback();
        }
    }

    #[test]
    fn a_seeded_run_is_not_disturbed_and_the_sequence_continues_after_it() {
        let sequence = Sequence::default();
        let (mut seeded, mut other, mut model) =
            (Random::new(Some(&sequence)), Random::new(Some(&sequence)), Random::new(None));
        seeded.seed(7);
        model.seed(7);
        assert_eq!(other.draw(), alone(1)[0]);
        assert_eq!(seeded.draw(), model.draw());
        seeded.commit();
        assert_eq!(other.draw(), model.draw());
    }
}
