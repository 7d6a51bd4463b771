//! Count-min sketches: `CMS.*`.

mod incrby;
mod init;
mod merge;
pub mod sketch;

use command::binding::{Binding, keys};
use command::row::arg::{block, double, integer, key, string};
use command::row::{Categories, Flags as F, Group, Row};
use command::traits::Traits;

pub use self::sketch::TYPE;
use crate::call::{CREATES, MERGES, READS, UPDATES_AND_READS};

pub const CATEGORY: Categories = Categories::of_family(3);
const GROUP: Group = Group::Family("cms");

pub static ROWS: &[Row] = &[
    Row::new("cms.initbydim", GROUP, "2.0.0", 4)
        .summary("Create a count-min sketch of a given width and depth")
        .complexity("O(N), N = bytes of the sketch.")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .categories(&[CATEGORY])
        .keys(CREATES)
        .args(&[key("key", 0), integer("width"), integer("depth")]),
    Row::new("cms.initbyprob", GROUP, "2.0.0", 4)
        .summary("Create a count-min sketch for a given error and its probability")
        .complexity("O(N), N = bytes of the sketch.")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .categories(&[CATEGORY])
        .keys(CREATES)
        .args(&[key("key", 0), double("error"), double("probability")]),
    Row::new("cms.incrby", GROUP, "2.0.0", -4)
        .summary("Increase the counts of items in a count-min sketch")
        .complexity("O(N*D), N = items, D = depth.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[CATEGORY])
        .keys(UPDATES_AND_READS)
        .args(&[key("key", 0), block("items", &[string("item"), integer("increment")]).multiple()]),
    Row::new("cms.query", GROUP, "2.0.0", -3)
        .summary("Estimate the counts of items in a count-min sketch")
        .complexity("O(N*D), N = items, D = depth.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), string("item").multiple()]),
    Row::new("cms.merge", GROUP, "2.0.0", -4)
        .summary("Store the weighted sum of count-min sketches")
        .complexity("O(N*S), N = counters of a sketch, S = sources.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[CATEGORY])
        .keys(MERGES)
        .traits(Traits::DISCARDS)
        .args(&[
            key("destination", 0),
            integer("numkeys"),
            key("source", 1).multiple(),
            integer("weight").token("WEIGHTS").optional().multiple(),
        ]),
    Row::new("cms.info", GROUP, "2.0.0", 2)
        .summary("Return the width, depth and total count of a count-min sketch")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0)]),
];

pub static HANDLERS: &[Binding] = &[
    keys("cms.initbydim", init::initbydim),
    keys("cms.initbyprob", init::initbyprob),
    keys("cms.incrby", incrby::incrby),
    keys("cms.query", incrby::query),
    keys("cms.merge", merge::merge),
    keys("cms.info", init::info),
];
