//! An inverted index: of all `TEXT` fields of a schema, or of one `TAG` field.
//!
//! ```text
//!   dictionary   "foxes" ─► term 7 ─► postings (document, field, count), by document
//!   stems        "fox"   ─► term 7
//!   sequences    document ─► [start of field 0, term 3, term 7, start of field 1, …]
//! ```
//!
//! A document's sequence names the postings to delete when it changes, and gives the positions for phrases, so postings hold none.
//! A word is stemmed once, when it enters the dictionary; a query finds the other forms of a word through `stems`.

use std::sync::Arc;

use structures::footprint::arc_size;

use crate::{DocId, Ids, Language, Pages, Sorted};

pub type TermId = u32;

/// Marks the start of a value in a sequence. The low bits are the field.
const VALUE_START: u32 = 1 << 31;
/// Redis' default for `MINSTEMLEN`.
const MIN_STEMMED_BYTES: usize = 4;

/// The terms of one document, in order.
#[derive(Clone, Default)]
pub struct Tokens {
    bytes: Vec<u8>,
    /// The length of each term, or [`VALUE_START`] with a field.
    entries: Vec<u32>,
}

impl Tokens {
    /// Starts a value. A phrase never spans two.
    pub fn start_value(&mut self, field: u16) {
        self.entries.push(VALUE_START | u32::from(field));
    }

    pub fn push(&mut self, term: &[u8]) {
        let term = &term[..term.len().min(VALUE_START as usize - 1)];
        self.bytes.extend_from_slice(term);
        self.entries.push(term.len() as u32);
    }

    fn iter(&self) -> impl Iterator<Item = Token<'_>> {
        let mut rest = &self.bytes[..];
        self.entries.iter().map(move |&entry| match value_start(entry) {
            Some(field) => Token::Start(field),
            None => Token::Term(rest.split_off(..entry as usize).unwrap_or_default()),
        })
    }
}

#[derive(PartialEq)]
enum Token<'a> {
    Start(u16),
    Term(&'a [u8]),
}

/// The field of an entry of a sequence that starts a value.
#[inline]
pub fn value_start(entry: u32) -> Option<u16> {
    (entry >= VALUE_START).then_some(entry as u16)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Posting {
    pub doc: DocId,
    pub field: u16,
    pub count: u16,
}

#[derive(Clone, Default)]
pub struct Term {
    pub text: Arc<[u8]>,
    pub postings: Sorted<Posting>,
    /// The document frequency.
    pub docs: u32,
    /// A bit for each language in which the term was stemmed.
    languages: u32,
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
    ids: Ids,
    terms: Pages<Option<Term>>,
    sequences: Pages<Option<Arc<[u32]>>>,
    records: usize,
    positions: usize,
    /// Of texts, postings and sequences.
    heap_bytes: usize,
}

impl Terms {
    pub fn find(&self, text: &[u8]) -> Option<TermId> {
        words_from(&self.dictionary, text).next().filter(|word| *word.text == *text).map(|word| word.term)
    }

    pub fn term(&self, id: TermId) -> &Term {
        self.terms.get(id).and_then(Option::as_ref).expect("the term is in use")
    }

    /// In byte order.
    pub fn with_prefix<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = (&'a [u8], TermId)> {
        let words = words_from(&self.dictionary, prefix).take_while(|word| word.text.starts_with(prefix));
        words.map(|word| (&*word.text, word.term))
    }

    /// The terms with this stem, including the stem itself.
    pub fn with_stem<'a>(&'a self, stem: &'a [u8]) -> impl Iterator<Item = TermId> {
        let forms = words_from(&self.stems, stem).take_while(move |word| *word.text == *stem);
        forms.map(|word| word.term).chain(self.find(stem))
    }

    /// Term numbers, and the marks that [`value_start`] recognises.
    #[inline]
    pub fn sequence(&self, doc: DocId) -> &[u32] {
        self.sequences.get(doc).and_then(Option::as_deref).unwrap_or_default()
    }

    /// Replaces the terms of a document. Returns its postings by term, unless they are unchanged.
    pub fn set(&mut self, doc: DocId, tokens: &Tokens, language: Option<Language>) -> Option<Vec<(TermId, Posting)>> {
        if self.is_unchanged(doc, tokens, language) {
            return None;
        }
        let mut intern = |token| match token {
            Token::Start(field) => VALUE_START | u32::from(field),
            Token::Term(text) => self.intern(text, language),
        };
        let sequence: Arc<[u32]> = tokens.iter().map(&mut intern).collect();
        let (old, new) = (postings(doc, self.sequence(doc)), postings(doc, &sequence));
        let (mut old_rest, mut new_rest) = (&old[..], &new[..]);
        while let Some(id) = old_rest.first().into_iter().chain(new_rest.first()).map(|entry| entry.0).min() {
            self.replace_postings(id, take_term(&mut old_rest, id), take_term(&mut new_rest, id));
        }
        let size = |len: usize| if len == 0 { 0 } else { arc_size(len * size_of::<u32>()) };
        let old_len = self.sequence(doc).len();
        self.heap_bytes = self.heap_bytes + size(sequence.len()) - size(old_len);
        self.positions = self.positions + sequence.len() - old_len;
        self.records = self.records + new.len() - old.len();
        *self.sequences.get_mut(doc) = Some(sequence).filter(|sequence| !sequence.is_empty());
        Some(new)
    }

    /// Frees the room of documents from `end` on, which have no terms.
    pub fn truncate(&mut self, end: DocId) {
        self.sequences.truncate(end);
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
        let words = self.dictionary.memory() + self.stems.memory();
        words + self.ids.memory() + self.terms.memory() + self.sequences.memory() + self.heap_bytes
    }

    fn is_unchanged(&self, doc: DocId, tokens: &Tokens, language: Option<Language>) -> bool {
        let sequence = self.sequence(doc);
        let is_same = |(&entry, token)| match value_start(entry) {
            Some(field) => Token::Start(field) == token,
            None => {
                let term = self.term(entry);
                Token::Term(&term.text) == token && language.is_none_or(|language| term.is_stemmed_in(language))
            }
        };
        sequence.len() == tokens.entries.len() && sequence.iter().zip(tokens.iter()).all(is_same)
    }

    fn term_mut(&mut self, id: TermId) -> &mut Term {
        self.terms.get_mut(id).as_mut().expect("the term is in use")
    }

    fn intern(&mut self, text: &[u8], language: Option<Language>) -> TermId {
        let id = self.find(text).unwrap_or_else(|| {
            let (id, text) = (self.ids.allocate(), Arc::<[u8]>::from(text));
            self.heap_bytes += arc_size(text.len());
            self.dictionary.insert(Word::new(text.clone(), id));
            *self.terms.get_mut(id) = Some(Term { text, postings: Sorted::default(), docs: 0, languages: 0 });
            id
        });
        if let Some(language) = language.filter(|language| !self.term(id).is_stemmed_in(*language)) {
            self.term_mut(id).languages |= 1 << language.number();
            if let Some(stem) = stem_entry(text, id, language)
                && self.stems.insert(stem.clone())
            {
                self.heap_bytes += arc_size(stem.text.len());
            }
        }
        id
    }

    fn replace_postings(&mut self, id: TermId, old: &[(TermId, Posting)], new: &[(TermId, Posting)]) {
        if old == new {
            return;
        }
        let term = self.term_mut(id);
        let before = term.postings.memory();
        for (_, posting) in old {
            term.postings.remove(posting);
        }
        for (_, posting) in new {
            term.postings.insert(*posting);
        }
        term.docs = term.docs + u32::from(old.is_empty()) - u32::from(new.is_empty());
        let (after, is_unused) = (term.postings.memory(), term.docs == 0);
        self.heap_bytes = self.heap_bytes + after - before;
        if is_unused {
            self.forget(id);
        }
    }

    fn forget(&mut self, id: TermId) {
        let term = self.terms.get_mut(id).take().expect("the term is in use");
        for language in Language::all().filter(|language| term.is_stemmed_in(*language)) {
            if let Some(stem) = stem_entry(&term.text, id, language)
                && self.stems.remove(&stem)
            {
                self.heap_bytes -= arc_size(stem.text.len());
            }
        }
        self.heap_bytes -= arc_size(term.text.len());
        self.dictionary.remove(&Word::new(term.text, id));
        self.ids.release(id);
        self.terms.truncate(self.ids.end());
    }
}

impl Term {
    fn is_stemmed_in(&self, language: Language) -> bool {
        self.languages >> language.number() & 1 == 1
    }
}

fn stem_entry(text: &[u8], id: TermId, language: Language) -> Option<Word> {
    (text.len() >= MIN_STEMMED_BYTES).then(|| language.stem(text))?.map(|stem| Word::new(stem.into(), id))
}

fn postings(doc: DocId, sequence: &[u32]) -> Vec<(TermId, Posting)> {
    let (mut field, mut occurrences) = (0, Vec::with_capacity(sequence.len()));
    for &entry in sequence {
        match value_start(entry) {
            Some(next) => field = next,
            None => occurrences.push(u64::from(entry) << 16 | u64::from(field)),
        }
    }
    occurrences.sort_unstable();
    let mut postings = Vec::with_capacity(occurrences.len());
    for run in occurrences.chunk_by(u64::eq) {
        let count = run.len().try_into().unwrap_or(u16::MAX);
        postings.push(((run[0] >> 16) as TermId, Posting { doc, field: run[0] as u16, count }));
    }
    postings
}

fn take_term<'a>(postings: &mut &'a [(TermId, Posting)], id: TermId) -> &'a [(TermId, Posting)] {
    let len = postings.iter().take_while(|entry| entry.0 == id).count();
    postings.split_off(..len).unwrap_or_default()
}
