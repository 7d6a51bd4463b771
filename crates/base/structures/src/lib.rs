//! The data structures of the store, free of commands, clocks and I/O.
//!
//! - [`hash`]: the one seeded hash of keys, members and fields.
//! - [`table`]: the hash table behind the keyspace: it grows in small steps, its
//!   scan cursors survive any growth, and it can be scanned by a snapshot while it changes.
//! - [`entry`]: a key of the keyspace with its expiry and its small value, in one allocation.
//! - [`listpack`], [`intset`]: elements of small collections laid end to end. These byte layouts are those that Redis made
//!   public, kept to the bit, because RDB files and DUMP payloads carry them verbatim.
//! - [`codec`]: names as a template and a binary ID; [`leaf`]: rows of such items in one allocation.
//! - [`quicklist`]: a long list as a deque of listpacks.
//! - [`dual`]: a small or a big encoding in one word.
//! - [`item`]: an element borrowed from those encodings; [`blob`]: a fixed string; [`buffer`]: a growable string; each one word.
//! - [`number`], [`extended`]: numbers as Redis reads and prints them, and the 80-bit sums of INCRBYFLOAT.
//! - [`bits`], [`glob`]: bit strings and patterns.
//! - [`crc16`], [`crc64`], [`lzf`]: the checksums and the compression of the formats.
//! - [`defrag`]: moving allocations out of sparsely used pages, in bounded steps.
//! - [`footprint`]: the memory that a structure owns, as a running sum.
//! - [`hint`]: branch hints.
//! - [`hyperloglog`]: cardinality estimation.
//! - [`murmur`]: the fixed hashes of HyperLogLogs, filters and sketches.
//! - [`pace`]: yielding while a huge value is freed.
//! - [`pages`]: the elements of a large set or hash, in leaves in hash order.
//! - [`prefetch`]: cache hints.
//! - [`random`]: the seeded random generator.
//! - [`record`]: a small hash that shares the names of its fields.
//! - [`runs`]: a long sorted sequence whose clones share what has not changed.
//! - [`sealed`]: large immutable strings, for zero-copy sends.
//! - [`sorted_set`]: a B+tree of leaves with counts, and an index of its members.
//! - [`templates`]: the prefixes and suffixes that keys share.
//! - [`trim`]: releases the spare capacity of standard collections after a burst.
//! - [`undo`]: the interface of structures that record their own changes for a rollback.
//! - [`varint`]: numbers of variable length.
//! - [`vector`]: dot products that are bit-identical on every platform.
//! - [`zdict`]: trains a zstd dictionary in little memory.
//!
//! This crate is one of two that hold `unsafe` code. What it exports is safe, apart from the traits and constructors that say
//! otherwise.

pub mod bits;
pub mod blob;
mod block;
pub mod buffer;
pub mod codec;
pub mod crc16;
pub mod crc64;
pub mod defrag;
pub mod dual;
pub mod entry;
pub mod extended;
pub mod footprint;
pub mod frames;
pub mod glob;
pub mod hash;
pub mod hint;
pub mod hyperloglog;
pub mod intset;
pub mod item;
pub mod leaf;
pub mod listpack;
pub mod lzf;
pub mod murmur;
pub mod number;
pub mod pace;
pub mod packed;
pub mod pages;
pub mod prefetch;
pub mod quicklist;
pub mod random;
pub mod record;
pub mod runs;
pub mod sealed;
mod shortest;
pub mod sorted_set;
pub mod table;
pub mod templates;
pub mod trim;
pub mod undo;
pub mod varint;
pub mod vector;
pub mod zdict;
