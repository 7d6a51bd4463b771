//! Vector sets: elements that are found by what they are similar to, as Redis 8 has them.
//!
//! | file | |
//! |---|---|
//! | `vadd`, `vrem`, `vsetattr` | what changes them |
//! | `vsim`, and `filter` for its expressions | the search |
//! | `vemb`, `vlinks`, `vgetattr`, `vismember`, `vrandmember`, `vrange` | elements |
//! | `vcard`, `vinfo` | the set |
//!
//! No command has keyspace events, as there. What changes a set is journalled as it was said: everybody who has the same set
//! makes the same of it.

use command::binding::{Binding, keys};
use command::context::Context;
use resp::args::Args;
use resp::error::{self, Error};
use resp::reply::Reply;
use structures::number;

use crate::options::is;

mod filter;
mod vadd;
mod vcard;
mod vemb;
mod vgetattr;
mod vinfo;
mod vismember;
mod vlinks;
mod vrandmember;
mod vrange;
mod vrem;
mod vsetattr;
mod vsim;

pub(crate) const TABLE: &[Binding] = &[
    keys("vadd", vadd::vadd),
    keys("vcard", vcard::vcard),
    keys("vdim", vcard::vdim),
    keys("vemb", vemb::vemb),
    keys("vgetattr", vgetattr::vgetattr),
    keys("vinfo", vinfo::vinfo),
    keys("vismember", vismember::vismember),
    keys("vlinks", vlinks::vlinks),
    keys("vrandmember", vrandmember::vrandmember),
    keys("vrange", vrange::vrange),
    keys("vrem", vrem::vrem),
    keys("vsetattr", vsetattr::vsetattr),
    keys("vsim", vsim::vsim),
];

/// Whether there are as many arguments as may be, the name included.
fn count_args(ctx: &Context<'_, '_>, allowed: std::ops::RangeInclusive<usize>) -> Result<(), Error> {
    allowed.contains(&ctx.args.len()).ok_or_else(|| error::vector_set::wrong_arity(ctx.row.fullname))
}

/// A vector among the arguments, and where those behind it begin.
struct Given {
    components: Vec<f32>,
    end: usize,
}

impl Given {
    /// Reads `FP32 bytes` or `VALUES count number …`.
    fn read(args: &Args<'_>, at: usize) -> Result<Self, Error> {
        let (form, first) = (args.get(at), args.get(at + 1));
        let (Some(form), Some(first)) = (form, first) else { return Err(error::vector_set::VECTOR) };
        let (components, end) = if is(form, "FP32") {
            let (parts, rest) = first.as_chunks();
            let parts: Vec<f32> = parts.iter().map(|part| f32::from_le_bytes(*part)).collect();
            (rest.is_empty().then_some(parts), at + 2)
        } else if is(form, "VALUES") {
            let count = number::parse_i64(first).and_then(|count| usize::try_from(count).ok());
            let end = count.and_then(|count| count.checked_add(at + 2)).filter(|end| *end <= args.len());
            let end = end.ok_or(error::vector_set::VECTOR)?;
            ((at + 2..end).map(|at| number::parse_f64(args.at(at)).map(|part| part as f32)).collect(), end)
        } else {
            (None, 0)
        };
        let components = components.filter(|parts| !parts.is_empty()).ok_or(error::vector_set::VECTOR)?;
        Ok(Self { components, end })
    }
}

/// How similar two vectors of this distance are: from 0, the opposite, to 1, the same.
fn similarity(distance: f32) -> f64 {
    1.0 - f64::from(distance) / 2.0
}

/// The attributes of an element, or null.
fn answer_attributes(reply: &mut Reply, attributes: Option<&[u8]>) {
    match attributes {
        Some(text) => reply.bulk(text),
        None => reply.null(),
    }
}
