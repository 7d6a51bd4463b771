//! TS.MRANGE and TS.MREVRANGE.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use command::context::{Context, Done};
use resp::error::common::{SYNTAX, wrong_arity};
use resp::{Error, Reply};

use super::found::{Found, Wanted};
use super::range_options;
use super::reply::{self, Shown};
use super::select::Selection;
use super::words::{self, Words};
use crate::aggregate::{Aggregator, State};
use crate::error;
use crate::labels::{Label, Labels};
use crate::query::Query;
use crate::sample::Sample;
use crate::scan::Direction;

pub fn mrange(ctx: &mut Context<'_, '_>) -> Done {
    run(ctx, Direction::Forward)
}

pub fn mrevrange(ctx: &mut Context<'_, '_>) -> Done {
    run(ctx, Direction::Reverse)
}

fn run(ctx: &mut Context<'_, '_>, direction: Direction) -> Done {
    let (mut selection, mut grouping, name) = (Selection::new(ctx)?, None, ctx.row.fullname);
    let mut excludes_empty = false;
    let (query, with_latest) = range_options::parse(ctx, 1, direction, |word, words| {
        match words::keyword(word, &["GROUPBY", "EXCLUDEEMPTY"]) {
            Some("GROUPBY") => grouping = Some(Grouping::parse(words, name)?),
            Some(_) => excludes_empty = true,
            None => selection.take(word, words)?,
        }
        Ok(())
    })?;
    if grouping.is_some() && excludes_empty {
        return Err(error::GROUPED_EXCLUDEEMPTY.into());
    }
    if grouping.is_some() && query.width() > 1 {
        return Err(error::GROUPED_AGGREGATORS.into());
    }
    let Some((mut selected, shown)) = selection.run(ctx, Wanted::Range(&query), with_latest)? else { return Ok(()) };
    if excludes_empty {
        selected.retain(|one| has_results(one, &query));
    }
    match grouping {
        Some(grouping) => grouping.answer(ctx.reply, &query, &selected, &shown),
        None => answer_each(ctx.reply, &query, &selected, &shown),
    }
    Ok(())
}

fn has_results(series: &Found, query: &Query) -> bool {
    let mut has_any = false;
    series.run(query, &mut |_, _| {
        has_any = true;
        ControlFlow::Break(())
    });
    has_any
}

fn answer_each(out: &mut Reply, query: &Query, selected: &[Found], shown: &Shown<'_>) {
    let aggregators = Vec::from_iter(query.aggregators().iter().map(|aggregator| aggregator.name().as_bytes()));
    reply::entries(out, selected.len());
    for one in selected {
        if out.overflows() {
            return;
        }
        reply::entry(out, &one.name, if out.is_resp3() { 3 } else { 2 });
        reply::labels(out, &one.labels, shown);
        metadata(out, "aggregators", &aggregators);
        reply::samples(out, |visit| one.run(query, visit));
    }
}

/// A named list that only RESP3 replies have.
fn metadata(out: &mut Reply, name: &str, items: &[&[u8]]) {
    if out.is_resp3() {
        out.map(1);
        out.bulk(name.as_bytes());
        out.array(items.len());
        items.iter().for_each(|item| out.bulk(item));
    }
}

/// `GROUPBY label REDUCE reducer`.
struct Grouping<'a> {
    label: &'a [u8],
    reducer: Aggregator,
}

impl<'a> Grouping<'a> {
    fn parse(words: &mut Words<'a>, command: &str) -> Result<Self, Error> {
        let (Some(label), Some(keyword), Some(reducer)) = (words.next(), words.next(), words.next()) else {
            return Err(wrong_arity(command));
        };
        if !words::is(keyword, "REDUCE") {
            return Err(SYNTAX);
        }
        match Aggregator::named(reducer) {
            None | Some(Aggregator::First | Aggregator::Last | Aggregator::Twa) => Err(error::REDUCER),
            Some(reducer) => Ok(Grouping { label, reducer }),
        }
    }

    /// One entry for each value of the label. A series without the label is in no group.
    fn answer(&self, out: &mut Reply, query: &Query, selected: &[Found], shown: &Shown<'_>) {
        let mut groups = BTreeMap::<&[u8], Vec<&Found>>::new();
        for one in selected {
            if let Some(value) = one.labels.get(self.label) {
                groups.entry(value).or_default().push(one);
            }
        }
        reply::entries(out, groups.len());
        for (value, members) in groups {
            if out.overflows() {
                return;
            }
            let (label, reducer) = (Label::new(self.label, value), self.reducer.name().as_bytes());
            let sources: Vec<&[u8]> = members.iter().map(|member| &*member.name).collect();
            reply::entry(out, label.term(), if out.is_resp3() { 4 } else { 2 });
            let mut labels = vec![label];
            if !out.is_resp3() {
                labels.extend([Label::new(b"__reducer__", reducer), Label::new(b"__source__", &sources.join(&b','))]);
            }
            reply::labels(out, &Labels::from_iter(labels), shown);
            metadata(out, "reducers", &[reducer]);
            metadata(out, "sources", &sources);
            let samples = self.reduce(query, &members);
            out.array(samples.len());
            samples.into_iter().for_each(|sample| reply::row(out, sample.time, &[sample.value]));
        }
    }

    /// Combines the results with the same timestamp. The NaN of an empty bucket is like any other.
    fn reduce(&self, query: &Query, members: &[&Found]) -> Vec<Sample> {
        let mut states = BTreeMap::<u64, Option<State>>::new();
        for member in members {
            member.run(query, &mut |time, values| {
                self.reducer.feed(states.entry(time).or_default(), &[Sample { time, value: values[0] }], None);
                ControlFlow::Continue(())
            });
        }
        let nothing = if self.reducer.is_count() { 0.0 } else { f64::NAN };
        let results = states.into_iter().map(|(time, state)| Sample {
            time,
            value: state.map_or(nothing, |state| state.result(self.reducer, None)),
        });
        let count = usize::try_from(query.count).unwrap_or(usize::MAX);
        if query.direction == Direction::Forward {
            results.take(count).collect()
        } else {
            results.rev().take(count).collect()
        }
    }
}
