//! Drives the `persistence` crate where that needs the global lock, clients or the cluster node.
//!
//! | Topic | Location |
//! |---|---|
//! | Starting saves | `saving.rs` |
//! | The snapshot thread | `../drive/snapshot.rs` |
//! | Loading at startup | `../drive/recover.rs` |
//! | `CONFIG SET dir` and `appendonly` | `moves.rs` |

pub mod backups;
pub mod config_file;
pub mod moves;
pub mod saving;
