//! VADD: an element with its vector, or another vector for one that is there.
//!
//! The first element decides for all: how many components there are, how coarse they are kept, how many neighbours an element may
//! have. Each later one has to ask for the same, where what is not said counts as the default.

use command::context::{Context, Done};
use resp::args::Args;
use resp::error::{self, Error};
use structures::number;
use value::VectorSet;
use value::vectors::{DEFAULT_LINKS, Projection, Quant, Shape, Vector};

use super::{Given, count_args};
use crate::options::is;

/// How many elements a newcomer looks at to find its neighbours.
const EFFORT: i64 = 200;
const MOST_EFFORT: i64 = 1_000_000;

/// M, as far as it may be chosen.
const LINKS: std::ops::RangeInclusive<i64> = 4..=4096;

/// What stands behind the element.
struct Options<'a> {
    quant: Quant,
    effort: usize,
    links: usize,
    attributes: Option<&'a [u8]>,
}

impl<'a> Options<'a> {
    fn parse(args: &Args<'a>, mut at: usize) -> Result<Self, Error> {
        let mut options =
            Options { quant: Quant::default(), effort: EFFORT as usize, links: DEFAULT_LINKS, attributes: None };
        let within = |text, range: std::ops::RangeInclusive<i64>| {
            number::parse_i64(text).filter(|value| range.contains(value)).map(|value| value as usize)
        };
        while let Some(word) = args.get(at) {
            at += 1;
            match args.get(at) {
                // Candidates are looked for where the command runs.
                _ if is(word, "CAS") => continue,
                _ if is(word, "NOQUANT") => options.quant = Quant::Floats,
                _ if is(word, "Q8") => options.quant = Quant::Bytes,
                _ if is(word, "BIN") => options.quant = Quant::Bits,
                Some(value) if is(word, "EF") => {
                    options.effort = within(value, 1..=MOST_EFFORT).ok_or(error::vector_set::EF)?;
                    at += 1;
                }
                Some(value) if is(word, "M") => {
                    options.links = within(value, LINKS).ok_or(error::vector_set::M)?;
                    at += 1;
                }
                Some(value) if is(word, "SETATTR") => {
                    options.attributes = Some(value);
                    at += 1;
                }
                _ => return Err(error::vector_set::OPTION_AFTER_ELEMENT),
            }
        }
        Ok(options)
    }
}

/// What `REDUCE` asks for, and where the vector begins.
fn reduction(args: &Args<'_>) -> Result<(Option<usize>, usize), Error> {
    if !is(args.at(2), "REDUCE") {
        return Ok((None, 2));
    }
    let dim = number::parse_i64(args.at(3)).and_then(|dim| usize::try_from(dim).ok()).filter(|dim| *dim > 0);
    Ok((Some(dim.ok_or(error::vector_set::VECTOR)?), 4))
}

/// Whether a vector of `input` components that is to be reduced so fits a set.
fn check(set: &VectorSet, input: usize, reduce: Option<usize>, options: &Options<'_>) -> Result<(), Error> {
    if set.quant() != options.quant {
        return Err(error::vector_set::OTHER_QUANTIZATION);
    }
    if set.links() != options.links {
        return Err(error::vector_set::OTHER_M);
    }
    match set.projection() {
        None if input != set.dim() => Err(error::vector_set::other_dimension(input, set.dim())),
        None if reduce.is_some() => Err(error::vector_set::NO_PROJECTION),
        None => Ok(()),
        Some(_) if reduce != Some(set.dim()) => Err(error::vector_set::other_dimension(input, set.dim())),
        Some(projection) if projection.input() != input => {
            Err(error::vector_set::other_input(input, projection.input()))
        }
        Some(_) => Ok(()),
    }
}

pub(super) fn vadd(ctx: &mut Context<'_, '_>) -> Done {
    count_args(ctx, 5..=usize::MAX)?;
    let args = ctx.args;
    let (reduce, at) = reduction(&args)?;
    let Given { components, end } = Given::read(&args, at)?;
    let name = args.get(end).ok_or(error::vector_set::VECTOR)?;
    let options = Options::parse(&args, end + 1)?;
    let key = ctx.key(1);
    let present = match ctx.space.find_to_write(&key) {
        Some(view) => Some(view.collection::<VectorSet>()?),
        None => None,
    };
    let is_first = present.is_none();
    let projection = match present {
        Some(set) => {
            check(set, components.len(), reduce, &options)?;
            set.projection().cloned()
        }
        None => match reduce {
            Some(dim) => Some(Projection::new(components.len(), dim).ok_or(error::vector_set::VECTOR)?),
            None => None,
        },
    };
    let reduced = projection.as_ref().map(|projection| projection.reduce(&components));
    let components = reduced.unwrap_or(components);
    let vector = Vector::new(&components, options.quant).ok_or(error::vector_set::VECTOR)?;
    if is_first {
        let shape = Shape { dim: components.len(), quant: options.quant, links: options.links, projection };
        ctx.space.insert_value(&key, VectorSet::of(shape).into(), keyspace::Expiry::None);
    }
    let Some(set) = ctx.space.edit::<VectorSet>(&key)? else { return Ok(()) };
    let is_new = set.add(name, &vector, options.effort);
    if let Some(attributes) = options.attributes {
        set.describe(name, Some(attributes).filter(|text| !text.is_empty()));
    }
    ctx.changed(&key, 0, "vadd", 1);
    ctx.reply.bool(is_new);
    Ok(())
}
