//! The operating system layer: sockets, files, threads, clocks, entropy, signals and memory.
//!
//! ```text
//!   acceptor ──deals──► inbox ─┐
//!   other threads ──► waker ───┤
//!   sockets ───────────────────┴─► event loops, on a pool of threads ──► Handler   (the server's logic, given from above)
//!
//!   signals ──► waker of the control thread          background: fsync, frees, whatever takes long
//!   crash, panic ──► report in the log               files: replaced whole, appended, or nameless
//! ```
//!
//! The server's other crates make no system call, read no clock and draw no random number. They therefore run unchanged in
//! the simulator, and a port of the server to another platform changes only this crate.
//!
//! Invariants
//! 1. This crate knows no command, key or directive. Variation comes in as a value or a trait.
//! 2. A reactor blocks only in its poll, which another thread can always interrupt.
//! 3. `unsafe` appears only in calls to the system or the allocator, and where [`crew`] lends a job to its threads.

pub mod accept;
pub mod again;
pub mod alloc;
pub mod background;
pub mod build_id;
pub mod cgroup;
pub mod clock;
pub mod cores;
pub mod crash;
pub mod crew;
pub mod daemon;
pub mod dial;
pub mod entropy;
pub mod errno;
pub mod files;
pub mod handshake;
pub mod lazy_free;
pub mod listen;
pub mod log;
pub mod nss;
pub mod pool;
pub mod preamble;
pub mod reactor;
pub mod relay;
pub mod resolve;
pub mod rlimit;
pub mod script;
mod seccomp;
pub mod signals;
pub mod source;
pub mod stand_in;
pub mod stream;
pub mod text;
pub mod title;
pub mod trace;
pub mod usage;

pub use reactor::{ConnInfo, Connections, Handler, LimitedHandler, Reactor, Reenter, Verdict, Waker};
pub use stream::Stream;
