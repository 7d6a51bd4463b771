//! Which strings of the keyspace are compressed, and when (`value-compression`).
//!
//! | Path | When | Which strings |
//! |---|---|---|
//! | `pass.rs` | In the background, outside the shard's lock | Those that are idle |
//! | `writes.rs` | In a write: near the memory limit, in loads and in imports | The one written, unless its key keeps changing |
//! | `sweep.rs` | Before a key is evicted or a write is refused | Any that is still plain |
//!
//! Like defragmentation, compression is not a write. It bypasses the mutation API, because no snapshot, `WATCH`, tracking client
//! or undo log can observe it, and it leaves access times alone. Hidden databases are never compressed.

mod entry;
mod pass;
mod state;
mod sweep;
#[cfg(test)]
mod tests;
mod writes;

pub(crate) use self::entry::{MIN_LEN, note_edit};
pub use self::pass::{Batch, Cursor, Goal};
pub use self::state::{Compression, Mode};
