//! VSIM: the elements that are most similar to a vector, or to one of them.
//!
//! The set is only looked at, and a copy of it is one reference: so the search itself runs when the shard has been given back, and
//! searches of one set keep as many threads busy as there are. What it finds is how the set was when the command had its turn.
//!
//! `EF` is how many elements the search keeps in sight: more find more of the nearest, and take longer. With a `FILTER` it goes on
//! until it has seen enough that are wanted, or has asked about `FILTER-EF` of them. `TRUTH` asks everybody.

use command::context::{Context, Done};
use resp::args::Args;
use resp::error::{self, Error};
use resp::reply::Reply;
use structures::number;
use structures::undo::Record;
use value::VectorSet;
use value::vectors::{Found, Vector};

use super::filter::Filter;
use super::{Given, answer_attributes, count_args, similarity};
use crate::options::is;

const COUNT: usize = 10;
const EFFORT: usize = 100;

/// Elements that are asked for each one that is wanted, where FILTER-EF does not say it.
const ASKED_EACH: u64 = 100;

/// What is wanted of a search.
struct Options {
    count: usize,
    effort: usize,
    /// The least similarity.
    least: f64,
    filter: Option<Filter>,
    /// How many elements the filter is asked about at most.
    asked: Option<u64>,
    exact: bool,
    scores: bool,
    attributes: bool,
}

impl Options {
    fn parse(args: &Args<'_>, mut at: usize) -> Result<Self, Error> {
        let mut options = Options {
            count: COUNT,
            effort: EFFORT,
            least: f64::NEG_INFINITY,
            filter: None,
            asked: None,
            exact: false,
            scores: false,
            attributes: false,
        };
        let above = |text, least: i64, error| {
            number::parse_i64(text).filter(|value| *value >= least).map(i64::cast_unsigned).ok_or(error)
        };
        while let Some(word) = args.get(at) {
            at += 1;
            match args.get(at) {
                _ if is(word, "WITHSCORES") => options.scores = true,
                _ if is(word, "WITHATTRIBS") => options.attributes = true,
                _ if is(word, "TRUTH") => options.exact = true,
                // There is no main thread to spare.
                _ if is(word, "NOTHREAD") => {}
                Some(value) => {
                    match () {
                        () if is(word, "COUNT") => options.count = above(value, 1, error::vector_set::COUNT)? as usize,
                        () if is(word, "EF") => options.effort = above(value, 1, error::vector_set::EF)? as usize,
                        () if is(word, "FILTER-EF") => {
                            options.asked = Some(above(value, 0, error::vector_set::FILTER_EF)?);
                        }
                        () if is(word, "FILTER") => options.filter = Some(Filter::parse(value)?),
                        () if is(word, "EPSILON") => {
                            let delta = number::parse_f64(value).filter(|delta| *delta > 0.0);
                            options.least = 1.0 - delta.ok_or(error::vector_set::EPSILON)?;
                        }
                        () => return Err(error::vector_set::VSIM_SYNTAX),
                    }
                    at += 1;
                }
                None => return Err(error::vector_set::VSIM_SYNTAX),
            }
        }
        Ok(options)
    }

    fn find(&self, set: &VectorSet, vector: &Vector) -> Vec<Found> {
        let mut wanted = |at| self.filter.as_ref().is_none_or(|filter| filter.wants(set.attributes(at)));
        let effort = self.effort.max(self.count);
        let mut found = if self.exact {
            set.search_all(vector, self.count, &mut wanted)
        } else if self.filter.is_some() {
            let asked = match self.asked {
                Some(0) => u64::MAX,
                Some(asked) => asked,
                None => (self.count as u64).saturating_mul(ASKED_EACH),
            };
            set.search_among(vector, effort, asked, &mut wanted)
        } else {
            set.search(vector, effort)
        };
        found.truncate(self.count);
        found.retain(|found| similarity(found.distance) >= self.least);
        found
    }

    fn answer(&self, reply: &mut Reply, set: &VectorSet, found: &[Found]) {
        match (self.scores, self.attributes) {
            (false, false) => reply.array(found.len()),
            (true, true) if !reply.is_resp3() => reply.array(3 * found.len()),
            _ => reply.map(found.len()),
        }
        for found in found {
            reply.bulk(set.name(found.at));
            if self.scores && self.attributes && reply.is_resp3() {
                reply.array(2);
            }
            if self.scores {
                reply.double(similarity(found.distance));
            }
            if self.attributes {
                answer_attributes(reply, set.attributes(found.at));
            }
        }
    }
}

/// What is looked for, and where the options begin.
fn target(set: &VectorSet, args: &Args<'_>) -> Result<(Vector, usize), Error> {
    let (components, end) = if is(args.at(2), "ELE") {
        let at = set.find(args.at(3)).ok_or(error::vector_set::NO_ELEMENT)?;
        (set.components(at), 4)
    } else {
        let Given { components, end } = Given::read(args, 2)?;
        let components = match set.projection() {
            Some(projection) if projection.input() == components.len() => projection.reduce(&components),
            // One that was reduced already may be looked for, too.
            _ if components.len() == set.dim() => components,
            Some(projection) => return Err(error::vector_set::other_input(components.len(), projection.input())),
            None => return Err(error::vector_set::other_dimension(components.len(), set.dim())),
        };
        (components, end)
    };
    let vector = Vector::new(&components, set.quant()).ok_or(error::vector_set::VECTOR)?;
    Ok((vector, end))
}

pub(super) fn vsim(ctx: &mut Context<'_, '_>) -> Done {
    count_args(ctx, 4..=usize::MAX)?;
    let key = ctx.key(1);
    let Some(set) = ctx.space.read::<VectorSet>(&key)? else {
        ctx.reply.empty_array();
        return Ok(());
    };
    let (vector, end) = target(set, &ctx.args)?;
    let options = Options::parse(&ctx.args, end)?;
    if set.is_recording() {
        // A script has changed the set. It waits for the reply anyway, and a clone would not be O(1).
        options.answer(ctx.reply, set, &options.find(set, &vector));
        return Ok(());
    }
    let set = set.clone();
    ctx.effects.reply_later(move |reply| {
        let found = options.find(&set, &vector);
        options.answer(reply, &set, &found);
    });
    Ok(())
}
