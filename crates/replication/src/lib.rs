//! The replica side of replication, as state machines without I/O.
//!
//! ```text
//!   bytes of the primary ─► Link ─┬─ Send …            handshake: PING, AUTH, REPLCONF, PSYNC
//!                                 ├─ Full · Payload … · Loaded      a snapshot, of known length or up to a mark
//!                                 └─ Stream … ─► Cutter ─► units: a command, or MULTI … EXEC whole
//! ```
//!
//! - [`link`]: the handshake and full sync, from the first PING to the command stream.
//! - [`stream`]: splits the command stream into atomic operations.
//!
//! The driver owns the socket, the clock and the file.
#![forbid(unsafe_code)]

pub mod link;
pub mod stream;
