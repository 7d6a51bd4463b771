//! T-digests: `TDIGEST.*`.

mod add;
mod digest;
mod estimate;
mod format;
mod query;

use command::binding::{Binding, keys};
use command::row::arg::{double, integer, key, word};
use command::row::{Categories, Flags as F, Group, Row};
use command::traits::Traits;

pub use self::format::TYPE;
use crate::call::{CREATES, MERGES, READS, UPDATES};

pub const CATEGORY: Categories = Categories::of_family(5);
const GROUP: Group = Group::Family("tdigest");

pub static ROWS: &[Row] = &[
    Row::new("tdigest.create", GROUP, "2.4.0", -2)
        .summary("Create a t-digest")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[CATEGORY])
        .keys(CREATES)
        .args(&[key("key", 0), integer("compression").token("COMPRESSION").optional()]),
    Row::new("tdigest.add", GROUP, "2.4.0", -3)
        .summary("Add observations to a t-digest")
        .complexity("O(N*log(C)) amortized, N = observations, C = centroids.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[CATEGORY])
        .keys(UPDATES)
        .args(&[key("key", 0), double("value").multiple()]),
    Row::new("tdigest.reset", GROUP, "2.4.0", 2)
        .summary("Empty a t-digest")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::FAST])
        .categories(&[CATEGORY])
        .keys(UPDATES)
        .args(&[key("key", 0)]),
    Row::new("tdigest.merge", GROUP, "2.4.0", -4)
        .summary("Merge t-digests into one")
        .complexity("O(S*C*log(C)), S = sources, C = centroids.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[CATEGORY])
        .keys(MERGES)
        .traits(Traits::DISCARDS)
        .args(&[
            key("destination", 0),
            integer("numkeys"),
            key("source", 1).multiple(),
            integer("compression").token("COMPRESSION").optional(),
            word("override", "OVERRIDE").optional(),
        ]),
    Row::new("tdigest.quantile", GROUP, "2.4.0", -3)
        .summary("Estimate the values at quantiles of a t-digest")
        .complexity("O(C*log(C)+N*log(C)), C = centroids, N = arguments.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), double("quantile").multiple()]),
    Row::new("tdigest.cdf", GROUP, "2.4.0", -3)
        .summary("Estimate the share of observations below each value")
        .complexity("O(C*log(C)+N*log(C)), C = centroids, N = arguments.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), double("value").multiple()]),
    Row::new("tdigest.rank", GROUP, "2.4.0", -3)
        .summary("Estimate the number of observations below each value")
        .complexity("O(C*log(C)+N*log(C)), C = centroids, N = arguments.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), double("value").multiple()]),
    Row::new("tdigest.revrank", GROUP, "2.4.0", -3)
        .summary("Estimate the number of observations above each value")
        .complexity("O(C*log(C)+N*log(C)), C = centroids, N = arguments.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), double("value").multiple()]),
    Row::new("tdigest.byrank", GROUP, "2.4.0", -3)
        .summary("Estimate the values at ranks, counted from the smallest")
        .complexity("O(C*log(C)+N*log(C)), C = centroids, N = arguments.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), integer("rank").multiple()]),
    Row::new("tdigest.byrevrank", GROUP, "2.4.0", -3)
        .summary("Estimate the values at ranks, counted from the largest")
        .complexity("O(C*log(C)+N*log(C)), C = centroids, N = arguments.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), integer("reverse_rank").multiple()]),
    Row::new("tdigest.trimmed_mean", GROUP, "2.4.0", 4)
        .summary("Estimate the mean of the observations between two quantiles")
        .complexity("O(C*log(C)), C = centroids.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), double("low_cut_quantile"), double("high_cut_quantile")]),
    Row::new("tdigest.min", GROUP, "2.4.0", 2)
        .summary("Return the smallest observation of a t-digest")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0)]),
    Row::new("tdigest.max", GROUP, "2.4.0", 2)
        .summary("Return the largest observation of a t-digest")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0)]),
    Row::new("tdigest.info", GROUP, "2.4.0", 2)
        .summary("Describe a t-digest")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0)]),
];

pub static HANDLERS: &[Binding] = &[
    keys("tdigest.create", add::create),
    keys("tdigest.add", add::add),
    keys("tdigest.reset", add::reset),
    keys("tdigest.merge", add::merge),
    keys("tdigest.quantile", query::quantile),
    keys("tdigest.cdf", query::cdf),
    keys("tdigest.rank", query::rank),
    keys("tdigest.revrank", query::revrank),
    keys("tdigest.byrank", query::byrank),
    keys("tdigest.byrevrank", query::byrevrank),
    keys("tdigest.trimmed_mean", query::trimmed_mean),
    keys("tdigest.min", query::min),
    keys("tdigest.max", query::max),
    keys("tdigest.info", query::info),
];
