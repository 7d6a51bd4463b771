//! Finds the terms within a Levenshtein distance of a word in a sorted dictionary, and skips the prefixes that are already too far.

/// The most edits.
pub const MAX_DISTANCE: usize = 3;

/// The distances between a term's prefix of `n` characters and the word's prefixes of `n - 3` to `n + 3` characters.
type Band = [u8; 2 * MAX_DISTANCE + 1];

const FAR: u8 = MAX_DISTANCE as u8 + 1;

pub struct Fuzzy<'a> {
    word: Vec<&'a [u8]>,
    distance: u8,
}

/// What one term says about the dictionary.
pub enum Verdict {
    Match,
    Miss,
    /// Nor does any term before this text match.
    SkipTo(Vec<u8>),
    /// Nor does any later term.
    End,
}

/// The first UTF-8 character, and the rest.
pub fn split_char(text: &[u8]) -> (&[u8], &[u8]) {
    text.split_at(text.first().map_or(0, |byte| (byte.leading_ones() as usize).clamp(1, text.len())))
}

fn chars(mut text: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || text.split_off(..split_char(text).0.len()).filter(|first| !first.is_empty()))
}

impl<'a> Fuzzy<'a> {
    pub fn new(word: &'a [u8], distance: usize) -> Self {
        Fuzzy { word: chars(word).collect(), distance: distance as u8 }
    }

    pub fn check(&self, term: &[u8]) -> Verdict {
        let mut band: Band = std::array::from_fn(|at| at.checked_sub(MAX_DISTANCE).map_or(FAR, |len| len as u8));
        let (mut count, mut bytes) = (0, 0);
        for letter in chars(term) {
            let next = self.step(&band, count, letter);
            if self.is_too_far(&next) {
                return self.skip(&band, count, &term[..bytes], letter);
            }
            (band, count, bytes) = (next, count + 1, bytes + letter.len());
        }
        let whole = (self.word.len() + MAX_DISTANCE).checked_sub(count).and_then(|at| band.get(at));
        if whole.is_some_and(|edits| *edits <= self.distance) { Verdict::Match } else { Verdict::Miss }
    }

    /// The band after one more letter, which follows `count` others.
    fn step(&self, band: &Band, count: usize, letter: &[u8]) -> Band {
        let (mut next, mut left) = ([FAR; _], FAR);
        for at in 0..band.len() {
            let Some(len) = (count + 1 + at).checked_sub(MAX_DISTANCE).filter(|len| *len <= self.word.len()) else {
                continue;
            };
            let replaced = band[at] + u8::from(len == 0 || self.word[len - 1] != letter);
            left = replaced.min(band.get(at + 1).unwrap_or(&FAR) + 1).min(left + 1).min(FAR);
            next[at] = left;
        }
        next
    }

    fn is_too_far(&self, band: &Band) -> bool {
        band.iter().all(|edits| *edits > self.distance)
    }

    /// `letter` cannot follow `prefix`, so no edit is left, and only letters of the word can.
    fn skip(&self, band: &Band, count: usize, prefix: &[u8], letter: &[u8]) -> Verdict {
        let near = self.word.iter().take(count + 1 + MAX_DISTANCE).skip(count.saturating_sub(MAX_DISTANCE));
        if let Some(next) = near.filter(|it| **it > letter && !self.is_too_far(&self.step(band, count, it))).min() {
            return Verdict::SkipTo([prefix, next].concat());
        }
        let last = prefix.iter().rposition(|byte| *byte != u8::MAX);
        last.map_or(Verdict::End, |at| Verdict::SkipTo([&prefix[..at], &[prefix[at] + 1]].concat()))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use structures::random::Random;

    use super::*;

    fn edits(a: &[&[u8]], b: &[&[u8]]) -> usize {
        let ([x, a_rest @ ..], [y, b_rest @ ..]) = (a, b) else { return a.len() + b.len() };
        if x == y {
            edits(a_rest, b_rest)
        } else {
            1 + edits(a_rest, b_rest).min(edits(a, b_rest)).min(edits(a_rest, b))
        }
    }

    #[test]
    fn skipping_loses_no_match() {
        let mut random = Random::new(1);
        let letters: [&[u8]; 6] = [b"a", b"b", b"z", "é".as_bytes(), b"\xc3", b"\xff"];
        let mut word = || Vec::from_iter((0..random.below(7)).map(|_| letters[random.below(6)])).concat();
        let terms = BTreeSet::from_iter((0..600).map(|_| word()));
        for distance in [1, 2, 3].repeat(12) {
            let (word, mut from, mut found) = (word(), Vec::new(), Vec::new());
            let fuzzy = Fuzzy::new(&word, distance);
            for term in &terms {
                match fuzzy.check(term) {
                    _ if *term < from => {}
                    Verdict::Match => found.push(term),
                    Verdict::Miss => {}
                    Verdict::SkipTo(next) => {
                        assert!(next > *term);
                        from = next;
                    }
                    Verdict::End => break,
                }
            }
            let expected = terms.iter().filter(|term| edits(&fuzzy.word, &Vec::from_iter(chars(term))) <= distance);
            assert_eq!(found, Vec::from_iter(expected));
        }
    }
}
