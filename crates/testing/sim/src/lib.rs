//! Deterministic simulation of whole deployments under faults.
//!
//! ```text
//!   seed ─► plan of faults, topology, workload ─► one universe: agenda ─► event ─► process ─► packets, timers ─► agenda …
//!                                                     │                      │
//!                                       network, clocks, power      the real server, replica link and Sentinel,
//!                                       (delay, loss, cuts)         as state machines without I/O
//! ```
//!
//! A run (a *universe*) has two phases. While faults are injected, no guaranteed write may be lost (*safety*). Then all
//! faults are healed, and the nodes must agree within a bounded time (*convergence*).
//!
//! Invariants
//! 1. A run is a function of its seed and scenario: no concurrency, real clocks, files or randomly ordered maps. Every
//!    reproduction checks that equal seeds give equal traces.
//! 2. The code under test is the real `node::server::Server` with its `Worker`, `Follower` and `ReplicationCron`. This
//!    crate replaces only `rubellite` and `runtime`: sockets, timers and threads.
//!
//! | topic | location |
//! |---|---|
//! | time, randomness, the event queue | `world.rs`, `random.rs` |
//! | network model | `net.rs` |
//! | disk model | `disk.rs` |
//! | servers, Sentinels, clients | `process/` |
//! | fault injection | `fault.rs` |
//! | scenarios | `scenario.rs`, `scenarios/*.txt` |
//! | a run's configuration | `settings.rs`, `directive.rs` |
//! | invariants | `check.rs`, `history.rs` |
//! | the bound on outages | `availability/` |
//! | limits on progress | `progress.rs` |
//! | one run | `run/` |
//! | the cluster bus with hundreds of nodes | `scale.rs` |
//! | shrinking a failure | `shrink.rs` |
//! | many runs and their failures | `campaign.rs` |
#![forbid(unsafe_code)]

pub mod availability;
pub mod campaign;
pub mod check;
pub mod directive;
pub mod disk;
pub mod fault;
pub mod history;
pub mod net;
pub mod process;
pub mod progress;
pub mod random;
pub mod run;
pub mod scale;
pub mod scenario;
pub mod settings;
pub mod shrink;
pub mod world;
