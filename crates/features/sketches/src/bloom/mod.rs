//! Bloom filters: `BF.*`.

mod add;
pub mod chain;
mod format;
mod info;

use command::binding::{Binding, keys};
use command::row::arg::{double, integer, key, oneof, string, word};
use command::row::{Categories, Flags as F, Group, Row};
use command::traits::Traits;

use self::chain::Chain;
pub use self::format::TYPE;
use crate::call::{CREATES, READS, UPDATES};
use crate::filter;

pub const CATEGORY: Categories = Categories::of_family(1);
const GROUP: Group = Group::Family("bf");

pub static ROWS: &[Row] = &[
    Row::new("bf.reserve", GROUP, "1.0.0", -4)
        .summary("Create a Bloom filter")
        .complexity("O(N), N = bytes of the filter.")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .categories(&[CATEGORY])
        .keys(CREATES)
        .args(&[
            key("key", 0),
            double("error_rate"),
            integer("capacity"),
            integer("expansion").token("EXPANSION").optional(),
            word("nonscaling", "NONSCALING").optional(),
        ]),
    Row::new("bf.add", GROUP, "1.0.0", 3)
        .summary("Add an item to a Bloom filter")
        .complexity("O(K), K = hash functions of all sub-filters.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[CATEGORY])
        .keys(CREATES)
        .args(&[key("key", 0), string("item")]),
    Row::new("bf.madd", GROUP, "1.0.0", -3)
        .summary("Add items to a Bloom filter")
        .complexity("O(K*N), K = hash functions of all sub-filters, N = items.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[CATEGORY])
        .keys(CREATES)
        .args(&[key("key", 0), string("item").multiple()]),
    Row::new("bf.insert", GROUP, "1.0.0", -4)
        .summary("Add items to a Bloom filter, with options for creating it")
        .complexity("O(K*N), K = hash functions of all sub-filters, N = items.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[CATEGORY])
        .keys(CREATES)
        .args(&[
            key("key", 0),
            integer("capacity").token("CAPACITY").optional(),
            double("error").token("ERROR").optional(),
            integer("expansion").token("EXPANSION").optional(),
            word("nocreate", "NOCREATE").optional(),
            word("nonscaling", "NONSCALING").optional(),
            word("items", "ITEMS"),
            string("item").multiple(),
        ]),
    Row::new("bf.exists", GROUP, "1.0.0", 3)
        .summary("Test whether a Bloom filter may contain an item")
        .complexity("O(K), K = hash functions of all sub-filters.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), string("item")]),
    Row::new("bf.mexists", GROUP, "1.0.0", -3)
        .summary("Test whether a Bloom filter may contain each of several items")
        .complexity("O(K*N), K = hash functions of all sub-filters, N = items.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), string("item").multiple()]),
    Row::new("bf.card", GROUP, "2.4.4", 2)
        .summary("Count the items that were added to a Bloom filter")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0)]),
    Row::new("bf.info", GROUP, "1.0.0", -2)
        .summary("Describe a Bloom filter")
        .complexity("O(K), K = sub-filters.")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[
            key("key", 0),
            oneof(
                "field",
                &[
                    word("capacity", "CAPACITY"),
                    word("size", "SIZE"),
                    word("filters", "FILTERS"),
                    word("items", "ITEMS"),
                    word("expansion", "EXPANSION"),
                ],
            )
            .optional(),
        ]),
    Row::new("bf.debug", GROUP, "1.0.0", 2)
        .summary("Describe the sub-filters of a Bloom filter")
        .complexity("O(K), K = sub-filters.")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0)]),
    Row::new("bf.scandump", GROUP, "1.0.0", 3)
        .summary("Read the next chunk of a dump of a Bloom filter")
        .complexity("O(N), N = bytes of the chunk.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), integer("iterator")]),
    Row::new("bf.loadchunk", GROUP, "1.0.0", 4)
        .summary("Restore a chunk of a dump of a Bloom filter")
        .complexity("O(N), N = bytes of the chunk, or of the filter for the first chunk.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[CATEGORY])
        .keys(UPDATES)
        .traits(Traits::DISCARDS)
        .args(&[key("key", 0), integer("iterator"), string("data")]),
];

pub static HANDLERS: &[Binding] = &[
    keys("bf.reserve", add::reserve),
    keys("bf.add", add::add),
    keys("bf.madd", add::madd),
    keys("bf.insert", add::insert),
    keys("bf.exists", filter::exists::<Chain>),
    keys("bf.mexists", filter::mexists::<Chain>),
    keys("bf.card", info::card),
    keys("bf.info", info::info),
    keys("bf.debug", info::debug),
    keys("bf.scandump", filter::scandump::<Chain>),
    keys("bf.loadchunk", filter::loadchunk::<Chain>),
];
