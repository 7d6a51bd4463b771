//! What Bloom and cuckoo filters have in common: a chain of sub-filters, each a byte array, that grows at its end.

mod add;
mod chunks;
mod exists;
mod value;

pub use self::add::{New, add_many, add_one, open, reserve};
pub use self::chunks::{loadchunk, scandump};
pub use self::exists::{exists, mexists};
pub use self::value::{Array, Filter, Insertion, Shape, save_array, take};
