//! Top-k sketches: `TOPK.*`.

mod add;
mod format;
pub mod keeper;
mod list;

use command::binding::{Binding, keys};
use command::row::arg::{block, double, integer, key, string, word};
use command::row::{Categories, Flags as F, Group, Row};

pub use self::format::TYPE;
use crate::call::{CREATES, READS, UPDATES_AND_READS};

pub const CATEGORY: Categories = Categories::of_family(4);
const GROUP: Group = Group::Family("topk");

pub static ROWS: &[Row] = &[
    Row::new("topk.reserve", GROUP, "2.0.0", -3)
        .summary("Create a top-k sketch")
        .complexity("O(N), N = bytes of the sketch.")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .categories(&[CATEGORY])
        .keys(CREATES)
        .args(&[
            key("key", 0),
            integer("topk"),
            block("params", &[integer("width"), integer("depth"), double("decay")]).optional(),
        ]),
    Row::new("topk.add", GROUP, "2.0.0", -3)
        .summary("Count items in a top-k sketch")
        .complexity("O(N*(D+K)), N = items, D = depth, K = length of the list.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[CATEGORY])
        .keys(UPDATES_AND_READS)
        .args(&[key("key", 0), string("item").multiple()]),
    Row::new("topk.incrby", GROUP, "2.0.0", -4)
        .summary("Increase the counts of items in a top-k sketch")
        .complexity("O(N*(D*I+K)), N = items, D = depth, I = increment, K = length of the list.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[CATEGORY])
        .keys(UPDATES_AND_READS)
        .args(&[key("key", 0), block("items", &[string("item"), integer("increment")]).multiple()]),
    Row::new("topk.list", GROUP, "2.0.0", -2)
        .summary("List the most frequent items of a top-k sketch")
        .complexity("O(K*log(K)), K = length of the list.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), word("withcount", "WITHCOUNT").optional()]),
    Row::new("topk.query", GROUP, "2.0.0", -3)
        .summary("Test whether items are in the list of a top-k sketch")
        .complexity("O(N*K), N = items, K = length of the list.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), string("item").multiple()]),
    Row::new("topk.count", GROUP, "2.0.0", -3)
        .summary("Estimate the counts of items in a top-k sketch")
        .complexity("O(N*D), N = items, D = depth.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), string("item").multiple()]),
    Row::new("topk.info", GROUP, "2.0.0", 2)
        .summary("Return the parameters of a top-k sketch")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0)]),
];

pub static HANDLERS: &[Binding] = &[
    keys("topk.reserve", add::reserve),
    keys("topk.add", add::add),
    keys("topk.incrby", add::incrby),
    keys("topk.list", list::list),
    keys("topk.query", list::query),
    keys("topk.count", list::count),
    keys("topk.info", list::info),
];
