//! Cuckoo filters: `CF.*`.

mod add;
mod del;
mod format;
mod info;
pub mod table;

use command::binding::{Binding, keys};
use command::keyspec::{KeyFlags, KeySpec};
use command::row::arg::{integer, key, string, word};
use command::row::{Categories, Flags as F, Group, Row};
use command::traits::Traits;

pub use self::format::TYPE;
use self::table::Table;
use crate::call::{CREATES, READS, UPDATES};
use crate::filter;

pub const CATEGORY: Categories = Categories::of_family(2);
const GROUP: Group = Group::Family("cf");

pub static ROWS: &[Row] = &[
    Row::new("cf.reserve", GROUP, "1.0.0", -3)
        .summary("Create a cuckoo filter")
        .complexity("O(N), N = bytes of the filter.")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .categories(&[CATEGORY])
        .keys(CREATES)
        .args(&[
            key("key", 0),
            integer("capacity"),
            integer("bucketsize").token("BUCKETSIZE").optional(),
            integer("maxiterations").token("MAXITERATIONS").optional(),
            integer("expansion").token("EXPANSION").optional(),
        ]),
    Row::new("cf.add", GROUP, "1.0.0", 3)
        .summary("Add an item to a cuckoo filter")
        .complexity("O(K+I), K = sub-filters, I = MAXITERATIONS.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[CATEGORY])
        .keys(CREATES)
        .args(&[key("key", 0), string("item")]),
    Row::new("cf.addnx", GROUP, "1.0.0", 3)
        .summary("Add an item to a cuckoo filter unless it seems to be there")
        .complexity("O(K+I), K = sub-filters, I = MAXITERATIONS.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[CATEGORY])
        .keys(CREATES)
        .args(&[key("key", 0), string("item")]),
    Row::new("cf.insert", GROUP, "1.0.0", -4)
        .summary("Add items to a cuckoo filter, with options for creating it")
        .complexity("O(N*(K+I)), N = items, K = sub-filters, I = MAXITERATIONS.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[CATEGORY])
        .keys(CREATES)
        .args(&[
            key("key", 0),
            integer("capacity").token("CAPACITY").optional(),
            word("nocreate", "NOCREATE").optional(),
            word("items", "ITEMS"),
            string("item").multiple(),
        ]),
    Row::new("cf.insertnx", GROUP, "1.0.0", -4)
        .summary("Add the items that a cuckoo filter does not seem to contain")
        .complexity("O(N*(K+I)), N = items, K = sub-filters, I = MAXITERATIONS.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[CATEGORY])
        .keys(CREATES)
        .args(&[
            key("key", 0),
            integer("capacity").token("CAPACITY").optional(),
            word("nocreate", "NOCREATE").optional(),
            word("items", "ITEMS"),
            string("item").multiple(),
        ]),
    Row::new("cf.del", GROUP, "1.0.0", 3)
        .summary("Delete one copy of an item from a cuckoo filter")
        .complexity("O(K), K = sub-filters; O(N), N = bytes of the filter, when it compacts.")
        .flags(&[F::WRITE])
        .categories(&[CATEGORY])
        .keys(&[KeySpec::at(1).flags(&[KeyFlags::RW, KeyFlags::DELETE])])
        .args(&[key("key", 0), string("item")]),
    Row::new("cf.compact", GROUP, "1.0.0", 2)
        .summary("Free the sub-filters of a cuckoo filter whose items fit into earlier ones")
        .complexity("O(N), N = bytes of the filter.")
        .flags(&[F::WRITE])
        .categories(&[CATEGORY])
        .keys(UPDATES)
        .args(&[key("key", 0)]),
    Row::new("cf.exists", GROUP, "1.0.0", 3)
        .summary("Test whether a cuckoo filter may contain an item")
        .complexity("O(K), K = sub-filters.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), string("item")]),
    Row::new("cf.mexists", GROUP, "1.0.0", -3)
        .summary("Test whether a cuckoo filter may contain each of several items")
        .complexity("O(K*N), K = sub-filters, N = items.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), string("item").multiple()]),
    Row::new("cf.count", GROUP, "1.0.0", 3)
        .summary("Estimate how many copies of an item a cuckoo filter contains")
        .complexity("O(K), K = sub-filters.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), string("item")]),
    Row::new("cf.info", GROUP, "1.0.0", 2)
        .summary("Describe a cuckoo filter")
        .complexity("O(K), K = sub-filters.")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0)]),
    Row::new("cf.debug", GROUP, "1.0.0", 2)
        .summary("Describe a cuckoo filter in one line")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0)]),
    Row::new("cf.scandump", GROUP, "1.0.0", 3)
        .summary("Read the next chunk of a dump of a cuckoo filter")
        .complexity("O(N), N = bytes of the chunk.")
        .flags(&[F::READONLY])
        .categories(&[CATEGORY])
        .keys(READS)
        .args(&[key("key", 0), integer("iterator")]),
    Row::new("cf.loadchunk", GROUP, "1.0.0", 4)
        .summary("Restore a chunk of a dump of a cuckoo filter")
        .complexity("O(N), N = bytes of the chunk, or of the filter for the first chunk.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[CATEGORY])
        .keys(UPDATES)
        .traits(Traits::DISCARDS)
        .args(&[key("key", 0), integer("iterator"), string("data")]),
];

pub static HANDLERS: &[Binding] = &[
    keys("cf.reserve", add::reserve),
    keys("cf.add", add::add),
    keys("cf.addnx", add::addnx),
    keys("cf.insert", add::insert),
    keys("cf.insertnx", add::insertnx),
    keys("cf.del", del::del),
    keys("cf.compact", del::compact),
    keys("cf.exists", filter::exists::<Table>),
    keys("cf.mexists", filter::mexists::<Table>),
    keys("cf.count", info::count),
    keys("cf.info", info::info),
    keys("cf.debug", info::debug),
    keys("cf.scandump", filter::scandump::<Table>),
    keys("cf.loadchunk", filter::loadchunk::<Table>),
];
