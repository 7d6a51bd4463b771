//! TS.QUERYINDEX, and the selection of series by label that TS.MGET and TS.MRANGE share with it.

use command::context::{Context, Done};
use resp::Error;

use super::links;
use super::reply::Shown;
use super::words::{self, Words};
use crate::data_type::TYPE;
use crate::error;
use crate::filter::Filter;
use crate::sample::Sample;
use crate::series::Series;
use crate::view::View;

/// The words that end a list of labels or filters.
const KEYWORDS: &[&str] = &[
    "LATEST",
    "FILTER_BY_TS",
    "FILTER_BY_VALUE",
    "WITHLABELS",
    "SELECTED_LABELS",
    "COUNT",
    "ALIGN",
    "AGGREGATION",
    "BUCKETTIMESTAMP",
    "FILTER",
    "GROUPBY",
];

pub fn queryindex(ctx: &mut Context<'_, '_>) -> Done {
    let names = matching(ctx, &Filter::parse(ctx.args.from(1).iter())?)?;
    ctx.reply.set(names.len());
    names.iter().for_each(|name| ctx.reply.bulk(name));
    Ok(())
}

/// The sorted names of the series that match.
fn matching(ctx: &mut Context<'_, '_>, filter: &Filter<'_>) -> Result<Vec<Box<[u8]>>, Error> {
    let mut names = Vec::new();
    for label in filter.candidates() {
        names.append(&mut ctx.indexed_keys(&TYPE, label.term())?);
    }
    names.sort_unstable();
    names.dedup();
    let series = |name: &[u8]| ctx.space.read_again::<Series>(&ctx.space.key(name));
    names.retain(|name| series(name).is_some_and(|series| filter.matches(&series.labels)));
    Ok(names)
}

/// A series that a query reads.
pub struct Selected {
    pub name: Box<[u8]>,
    pub series: Series,
    latest: Option<Sample>,
}

impl Selected {
    pub fn view(&self) -> View<'_> {
        self.series.view().with_latest(self.latest)
    }
}

/// The options that choose series and their labels.
#[derive(Default)]
pub struct Selection<'a> {
    has_all_labels: bool,
    labels: Vec<&'a [u8]>,
    filter: Vec<&'a [u8]>,
}

impl<'a> Selection<'a> {
    /// Fails unless the command has the word `FILTER`.
    pub fn new(ctx: &Context<'a, '_>) -> Result<Self, Error> {
        if ctx.args.iter().any(|word| words::is(word, "FILTER")) { Ok(Self::default()) } else { Err(error::NO_FILTER) }
    }

    /// Reads the option that `word` begins. False if it is not one of these.
    pub fn take(&mut self, word: &[u8], words: &mut Words<'a>) -> Result<bool, Error> {
        let list = std::iter::from_fn(|| words.next_if(|word| words::keyword(word, KEYWORDS).is_none()));
        match words::keyword(word, KEYWORDS) {
            Some("WITHLABELS") => self.has_all_labels = true,
            Some("FILTER") => self.filter.extend(list),
            Some("SELECTED_LABELS") => {
                self.labels = list.collect();
                self.labels.first().ok_or(error::NO_SELECTED_LABELS)?;
            }
            _ => return Ok(false),
        }
        if self.has_all_labels && !self.labels.is_empty() { Err(error::BOTH_LABEL_OPTIONS) } else { Ok(true) }
    }

    /// The series that match, by name, and the labels to show. It fails if the user may not read one of them.
    pub fn run(self, ctx: &mut Context<'_, '_>, with_latest: bool) -> Result<(Vec<Selected>, Shown<'a>), Error> {
        let names = matching(ctx, &Filter::parse(self.filter)?)?;
        if !names.iter().all(|name| ctx.may_read(name)) {
            return Err(error::UNREADABLE);
        }
        let mut selected = Vec::with_capacity(names.len());
        for name in names {
            let key = ctx.space.key(&name);
            let series = links::read(ctx, &key)?.clone();
            let latest = if with_latest { links::latest(ctx, &key, &series) } else { None };
            selected.push(Selected { name, series, latest });
        }
        Ok((selected, if self.has_all_labels { Shown::All } else { Shown::Selected(self.labels) }))
    }
}
