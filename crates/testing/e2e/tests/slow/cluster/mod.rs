//! Clusters of the real binary: made, changed and taken over as tutorials and administrators do it, with clients at work.
//!
//! ```text
//!   tutorial ── the published pages, typed; three kinds of clients from the creation to the last removal
//!   mixed ───── real peers' nodes give way to ours
//!   failover ── a primary dies, a replica moves, slots are lost
//!   outages ─── what the tools report and do while a shard does not serve
//!   restart ─── a node returns with less data
//!   slots ───── slots move under load
//!   atomic ──── whole slots move at once, also to and from Valkey
//!   load ────── client libraries that write, and what may fail when
//! ```

mod atomic;
mod create_cluster;
mod directive;
mod durable_keys;
mod failover;
mod load;
mod manager;
mod mixed;
mod moves;
mod outages;
mod restart;
mod slots;
mod tutorial;
mod zones;

fn builder(program: &e2e::Program) -> e2e::Builder {
    e2e::Builder::of(program).failure_timeout_ms(2000)
}
