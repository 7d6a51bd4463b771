//! Checks phrases, `SLOP` and `INORDER` against the term sequence of each candidate. A match lies within one value of one field.

use crate::index::sequence::{Phrase, TermId, TermSet, Token};
use crate::index::{DocId, Stopped};
use structures::vector::prefetch;

use super::terms::{Form, Place};
use super::{Hit, Matcher};
use crate::engine::query::{Node, Proximity, Scope};

/// How many candidates ahead a sequence is prefetched, and how many of its bytes.
const PREFETCH_AHEAD: usize = 8;
const PREFETCH_BYTES: usize = 128;

/// The terms that satisfy one clause.
pub type Slot<'a> = Vec<(Form, &'a Scope)>;

impl Matcher<'_> {
    /// Clauses without positions, such as tags and negations, are ignored.
    pub fn keep_close(&mut self, nodes: &[Node], proximity: Proximity, hits: Vec<Hit>) -> Result<Vec<Hit>, Stopped> {
        let mut slots = Vec::new();
        self.collect_slots(nodes, &mut slots)?;
        if slots.len() < 2 {
            return Ok(hits);
        }
        slots.iter_mut().for_each(|slot| slot.sort_unstable_by_key(|(form, _)| form.term));
        let terms: Vec<TermId> = slots.iter().flatten().map(|(form, _)| form.term).collect();
        let phrase = (proximity == Proximity::PHRASE && terms.len() == slots.len()).then(|| Phrase::new(&terms));
        let set = if phrase.is_none() { TermSet::new(&terms) } else { None };
        // Terms at this distance are too far apart.
        let reach = proximity.slop.map_or(0, |slop| slop.saturating_add(slots.len()));
        let (text, mut close) = (&self.view.contents.text, Vec::new());
        for (at, hit) in hits.iter().enumerate() {
            let ahead = hits.get(at + PREFETCH_AHEAD).map_or(&[][..], |hit| text.sequence(hit.doc).bytes());
            prefetch(ahead.get(..PREFETCH_BYTES).unwrap_or(ahead));
            let sequence = text.sequence(hit.doc);
            let is_match = match (&phrase, &set) {
                (Some(phrase), _) => self.has_phrase(hit.doc, &slots, phrase),
                // Decoding costs about one unit for each byte.
                (None, Some(set)) if set.cost(sequence) < sequence.bytes().len() => {
                    self.budget.spend(set.cost(sequence))?;
                    self.is_close(hit.doc, set.tokens_in(sequence, reach), &slots, proximity)
                }
                (None, _) => self.is_close(hit.doc, sequence.tokens().enumerate(), &slots, proximity),
            };
            close.extend(is_match?.then_some(*hit));
        }
        Ok(close)
    }

    pub fn collect_slots<'n>(&mut self, nodes: &'n [Node], slots: &mut Vec<Slot<'n>>) -> Result<(), Stopped> {
        for node in nodes {
            let mut alternatives = Vec::new();
            match node {
                Node::Text(scope, pattern) => {
                    let forms = self.expand(&self.view.contents.text, pattern, Place::Text(scope))?;
                    alternatives.push(forms.into_iter().map(|form| (form, scope)).collect());
                }
                Node::Or(inner) => self.collect_slots(inner, &mut alternatives)?,
                Node::And(inner, _) => self.collect_slots(inner, slots)?,
                Node::Weighted(inner, _) => self.collect_slots(std::slice::from_ref(inner), slots)?,
                _ => {}
            }
            slots.extend(Some(alternatives.concat()).filter(|slot| !slot.is_empty()));
        }
        Ok(())
    }

    fn has_phrase(&self, doc: DocId, slots: &[Slot<'_>], phrase: &Phrase) -> Result<bool, Stopped> {
        let sequence = self.view.contents.text.sequence(doc);
        self.budget.spend(4 + sequence.bytes().len() / 64)?;
        Ok(phrase
            .fields_in(sequence)
            .any(|field| slots.iter().flatten().all(|it| self.weight(it.0, it.1, doc, field).is_some())))
    }

    /// `tokens` include all terms of the slots, with their positions. Each slot is sorted by term.
    fn is_close(
        &self,
        doc: DocId,
        tokens: impl Iterator<Item = (usize, Token<TermId>)>,
        slots: &[Slot<'_>],
        proximity: Proximity,
    ) -> Result<bool, Stopped> {
        // In order: the latest start of a chain up to each slot. Otherwise: the latest position of each slot.
        let (mut field, mut latest) = (0, vec![None; slots.len()]);
        let cost = 1 + slots.iter().map(|slot| 1 + slot.len().ilog2() as usize).sum::<usize>() / 8;
        for (position, token) in tokens {
            self.budget.spend(cost)?;
            if let Token::Start(next) = token {
                field = next;
                latest.fill(None);
            }
            for (at, slot) in slots.iter().enumerate().rev() {
                let Token::Term(term) = token else { break };
                let from = slot.partition_point(|(form, _)| form.term < term);
                let mut forms = slot[from..].iter().take_while(|(form, _)| form.term == term);
                if forms.any(|&(form, scope)| self.weight(form, scope, doc, field).is_some()) {
                    latest[at] = if proximity.is_ordered && at > 0 { latest[at - 1] } else { Some(position) };
                }
            }
            let between =
                latest.iter().min().and_then(|start| Some((position + 1 - (*start)?).saturating_sub(slots.len())));
            if between.is_some_and(|between| proximity.slop.is_none_or(|slop| between <= slop)) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
