//! Bloom and cuckoo filters, count-min sketches, top-k and t-digest.
//!
//! ```text
//!   bloom   cuckoo   cms   topk   tdigest     each: its structure, its RDB format, its rows and handlers
//!    └ filter ┘     └ grid ┘                  growth, lookups and SCANDUMP; the cells of an item
//!   pages   limit   call   error              storage, the size limit, helpers of handlers
//! ```
//!
//! Invariants:
//! 1. Hashes and stored bytes are those of Redis, so a value gives the same answers on either server.
//! 2. A write depends only on its arguments and on state that an RDB file holds, and a read changes nothing. So replicas and AOF
//!    replay arrive at the same bytes, from whichever snapshot they start.
//! 3. A clone shares all pages, and a write copies only those that it changes. A few writes in a script copy none.
//! 4. A size is checked before it is allocated.
#![forbid(unsafe_code)]

mod bloom;
mod call;
mod cms;
mod cuckoo;
mod error;
mod filter;
mod grid;
mod limit;
mod pages;
mod tdigest;
#[cfg(test)]
mod tests;
mod topk;

use command::family::Family;

/// What Redis ships as the module `bf`.
pub static FAMILY: Family = Family {
    module: "bf",
    version: 80200,
    libraries: &["redisbloom.so"],
    categories: &[
        (bloom::CATEGORY, "bloom"),
        (cuckoo::CATEGORY, "cuckoo"),
        (cms::CATEGORY, "cms"),
        (topk::CATEGORY, "topk"),
        (tdigest::CATEGORY, "tdigest"),
    ],
    types: &[&bloom::TYPE, &cuckoo::TYPE, &cms::TYPE, &topk::TYPE, &tdigest::TYPE],
    aux: &[],
    rows: &[bloom::ROWS, cuckoo::ROWS, cms::ROWS, topk::ROWS, tdigest::ROWS],
    handlers: &[bloom::HANDLERS, cuckoo::HANDLERS, cms::HANDLERS, topk::HANDLERS, tdigest::HANDLERS],
};
