//! Finds and scores the documents that match a query.
//!
//! Each clause yields a sorted list. An intersection starts with its most selective clause, and hands the result to the next as
//! `among`, which then checks only those documents: by seeking in a posting list, or by reading a column.

mod countable;
mod hits;
mod marks;
mod proximity;
mod scorer;
mod terms;
mod view;

use structures::hash::Map;

use crate::index::vectors::{Goal, Neighbour, Probe};
use crate::index::{Budget, DocId, Stopped};

pub use self::countable::Countable;
pub use self::hits::Hit;
use self::hits::{Union, join};
pub use self::marks::{Mark, Marker};
pub use self::scorer::Scorer;
use self::terms::Form;
pub use self::view::View;
use crate::engine::datum::Datum;
use crate::engine::definition::{FieldId, Kind};
use crate::engine::geo::Point;
use crate::engine::index::Lookup;
use crate::engine::query::{Node, Proximity, Query};
use crate::engine::ranges::Bounds;

/// A filter is evaluated for all documents, unless it may match so many for each neighbour that is wanted.
const BROAD_FILTER_RATIO: usize = 200;

/// The only documents that a clause needs to consider, if an earlier one has narrowed them down.
type Among<'a> = Option<&'a [Hit]>;

#[derive(Default)]
pub struct Found {
    pub hits: Vec<Hit>,
    /// For each vector clause, by document.
    pub distances: Vec<Vec<Neighbour>>,
    pub hit_expansion_limit: bool,
    pub expanded_terms: usize,
    /// The results of dictionary scans, by the address of the pattern in the query. Phrases and highlights need them again.
    pub expansions: Map<usize, Vec<Form>>,
}

impl Found {
    pub fn distance(&self, clause: usize, doc: DocId) -> Datum {
        let all = &self.distances[clause];
        all.binary_search_by_key(&doc, |it| it.0).map_or(Datum::Null, |at| Datum::Number(all[at].1))
    }
}

/// `among` restricts a query without KNN to these documents.
pub fn find(
    view: View<'_>,
    query: &Query,
    scorer: Scorer,
    max_expansions: usize,
    among: Option<Vec<DocId>>,
    budget: &Budget<'_>,
) -> Result<Found, Stopped> {
    let found = Found { distances: vec![Vec::new(); query.vectors.len()], ..Found::default() };
    let mut matcher = Matcher { view, query, scorer, max_expansions, budget, found };
    let mut hits = match (query.knn(), &query.root) {
        (Some((at, _)), Node::All) => matcher.near(at, None)?,
        (Some((at, _)), filter) => {
            let candidates = matcher.candidates(at, filter)?;
            add_scores(matcher.near(at, Some(&candidates))?, &candidates)
        }
        (None, root) => matcher.evaluate(root, among.map(sorted_hits).as_deref())?,
    };
    if !view.shows_all() {
        budget.spend(hits.len())?;
        hits.retain(|hit| view.shows(hit.doc));
    }
    scorer.finish(view.contents, &mut hits);
    Ok(Found { hits, ..matcher.found })
}

struct Matcher<'a> {
    view: View<'a>,
    query: &'a Query,
    scorer: Scorer,
    max_expansions: usize,
    budget: &'a Budget<'a>,
    found: Found,
}

impl Matcher<'_> {
    /// The matches of a clause, with its own share of their scores.
    fn evaluate(&mut self, node: &Node, among: Among<'_>) -> Result<Vec<Hit>, Stopped> {
        let view = self.view;
        self.budget.spend(8)?;
        Ok(match node {
            Node::Nothing | Node::StopWord => Vec::new(),
            Node::All => self.filter(among, 1.0, |_| true)?,
            Node::Text(scope, pattern) => self.text(scope, pattern, among)?,
            Node::Tags(field, patterns) => self.tags(*field, patterns, among)?,
            &Node::Range(field, low, high) => self.range(field, (low, high), among, |numbers| {
                numbers.iter().filter_map(Datum::to_number).any(|number| low <= number && number <= high)
            })?,
            &Node::Geo(field, circle) => self.range(field, circle.latitudes(), among, |numbers| {
                let mut points = numbers
                    .as_chunks::<2>()
                    .0
                    .iter()
                    .filter_map(|it| Point::new(it[1].to_number()?, it[0].to_number()?));
                points.any(|point| point.distance_m(circle.centre) <= circle.radius_m)
            })?,
            Node::VectorRange(at) => self.near(*at, among)?,
            Node::Missing(field) => self.filter(among, 0.0, |doc| !view.has_field(doc, *field))?,
            Node::Keys(keys) => {
                self.budget.spend(20 * keys.len())?;
                let mut hits = sorted_hits(keys.iter().filter_map(|key| view.contents.find(key)).collect());
                among.inspect(|among| join(&mut hits, among, |_, score| score.is_some()));
                hits
            }
            Node::And(nodes, proximity) => self.intersect(nodes, *proximity, among)?,
            Node::Or(nodes) => {
                let mut union = Union::new(self.scorer.union());
                for node in nodes {
                    union.add(self.evaluate(node, among)?);
                }
                union.finish()
            }
            Node::Not(inner) => {
                let (excluded, mut hits) = (self.evaluate(inner, among)?, self.filter(among, 0.0, |_| true)?);
                join(&mut hits, &excluded, |_, score| score.is_none());
                hits
            }
            Node::Optional(inner) => {
                let preferred = self.evaluate(inner, among)?;
                add_scores(self.filter(among, 0.0, |_| true)?, &preferred)
            }
            Node::Weighted(inner, weight) => {
                let mut hits = self.evaluate(inner, among)?;
                hits.iter_mut().for_each(|hit| hit.score *= weight);
                hits
            }
        })
    }

    fn intersect(&mut self, nodes: &[Node], proximity: Proximity, among: Among<'_>) -> Result<Vec<Hit>, Stopped> {
        let mut order = nodes.iter().map(|node| Ok((self.estimate(node)?, node))).collect::<Result<Vec<_>, _>>()?;
        order.sort_by_key(|entry| entry.0);
        let mut hits = self.evaluate(order[0].1, among)?;
        for (_, node) in &order[1..] {
            if hits.is_empty() {
                break;
            }
            hits = add_scores(self.evaluate(node, Some(&hits))?, &hits);
        }
        if proximity == Proximity::default() || hits.is_empty() {
            Ok(hits)
        } else {
            self.keep_close(nodes, proximity, hits)
        }
    }

    /// The cost of starting an intersection with a clause, in postings read.
    fn estimate(&self, node: &Node) -> Result<usize, Stopped> {
        let contents = self.view.contents;
        let all = contents.ids.count();
        self.budget.spend(30)?;
        Ok(match node {
            Node::Nothing | Node::StopWord => 0,
            Node::Keys(keys) => keys.len(),
            Node::Text(_, pattern) => self.frequency(&contents.text, pattern)?.unwrap_or(all / 4),
            Node::Tags(field, patterns) => {
                let Lookup::Tags(tags) = contents.lookup(*field) else { return Ok(0) };
                self.budget.spend(30 * patterns.len())?;
                patterns.iter().map(|it| Ok(self.frequency(tags, it)?.unwrap_or(all / 4))).sum::<Result<_, _>>()?
            }
            // The entries of a range must also be sorted by document.
            &Node::Range(field, low, high) => all.min(4 * self.count_entries(field, (low, high))),
            &Node::Geo(field, circle) => all.min(4 * self.count_entries(field, circle.latitudes())),
            Node::And(nodes, _) => nodes.iter().try_fold(usize::MAX, |least, it| Ok(least.min(self.estimate(it)?)))?,
            Node::Or(nodes) => nodes.iter().map(|node| self.estimate(node)).sum::<Result<_, _>>()?,
            Node::Weighted(inner, _) => self.estimate(inner)?,
            Node::VectorRange(_) => all + 1,
            Node::All | Node::Missing(_) | Node::Not(_) | Node::Optional(_) => all + 2,
        })
    }

    fn count_entries(&self, field: FieldId, bounds: Bounds) -> usize {
        self.view.contents.ranges(field).map_or(0, |ranges| ranges.count(bounds))
    }

    fn range(
        &self,
        field: FieldId,
        bounds: Bounds,
        among: Among<'_>,
        test: impl Fn(&[Datum]) -> bool,
    ) -> Result<Vec<Hit>, Stopped> {
        let Some(ranges) = self.view.contents.ranges(field) else { return Ok(Vec::new()) };
        let test = |doc| test(self.view.cell(doc, field).items());
        if among.is_some() || ranges.count(bounds) > self.view.contents.ids.count() / 3 {
            return self.filter(among, 0.0, test);
        }
        let docs = ranges.ascending(bounds).map(|entry| self.budget.spend(2).map(|()| entry.1));
        self.filter(Some(&sorted_hits(docs.collect::<Result<_, _>>()?)), 0.0, test)
    }

    fn filter(&self, among: Among<'_>, score: f32, test: impl Fn(DocId) -> bool) -> Result<Vec<Hit>, Stopped> {
        let mut hits = Vec::new();
        let visit = |doc| {
            if test(doc) {
                hits.push(Hit { doc, score });
            }
            self.budget.spend(1)
        };
        match among {
            Some(among) => among.iter().map(|hit| hit.doc).try_for_each(visit)?,
            None => self.view.contents.docs().try_for_each(visit)?,
        }
        Ok(hits)
    }

    /// Matches of a KNN clause's filter, among which are its nearest. If the filter is broad, enough of the nearest of all
    /// documents pass it, and no others need to be checked.
    fn candidates(&mut self, at: usize, filter: &Node) -> Result<Vec<Hit>, Stopped> {
        let (clause, contents) = (&self.query.vectors[at], self.view.contents);
        let has_graph = matches!(contents.definition.field(clause.field).kind, Kind::Vector { hnsw: Some(_), .. });
        if let (Goal::Nearest { k, ef }, true) = (clause.goal, has_graph && !clause.is_exact) {
            let (estimate, wanted) = (self.estimate(filter)?, k.max(ef));
            let mut width = wanted.saturating_mul(2);
            while estimate >= contents.ids.count() / 4 && width < estimate / BROAD_FILTER_RATIO {
                let nearest = self.search(at, Goal::Nearest { k: width, ef }, None)?;
                let passed = self.evaluate(filter, Some(&nearest))?;
                if passed.len() >= wanted {
                    return Ok(passed);
                }
                if passed.len() < width / 8 {
                    break;
                }
                width = 3 * width * wanted / (2 * passed.len()).max(1);
            }
        }
        self.evaluate(filter, None)
    }

    fn near(&mut self, at: usize, among: Among<'_>) -> Result<Vec<Hit>, Stopped> {
        self.search(at, self.query.vectors[at].goal, among)
    }

    fn search(&mut self, at: usize, goal: Goal, among: Among<'_>) -> Result<Vec<Hit>, Stopped> {
        let (view, clause) = (self.view, &self.query.vectors[at]);
        let Lookup::Vectors(vectors) = view.contents.lookup(clause.field) else { return Ok(Vec::new()) };
        let among = among.map(|hits| Vec::from_iter(hits.iter().map(|hit| hit.doc)));
        let accepts = &|doc| view.shows(doc) && view.is_alive(doc, clause.field);
        let probe = Probe { vector: &clause.vector, goal, is_exact: clause.is_exact, among: among.as_deref(), accepts };
        self.found.distances[at] = vectors.search(&probe, self.budget)?;
        Ok(self.found.distances[at].iter().map(|&(doc, _)| Hit { doc, score: 0.0 }).collect())
    }
}

fn add_scores(mut hits: Vec<Hit>, others: &[Hit]) -> Vec<Hit> {
    join(&mut hits, others, |hit, score| {
        hit.score += score.unwrap_or(0.0);
        true
    });
    hits
}

fn sorted_hits(mut docs: Vec<DocId>) -> Vec<Hit> {
    docs.sort_unstable();
    docs.dedup();
    docs.into_iter().map(|doc| Hit { doc, score: 0.0 }).collect()
}
