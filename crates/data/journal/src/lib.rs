//! The journal: the single ordered log of all writes, in replication stream format.
//!
//! ```text
//!   operations ──append──► [block][block][linked value][open block…]        offsets grow to the right, without end
//!                      ▲ start        ▲ a reader       ▲ end
//!                      │              │                └ the appended offset
//!                      │              └ replicas and the AOF writer are positions, not buffers
//!                      └ the backlog size before the end, or the oldest hold
//! ```
//!
//! A journal offset is a PSYNC offset. The AOF, the replication backlog, `WAIT` and `WAITAOF` all read this log.
//!
//! - [`mod@operation`]: what one atomic operation appends, and its `MULTI`/`EXEC` framing.
//! - `tail`: the bytes in memory and the operation boundaries in them.
//! - `holds`: what readers still need, in memory or spilled to disk.
//! - `log`: the interface: append, read, hold, sleep, wake.
//! - [`lock`]: the mutex of the log, and how long a thread spins.
//! - [`history`]: replication IDs and the rule for partial resynchronization.
//! - `level`: the durability levels that replies wait for.
//! - `marks`: the times of appends, for archives.
//! - `record`: Rubellite's own records, which travel inside `PING`.
//! - [`renames`]: how renamed commands are written.
//! - [`watermark`]: the appended, written and fsynced offsets, and their waiters.
//!
//! The crate does no I/O and generates no random IDs. It reads a clock only if it is given one for time marks.
#![forbid(unsafe_code)]

pub mod history;
mod holds;
mod level;
pub mod lock;
mod log;
mod marks;
pub mod operation;
mod record;
pub mod renames;
mod sync;
mod tail;
pub mod watermark;

pub use history::{History, Relation, ReplId};
pub use holds::SpillWork;
pub use level::{Level, Levels, Progress};
pub use log::{Backlog, Hold, Journal, Reader};
pub use marks::Mark;
pub use newtypes::{DbIndex, ReplOffset};
pub use operation::{Kind, Operation};
pub use record::{BadRecord, Record, RecordKind, Scope};
pub use tail::{Boundary, Chunk, ReadError};
pub use watermark::{Reached, Watermark};
