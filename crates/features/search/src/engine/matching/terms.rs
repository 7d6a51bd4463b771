//! Matches words and tags: expands a pattern to terms, and reads their posting lists.

use crate::index::terms::{Posting, Term, TermId, Terms};
use crate::index::{DocId, Stopped};

use super::hits::{Hit, Union};
use super::{Among, Matcher};
use crate::engine::definition::{Field, FieldId, Flag, Kind};
use crate::engine::index::Lookup;
use crate::engine::query::{Fuzzy, Pattern, Scope, Verdict};

/// The most hits to allocate room for before any is found.
const MAX_RESERVED: usize = 1 << 16;

/// The most patterns of a query whose dictionary scans are kept.
const MAX_KEPT_EXPANSIONS: usize = 1024;

/// A query whose patterns expand to more terms in all is stopped, as by its timeout. That bounds its memory.
const MAX_EXPANDED_TERMS: usize = 1 << 24;

/// A term that a pattern stands for, and where it counts.
#[derive(Clone, Copy)]
pub struct Form {
    pub term: TermId,
    /// In every field of the documents with at least this stamp. That is 0, except for a synonym that skipped the initial scan.
    since: Option<u64>,
    /// It has the word's stem, which counts in all but `NOSTEM` fields.
    is_inflection: bool,
    /// It has the word's sound, which counts in `PHONETIC` fields.
    sounds_alike: bool,
}

impl Form {
    fn exact(term: TermId) -> Form {
        Form { term, since: Some(0), is_inflection: false, sounds_alike: false }
    }

    fn derived(term: TermId) -> Form {
        Form { since: None, ..Form::exact(term) }
    }
}

/// Where a pattern is searched for.
#[derive(Clone, Copy)]
pub enum Place<'a> {
    Text(&'a Scope),
    Tags(FieldId),
}

fn total_docs(terms: &Terms, forms: &[Form]) -> usize {
    forms.iter().map(|form| terms.term(form.term).docs as usize).sum()
}

impl Matcher<'_> {
    /// The forms of a pattern, unless finding them takes a scan of the dictionary.
    fn look_up(&self, terms: &Terms, pattern: &Pattern) -> Result<Option<Vec<Form>>, Stopped> {
        let (Pattern::Exact(word) | Pattern::Stemmed { word, .. }) = pattern else { return Ok(None) };
        let mut forms = Vec::from_iter(terms.find(word).map(Form::exact));
        let Pattern::Stemmed { stem, min_bytes, sound, .. } = pattern else { return Ok(Some(forms)) };
        let is_stemmed = |text: &[u8]| text.len() >= *min_bytes || text == stem;
        let inflections = terms.with_stem(stem).filter(|term| is_stemmed(&terms.term(*term).text));
        forms.extend(inflections.map(|term| Form { is_inflection: true, ..Form::derived(term) }));
        for term in sound.iter().flat_map(|sound| terms.with_sound(sound)) {
            self.budget.spend(4)?;
            forms.push(Form { sounds_alike: true, ..Form::derived(term) });
        }
        let (contents, synonyms) = (self.view.contents, &self.view.contents.definition.synonyms);
        for group in synonyms.groups_of(word) {
            for synonym in synonyms.terms_of(group) {
                self.budget.spend(30)?;
                let since = || Some(contents.synonym_since(synonym, group));
                forms.extend(terms.find(synonym).map(|term| Form { since: since(), ..Form::derived(term) }));
            }
        }
        forms.sort_unstable_by_key(|form| (form.term, form.since.unwrap_or(u64::MAX)));
        forms.dedup_by(|next, kept| {
            if next.term == kept.term {
                kept.is_inflection |= next.is_inflection;
                kept.sounds_alike |= next.sounds_alike;
            }
            next.term == kept.term
        });
        Ok(Some(forms))
    }

    /// At most how many documents match, if that is cheap to know.
    pub fn frequency(&self, terms: &Terms, pattern: &Pattern) -> Result<Option<usize>, Stopped> {
        Ok(self.look_up(terms, pattern)?.map(|forms| total_docs(terms, &forms)))
    }

    /// All forms count as one term, so that a rare inflection or misspelling does not outrank the word itself.
    pub fn text(&mut self, scope: &Scope, pattern: &Pattern, among: Among<'_>) -> Result<Vec<Hit>, Stopped> {
        let contents = self.view.contents;
        let forms = self.expand(&contents.text, pattern, Place::Text(scope))?;
        let mut union = Union::new(|a, b| a + b);
        for &form in &forms {
            union.add(self.read(contents.text.term(form.term), among, |posting| {
                Some(self.weight(form, scope, posting.doc, posting.field())? * f32::from(posting.count()))
            })?);
        }
        let mut hits = union.finish();
        self.scorer.score_term(contents, self.scorer.idf(contents, total_docs(&contents.text, &forms)), &mut hits);
        Ok(hits)
    }

    pub fn tags(&mut self, field: FieldId, patterns: &[Pattern], among: Among<'_>) -> Result<Vec<Hit>, Stopped> {
        let view = self.view;
        let Lookup::Tags(tags) = view.contents.lookup(field) else { return Ok(Vec::new()) };
        let mut union = Union::new(self.scorer.union());
        for pattern in patterns {
            for form in self.expand(tags, pattern, Place::Tags(field))? {
                let term = tags.term(form.term);
                let idf = self.scorer.idf(view.contents, term.docs as usize);
                union.add(self.read(term, among, |posting| view.is_alive(posting.doc, field).then_some(idf))?);
            }
        }
        Ok(union.finish())
    }

    /// The weight of an occurrence of a term, if it counts as a match.
    #[inline]
    pub fn weight(&self, form: Form, scope: &Scope, doc: DocId, id: FieldId) -> Option<f32> {
        let field = self.view.contents.definition.fields.get(usize::from(id))?;
        let applies = form.since.is_some_and(|since| since == 0 || self.view.contents.entry(doc).stamp >= since)
            || form.is_inflection && !field.has(Flag::NoStem)
            || form.sounds_alike && field.has(Flag::Phonetic);
        (applies && scope.contains(id) && self.view.is_alive(doc, id)).then(|| field.weight())
    }

    pub fn expand(&mut self, terms: &Terms, pattern: &Pattern, place: Place<'_>) -> Result<Vec<Form>, Stopped> {
        self.budget.spend(30)?;
        let forms = self.find_forms(terms, pattern, place)?;
        self.found.expanded_terms += forms.len();
        if self.found.expanded_terms > MAX_EXPANDED_TERMS { Err(Stopped) } else { Ok(forms) }
    }

    /// Terms that occur only in other fields do not count towards `max_expansions`.
    fn find_forms(&mut self, terms: &Terms, pattern: &Pattern, place: Place<'_>) -> Result<Vec<Form>, Stopped> {
        let address = std::ptr::from_ref(pattern).addr();
        if let Some(forms) = self.look_up(terms, pattern)?.or_else(|| self.found.expansions.get(&address).cloned()) {
            return Ok(forms);
        }
        let fuzzy = if let Pattern::Fuzzy(word, distance) = pattern { Some(Fuzzy::new(word, *distance)) } else { None };
        let (mut forms, prefix) = (Vec::new(), pattern.prefix());
        let parts = pattern.parts();
        let uses_grams = !parts.is_empty() && self.has_grams(place);
        let narrowed =
            if uses_grams { terms.containing(prefix, &parts, self.max_expansions, self.budget)? } else { None };
        let mut narrowed = narrowed.map(|ids| ids.into_iter().map(|id| (&*terms.term(id).text, id)));
        let mut candidates = terms.starting_at(prefix);
        while let Some((text, term)) = narrowed.as_mut().map_or_else(|| candidates.next(), Iterator::next)
            && text.starts_with(prefix)
        {
            self.budget.spend(pattern.cost(text))?;
            match fuzzy.as_ref().map(|fuzzy| fuzzy.check(text)) {
                None if pattern.matches(text) => {}
                Some(Verdict::Match) => {}
                None | Some(Verdict::Miss) => continue,
                Some(Verdict::SkipTo(next)) => {
                    candidates = terms.starting_at(&next);
                    continue;
                }
                Some(Verdict::End) => break,
            }
            let postings = &terms.term(term).postings;
            if let Place::Text(scope) = place
                && !postings.iter().any(|posting| scope.contains(posting.field()))
            {
                self.budget.spend(postings.len())?;
            } else if forms.len() < self.max_expansions {
                forms.push(Form::exact(term));
            } else {
                self.found.hit_expansion_limit = true;
                break;
            }
        }
        if self.found.expansions.len() < MAX_KEPT_EXPANSIONS {
            self.found.expansions.insert(address, forms.clone());
        }
        Ok(forms)
    }

    /// Whether all terms in a place have grams.
    fn has_grams(&self, place: Place<'_>) -> bool {
        let definition = &self.view.contents.definition;
        match place {
            Place::Tags(id) => definition.field(id).has(Flag::SuffixTrie),
            Place::Text(scope) => {
                let is_indexed = |field: &Field| matches!(field.kind, Kind::Text { .. }) && !field.has(Flag::NoIndex);
                let mut searched =
                    (0..).zip(&definition.fields).filter(|(id, it)| is_indexed(it) && scope.contains(*id));
                searched.all(|(_, field)| field.has(Flag::SuffixTrie))
            }
        }
    }

    /// Sums `value` over the postings of each document.
    fn read(
        &self,
        term: &Term,
        among: Among<'_>,
        value: impl Fn(&Posting) -> Option<f32>,
    ) -> Result<Vec<Hit>, Stopped> {
        let mut hits: Vec<Hit> = Vec::with_capacity(among.map_or(MAX_RESERVED, <[Hit]>::len).min(term.docs as usize));
        let mut add = |posting: &Posting| match (value(posting), hits.last_mut()) {
            (Some(score), Some(last)) if last.doc == posting.doc => last.score += score,
            (Some(score), _) => hits.push(Hit { doc: posting.doc, score }),
            (None, _) => {}
        };
        let Some(mut among) = among else {
            for leaf in term.postings.leaves_from(|_| false) {
                self.budget.spend(leaf.len())?;
                leaf.iter().for_each(&mut add);
            }
            return Ok(hits);
        };
        let is_rare = term.postings.len() < among.len() / 8;
        let mut postings = term.postings.iter();
        while let Some(wanted) = among.split_off_first() {
            self.budget.spend(2)?;
            postings.seek(|posting| posting.doc < wanted.doc);
            while let Some(posting) = postings.peek().filter(|posting| posting.doc == wanted.doc) {
                add(posting);
                postings.next();
            }
            let Some(next) = postings.peek() else { break };
            if is_rare {
                among = &among[among.partition_point(|hit| hit.doc < next.doc)..];
            }
        }
        Ok(hits)
    }
}
