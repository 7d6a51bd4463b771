//! The regular expressions of ARGREP: whether one is found in some bytes.
//!
//! An expression becomes a list of steps (`compile.rs`), and all ways through them are followed at once, byte by byte (Thompson's
//! method). Nothing is tried twice, so a search costs O(steps × bytes) whatever the expression is, and nothing recurses.
//!
//! ```text
//!   a(b|c)*     0 Byte a   1 Fork +5   2 Fork +3   3 Byte b   4 Jump +2   5 Byte c   6 Fork -4       behind the last step: found
//! ```

mod compile;

use resp::error::Error;

/// A set of bytes.
#[derive(Clone, Copy, Default)]
struct Bytes([u64; 4]);

impl Bytes {
    fn of(has: impl Fn(u8) -> bool) -> Self {
        (0..=u8::MAX).filter(|byte| has(*byte)).map(Self::one).fold(Self::default(), Self::with)
    }

    fn one(byte: u8) -> Self {
        let mut set = Self::default();
        set.0[usize::from(byte / 64)] = 1 << (byte % 64);
        set
    }

    fn has(&self, byte: u8) -> bool {
        self.0[usize::from(byte / 64)] >> (byte % 64) & 1 == 1
    }

    fn with(self, other: Self) -> Self {
        Self(std::array::from_fn(|i| self.0[i] | other.0[i]))
    }

    fn others(self) -> Self {
        Self(self.0.map(|bits| !bits))
    }
}

/// What a place between two bytes may have to be.
#[derive(Clone, Copy)]
enum Place {
    Start,
    End,
    WordStart,
    WordEnd,
    /// Either end of a word or of the text.
    Boundary,
    NoBoundary,
}

impl Place {
    fn is_at(self, text: &[u8], at: usize) -> bool {
        let [before, behind] = [text[..at].last(), text.get(at)].map(|byte| byte.is_some_and(|byte| is_of_word(*byte)));
        match self {
            Self::Start => at == 0,
            Self::End => at == text.len(),
            Self::WordStart => !before && behind,
            Self::WordEnd => before && !behind,
            Self::Boundary => at == 0 || at == text.len() || before != behind,
            Self::NoBoundary => !Self::Boundary.is_at(text, at),
        }
    }
}

fn is_of_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

/// Distances count from the step itself, so that steps can be copied.
#[derive(Clone, Copy)]
enum Step {
    Byte(Bytes),
    At(Place),
    /// Go on with the next step and with another one.
    Fork(isize),
    Jump(isize),
}

/// An expression, with the memory that its searches work in.
pub(super) struct Regex {
    steps: Vec<Step>,
    /// The bytes with which a match can begin; all, if it can be empty.
    first: Bytes,
    /// For each step, the round in which it was last reached.
    reached: Vec<u64>,
    round: u64,
    /// The steps to be taken at this byte, and at the next.
    now: Vec<usize>,
    next: Vec<usize>,
}

impl Regex {
    /// Compiles an expression; its steps are taken off `room`.
    pub(super) fn new(pattern: &[u8], any_case: bool, room: &mut usize) -> Result<Self, Error> {
        let steps = compile::compile(pattern, any_case, room)?;
        let (reached, mut first) = (vec![0; steps.len()], Bytes::default());
        let mut regex = Self { steps, first, reached, round: 0, now: Vec::new(), next: Vec::new() };
        let collect = |bytes: &Bytes| {
            first = first.with(*bytes);
            false
        };
        regex.first = if regex.advance(|_| true, collect) { Bytes::default().others() } else { first };
        Ok(regex)
    }

    /// Whether some part of the text matches.
    pub(super) fn is_in(&mut self, text: &[u8]) -> bool {
        self.now.clear();
        self.next.clear();
        (0..=text.len()).any(|at| match text.get(at) {
            Some(byte) if self.now.is_empty() && !self.first.has(*byte) => false,
            byte => self.advance(|place| place.is_at(text, at), |bytes| byte.is_some_and(|byte| bytes.has(*byte))),
        })
    }

    /// Takes all ways, and one that begins here, over one byte. True if one of them has come to the end.
    fn advance(&mut self, is_here: impl Fn(Place) -> bool, mut takes: impl FnMut(&Bytes) -> bool) -> bool {
        self.round += 1;
        self.now.push(0);
        while let Some(at) = self.now.pop() {
            let Some(step) = self.steps.get(at) else { return true };
            if std::mem::replace(&mut self.reached[at], self.round) == self.round {
                continue;
            }
            match step {
                Step::Byte(bytes) if takes(bytes) => self.next.push(at + 1),
                Step::At(place) if is_here(*place) => self.now.push(at + 1),
                Step::Byte(_) | Step::At(_) => {}
                Step::Fork(by) => self.now.extend([at + 1, at.wrapping_add_signed(*by)]),
                Step::Jump(by) => self.now.push(at.wrapping_add_signed(*by)),
            }
        }
        std::mem::swap(&mut self.now, &mut self.next);
        false
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn neither_depth_nor_ambiguity_is_costly() {
        let deep = ["(".repeat(600), "a".into(), ")*".repeat(600), "b".into()].concat();
        let mut regex = Regex::new(deep.as_bytes(), false, &mut 10_000).unwrap();
        assert!(!regex.is_in(&[b'a'; 100]) && regex.is_in(b"aab"));
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

        #[test]
        fn any_pattern_is_refused_or_stays_in_its_room(pattern in r"([-ab19,:()|*+?{}^$.xQEi#\[\]\\]|\{9\}){0,16}") {
            if let Ok(mut regex) = Regex::new(pattern.as_bytes(), true, &mut 100) {
                prop_assert!(regex.steps.len() <= 100);
                regex.is_in(pattern.as_bytes());
            }
        }
    }
}
