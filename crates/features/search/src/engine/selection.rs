//! Narrows the matches down to those that the first `SORTBY` and `LIMIT` can return, from the index alone, so that rows are built and
//! documents read only for them.

use std::cmp::Ordering;

use crate::engine::datum::{Datum, ordered_bits};
use crate::engine::definition::{FieldId, Kind};
use crate::engine::matching::{Found, Hit, View};
use crate::engine::pipeline::Step;
use crate::engine::query::Node;
use crate::engine::ranges::UNBOUNDED;
use crate::engine::request::{Origin, Plan};
use crate::index::{Budget, DocId, Stopped};

/// What the index knows of the order of a result.
pub struct Order {
    key: Key,
    is_descending: bool,
    reverses_ties: bool,
    /// The rows that can be left out before the result, and how many of the best are needed.
    offset: usize,
    end: usize,
    /// The key is only a part of the order, so whatever ties with the last hit may still beat it.
    pub keeps_ties: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Key {
    /// The order does not matter.
    Any,
    Arrival,
    Score,
    Distance(usize),
    Field(FieldId),
}

impl Order {
    /// `APPLY` drops no row, so it can run after a `SORTBY` or `LIMIT` that follows it.
    pub fn of(plan: &Plan, is_whole: bool) -> Order {
        let (steps, knn) = (&plan.shape.steps, plan.query.knn());
        let mut others = steps.iter().enumerate().filter(|(_, step)| !matches!(step, Step::Apply(..)));
        let mut order = Order {
            key: knn.map_or(Key::Arrival, |(clause, _)| Key::Distance(clause)),
            is_descending: false,
            reverses_ties: plan.shape.reverses_ties,
            offset: 0,
            end: usize::MAX,
            keeps_ties: false,
        };
        let (at, arrange) = match others.next() {
            Some((at, Step::Arrange(arrange))) if is_whole || knn.is_none() => (at, arrange),
            Some((0, Step::Group(_))) if knn.is_none() => return Order { key: Key::Any, ..order },
            _ => return order,
        };
        order.end = match others.next() {
            Some((_, Step::Arrange(limit))) if limit.keys.is_empty() => {
                arrange.end().min(arrange.offset.saturating_add(limit.end()))
            }
            _ => arrange.end(),
        };
        if let Some(first) = arrange.keys.first() {
            let is_computed = steps[..at].iter().any(|step| matches!(step, Step::Apply(_, it) if *it == first.column));
            let (key, is_complete) = match plan.inputs()[first.column].origin {
                _ if is_computed => (Key::Arrival, false),
                Origin::Score if scores_alike(plan) => (Key::Arrival, true),
                Origin::Score if first.is_descending => (Key::Score, true),
                Origin::Distance(clause) => (Key::Distance(clause), true),
                Origin::Indexed(field) => (Key::Field(field), true),
                Origin::IndexedIfPlain(field) if !plan.definition.is_json => (Key::Field(field), true),
                Origin::Text(field) => (Key::Field(field), false),
                _ => (Key::Arrival, false),
            };
            (order.key, order.is_descending) = (key, first.is_descending);
            order.keeps_ties = !is_complete || arrange.keys.len() > 1;
        }
        order.offset = if is_whole && !order.keeps_ties { arrange.offset } else { 0 };
        order
    }

    /// Whether the result has all documents in the order of their numbers.
    pub fn is_by_number(&self, view: View<'_>) -> bool {
        self.end == usize::MAX && self.offset == 0 && self.follows_numbers(view)
    }

    fn follows_numbers(&self, view: View<'_>) -> bool {
        self.key == Key::Any || self.key == Key::Arrival && !self.keeps_ties && !view.contents.is_shuffled
    }

    /// A few of the `total` matches of a query, among which the best are. It walks the documents in the order of the
    /// result, and gives up where sorting all matches is cheaper.
    pub fn shortlist(
        &self,
        view: View<'_>,
        query: &Node,
        total: usize,
        is_match: impl Fn(DocId) -> bool,
        budget: &Budget<'_>,
    ) -> Result<Option<Vec<DocId>>, Stopped> {
        let (contents, max_steps) = (view.contents, total / 2);
        // If the matches are spread evenly among so many documents.
        let pays = |walked: usize| self.end.saturating_mul(walked) / total.max(1) < max_steps;
        let walk = |candidates: &mut dyn Iterator<Item = (u64, DocId)>, accepts: &dyn Fn(u64, DocId) -> bool| {
            let (mut docs, mut last) = (Vec::new(), 0);
            for (key, doc) in candidates.take(max_steps) {
                budget.spend(4)?;
                if docs.len() >= self.end && key != last {
                    return Ok(Some(docs));
                }
                if accepts(key, doc) {
                    docs.push(doc);
                    last = key;
                }
            }
            Ok(None)
        };
        let field = match self.key {
            _ if self.end == 0 => return Ok(Some(Vec::new())),
            _ if !pays(total) => return Ok(None),
            _ if self.follows_numbers(view) && pays(contents.ids.count()) => {
                return walk(&mut contents.docs().map(|doc| (u64::from(doc), doc)), &|_, doc| is_match(doc));
            }
            Key::Field(field) if contents.definition.field(field).kind == Kind::Numeric => field,
            _ => return Ok(None),
        };
        let Some(ranges) = contents.ranges(field) else { return Ok(None) };
        // A document sorts by the first of its values, and may match through another.
        let bounds = if ranges.is_single_valued() { query.bounds(field) } else { UNBOUNDED };
        let accepts = |bits: u64, doc: DocId| {
            is_match(doc) && matches!(view.cell(doc, field).item(0), Datum::Number(it) if ordered_bits(*it) == bits)
        };
        if !pays(ranges.count(bounds)) {
            Ok(None)
        } else if self.is_descending {
            walk(&mut ranges.descending(bounds).copied(), &accepts)
        } else {
            walk(&mut ranges.ascending(bounds).copied(), &accepts)
        }
    }

    /// The hits, in the order that later sorts keep for ties, and how many of the offset are already left out.
    pub fn select(&self, view: View<'_>, found: &mut Found, budget: &Budget<'_>) -> Result<(Vec<Hit>, usize), Stopped> {
        let (all, &Order { is_descending, reverses_ties, end, keeps_ties, .. }) =
            (std::mem::take(&mut found.hits), self);
        let selector = Selector { view, hits: &all, reverses_ties, end, keeps_ties, budget };
        let mut hits = match self.key {
            _ if self.is_by_number(view) => return Ok((all, 0)),
            Key::Any | Key::Arrival => selector.best(|_| (), |(), ()| Ordering::Equal),
            Key::Score => selector.best(|hit| hit.score, |a, b| b.total_cmp(a)),
            Key::Distance(at) => {
                selector.best(|hit| found.distance(at, hit.doc), |a, b| a.sort_order(b, is_descending))
            }
            Key::Field(field) => {
                selector.best(|hit| view.cell(hit.doc, field), |a, b| a.item(0).sort_order(b.item(0), is_descending))
            }
        }?;
        let skipped = self.offset.min(hits.len());
        hits.drain(..skipped);
        Ok((hits, skipped))
    }
}

/// Whether all matches have the same score.
fn scores_alike(plan: &Plan) -> bool {
    plan.definition.score_field.is_none()
        && plan.query.root.all_required(&mut |node| matches!(node, Node::All | Node::Range(..)))
}

struct Selector<'a> {
    view: View<'a>,
    hits: &'a [Hit],
    reverses_ties: bool,
    end: usize,
    keeps_ties: bool,
    budget: &'a Budget<'a>,
}

impl Selector<'_> {
    /// Collects candidates, and halves them whenever they have doubled. Most hits fail one comparison with the worst that is kept.
    fn best<K>(&self, key: impl Fn(Hit) -> K, compare: impl Fn(&K, &K) -> Ordering) -> Result<Vec<Hit>, Stopped> {
        let Some(last) = self.end.checked_sub(1) else { return Ok(Vec::new()) };
        let order = |a: &(K, u64, Hit), b: &(K, u64, Hit)| compare(&a.0, &b.0).then(a.1.cmp(&b.1));
        let is_out = |it: &(K, u64, Hit), worst: &(K, u64, Hit)| {
            if self.keeps_ties { compare(&it.0, &worst.0).is_gt() } else { order(it, worst).is_gt() }
        };
        let candidate = |hit: Hit| {
            let arrival = self.view.contents.rank(hit.doc).arrival;
            (key(hit), if self.reverses_ties { !arrival } else { arrival }, hit)
        };
        let prune = |kept: &mut Vec<(K, u64, Hit)>| {
            let worst = candidate(kept.select_nth_unstable_by(last, order).1.2);
            kept.retain(|it| !is_out(it, &worst));
            worst
        };
        let (mut kept, mut worst, mut room) = (Vec::with_capacity(32), None, self.end.saturating_mul(2));
        for &hit in self.hits {
            self.budget.spend(1)?;
            if worst
                .as_ref()
                .is_some_and(|it: &(K, u64, Hit)| compare(&key(hit), &it.0).is_gt() || is_out(&candidate(hit), it))
            {
                continue;
            }
            self.budget.spend(8)?;
            kept.push(candidate(hit));
            if kept.len() >= room {
                worst = Some(prune(&mut kept));
                room = 2 * kept.len();
            }
        }
        if kept.len() > self.end {
            prune(&mut kept);
        }
        kept.sort_unstable_by(order);
        Ok(kept.into_iter().map(|it| it.2).collect())
    }
}
