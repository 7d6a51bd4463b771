//! The one source of chance of a universe: SplitMix64, which repeats itself for equal seeds on every machine.

/// See the head of this file.
#[derive(Clone, Debug)]
pub struct Random(structures::random::Random);

impl Random {
    /// A generator; different seeds give unrelated rows.
    pub fn new(seed: u64) -> Self {
        Random(structures::random::Random::new(seed ^ 0x5851_f42d_4c95_7f2d))
    }

    /// 64 bits.
    pub fn bits(&mut self) -> u64 {
        self.0.draw()
    }

    /// A number below `limit`; 0 when that is 0.
    pub fn below(&mut self, limit: u64) -> u64 {
        self.0.modulo(limit)
    }

    /// A number from `low` to `high`, both included.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low) + 1)
    }

    /// True so many times in a thousand.
    pub fn chance(&mut self, per_mille: u64) -> bool {
        self.below(1000) < per_mille
    }

    /// One of them. Panics when there are none.
    pub fn pick<'a, T>(&mut self, of: &'a [T]) -> &'a T {
        &of[self.below(of.len() as u64) as usize]
    }

    /// A generator of its own, so that what it is used for does not change what others draw.
    pub fn fork(&mut self) -> Random {
        Random::new(self.bits())
    }
}

/// A number, or a range of numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Span {
    /// The least.
    pub low: u64,
    /// The most.
    pub high: u64,
}

impl Span {
    pub(crate) fn parse(text: &str) -> Option<Span> {
        let (low, high) = text.split_once("..").unwrap_or((text, text));
        let span = Span { low: low.parse().ok()?, high: high.parse().ok()? };
        (span.low <= span.high).then_some(span)
    }

    /// One of them.
    pub fn draw(self, random: &mut Random) -> u64 {
        random.between(self.low, self.high)
    }
}

#[cfg(test)]
mod tests {
    use super::Random;

    #[test]
    fn equal_seeds_repeat_and_others_do_not() {
        let row = |seed| {
            let mut random = Random::new(seed);
            Vec::from_fn(100, |_| random.between(3, 7))
        };
        assert_eq!(row(1), row(1));
        assert_ne!(row(1), row(2));
        assert!((3..=7).all(|n| row(1).contains(&n)));
    }
}
