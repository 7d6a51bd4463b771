//! The ways in which a query names terms or tags.

use memchr::memmem;

use super::fuzzy::split_char;

#[derive(Debug)]
pub enum Pattern {
    Exact(Vec<u8>),
    /// A word, its other forms and its synonyms.
    Stemmed {
        word: Vec<u8>,
        stem: Vec<u8>,
        /// Shorter words with that stem do not match, except the stem itself.
        min_bytes: usize,
        /// In `PHONETIC` fields, the words with this code match too.
        sound: Option<String>,
    },
    Prefix(Vec<u8>),
    Suffix(Vec<u8>),
    Infix(Vec<u8>),
    /// With `*`, `?` and backslash escapes.
    Wildcard(Vec<u8>),
    /// Within a Levenshtein distance of 1 to 3.
    Fuzzy(Vec<u8>, usize),
}

impl Pattern {
    /// What every match starts with.
    pub fn prefix(&self) -> &[u8] {
        match self {
            Pattern::Prefix(text) => text,
            Pattern::Wildcard(text) => literals(text).next().unwrap_or_default(),
            _ => &[],
        }
    }

    /// What every match contains, apart from its prefix.
    pub fn parts(&self) -> Vec<&[u8]> {
        match self {
            Pattern::Suffix(text) | Pattern::Infix(text) => vec![text],
            Pattern::Wildcard(text) => literals(text).skip(1).collect(),
            _ => Vec::new(),
        }
    }

    /// An upper bound on the work of [`Pattern::matches`], in the units of a budget.
    pub fn cost(&self, term: &[u8]) -> usize {
        match self {
            Pattern::Wildcard(text) => 2 + text.len() * term.len() / 16,
            Pattern::Fuzzy(..) => 16 + 2 * term.len(),
            _ => 2 + term.len() / 16,
        }
    }

    /// The other forms of a stemmed word are looked up instead, and those of a fuzzy one are found by [`super::Fuzzy`].
    pub fn matches(&self, term: &[u8]) -> bool {
        match self {
            Pattern::Exact(word) | Pattern::Stemmed { word, .. } | Pattern::Fuzzy(word, _) => term == word,
            Pattern::Prefix(text) => term.starts_with(text),
            Pattern::Suffix(text) => term.ends_with(text),
            Pattern::Infix(text) => memmem::find(term, text).is_some(),
            Pattern::Wildcard(text) => matches_wildcard(text, term),
        }
    }
}

/// The texts between the special characters of a wildcard.
fn literals(wildcard: &[u8]) -> impl Iterator<Item = &[u8]> {
    wildcard.split(|byte| b"*?\\".contains(byte))
}

fn matches_wildcard(mut pattern: &[u8], mut text: &[u8]) -> bool {
    let mut last_star = None;
    while let Some(next) = text.first() {
        (pattern, text) = match (pattern, last_star) {
            ([b'*', rest @ ..], _) => *last_star.insert((rest, text)),
            ([b'?', rest @ ..], _) => (rest, split_char(text).1),
            ([b'\\', byte, rest @ ..], _) if byte == next => (rest, &text[1..]),
            ([byte, rest @ ..], _) if byte == next && *byte != b'\\' => (rest, &text[1..]),
            (_, Some((rest, tried))) => *last_star.insert((rest, split_char(tried).1)),
            (_, None) => return false,
        };
    }
    pattern.iter().all(|byte| *byte == b'*')
}
