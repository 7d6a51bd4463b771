//! Which strings of the keyspace are compressed, and when (`value-compression`). A write always stores a plain string.
//!
//! | Path | When | Which strings |
//! |---|---|---|
//! | `pass.rs` | In the background, outside the shard's lock | Compresses idle ones, and decompresses hot ones while there is room |
//! | `sweep.rs` | At the memory limit, before a key is evicted or a write is refused | Any that is plain |
//! | `edits.rs` | When a transaction or script goes beyond the limit | The one that it has just edited |
//! | `load.rs` | While a snapshot is decoded, if it would not fit plain | The one that is loaded |
//!
//! The first two leave pages partly empty, so they wait for `compaction.rs`, which frees those pages.
//!
//! Like defragmentation, compression is not a write. It bypasses the mutation API, because no snapshot, `WATCH`, tracking client
//! or undo log can observe it, and it leaves access times alone. Hidden databases are never compressed.

mod compaction;
mod edits;
mod entry;
mod load;
mod pass;
mod state;
mod sweep;
#[cfg(test)]
mod tests;

pub(crate) use self::entry::note_edit;
pub use self::pass::{Batch, Cursor, Goal};
pub use self::state::{Compression, Step, Visit};
