//! What protects the data across a sync or a change of the primary.
//!
//! | Module | Responsibility |
//! |---|---|
//! | [`sync_guard`] | What the sync guard checks at both ends of a replication link |
//! | [`sync_checks`] | What a cluster node checks there |
//! | [`health`] | What impairs this server or its replicas |
//! | [`levelling`] | The winner of a takeover fetches what other members have beyond its log |
//! | [`takeover`] | Timers and promotions of `durability replicated` |

pub mod health;
pub mod levelling;
pub mod sync_checks;
pub mod sync_guard;
pub mod takeover;
