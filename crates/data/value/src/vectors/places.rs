//! Which places of a set are taken.
//!
//! A newcomer gets the lowest free one. So which it gets is told by who is there, and a set that was read from a file goes on as
//! the one that was written.

use structures::defrag::Defrag;

/// A bit for each place; the last word is never empty.
#[derive(Clone, Debug, Default)]
pub(super) struct Places {
    taken: Vec<u64>,
    /// No word before this one has a free place.
    first: usize,
}

const WORD: usize = 64;

impl Places {
    /// The lowest free place. It is taken by [`Places::take`].
    pub(super) fn lowest(&mut self) -> u32 {
        while self.taken.get(self.first) == Some(&u64::MAX) {
            self.first += 1;
        }
        let within = self.taken.get(self.first).map_or(0, |word| word.trailing_ones());
        (self.first * WORD) as u32 + within
    }

    pub(super) fn has(&self, at: u32) -> bool {
        self.taken.get(at as usize / WORD).is_some_and(|word| word >> (at as usize % WORD) & 1 == 1)
    }

    pub(super) fn take(&mut self, at: u32) {
        let word = at as usize / WORD;
        if word >= self.taken.len() {
            self.taken.resize(word + 1, 0);
        }
        self.taken[word] |= 1 << (at as usize % WORD);
    }

    pub(super) fn give_back(&mut self, at: u32) {
        let word = at as usize / WORD;
        self.taken[word] &= !(1 << (at as usize % WORD));
        self.first = self.first.min(word);
        while self.taken.last() == Some(&0) {
            self.taken.pop();
        }
    }

    /// All places that are taken lie below this one.
    pub(super) fn end(&self) -> usize {
        self.taken.len() * WORD
    }

    /// The places that are taken, lowest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = u32> {
        self.taken.iter().enumerate().flat_map(|(at, word)| {
            let mut word = *word;
            std::iter::from_fn(move || {
                let within = (word != 0).then(|| word.trailing_zeros())?;
                word &= word - 1;
                Some((at * WORD) as u32 + within)
            })
        })
    }
}

impl Places {
    /// Presents its allocations for defragmentation.
    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.vec(&mut self.taken);
    }
}
