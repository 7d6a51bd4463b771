//! Strings that are compressed with zstd and a dictionary that was trained on other strings.
//!
//! ```text
//!   Compressor ─► Encoder ─► Dictionary ◄─ Compressed: frame and length ◄─ replies
//!       └─ samples ─► training ─► the next Encoder
//! ```
//!
//! 1. A compressed string owns a reference to its dictionary. So it stays readable in a snapshot, an undo log or another
//!    keyspace, and a dictionary is freed with its last string.
//! 2. Frames and dictionaries never leave the process.
//! 3. A read takes no lasting memory: a reply refers to the compressed string until it is sent.
//!
//! `keyspace::compression` decides which strings are compressed, and when.

mod compressed;
mod compressor;
mod dictionary;
mod encoder;
#[cfg(test)]
mod tests;

pub use self::compressed::Compressed;
pub use self::compressor::{Compressor, Outcome, Training};
pub use self::dictionary::{Counter, Totals};
