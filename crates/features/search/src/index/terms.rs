//! An inverted index: of all `TEXT` fields of a schema, or of one `TAG` field.
//!
//! ```text
//!   dictionary   "foxes" ─► term 7 ─► postings (document, field, count), by document
//!   stems        "fox"   ─► term 7
//!                "PFKSS" ─► term 7, if it occurs in a PHONETIC field
//!   grams        "oxes"  ─► term 7, if it occurs in a WITHSUFFIXTRIE field
//!   sequences    document ─► [start of field 0, term 3, term 7, start of field 1, …]
//! ```
//!
//! A document's sequence names the postings to delete when it changes, and gives the positions for phrases, so postings hold none.
//! A word is stemmed once, when it enters the dictionary; a query finds the other forms of a word through `stems`.
//! Words that sound alike are found in the same way.

use std::cmp::Ordering;
use std::sync::Arc;

use structures::footprint::arc_size;
use structures::vector::prefetch;

use crate::index::grams::Grams;
pub use crate::index::sequence::TermId;
use crate::index::sequence::{Sequence, Token};
use crate::index::sorted::PREFETCHED_ITEMS;
use crate::index::{Budget, Column, DocId, Ids, Language, Pages, Sorted, Stopped, phonetic};

/// The ways in which a term is entered in `stems` and `grams`: a bit for each language, [`SOUND`] and [`GRAMS`].
type Analyses = u32;

const SOUND: Analyses = 1 << 31;
const GRAMS: Analyses = 1 << 30;

/// A candidate from the grams is looked up and sorted, which costs as much as reading so many terms of the dictionary.
const CANDIDATE_COST: usize = 8;
/// So much of a text is searched for its rarest gram.
const MAX_PART_BYTES: usize = 64;

/// The terms of one document, in order.
#[derive(Clone, Default)]
pub struct Tokens {
    bytes: Vec<u8>,
    /// With the length of each term.
    entries: Vec<Token<u32>>,
    /// Of each value.
    analyses: Vec<Analyses>,
    /// Of tags, which are in no value.
    tag_analyses: Analyses,
}

impl Tokens {
    /// Starts a value. A phrase never spans two.
    pub fn start_value(&mut self, field: u16, language: Language, is_phonetic: bool) {
        self.entries.push(Token::Start(field));
        self.analyses.push(1 << language.number() | if is_phonetic { SOUND } else { 0 });
    }

    /// Lets [`Terms::containing`] find the terms of the last value, or the tags.
    pub fn add_grams(&mut self) {
        *self.analyses.last_mut().unwrap_or(&mut self.tag_analyses) |= GRAMS;
    }

    pub fn push(&mut self, term: &[u8]) {
        let term = &term[..term.len().min(u32::MAX as usize)];
        self.bytes.extend_from_slice(term);
        self.entries.push(Token::Term(term.len() as u32));
    }

    fn iter(&self) -> impl Iterator<Item = Token<(&[u8], Analyses)>> {
        let (mut rest, mut values, mut analyses) = (&self.bytes[..], self.analyses.iter(), self.tag_analyses);
        self.entries.iter().map(move |entry| match *entry {
            Token::Start(field) => {
                analyses = values.next().copied().unwrap_or(0);
                Token::Start(field)
            }
            Token::Term(len) => Token::Term((rest.split_off(..len as usize).unwrap_or_default(), analyses)),
        })
    }
}

/// How often a term occurs in one field of a document.
#[derive(Clone, Copy, PartialEq)]
pub struct Frequency {
    pub term: TermId,
    pub field: u16,
    pub count: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(C, packed(2))]
pub struct Posting {
    pub doc: DocId,
    /// Ten bits for the field, and six for the count as a small float: exact up to 16, and then within an eighth, up to 960.
    detail: u16,
}

impl Posting {
    pub const MAX_FIELDS: usize = 1 << 10;

    fn new(doc: DocId, frequency: &Frequency) -> Posting {
        let shift = frequency.count.ilog2().saturating_sub(3);
        Posting { doc, detail: frequency.field << 6 | (8 * shift + (frequency.count >> shift)).min(63) as u16 }
    }

    #[inline]
    pub fn field(self) -> u16 {
        self.detail >> 6
    }

    #[inline]
    pub fn count(self) -> u16 {
        let code = self.detail & 63;
        if code < 16 { code } else { (8 + code % 8) << (code / 8 - 1) }
    }
}

/// One comparison of integers, so that a binary search has no branch to mispredict.
impl Ord for Posting {
    #[inline]
    fn cmp(&self, other: &Posting) -> Ordering {
        let key = |it: &Posting| u64::from(it.doc) << 16 | u64::from(it.detail);
        key(self).cmp(&key(other))
    }
}

impl PartialOrd for Posting {
    #[inline]
    fn partial_cmp(&self, other: &Posting) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[derive(Clone)]
pub struct Term {
    pub text: Arc<[u8]>,
    pub postings: Sorted<Posting>,
    /// The document frequency.
    pub docs: u32,
    analyses: Analyses,
}

/// An entry of a dictionary. Its first bytes decide most comparisons without following the pointer.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Word {
    head: u64,
    text: Arc<[u8]>,
    term: TermId,
}

impl Word {
    fn new(text: Arc<[u8]>, term: TermId) -> Word {
        Word { head: head(&text), text, term }
    }
}

/// The first eight bytes as a number that sorts as they do.
pub fn head(text: &[u8]) -> u64 {
    text.iter().zip((0..8).rev()).fold(0, |head, (byte, place)| head | u64::from(*byte) << (8 * place))
}

fn words_from<'a>(words: &'a Sorted<Word>, text: &[u8]) -> impl Iterator<Item = &'a Word> + use<'a> {
    let head = head(text);
    words.iter_from(|word| if word.head == head { *word.text < *text } else { word.head < head })
}

#[derive(Clone, Default)]
pub struct Terms {
    dictionary: Sorted<Word>,
    stems: Sorted<Word>,
    grams: Grams,
    ids: Ids,
    terms: Pages<Option<Term>>,
    sequences: Column<Sequence>,
    records: usize,
    positions: usize,
    sequence_bytes: usize,
    /// Of texts and postings.
    heap_bytes: usize,
}

impl Terms {
    pub fn find(&self, text: &[u8]) -> Option<TermId> {
        words_from(&self.dictionary, text).next().filter(|word| *word.text == *text).map(|word| word.term)
    }

    #[inline]
    pub fn term(&self, id: TermId) -> &Term {
        self.terms.get(id).and_then(Option::as_ref).expect("the term is in use")
    }

    /// The terms from this text on, in byte order.
    pub fn starting_at<'a>(&'a self, text: &[u8]) -> impl Iterator<Item = (&'a [u8], TermId)> + use<'a> {
        words_from(&self.dictionary, text).map(|word| (&*word.text, word.term))
    }

    /// In byte order, terms among which are all with grams that have this prefix and contain all parts. `None` if it is cheaper to
    /// read the terms with the prefix, for a caller that stops after `limit` matches.
    pub fn containing(
        &self,
        prefix: &[u8],
        parts: &[&[u8]],
        limit: usize,
        budget: &Budget<'_>,
    ) -> Result<Option<Vec<TermId>>, Stopped> {
        let before = self.dictionary.count_before(|word| *word.text < *prefix);
        let prefixed =
            self.dictionary.count_before(|word| *word.text < *prefix || word.text.starts_with(prefix)) - before;
        budget.spend(parts.iter().map(|part| 30 * part.len().min(MAX_PART_BYTES)).sum())?;
        let lists = parts.iter().filter_map(|part| self.grams.candidates(part.get(..MAX_PART_BYTES).unwrap_or(part)));
        let Some((count, ids)) = lists.min_by_key(|it| it.0) else { return Ok(None) };
        // The estimate assumes that all terms with the gram match, and are spread evenly.
        let scanned = if count > limit { (prefixed / count).saturating_mul(limit) } else { prefixed };
        if count + self.grams.long_terms() >= scanned / CANDIDATE_COST {
            return Ok(None);
        }
        let mut found = Vec::new();
        for id in ids {
            budget.spend(2 * CANDIDATE_COST)?;
            found.extend(Some((&*self.term(id).text, id)).filter(|(text, _)| text.starts_with(prefix)));
        }
        found.sort_unstable();
        found.dedup();
        Ok(Some(found.into_iter().map(|it| it.1).collect()))
    }

    /// The terms with this stem, including the stem itself.
    pub fn with_stem<'a>(&'a self, stem: &'a [u8]) -> impl Iterator<Item = TermId> {
        let forms = words_from(&self.stems, stem).take_while(move |word| *word.text == *stem);
        forms.map(|word| word.term).chain(self.find(stem))
    }

    /// The terms with this [`phonetic::sound`] that have occurred in a `PHONETIC` field.
    pub fn with_sound(&self, sound: &str) -> impl Iterator<Item = TermId> {
        let key = sound_key(sound);
        words_from(&self.stems, &key).take_while(move |word| *word.text == *key).map(|word| word.term)
    }

    #[inline]
    pub fn sequence(&self, doc: DocId) -> &Sequence {
        self.sequences.get(doc)
    }

    /// Replaces the terms of a document. Returns their frequencies by term, unless they are unchanged.
    pub fn set(&mut self, doc: DocId, tokens: &Tokens) -> Option<Vec<Frequency>> {
        if self.is_unchanged(doc, tokens) {
            return None;
        }
        let new_tokens = Vec::from_iter(tokens.iter().map(|token| match token {
            Token::Start(field) => Token::Start(field),
            Token::Term((text, analyses)) => Token::Term(self.intern(text, analyses)),
        }));
        let (old, old_positions) = frequencies(self.sequence(doc).tokens(), self.sequence(doc).bytes().len());
        let (new, _) = frequencies(new_tokens.iter().copied(), new_tokens.len());
        let (mut old_rest, mut new_rest) = (&old[..], &new[..]);
        while let Some(id) = old_rest.first().into_iter().chain(new_rest.first()).map(|entry| entry.term).min() {
            self.replace_postings(id, doc, take_term(&mut old_rest, id), take_term(&mut new_rest, id));
        }
        let sequence = Sequence::new(&new_tokens);
        self.sequence_bytes = self.sequence_bytes + sequence.heap_bytes() - self.sequence(doc).heap_bytes();
        self.positions = self.positions + new_tokens.len() - old_positions;
        self.records = self.records + new.len() - old.len();
        self.sequences.set(doc, sequence);
        Some(new)
    }

    /// Prefetches the start of [`Terms::remove`].
    pub fn prefetch(&self, doc: DocId) {
        self.sequences.prefetch(doc);
    }

    /// Removes the terms of a document. That mostly waits for memory, so the postings are prefetched in batches.
    pub fn remove(&mut self, doc: DocId) {
        let sequence = self.sequences.take(doc);
        let (old, positions) = frequencies(sequence.tokens(), sequence.bytes().len());
        self.sequence_bytes -= sequence.heap_bytes();
        self.positions -= positions;
        self.records -= old.len();
        let (mut unused, mut previous) = (Vec::new(), None);
        for batch in old.chunks(PREFETCHED_ITEMS) {
            batch.iter().for_each(|it| self.terms.prefetch(it.term));
            Sorted::prefetch(batch.iter().map(|it| (&self.term(it.term).postings, Posting::new(doc, it))));
            let remove = |term: &mut Option<Term>, frequency: &Frequency| {
                let term = term.as_mut().expect("the term is in use");
                self.heap_bytes -= term.postings.memory();
                term.postings.remove(&Posting::new(doc, frequency));
                self.heap_bytes += term.postings.memory();
                term.docs -= u32::from(previous.replace(frequency.term) != Some(frequency.term));
                if term.postings.is_empty() {
                    prefetch(&term.text[..]);
                    unused.push(frequency.term);
                }
            };
            self.terms.update_each(batch, |it| it.term, remove);
        }
        unused.into_iter().for_each(|id| self.forget(id));
    }

    pub fn distinct(&self) -> usize {
        self.dictionary.len()
    }

    pub fn records(&self) -> usize {
        self.records
    }

    pub fn positions(&self) -> usize {
        self.positions
    }

    pub fn memory(&self) -> usize {
        let words = self.dictionary.memory() + self.stems.memory() + self.grams.memory();
        words + self.ids.memory() + self.terms.memory() + self.position_bytes() + self.heap_bytes
    }

    pub fn position_bytes(&self) -> usize {
        self.sequences.memory() + self.sequence_bytes
    }

    fn is_unchanged(&self, doc: DocId, tokens: &Tokens) -> bool {
        let mut stored = self.sequence(doc).tokens();
        let is_stored = |token: Token<(&[u8], Analyses)>| match (stored.next(), token) {
            (Some(Token::Start(old)), Token::Start(new)) => old == new,
            (Some(Token::Term(id)), Token::Term((text, analyses))) => {
                let term = self.term(id);
                *term.text == *text && term.analyses & analyses == analyses
            }
            _ => false,
        };
        tokens.iter().all(is_stored) && stored.next().is_none()
    }

    fn term_mut(&mut self, id: TermId) -> &mut Term {
        self.terms.get_mut(id).as_mut().expect("the term is in use")
    }

    fn intern(&mut self, text: &[u8], analyses: Analyses) -> TermId {
        let id = self.find(text).unwrap_or_else(|| {
            let (id, text) = (self.ids.allocate(), Arc::<[u8]>::from(text));
            self.heap_bytes += arc_size(text.len());
            self.dictionary.insert(Word::new(text.clone(), id));
            *self.terms.insert(id) = Some(Term { text, postings: Sorted::default(), docs: 0, analyses: 0 });
            id
        });
        let missing = analyses & !self.term(id).analyses;
        if missing != 0 {
            self.term_mut(id).analyses |= missing;
            if missing & GRAMS != 0 {
                self.grams.insert(text, id);
            }
            for stem in stem_entries(text, id, missing) {
                self.heap_bytes += if self.stems.insert(stem.clone()) { arc_size(stem.text.len()) } else { 0 };
            }
        }
        id
    }

    fn replace_postings(&mut self, id: TermId, doc: DocId, old: &[Frequency], new: &[Frequency]) {
        if old == new {
            return;
        }
        let term = self.term_mut(id);
        let before = term.postings.memory();
        for frequency in old {
            term.postings.remove(&Posting::new(doc, frequency));
        }
        for frequency in new {
            term.postings.insert(Posting::new(doc, frequency));
        }
        term.docs = term.docs + u32::from(old.is_empty()) - u32::from(new.is_empty());
        let (after, is_unused) = (term.postings.memory(), term.docs == 0);
        self.heap_bytes = self.heap_bytes + after - before;
        if is_unused {
            self.forget(id);
        }
    }

    fn forget(&mut self, id: TermId) {
        let term = self.terms.remove(id).expect("the term is in use");
        let word = Word::new(term.text, id);
        Sorted::prefetch([(&self.dictionary, &word)]);
        for stem in stem_entries(&word.text, id, term.analyses) {
            Sorted::prefetch([(&self.stems, &stem)]);
            self.heap_bytes -= if self.stems.remove(&stem) { arc_size(stem.text.len()) } else { 0 };
        }
        if term.analyses & GRAMS != 0 {
            self.grams.remove(&word.text, id);
        }
        self.heap_bytes -= arc_size(word.text.len());
        self.dictionary.remove(&word);
        self.ids.release(id);
    }
}

fn stem_entries(text: &[u8], id: TermId, analyses: Analyses) -> impl Iterator<Item = Word> {
    let languages = Language::all().filter(move |language| analyses >> language.number() & 1 == 1);
    let sound = (analyses & SOUND != 0).then(|| phonetic::sound(text)).flatten().map(|sound| sound_key(&sound));
    languages.filter_map(|language| language.stem(text)).chain(sound).map(move |key| Word::new(key.into(), id))
}

/// No stem has a capital letter.
fn sound_key(sound: &str) -> Vec<u8> {
    [b"P", sound.as_bytes()].concat()
}

/// By term and field, and the number of tokens, which is at most `max_tokens`.
fn frequencies(tokens: impl Iterator<Item = Token<TermId>>, max_tokens: usize) -> (Vec<Frequency>, usize) {
    let (mut field, mut count, mut occurrences) = (0, 0, Vec::with_capacity(max_tokens));
    for token in tokens {
        count += 1;
        match token {
            Token::Start(next) => field = next,
            Token::Term(term) => occurrences.push(u64::from(term) << 16 | u64::from(field)),
        }
    }
    occurrences.sort_unstable();
    let mut frequencies = Vec::with_capacity(occurrences.len());
    for run in occurrences.chunk_by(u64::eq) {
        frequencies.push(Frequency { term: (run[0] >> 16) as TermId, field: run[0] as u16, count: run.len() as u32 });
    }
    (frequencies, count)
}

fn take_term<'a>(frequencies: &mut &'a [Frequency], id: TermId) -> &'a [Frequency] {
    let len = frequencies.iter().take_while(|entry| entry.term == id).count();
    frequencies.split_off(..len).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Its words overlap with those of other documents, and occur in one field or both.
    fn add(terms: &mut Terms, doc: DocId) {
        let mut tokens = Tokens::default();
        for field in 0..2 {
            tokens.start_value(field, Language::default(), false);
            let numbers = (0..70).map(|at| (doc * 40 + at % 60 + u32::from(field) * 15) * (at % 7).min(1));
            numbers.for_each(|number| tokens.push(format!("w{number}ing").as_bytes()));
        }
        terms.set(doc, &tokens);
    }

    #[test]
    fn a_removal_leaves_no_trace() {
        let (mut all, mut odd) = (Terms::default(), Terms::default());
        (0..12).for_each(|doc| add(&mut all, doc));
        (1..12).step_by(2).for_each(|doc| add(&mut odd, doc));
        let contents = |terms: &Terms| {
            let term = |id: TermId| (terms.term(id).docs, Vec::from_iter(terms.term(id).postings.iter().copied()));
            let words = Vec::from_iter(terms.starting_at(b"").map(|(text, id)| (text.to_vec(), term(id))));
            (words, terms.stems.len(), terms.records(), terms.positions())
        };
        let (version, before) = (all.clone(), contents(&all));
        (0..12).step_by(2).for_each(|doc| all.remove(doc));
        assert!(contents(&all) == contents(&odd) && contents(&version) == before);
        (0..12).for_each(|doc| all.remove(doc));
        assert_eq!(all.memory(), 0);
    }

    #[test]
    fn a_posting_rounds_only_large_counts() {
        for (count, stored) in [(1, 1), (15, 15), (16, 16), (19, 18), (100, 96), (u32::MAX, 960)] {
            let posting = Posting::new(7, &Frequency { term: 0, field: 1023, count });
            assert_eq!((posting.field(), posting.count()), (1023, stored));
        }
    }
}
