//! Matches words and tags: expands a pattern to terms, and reads their posting lists.

use crate::index::terms::{Posting, Term, TermId, Terms};
use crate::index::{DocId, Stopped};

use super::hits::{Hit, Union};
use super::{Among, Matcher};
use crate::engine::definition::{FieldId, Flag};
use crate::engine::index::Lookup;
use crate::engine::query::{Fuzzy, Pattern, Scope, Verdict};

/// The most hits to allocate room for before any is found.
const MAX_RESERVED: usize = 1 << 16;

/// A term that a pattern stands for.
#[derive(Clone, Copy)]
pub struct Form {
    pub term: TermId,
    /// It matches only through its stem, and so not in a `NOSTEM` field.
    is_inflection: bool,
}

/// The forms of a pattern, unless finding them takes a scan of the dictionary.
fn look_up(terms: &Terms, pattern: &Pattern) -> Option<Vec<Form>> {
    let (Pattern::Exact(word) | Pattern::Stemmed { word, .. }) = pattern else { return None };
    let exact = terms.find(word);
    let mut forms = Vec::from_iter(exact.map(|term| Form { term, is_inflection: false }));
    if let Pattern::Stemmed { stem, min_bytes, .. } = pattern {
        let is_stemmed = |text: &[u8]| text.len() >= *min_bytes || text == stem;
        let others = terms.with_stem(stem).filter(|term| Some(*term) != exact && is_stemmed(&terms.term(*term).text));
        forms.extend(others.map(|term| Form { term, is_inflection: true }));
    }
    Some(forms)
}

/// At most how many documents match, if that is cheap to know.
pub fn frequency(terms: &Terms, pattern: &Pattern) -> Option<usize> {
    look_up(terms, pattern).map(|forms| total_docs(terms, &forms))
}

fn total_docs(terms: &Terms, forms: &[Form]) -> usize {
    forms.iter().map(|form| terms.term(form.term).docs as usize).sum()
}

impl Matcher<'_> {
    /// All forms count as one term, so that a rare inflection or misspelling does not outrank the word itself.
    pub fn text(&mut self, scope: &Scope, pattern: &Pattern, among: Among<'_>) -> Result<Vec<Hit>, Stopped> {
        let contents = self.view.contents;
        let forms = self.expand(&contents.text, pattern, scope)?;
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
            for form in self.expand(tags, pattern, &Scope::default())? {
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
        let counts =
            scope.contains(id) && !(form.is_inflection && field.has(Flag::NoStem)) && self.view.is_alive(doc, id);
        counts.then(|| field.weight())
    }

    /// Terms that occur only in other fields do not count towards the limit.
    pub fn expand(&mut self, terms: &Terms, pattern: &Pattern, scope: &Scope) -> Result<Vec<Form>, Stopped> {
        self.budget.spend(30)?;
        if let Some(forms) = look_up(terms, pattern) {
            return Ok(forms);
        }
        let fuzzy = if let Pattern::Fuzzy(word, distance) = pattern { Some(Fuzzy::new(word, *distance)) } else { None };
        let (mut forms, prefix) = (Vec::new(), pattern.prefix());
        let mut candidates = terms.starting_at(prefix);
        while let Some((text, term)) = candidates.next().filter(|(text, _)| text.starts_with(prefix)) {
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
            if !postings.iter().any(|posting| scope.contains(posting.field())) {
                self.budget.spend(postings.len())?;
            } else if forms.len() < self.max_expansions {
                forms.push(Form { term, is_inflection: false });
            } else {
                self.found.hit_expansion_limit = true;
                break;
            }
        }
        Ok(forms)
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
