//! The contents of one index. A clone is an immutable version.
//!
//! A key keeps its document number while it is indexed, so a write changes only the fields that differ. A document takes
//! no memory in the fields that it lacks.

use std::borrow::Cow;
use std::sync::Arc;

use crate::index::sequence::Token;
use crate::index::terms::{Frequency, Terms};
use crate::index::vectors::{Plan, Vectors};
use crate::index::{Column, DocId, Ids, Language, Pages, Sorted};
use structures::footprint::arc_size;
use structures::{crc16, hash};

use crate::engine::cells::Cells;
use crate::engine::datum::Datum;
use crate::engine::definition::{Definition, Field, FieldId, Flag, Kind};
use crate::engine::document::{Content, Deadlines, Document, FieldContent, UNKNOWN_LANGUAGE, WHOLE_KEY};
use crate::engine::ranges::Ranges;

/// A document gets a list of its fields if it lacks so many of those that other documents have, and more than it has.
const MANY_MISSING: usize = 16;

#[derive(Clone)]
pub struct Index(pub(crate) Arc<Contents>);

#[derive(Clone, Default)]
pub struct Contents {
    pub definition: Arc<Definition>,
    pub ids: Ids,
    /// By the hash of the key.
    pub by_key: Sorted<(u32, DocId)>,
    entries: Pages<Option<Entry>>,
    ranks: Pages<Rank>,
    deadlines_by_doc: Column<Option<Arc<[Deadline]>>>,
    /// The earliest deadline of each document that has one.
    pub deadlines: Sorted<(i64, DocId)>,
    pub text: Terms,
    /// Their values change only through [`Contents::change_field`], which keeps `totals` and `fields_in_use`.
    pub fields: Vec<FieldIndex>,
    totals: Totals,
    /// Those that have any value, in order.
    fields_in_use: Arc<Vec<FieldId>>,
    /// The fields of the documents that lack many, so that a write need not visit the others.
    field_lists: Column<Option<Arc<[FieldId]>>>,
    /// The sum of [`Rank::length`].
    pub total_length: u64,
    /// The documents ever added.
    pub arrivals: u64,
    /// Whether a number may have been reused, so that the documents are not in the order of their arrival.
    pub is_shuffled: bool,
    pub failures: Failures,
    /// The synonyms that were added with `SKIPINITIALSCAN`, each with the last stamp that it does not apply to.
    late_synonyms: Sorted<LateSynonym>,
    last_stamp: u64,
    entry_bytes: usize,
}

/// Sums over all fields.
#[derive(Clone, Default)]
struct Totals {
    bytes: usize,
    backlog: usize,
}

#[derive(Clone)]
pub struct Entry {
    pub key: Arc<[u8]>,
    pub stamp: u64,
}

/// A term, its group and a stamp.
type LateSynonym = (Arc<[u8]>, Arc<[u8]>, u64);

/// Of a key or one of its fields.
type Deadline = (FieldId, i64);

/// What ranking reads of every match. It is apart from [`Entry`] to keep it dense.
#[derive(Clone, Copy, Default)]
pub struct Rank {
    /// Orders documents that tie, from 1 on. It is 0 for an unused number.
    pub arrival: u64,
    pub score: f32,
    /// The number of terms, weighted by field.
    pub length: u32,
    pub top_frequency: f32,
    pub slot: u16,
    pub language: Language,
}

#[derive(Clone)]
pub struct FieldIndex {
    column: Cells,
    cell_bytes: usize,
    pub lookup: Lookup,
    pub failures: Failures,
}

#[derive(Clone)]
pub enum Lookup {
    /// A text field, whose terms are in [`Contents::text`], or one with `NOINDEX`.
    None,
    Tags(Arc<Terms>),
    Range(Ranges),
    Vectors(Arc<Vectors>),
}

#[derive(Clone, Debug, Default)]
pub struct Failures {
    pub count: u64,
    pub last_reason: Datum,
    pub last_key: Datum,
}

/// One step of the backlog of an HNSW graph.
pub struct LinkPlan {
    field: FieldId,
    plan: Plan,
}

impl Index {
    pub fn new(definition: Arc<Definition>) -> Index {
        let mut index = Index(Arc::default());
        index.alter(definition);
        index
    }

    pub fn definition(&self) -> &Arc<Definition> {
        &self.0.definition
    }

    /// Takes a definition with more fields. They are missing from each document until it is applied again.
    pub fn alter(&mut self, definition: Arc<Definition>) {
        let contents = Arc::make_mut(&mut self.0);
        let old_len = contents.fields.len();
        contents.fields.extend(definition.fields.iter().skip(old_len).map(FieldIndex::new));
        contents.totals.bytes += contents.fields[old_len..].iter().map(FieldIndex::empty_bytes).sum::<usize>();
        contents.definition = definition;
    }

    /// Takes a definition that differs only in its synonyms. With `skips_existing`, the added ones apply only to the documents
    /// that are written from now on. Otherwise all synonyms apply to all documents.
    pub fn set_synonyms(&mut self, definition: Arc<Definition>, skips_existing: bool) {
        let contents = Arc::make_mut(&mut self.0);
        let old = std::mem::replace(&mut contents.definition, definition);
        if !skips_existing {
            contents.late_synonyms = Sorted::default();
        } else if contents.ids.count() > 0 {
            for (term, group) in contents.definition.synonyms.added_since(&old.synonyms) {
                contents.late_synonyms.insert((term.clone(), group.clone(), contents.last_stamp));
            }
        }
    }

    /// Adds, replaces or removes a document. One that could not be extracted is removed, and counted as a failure.
    pub fn apply(&mut self, key: &[u8], document: Option<Document>, stamp: u64) {
        let known = self.0.find(key);
        match document.map(|document| document.0) {
            Some(Ok(content)) => return Arc::make_mut(&mut self.0).put(known, key, content, stamp),
            Some(Err((field, reason))) => Arc::make_mut(&mut self.0).count_failure(key, field, reason),
            None => {}
        }
        if let Some(doc) = known {
            Arc::make_mut(&mut self.0).remove(doc, key);
        }
    }

    /// Replaces only the deadlines of a document, and its stamp if one is given. A key that is not indexed stays out.
    pub fn apply_deadlines(&mut self, key: &[u8], deadlines: &Deadlines, stamp: Option<u64>) {
        let Some(doc) = self.0.find(key) else { return };
        let contents = Arc::make_mut(&mut self.0);
        contents.set_deadlines(doc, &deadlines.0);
        if let Some(stamp) = stamp {
            contents.entries.get_mut(doc).as_mut().expect("the document exists").stamp = stamp;
            contents.last_stamp = stamp;
        }
    }

    /// The latest stamp that an indexed key was given.
    pub fn stamp(&self, key: &[u8]) -> Option<u64> {
        self.0.find(key).map(|doc| self.0.entry(doc).stamp)
    }

    /// The keys whose stamps differ from those in an older version, with the new stamps. It reads only the pages that were written.
    pub fn changed_since<'a>(&'a self, older: &'a Index) -> impl Iterator<Item = (&'a Arc<[u8]>, u64)> {
        let entry = |index: &'a Index, doc| index.0.entries.get(doc)?.as_ref().map(|it| (&it.key, it.stamp));
        let written = self.0.entries.written_since(&older.0.entries);
        written.filter_map(move |doc| entry(self, doc).filter(|new| entry(older, doc) != Some(*new)))
    }

    /// An index without documents. To an open cursor, all that it gets are later arrivals.
    pub fn emptied(&self) -> Index {
        let mut empty = Index::new(self.definition().clone());
        Arc::make_mut(&mut empty.0).arrivals = self.0.arrivals;
        empty
    }

    pub fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.0.docs().map(|doc| &*self.0.entry(doc).key)
    }

    /// The vectors that wait to be linked into a graph, or unlinked. They slow queries down, and do not make them wrong.
    pub fn backlog(&self) -> usize {
        self.0.totals.backlog
    }

    /// How many steps of the backlog [`Index::plan_link`] can prepare side by side.
    pub fn parallel_links(&self) -> usize {
        self.0.busiest_graph().map_or(0, |(_, vectors)| vectors.parallel_steps())
    }

    /// The slow half of the `nth` of those steps. Drop this version before [`Index::apply_links`], which then copies no pages.
    pub fn plan_link(&self, nth: usize) -> Option<LinkPlan> {
        let (field, vectors) = self.0.busiest_graph()?;
        Some(LinkPlan { field, plan: vectors.plan(nth)? })
    }

    /// Takes plans from one version, and ignores those that are out of date.
    pub fn apply_links(&mut self, plans: Vec<LinkPlan>) {
        let Some(first) = plans.first() else { return };
        Arc::make_mut(&mut self.0).change_field(first.field, |field| {
            if let Lookup::Vectors(vectors) = &mut field.lookup {
                Arc::make_mut(vectors).apply(plans.into_iter().map(|it| it.plan));
            }
        });
    }

    pub fn len(&self) -> usize {
        self.0.ids.count()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn failures(&self) -> u64 {
        self.0.failures.count
    }

    pub fn memory(&self) -> usize {
        let synonyms = self.0.definition.synonyms.memory() + self.0.late_synonyms.memory();
        self.0.table_bytes() + self.0.by_key.memory() + self.0.text.memory() + self.0.totals.bytes + synonyms
    }
}

impl Contents {
    pub fn find(&self, key: &[u8]) -> Option<DocId> {
        let hash = hash::hash(key) as u32;
        let candidates = self.by_key.iter_from(|it| it.0 < hash).take_while(|it| it.0 == hash);
        candidates.map(|it| it.1).find(|doc| *self.entry(*doc).key == *key)
    }

    pub fn docs(&self) -> impl Iterator<Item = DocId> {
        (0..self.ids.end()).filter(|doc| self.rank(*doc).arrival != 0)
    }

    #[inline]
    pub fn entry(&self, doc: DocId) -> &Entry {
        self.entries.get(doc).and_then(Option::as_ref).expect("the document exists")
    }

    #[inline]
    pub fn rank(&self, doc: DocId) -> Rank {
        self.ranks.get(doc).copied().unwrap_or_default()
    }

    /// See [`FieldContent::cell`].
    #[inline]
    pub fn cell(&self, doc: DocId, field: FieldId) -> Cow<'_, Datum> {
        self.fields.get(usize::from(field)).map_or(Cow::Borrowed(&Datum::Null), |field| field.column.get(doc))
    }

    pub fn deadlines_of(&self, doc: DocId) -> &[Deadline] {
        self.deadlines_by_doc.get(doc).as_deref().unwrap_or_default()
    }

    pub fn lookup(&self, field: FieldId) -> &Lookup {
        self.fields.get(usize::from(field)).map_or(&Lookup::None, |field| &field.lookup)
    }

    pub fn ranges(&self, field: FieldId) -> Option<&Ranges> {
        if let Lookup::Range(ranges) = self.lookup(field) { Some(ranges) } else { None }
    }

    /// The lowest stamp of a document in which this term counts as a member of this group.
    pub fn synonym_since(&self, term: &[u8], group: &[u8]) -> u64 {
        let mut late = self.late_synonyms.iter_from(|it| (&*it.0, &*it.1) < (term, group));
        late.next().filter(|it| (&*it.0, &*it.1) == (term, group)).map_or(0, |it| it.2 + 1)
    }

    pub fn table_bytes(&self) -> usize {
        let deadlines = self.deadlines.memory() + self.deadlines_by_doc.memory();
        let rows = self.entries.memory() + self.ranks.memory() + self.field_lists.memory();
        self.ids.memory() + rows + deadlines + self.entry_bytes
    }

    fn busiest_graph(&self) -> Option<(FieldId, &Vectors)> {
        let graphs = (0..).zip(&self.fields).filter_map(|(id, field)| Some((id, field.lookup.vectors()?)));
        graphs.max_by_key(|(_, vectors)| vectors.backlog())
    }

    /// The fields that a document may have.
    fn fields_of(&self, doc: DocId) -> impl Iterator<Item = FieldId> + use<> {
        let (own, in_use) = (self.field_lists.get(doc).clone(), self.fields_in_use.clone());
        (0..).map_while(move |at: usize| own.as_deref().unwrap_or(&in_use[..]).get(at).copied())
    }

    fn set_field_list(&mut self, doc: DocId, new: Option<Arc<[FieldId]>>) {
        let bytes = |list: &Option<Arc<[FieldId]>>| list.as_deref().map_or(0, |list| arc_size(size_of_val(list)));
        self.entry_bytes = self.entry_bytes + bytes(&new) - bytes(self.field_lists.get(doc));
        self.field_lists.set(doc, new);
    }

    fn change_field(&mut self, id: FieldId, change: impl FnOnce(&mut FieldIndex)) {
        let (Some(field), totals) = (self.fields.get_mut(usize::from(id)), &mut self.totals) else { return };
        let old = field.totals();
        change(field);
        let new = field.totals();
        totals.bytes = totals.bytes + new.bytes - old.bytes;
        totals.backlog = totals.backlog + new.backlog - old.backlog;
        match self.fields_in_use.binary_search(&id) {
            Ok(at) if new.bytes == 0 => _ = Arc::make_mut(&mut self.fields_in_use).remove(at),
            Err(at) if new.bytes > 0 => Arc::make_mut(&mut self.fields_in_use).insert(at, id),
            _ => {}
        }
    }

    fn put(&mut self, known: Option<DocId>, key: &[u8], content: Content, stamp: u64) {
        let (doc, key) = match known {
            Some(doc) => (doc, self.entry(doc).key.clone()),
            None => {
                let doc = self.ids.allocate();
                self.is_shuffled = self.ids.count() > 1 && (self.is_shuffled || doc + 1 < self.ids.end());
                self.by_key.insert((hash::hash(key) as u32, doc));
                self.arrivals += 1;
                self.entry_bytes += arc_size(key.len());
                *self.ranks.insert(doc) = Rank { arrival: self.arrivals, slot: crc16::slot(key), ..Rank::default() };
                (doc, key.into())
            }
        };
        if content.has_unknown_language {
            self.count_failure(&key, WHOLE_KEY, UNKNOWN_LANGUAGE);
        }
        let entry = if known.is_some() { self.entries.get_mut(doc) } else { self.entries.insert(doc) };
        *entry = Some(Entry { key, stamp });
        self.last_stamp = stamp;
        if known.is_some() {
            for id in self.fields_of(doc).filter(|id| content.fields.binary_search_by_key(id, |it| it.0).is_err()) {
                self.change_field(id, |field| field.remove(doc));
            }
        }
        self.set_content(doc, content);
    }

    /// Requests the rows and leaves of a document all at once. A removal would wait for one after the other.
    fn prefetch(&self, doc: DocId) {
        self.entries.prefetch(doc);
        self.ranks.prefetch(doc);
        self.deadlines_by_doc.prefetch(doc);
        self.text.prefetch(doc);
        let fields = || self.fields_of(doc).filter_map(|id| self.fields.get(usize::from(id)));
        for field in fields() {
            field.column.prefetch(doc);
            if let Lookup::Tags(terms) = &field.lookup {
                terms.prefetch(doc);
            }
        }
        Sorted::prefetch(fields().filter_map(|field| match &field.lookup {
            Lookup::Range(ranges) => ranges.search(doc, field.column.get(doc).items()),
            _ => None,
        }));
    }

    fn remove(&mut self, doc: DocId, key: &[u8]) {
        self.prefetch(doc);
        self.text.remove(doc);
        self.fields_of(doc).for_each(|id| self.change_field(id, |field| field.remove(doc)));
        self.set_field_list(doc, None);
        self.set_deadlines(doc, &[]);
        self.entry_bytes -= arc_size(key.len());
        self.entries.remove(doc);
        self.total_length -= u64::from(self.ranks.remove(doc).length);
        self.by_key.remove(&(hash::hash(key) as u32, doc));
        self.ids.release(doc);
    }

    fn set_deadlines(&mut self, doc: DocId, new: &[Deadline]) {
        if self.deadlines_of(doc) == new {
            return;
        }
        let earliest = |all: &[Deadline]| all.iter().fold(i64::MAX, |earliest, it| earliest.min(it.1));
        if let Some(old) = self.deadlines_by_doc.get(doc).as_deref() {
            self.deadlines.remove(&(earliest(old), doc));
            self.entry_bytes -= arc_size(size_of_val(old));
        }
        if !new.is_empty() {
            self.deadlines.insert((earliest(new), doc));
            self.entry_bytes += arc_size(size_of_val(new));
        }
        self.deadlines_by_doc.set(doc, (!new.is_empty()).then(|| new.into()));
    }

    fn set_content(&mut self, doc: DocId, content: Content) {
        self.set_deadlines(doc, &content.deadlines.0);
        let rank = self.ranks.get_mut(doc);
        (rank.score, rank.language) = (content.score, content.language);
        if let Some(counts) = self.text.set(doc, &content.text) {
            let weighted = |it: &Frequency| {
                it.count as f32 * self.definition.fields.get(usize::from(it.field)).map_or(0.0, Field::weight)
            };
            let frequencies =
                counts.chunk_by(|a, b| a.term == b.term).map(|term| term.iter().map(weighted).sum::<f32>());
            let (length, top) = frequencies.fold((0.0, 0.0), |(sum, top), next| (sum + next, next.max(top)));
            self.total_length -= u64::from(rank.length);
            (rank.length, rank.top_frequency) = (f32::ceil(length) as u32, top);
            self.total_length += u64::from(rank.length);
        }
        let lacks_many = self.fields_in_use.len() >= content.fields.len() + MANY_MISSING.max(content.fields.len());
        self.set_field_list(doc, lacks_many.then(|| content.fields.iter().map(|it| it.0).collect()));
        for (id, value) in content.fields {
            self.change_field(id, |field| field.set(doc, value));
        }
    }

    fn count_failure(&mut self, key: &[u8], field: FieldId, reason: &str) {
        let of_field = self.fields.get_mut(usize::from(field)).map(|field| &mut field.failures);
        for failures in of_field.into_iter().chain([&mut self.failures]) {
            failures.count += 1;
            (failures.last_reason, failures.last_key) = (Datum::text(reason.as_bytes()), Datum::text(key));
        }
    }
}

impl FieldIndex {
    fn new(field: &Field) -> FieldIndex {
        let lookup = match field.kind {
            _ if field.has(Flag::NoIndex) => Lookup::None,
            Kind::Text { .. } => Lookup::None,
            Kind::Tag { .. } => Lookup::Tags(Arc::default()),
            Kind::Numeric => Lookup::Range(Ranges::new(1)),
            Kind::Geo => Lookup::Range(Ranges::new(2)),
            Kind::Vector { space, hnsw } => Lookup::Vectors(Vectors::new(space, hnsw).into()),
        };
        FieldIndex { column: Cells::default(), cell_bytes: 0, lookup, failures: Failures::default() }
    }

    pub fn column_bytes(&self) -> usize {
        self.column.memory() + self.cell_bytes
    }

    /// What it takes without any value.
    fn empty_bytes(&self) -> usize {
        let lookup = match self.lookup {
            Lookup::Tags(_) => arc_size(size_of::<Terms>()),
            Lookup::Vectors(_) => arc_size(size_of::<Vectors>()),
            Lookup::Range(_) | Lookup::None => 0,
        };
        size_of::<FieldIndex>() + lookup
    }

    /// The share of its values.
    fn totals(&self) -> Totals {
        let bytes = self.column_bytes() + self.lookup.memory();
        Totals { bytes, backlog: self.lookup.vectors().map_or(0, Vectors::backlog) }
    }

    fn set(&mut self, doc: DocId, FieldContent { cell, tags, vectors }: FieldContent) {
        let old = self.column.get(doc);
        if self.lookup.shared(doc, &old).is_none() {
            self.cell_bytes -= old.heap_bytes();
        }
        match &mut self.lookup {
            Lookup::Tags(terms) => _ = Arc::make_mut(terms).set(doc, &tags),
            Lookup::Vectors(stored) => Arc::make_mut(stored).set(doc, vectors),
            Lookup::Range(ranges) if *old != cell => ranges.replace(doc, old.items(), cell.items()),
            Lookup::Range(_) | Lookup::None => {}
        }
        let shared = self.lookup.shared(doc, &cell);
        self.cell_bytes += if shared.is_some() { 0 } else { cell.heap_bytes() };
        self.column.set(doc, shared.unwrap_or(cell));
    }

    fn remove(&mut self, doc: DocId) {
        let old = self.column.take(doc);
        if old.is_null() && !self.lookup.vectors().is_some_and(|vectors| vectors.contains(doc)) {
            return;
        }
        if self.lookup.shared(doc, &old).is_none() {
            self.cell_bytes -= old.heap_bytes();
        }
        match &mut self.lookup {
            Lookup::Tags(terms) => Arc::make_mut(terms).remove(doc),
            Lookup::Vectors(stored) => Arc::make_mut(stored).set(doc, Vec::new()),
            Lookup::Range(ranges) => ranges.replace(doc, old.items(), &[]),
            Lookup::None => {}
        }
    }
}

impl Lookup {
    fn vectors(&self) -> Option<&Vectors> {
        if let Lookup::Vectors(vectors) = self { Some(vectors) } else { None }
    }

    /// The dictionary's copy of a cell that is exactly the document's tag.
    fn shared(&self, doc: DocId, cell: &Datum) -> Option<Datum> {
        let (Lookup::Tags(tags), Datum::Text(text)) = (self, cell) else { return None };
        let Token::Term(first) = tags.sequence(doc).tokens().next()? else { return None };
        Some(&tags.term(first).text).filter(|tag| *tag == text).cloned().map(Datum::Text)
    }

    pub fn memory(&self) -> usize {
        match self {
            Lookup::None => 0,
            Lookup::Tags(terms) => terms.memory(),
            Lookup::Range(ranges) => ranges.memory(),
            Lookup::Vectors(vectors) => vectors.memory(),
        }
    }
}

#[cfg(test)]
mod tests {
    use value::{Hash, Limits};

    use super::*;
    use crate::engine::source::Source;

    #[test]
    fn a_write_visits_only_the_fields_in_use() {
        let schema = format!("SCHEMA{}", String::from_iter((0..1000).map(|n| format!(" f{n} TAG"))));
        let definition = Definition::parse(b"i", &Vec::from_iter(schema.split(' ').map(str::as_bytes))).unwrap();
        let mut index = Index::new(definition.into());
        let mut visited_after = |key: &[u8], fields: &[FieldId]| {
            let mut hash = Hash::new();
            for id in fields {
                hash.set(format!("f{id}").as_bytes(), b"red", &Limits::default());
            }
            index.apply(key, index.definition().extract(key, Source::Hash(&hash), None), 1);
            Vec::from_iter(index.0.fields_of(index.0.find(key).unwrap()))
        };
        assert_eq!(visited_after(b"a", &[3, 500, 999]), [3, 500, 999]);
        assert_eq!(visited_after(b"b", &[3, 7]), [3, 7, 500, 999]);
        assert_eq!(visited_after(b"a", &[500]), [3, 7, 500]);
    }
}
