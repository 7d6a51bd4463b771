//! Strings that are compressed with zstd and a dictionary that was trained on other strings.
//!
//! ```text
//!   Compressor ─► Encoder ─► Dictionary ◄─ Compressed: frame, length, perhaps a cached plain copy
//!       └─ samples ─► training ─► the next Encoder
//! ```
//!
//! 1. A compressed string owns a reference to its dictionary. So it stays readable in a snapshot, an undo log or another
//!    keyspace, and a dictionary is freed with its last string.
//! 2. Frames and dictionaries never leave the process.
//! 3. A read does not change a string's footprint: cached copies are working memory, which [`Cache`] bounds.
//!
//! `keyspace::compression` decides which strings are compressed, and when.

mod cache;
mod compressed;
mod compressor;
mod dictionary;
mod encoder;
#[cfg(test)]
mod tests;

pub use self::cache::Cache;
pub use self::compressed::Compressed;
pub use self::compressor::{Compressor, Outcome, Training};
pub use self::dictionary::{Counter, Totals};
