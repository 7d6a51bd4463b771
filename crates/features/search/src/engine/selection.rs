//! Narrows the matches down to those that the first `SORTBY` and `LIMIT` can return, from the index alone, so that rows are built and
//! documents read only for them.

use std::cmp::Ordering;

use crate::index::{Budget, Stopped};

use crate::engine::matching::{Found, Hit, View};
use crate::engine::pipeline::Step;
use crate::engine::request::{Origin, Plan};

/// The hits, in the order that later sorts keep for ties, and how many of the offset are already left out.
pub fn select(
    plan: &Plan,
    view: View<'_>,
    found: &Found,
    is_whole: bool,
    budget: &Budget<'_>,
) -> Result<(Vec<Hit>, usize), Stopped> {
    let mut selector = Selector {
        view,
        hits: &found.hits,
        reverses_ties: plan.shape.reverses_ties,
        end: usize::MAX,
        keeps_ties: false,
        budget,
    };
    let knn = plan.query.knn();
    let arrange = match plan.shape.steps.first() {
        Some(Step::Arrange(arrange)) if is_whole || knn.is_none() => Some(arrange),
        Some(Step::Group(_)) if knn.is_none() => return Ok((found.hits.clone(), 0)),
        _ => None,
    };
    let first = arrange.and_then(|arrange| arrange.keys.first());
    let is_descending = first.is_some_and(|key| key.is_descending);
    let nearest = knn.map(|(clause, _)| Origin::Distance(clause));
    let origin = first.map(|key| &plan.inputs()[key.column].origin).or(nearest.as_ref());
    if let Some(arrange) = arrange {
        (selector.end, selector.keeps_ties) = (arrange.end(), arrange.keys.len() > 1);
    }
    let mut hits = match origin {
        Some(Origin::Score) if is_descending => selector.best(|hit| hit.score, |a, b| b.total_cmp(a)),
        Some(&Origin::Distance(at)) => {
            selector.best(|hit| found.distance(at, hit.doc), |a, b| a.sort_order(b, is_descending))
        }
        Some(origin @ &(Origin::Indexed(field) | Origin::Text(field) | Origin::IndexedIfPlain(field)))
            if !(plan.definition.is_json && matches!(origin, Origin::IndexedIfPlain(_))) =>
        {
            selector.keeps_ties |= matches!(origin, Origin::Text(_));
            selector.best(|hit| view.cell(hit.doc, field), |a, b| a.item(0).sort_order(b.item(0), is_descending))
        }
        _ => {
            selector.keeps_ties = origin.is_some();
            selector.best(|_| (), |(), ()| Ordering::Equal)
        }
    }?;
    let skipped = arrange.filter(|_| is_whole && !selector.keeps_ties).map_or(0, |it| it.offset.min(hits.len()));
    hits.drain(..skipped);
    Ok((hits, skipped))
}

struct Selector<'a> {
    view: View<'a>,
    hits: &'a [Hit],
    reverses_ties: bool,
    end: usize,
    /// The key is only a part of the order, so whatever ties with the last hit may still beat it.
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
