//! TS.QUERYINDEX, and the selection of series by label that TS.MGET and TS.MRANGE share with it.

use command::context::{Context, Done, Gather};
use resp::Error;
use structures::frames;

use super::found::{Found, Samples, Wanted};
use super::reply::Shown;
use super::words::{self, Words};
use super::{links, range_options};
use crate::data_type::TYPE;
use crate::error;
use crate::filter::Filter;
use crate::labels::Labels;
use crate::series::Series;

/// The first bytes of a part: the version of its encoding.
const PART: &[u8] = b"1";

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
    "EXCLUDEEMPTY",
    "FILTER",
    "GROUPBY",
];

pub fn queryindex(ctx: &mut Context<'_, '_>) -> Done {
    if let Some(mut found) = find(ctx, &Filter::parse(ctx.args.from(1).iter())?, Wanted::Name, false)? {
        // A match would reveal the labels.
        found.retain(|one| ctx.may_read(&one.name));
        ctx.reply.set(found.len());
        found.iter().for_each(|one| ctx.reply.bulk(&one.name));
    }
    Ok(())
}

/// The sorted names of the series that match.
fn matching(ctx: &mut Context<'_, '_>, filter: &Filter<'_>) -> Result<Vec<Box<[u8]>>, Error> {
    let mut names = ctx.indexed_keys(&TYPE, &filter.required)?;
    let series = |name: &[u8]| ctx.space.read_again::<Series>(&ctx.space.key(name));
    names.retain(|name| series(name).is_some_and(|series| filter.matches(&series.labels)));
    Ok(names)
}

/// The series that match, by name. `None` if this node's part of a cluster-wide query has been written instead.
fn find(
    ctx: &mut Context<'_, '_>,
    filter: &Filter<'_>,
    wanted: Wanted<'_>,
    with_latest: bool,
) -> Result<Option<Vec<Found>>, Error> {
    let mut found = Vec::new();
    if let Some(Gather::Merge(parts)) = &ctx.env.gather {
        for part in parts {
            let series = part.strip_prefix(PART).and_then(frames::split).ok_or(error::MALFORMED_PART)?;
            found.extend(
                series.into_iter().map(Found::decode).collect::<Option<Vec<_>>>().ok_or(error::MALFORMED_PART)?,
            );
        }
        found.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        check_access(ctx, wanted, found.iter().map(|one| &*one.name))?;
        return Ok(Some(found));
    }
    let names = matching(ctx, filter)?;
    check_access(ctx, wanted, names.iter().map(|name| &**name))?;
    for name in names {
        if let Wanted::Name = wanted {
            found.push(Found { name, labels: Labels::default(), samples: Samples::Computed(Vec::new()) });
            continue;
        }
        let key = ctx.space.key(&name);
        let series = links::read(ctx, &key)?.clone();
        let latest = if with_latest { links::latest(ctx, &key, &series) } else { None };
        found.push(Found { name, labels: series.labels.clone(), samples: Samples::Stored(Box::new(series), latest) });
    }
    if let Wanted::Range(query) = wanted {
        range_options::check_size(ctx, query, found.iter().filter_map(Found::view))?;
    }
    if ctx.env.gather.is_none() {
        return Ok(Some(found));
    }
    ctx.reply.raw(PART);
    for one in found {
        ctx.reply.raw(&frames::join([one.encode(wanted, ctx.env.max_string)]));
        if ctx.reply.len() > ctx.env.max_string {
            return Err(resp::error::keys::VALUE_TOO_LARGE);
        }
    }
    Ok(None)
}

fn check_access<'n>(
    ctx: &Context<'_, '_>,
    wanted: Wanted<'_>,
    mut names: impl Iterator<Item = &'n [u8]>,
) -> Result<(), Error> {
    if matches!(wanted, Wanted::Name) || names.all(|name| ctx.may_read(name)) { Ok(()) } else { Err(error::UNREADABLE) }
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

    /// Reads the option that `word` begins, if it is one of these.
    pub fn take(&mut self, word: &[u8], words: &mut Words<'a>) -> Result<(), Error> {
        let list = std::iter::from_fn(|| words.next_if(|word| words::keyword(word, KEYWORDS).is_none()));
        match words::keyword(word, KEYWORDS) {
            Some("WITHLABELS") => self.has_all_labels = true,
            Some("FILTER") => self.filter.extend(list),
            Some("SELECTED_LABELS") => {
                self.labels = list.collect();
                self.labels.first().ok_or(error::NO_SELECTED_LABELS)?;
            }
            _ => {}
        }
        if self.has_all_labels && !self.labels.is_empty() { Err(error::BOTH_LABEL_OPTIONS) } else { Ok(()) }
    }

    /// The result of [`find`], and the labels to show. It fails if the user may not read one of the series.
    pub fn run(
        self,
        ctx: &mut Context<'_, '_>,
        wanted: Wanted<'_>,
        with_latest: bool,
    ) -> Result<Option<(Vec<Found>, Shown<'a>)>, Error> {
        let found = find(ctx, &Filter::parse(self.filter)?, wanted, with_latest)?;
        Ok(found.map(|found| (found, if self.has_all_labels { Shown::All } else { Shown::Selected(self.labels) })))
    }
}
